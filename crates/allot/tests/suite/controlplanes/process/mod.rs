//! The process runtime, with real etcd and Kubernetes.

mod backup;
mod certificates;
pub(crate) mod fixture;
pub(super) mod substitutes;
mod supervision;
mod updates;
