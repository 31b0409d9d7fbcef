//! AccessRequests: carries out what `allotment_core::access` decides, on the platform's API and inside
//! the Clusters.

mod kubeconfig;
mod request;
mod secret;

pub use kubeconfig::kubeconfig_fault;
pub(crate) use request::{AccessRequests, MANAGER};
pub(crate) use secret::AccessSecret;
