//! Admission rules for NodePools, and for the fields that lead to one.

mod pool;
mod requests;

pub use pool::{Surroundings, review_pool};
pub use requests::{validate_config, validate_request};
