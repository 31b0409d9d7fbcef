//! Admission rules for requests, access, Clusters and providers.

mod configs;
mod ownership;
mod provider_crds;
mod provider_status;
mod providers;
mod requested_by;
mod review;
mod selectors;
mod traits;
mod validate;

pub use providers::is_provider_restricted;
pub use review::{Request, RequiredStages, Reviewed, mutate, required_stages, review};
