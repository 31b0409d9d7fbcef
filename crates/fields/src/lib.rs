//! Accessors for the fields of JSON objects.
//!
//! The API server has its own JSON type, and the Kubernetes client uses that of `serde_json`. [`Fields`] reads and
//! writes both in the same way. `cargo xtask tidy` checks the paths that callers pass to it.

mod fields;
mod json;

pub use fields::Fields;
pub use json::Json;
