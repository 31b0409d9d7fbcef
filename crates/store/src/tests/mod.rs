//! Backend tests: conformance, model-based testing, crash consistency and format compatibility.

mod directory;
mod durability;
mod model;
mod suite;
mod versions;
