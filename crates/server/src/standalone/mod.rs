//! The servers that replace etcd, kube-apiserver and kube-controller-manager (ADR 39, ADR 50).

pub mod apiserver;
pub mod authentication;
pub mod controller_manager;
pub mod etcd;
pub mod plugins;
mod reload;
