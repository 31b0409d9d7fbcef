//! The process runtime, with real etcd and Kubernetes.

mod backup;
mod fixture;
mod supervision;
mod updates;
