//! The process runtime, with real etcd and Kubernetes.

mod backup;
mod certificates;
mod fixture;
mod supervision;
mod updates;
