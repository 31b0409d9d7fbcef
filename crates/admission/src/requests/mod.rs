//! Admission rules for requests, access, Clusters and providers.

mod api_groups;
mod configs;
mod ownership;
mod provider_crds;
mod provider_status;
mod providers;
mod report;
mod request;
mod requested_by;
mod review;
mod role_refs;
mod selectors;
mod subjects;
mod traits;
mod validate;

pub use providers::is_provider_restricted;
pub use request::Request;
pub use review::{RequiredStages, Reviewed, mutate, required_stages, review};
