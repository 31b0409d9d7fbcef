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

pub use providers::is_watched;
pub use review::{Caller, Concerns, Config, Denial, Operation, Request, Reviewed, concerns, review, stamp};
