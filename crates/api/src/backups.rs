//! The route that serves backups, and the record of the last one.

/// The path of the route.
pub const ROUTE: &str = "/backup";
/// The API group of the permission to take a backup. No API server serves it, so only a wildcard or a deliberate rule
/// grants the permission.
pub const GROUP: &str = "backup.allotment.dev";
/// The resource of that permission, whose verb is `create`.
pub const RESOURCE: &str = "backups";

/// The ConfigMap in the system namespace that exists if backups are expected regularly.
pub const RECORD_CONFIG_MAP: &str = "allot-backup";
/// Its key with the time (RFC 3339) at which `allot backup` last stored a file.
pub const LAST_SUCCESS: &str = "lastSuccess";
/// Its key with the age, as a Go duration, at which the last backup is stale.
pub const MAX_AGE: &str = "maxAge";
