//! Schema limits for profiles and Shoots.
//!
//! Real landscapes have about 1,500 machine types, 300 volume types and regions, and 100 versions per image. The limits
//! allow several times that, but no more: every entry adds work for each private profile, Shoot and client. The API
//! server limits the total object size.

/// Maximum length of names, versions and similar strings. Matches the limit for object names.
pub(crate) const MAX_NAME_LENGTH: u32 = 253;
/// Maximum length of a date or a quantity.
pub(super) const MAX_VALUE_LENGTH: u32 = 64;
/// Maximum length of a CA bundle: twice a typical system trust store (about 140 certificates, 220 KB).
pub(super) const MAX_CA_BUNDLE_LENGTH: u32 = 512 * 1024;
/// Maximum number of Kubernetes versions, or of versions per image.
pub(super) const MAX_VERSIONS: u32 = 1_000;
pub(super) const MAX_IMAGES: u32 = 500;
/// Also limits a zone's unavailable machine types.
pub(super) const MAX_MACHINE_TYPES: u32 = 5_000;
/// Also limits a zone's unavailable volume types.
pub(super) const MAX_VOLUME_TYPES: u32 = 1_000;
pub(super) const MAX_REGIONS: u32 = 1_000;
/// Maximum number of zones per region or worker pool, and of data volumes per machine.
pub(super) const MAX_ZONES: u32 = 100;
pub(super) const MAX_WORKERS: u32 = 1_000;
/// Maximum size of short lists: architectures, container runtimes, labels, access restrictions and provider types.
pub(crate) const MAX_ITEMS: u32 = 100;
