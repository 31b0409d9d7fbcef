//! The kubeconfig loader and its clients, tested against kubectl and against servers and proxies on loopback.

mod commands;
mod fixture;
mod shapes;
mod transport;
