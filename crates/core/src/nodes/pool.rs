//! The rules that relate a pool to its control plane.

use allotment_api::nodes::{NodePool, SourceKind};
use allotment_api::reasons::NodeReason;
use allotment_machinery::version::Version;
use serde::{Deserialize, Serialize};

use super::validation::validate_pool;
use super::{AddOnInput, NodeNetwork, NodeProblem};

/// The number of minor versions by which Kubernetes lets a kubelet lag behind the API server.
const MAX_MINOR_SKEW: u64 = 3;

/// A pool as its cluster's ConfigMap describes it, for users who cannot read the NodePool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PoolSummary {
    pub source: SourceKind,
    pub version: String,
    /// The host and port.
    pub api_server: String,
    /// The CA bundle, as PEM.
    pub ca: String,
    /// The extra group of the pool's bootstrap tokens.
    pub token_group: String,
}

impl PoolSummary {
    pub(super) fn of(pool: &NodePool, input: &AddOnInput<'_>) -> Option<Self> {
        Some(PoolSummary {
            source: pool.spec.template.source.kind()?,
            version: target_version(pool, input.version).as_ref().unwrap_or(input.version).to_string(),
            api_server: input.network.endpoint(),
            ca: input.ca.to_owned(),
            token_group: token_group(pool),
        })
    }
}

pub(super) fn name(pool: &NodePool) -> &str {
    pool.metadata.name.as_deref().unwrap_or_default()
}

/// Contains the UID, so that a pool's tokens end with it.
pub(super) fn token_group(pool: &NodePool) -> String {
    format!("system:bootstrappers:pool:{}", pool.metadata.uid.as_deref().unwrap_or_default())
}

/// Returns the version that the pool's nodes should have.
///
/// # Errors
/// Fails while the API server's version does not permit it.
pub fn target_version(pool: &NodePool, api_version: &Version) -> Result<Version, NodeProblem> {
    let Some(text) = &pool.spec.version else { return Ok(api_version.clone()) };
    let invalid = |error| NodeProblem::new(NodeReason::InvalidPool, format!("spec.version: {error}"));
    let version = text.parse().map_err(invalid)?;
    check_skew("spec.version", &version, api_version).map(|()| version)
}

/// Applies the version skew policy of Kubernetes, which concerns minor versions.
pub(super) fn check_skew(subject: &str, version: &Version, api: &Version) -> Result<(), NodeProblem> {
    let cause = if (version.major, version.minor) > (api.major, api.minor) {
        format!("newer than the API server's {api}; upgrade the control plane first")
    } else if version.minor.saturating_add(MAX_MINOR_SKEW) < api.minor {
        format!("more than {MAX_MINOR_SKEW} minor versions older than the API server's {api}; upgrade it")
    } else {
        return Ok(());
    };
    Err(NodeProblem::new(NodeReason::VersionSkew, format!("{subject} is {version}, which is {cause}")))
}

/// Checks each pool, oldest first. Admission can miss a concurrent write, and does not run on a Seed.
pub fn check_pools(pools: &[NodePool], network: &NodeNetwork) -> Vec<Result<(), NodeProblem>> {
    let mut valid = Vec::new();
    pools.iter().map(|pool| check_pool(pool, &valid, network).inspect(|()| valid.push(pool))).collect()
}

fn check_pool(pool: &NodePool, older: &[&NodePool], network: &NodeNetwork) -> Result<(), NodeProblem> {
    let template = &pool.spec.template;
    let own = template.network.clone().unwrap_or_default();
    let add_ons = older.iter().find_map(|other| other.spec.template.add_ons.as_ref());
    let message = if let Some(error) = validate_pool(pool).first() {
        error.to_string()
    } else if template.source.local.is_some() != network.is_local {
        "spec.source: a cluster cannot have both local and other nodes; delete this pool".to_owned()
    } else if own.pod_cidr.is_some_and(|range| range != network.pod_cidr) {
        format!("spec.network.podCIDR: the cluster already has {}; recreate the pool without it", network.pod_cidr)
    } else if own.address.is_some_and(|address| address != network.host()) {
        format!("spec.network.address: the cluster uses {}; set it in only one pool", network.host())
    } else if own.tunnel.is_some_and(|tunnel| tunnel != network.tunnel.is_some()) {
        "spec.network.tunnel: the cluster has the opposite setting; set it in only one pool".to_owned()
    } else if own.ingress_port.is_some_and(|port| Some(port) != network.ingress_port.map(i32::from))
        && !older.is_empty()
    {
        "spec.network.ingressPort: the cluster has another port; set it in only one pool".to_owned()
    } else if own.registry_port.is_some() && older.iter().any(|other| other.spec.template.add_ons.is_some()) {
        "spec.network.registryPort: an older pool has spec.addOns; set the port there".to_owned()
    } else if template.add_ons.as_ref().zip(add_ons).is_some_and(|(own, other)| own != other) {
        "spec.addOns: an older pool has other settings; set them in only one pool".to_owned()
    } else {
        return Ok(());
    };
    Err(NodeProblem::new(NodeReason::InvalidPool, message))
}
