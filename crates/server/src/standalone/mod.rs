//! The servers that replace etcd, kube-apiserver and kube-controller-manager (docs/adr/api-server.md#envtest,
//! docs/adr/control-planes.md#built-in-substitutes).

pub mod apiserver;
pub mod authentication;
pub mod controller_manager;
pub mod etcd;
pub mod plugins;
mod reload;
