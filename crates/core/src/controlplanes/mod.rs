//! Decisions about nested control planes, and the data that their controller and runtimes exchange.

pub mod endpoint;
mod identity;
pub mod ignored;
pub mod joinable;
pub mod kubernetes;
mod logical;
pub mod membership;
pub mod order;
pub mod orphaning;
pub mod ownership;
pub mod status;
mod templates;
pub mod transfer;
pub mod update;
mod workload;

pub use identity::{
    ControlPlane, MAX_CLUSTER_NAME_LENGTH, SecretKind, Secrets, cluster_name, is_valid_cluster_name, owning_cluster,
};
pub use logical::{BUILT_IN_VERSION, LogicalSettings};
pub use templates::{
    Channels, ChannelsError, PatchError, RenderInput, is_valid_channel_name, is_valid_template_version, render,
    validate_patch_targets, validate_patches,
};
pub use transfer::can_migrate;
pub(crate) use workload::APISERVER_PORT;
pub use workload::{
    ETCD_CLIENT_PORT, ETCD_PEER_PORT, FIRST_SERVICE_IP, Network, Problem, Readiness, SERVICE_CIDR, Workload,
    WorkloadState,
};
