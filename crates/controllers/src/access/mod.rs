//! The AccessRequest controller. It applies the plans of `allotment_core::access` to the platform and target clusters.

mod kubeconfig;
mod request;
mod secret;

pub use kubeconfig::kubeconfig_fault;
pub(crate) use request::{AccessController, MANAGER};
pub(crate) use secret::AccessSecret;
