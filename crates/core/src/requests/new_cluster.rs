//! Builds and names new Clusters. The `request` and `spares` modules decide when to create one.

use allotment_api::names;
use allotment_api::nodes::names::HAS_LOCAL_NODES;
use allotment_api::requests::{Cluster, ClusterCeiling, ClusterProviderRef, ClusterSpec, KubernetesVersion, Tenant};

use super::aggregate::Aggregated;
use super::index::RequestIndex;
use crate::access::default_ceiling;
use crate::write::ObjectKey;

/// Maximum number of characters that a Cluster name takes from the Purpose name.
const MAX_NAME_STEM_CHARS: usize = 40;
/// Number of random characters in a Cluster name.
const NAME_SUFFIX_CHARS: usize = 8;

/// Builds a Cluster for the given Purposes.
pub(crate) fn new_cluster(
    index: &RequestIndex,
    purposes: &[String],
    requirements: &Aggregated,
    key: &ObjectKey,
    profile: ClusterProviderRef,
    version: String,
    tenants: Vec<Tenant>,
) -> Cluster {
    let mut cluster = Cluster::new(
        &key.name,
        ClusterSpec {
            cluster_provider_ref: profile,
            cluster_config_ref: None,
            kubernetes: KubernetesVersion { version: Some(version) },
            purposes: purposes.to_vec(),
            dedicated: Some(requirements.dedicated),
            tenants,
            deletion_policy: Some(requirements.deletion_policy),
            idle_grace: Some(requirements.idle_grace.clone()),
            ceilings: ceilings(index, purposes, Some(requirements.dedicated), &[]),
        },
    );
    cluster.metadata.namespace = Some(key.namespace.clone());
    cluster.metadata.finalizers = Some(vec![names::CLUSTER_FINALIZER.to_owned()]);
    if index.offers_local_nodes(&cluster) {
        cluster.metadata.annotations = Some([(HAS_LOCAL_NODES.to_owned(), "true".to_owned())].into());
    }
    cluster
}

/// Generates a Cluster name that is unused in the namespace. Returns `None` if all attempts collide.
pub(crate) fn free_name(
    index: &RequestIndex,
    namespace: &str,
    purpose: &str,
    proposals: &mut dyn Iterator<Item = String>,
) -> Option<ObjectKey> {
    let stem: String = purpose.chars().take(MAX_NAME_STEM_CHARS).collect();
    let stem = stem.trim_end_matches(['-', '.']);
    proposals.take(NAME_SUFFIX_CHARS).find_map(|text| {
        let key = ObjectKey::new(namespace, format!("{stem}-{}", text.get(..NAME_SUFFIX_CHARS)?));
        (!index.clusters.contains_key(&key)).then_some(key)
    })
}

/// Returns the Purposes' permission ceilings. For a deleted Purpose, uses the copy in `stored`.
///
/// `dedicated` is the field of the Cluster. A shared one gets the default ceiling if it has no other.
pub(crate) fn ceilings(
    index: &RequestIndex,
    purposes: &[String],
    dedicated: Option<bool>,
    stored: &[ClusterCeiling],
) -> Vec<ClusterCeiling> {
    let ceiling_of = |name: &String| match index.purpose(name) {
        Some(purpose) => {
            let rules = purpose.permission_ceiling.clone()?;
            Some(ClusterCeiling { purpose: name.clone(), rules })
        }
        None => stored.iter().find(|ceiling| ceiling.purpose == *name).cloned(),
    };
    let mut ceilings: Vec<ClusterCeiling> = purposes.iter().filter_map(ceiling_of).collect();
    if ceilings.is_empty() && dedicated == Some(false) {
        ceilings.extend(default_ceiling(purposes));
    }
    ceilings
}
