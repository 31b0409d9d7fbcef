//! The AccessRequest controller. It applies the plans of `allotment_core::access` to the platform and target clusters.

mod departures;
pub(crate) mod gitops;
mod request;
mod secret;
mod standby;

pub(crate) use departures::DeparturesController;
pub(crate) use request::AccessController;
