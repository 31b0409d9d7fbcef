//! The catalog: private profiles are rendered again when their CloudProfile changes, versions that expired are taken out,
//! a deletion waits for those who use the profile. What is to be done `allotment-core` decides.
//!
//! It has a world and queues of its own, so that neither waits for the other's locks nor its lists.

mod cache;
mod cached;
mod expiry_timer;
mod profiles;
mod refresh;
mod undecodable;

pub(crate) use cache::CatalogCache;
pub(crate) use cached::{follow_private, follow_profiles, follow_shoots};
pub(crate) use expiry_timer::run_expiry_timer;
pub(crate) use profiles::ProfileController;
pub(crate) use refresh::refresh_for_admission;
pub(crate) use undecodable::UndecodableShootController;

/// Kinds that are followed for the catalog.
pub(crate) const KINDS: usize = 3;
