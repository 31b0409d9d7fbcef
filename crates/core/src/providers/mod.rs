//! Decisions about ClusterProviders and the provisioning of their Clusters.
//!
//! # Flow
//! [`decide_provider`] returns the next write for a ClusterProvider. [`decide_provisioning`] returns the next step for
//! a Cluster: a write, or a provider call whose response is an input of the next decision.

mod credentials;
mod deployment;
mod existing;
pub mod gardener;
mod heartbeat;
mod identity;
mod kind;
pub mod nested;
pub mod node_pool;
mod package;
mod provider;
mod provisioning;
mod text;
pub mod watchdog;

pub use credentials::{CREDENTIAL_TIMEOUT, CredentialState, CredentialStep, decide_credentials};
pub use deployment::{ProviderDeployment, deployment_objects};
pub use existing::{
    Claim, ClusterInfo, ExistingObserved, ExistingPlan, ExistingRemoval, ExistingRemovalObserved, ProbeResult,
    decide_existing, decide_existing_removal, served_version,
};
pub use heartbeat::Heartbeat;
pub use identity::{CRD_WEBHOOK, ExternalIdentity, WEBHOOK_CONFIGURATIONS, named_secrets};
pub use kind::{
    FORCE_DELETE_TIMEOUT, Job, KindObserved, KindPlan, KindRemoval, create_arguments, decide_kind, decide_kind_removal,
    delete_arguments, error_summary, kind_cluster_config, kind_image, kind_retry_delay, kind_traits, kind_versions,
    kubeconfig_arguments, list_arguments, max_kind_clusters, parse_cluster_names,
};
pub use package::{PackageRef, Refusal, external_group};
pub use provider::{Package, ProviderObserved, ProviderPlan, Readiness, Run, decide_provider, is_served};
pub use provisioning::{
    Health, ProviderResponse, ProvisioningObserved, ProvisioningPlan, Removal, decide_provisioning, is_starting,
};
pub use text::one_line;
