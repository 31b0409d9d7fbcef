//! The process runtime, with real etcd and Kubernetes.

mod backup;
mod certificates;
pub(super) mod fixture;
mod supervision;
mod updates;
