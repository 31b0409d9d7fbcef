//! The subcommands of `allot controlplane` that work on one control plane.

pub(super) mod backup;
pub(super) mod kubeconfig;
pub(super) mod restore;
