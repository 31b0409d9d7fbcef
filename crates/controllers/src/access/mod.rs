//! The AccessRequest controller. It applies the plans of `allotment_core::access` to the platform and target clusters.

pub(crate) mod gitops;
mod request;
mod secret;
mod standby;

pub(crate) use request::AccessController;
