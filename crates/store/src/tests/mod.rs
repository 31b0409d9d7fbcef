//! Backend tests: conformance, model-based testing, crash consistency and format compatibility.

pub(crate) mod bases;
mod directory;
mod durability;
mod encryption;
pub(crate) mod export;
mod model;
mod suite;
mod tail;
mod versions;
