//! Kubernetes API machinery: JSON and YAML values, field errors, name validation, selectors, quantities, versions,
//! patches, server-side apply, structural schemas and RBAC rules.
//!
//! This crate performs no I/O, reads no clock, and does not depend on Allotment's API types.

pub mod apply;
pub mod backoff;
mod deprecated;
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
#[doc(hidden)]
pub mod printable;
pub mod quantity;
pub mod rbac;
pub mod schema;
pub mod selector;
#[doc(hidden)]
pub mod status_reason;
#[doc(hidden)]
pub mod sync;
#[doc(hidden)]
pub mod text;
pub mod time;
pub mod version;
#[doc(hidden)]
pub mod work;
pub mod yaml;

#[doc(hidden)]
pub use self::env as seams;
