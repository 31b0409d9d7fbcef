//! Kubernetes API machinery: JSON and YAML values, field errors, name validation, selectors, quantities, versions,
//! patches, server-side apply, structural schemas and RBAC rules.
//!
//! This crate performs no I/O, reads no clock, and does not depend on Allotment's API types.

pub mod apply;
pub mod backoff;
pub mod duration;
pub mod env;
pub mod field;
pub mod gotext;
pub mod json;
pub mod jsonpath;
pub mod metadata;
pub mod names;
pub mod object;
pub mod patch;
pub mod printable;
pub mod quantity;
pub mod rbac;
pub mod schema;
pub mod selector;
pub mod status_reason;
pub mod sync;
pub mod text;
pub mod time;
pub mod version;
pub mod work;
pub mod yaml;
