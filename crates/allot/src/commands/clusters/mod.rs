//! The commands that treat a ClusterRequest, its AccessRequest and their kubeconfig as one cluster.

pub(super) mod create;
pub(super) mod delete;
pub(super) mod get;
mod kubeconfig_file;
mod role_access;
mod roles;
mod scope;
pub(super) mod share;
