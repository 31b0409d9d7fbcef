//! The decisions of the provider `nested` about the NodePool of a Cluster.

use allotment_api::nodes::names::{CHECKED_UPGRADE, POOL_PROVISIONED, REQUESTED_NODES};
use allotment_api::nodes::{NodePool, NodePoolSpec, PoolTemplate};
use allotment_api::reasons::{ClusterConditionReason, NodeCondition, NodeReason};
use allotment_api::requests::{Cluster, Profile, SupportedTrait};
use allotment_api::traits::{CLOUD_MACHINES, COMPUTE, LOCAL_NODES};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use serde::{Deserialize, Serialize};

use super::Health;
use super::nested::WORKERLESS_TRAIT;
use crate::metadata::annotation;
use crate::nodes::images::{INGRESS, OPTIONAL_ADD_ONS, REGISTRY};
use crate::nodes::validation::is_local;
use crate::nodes::{NodeNetwork, NodeProblem, registry};
use crate::requests::{LOCAL_NODES_DENIAL, has_trait, is_provisioned, requested_nodes};

/// The key of the [`NodesSummary`] in a Cluster's `status.providerStatus`.
pub const SUMMARY_KEY: &str = "nodePool";

/// The state of a pool for the Cluster's users, who cannot read the pool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodesSummary {
    /// The `spec.nodes` of the request that this summary reflects.
    pub requested: Option<i32>,
    pub ready_replicas: i32,
    /// Why the pool does not have the desired number of ready nodes.
    pub problem: Option<String>,
    /// Why an add-on does not run.
    pub add_on_problem: Option<String>,
    /// Why an optional add-on or the outbound access of local nodes does not work.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// Why local nodes do not enforce limits.
    pub limits_problem: Option<String>,
    /// Why local nodes cannot keep tenants apart.
    pub sharing_problem: Option<String>,
    /// Whether the add-on that enforces NetworkPolicies runs.
    #[serde(default)]
    pub enforces_policies: bool,
    /// Why that add-on is turned on but does not work.
    pub policies_problem: Option<String>,
    /// Whether the nodes run on the platform's machine, and so stop with it.
    #[serde(default)]
    pub is_local: bool,
    /// The progress of local nodes that start without an error.
    pub starting: Option<String>,
    /// Why local nodes cannot finish their start.
    pub start_failure: Option<String>,
    /// Why the nodes cannot pull the image of an add-on.
    pub pull_failure: Option<String>,
    /// The port of the platform's machine at which the add-on `ingress` serves HTTP.
    pub ingress_port: Option<u16>,
    /// The port of `localhost` at which the add-on `registry` serves now.
    pub registry_port: Option<u16>,
    /// Why that add-on is turned on, but will not serve without help.
    pub registry_failure: Option<String>,
    /// The oldest kubelet version, if the platform upgrades the nodes after the control plane.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

impl NodesSummary {
    pub fn new(pool: &NodePool) -> Self {
        let status = pool.status.clone().unwrap_or_default();
        let template = &pool.spec.template;
        let problem_of = |kind: NodeCondition| {
            let found = status.conditions.iter().find(|condition| condition.type_ == kind.as_str());
            match found.filter(|_| status.observed_generation == pool.metadata.generation) {
                Some(it) => (it.status != "True").then(|| format!("{}: {}", it.reason, it.message)),
                None => Some("the NodePool is being updated".to_owned()),
            }
        };
        let has = |kind: NodeCondition, value: &str| {
            status
                .conditions
                .iter()
                .find(|it| it.type_ == kind.as_str() && it.status == value)
                .map(|it| it.message.clone())
        };
        let optional =
            [NodeCondition::OutboundAccess, NodeCondition::OptionalAddOnsReady, NodeCondition::NodesConnected];
        let is_shrinking = is_local(template) && status.replicas > template.replicas();
        let shrinking = || problem_of(NodeCondition::UpToDate).unwrap_or_else(|| "removing nodes".to_owned());
        let unfinished =
            status.conditions.iter().find(|it| it.type_ == NodeCondition::Started.as_str() && it.status == "False");
        let is_starting = |condition: &&Condition| condition.reason == NodeReason::Starting.as_str();
        let failed_pull = status.conditions.iter().find(|it| it.reason == NodeReason::ImagePullFailed.as_str());
        let registry_ready = status.conditions.iter().find(|it| it.type_ == NodeCondition::RegistryReady.as_str());
        let registry_failure =
            registry_ready.filter(|it| it.status == "False" && it.reason != NodeReason::AddOnUnavailable.as_str());
        let serves_registry = registry::is_enabled(pool) && registry_ready.is_some_and(|it| it.status == "True");
        NodesSummary {
            is_local: is_local(template),
            starting: unfinished.filter(is_starting).map(|it| it.message.clone()),
            start_failure: unfinished.filter(|it| !is_starting(it)).map(|it| it.message.clone()),
            pull_failure: failed_pull.map(|it| it.message.clone()),
            ingress_port: None,
            registry_port: serves_registry.then(|| registry::port_of(pool)),
            registry_failure: registry_failure.map(|it| it.message.clone()),
            requested: requested_nodes(&pool.metadata),
            ready_replicas: status.ready_replicas,
            problem: problem_of(NodeCondition::Ready).or_else(|| is_shrinking.then(shrinking)),
            add_on_problem: problem_of(NodeCondition::AddOnsReady),
            warnings: optional.into_iter().filter_map(|kind| has(kind, "False")).collect(),
            limits_problem: has(NodeCondition::LimitsEnforced, "False"),
            sharing_problem: has(NodeCondition::Shareable, "False"),
            enforces_policies: has(NodeCondition::PoliciesEnforced, "True").is_some(),
            policies_problem: has(NodeCondition::PoliciesEnforced, "False"),
            version: status.version.clone().filter(|_| pool.spec.version.is_none() && template.source.manual.is_none()),
        }
    }

    /// Adds the port that the control plane has for the Ingresses of this pool.
    #[must_use]
    pub fn with_ingress(mut self, pool: &NodePool, network: Option<NodeNetwork>) -> Self {
        if pool.spec.template.add_ons.as_ref().is_some_and(|add_ons| add_ons.is_enabled(INGRESS)) {
            self.ingress_port = network.and_then(|network| network.ingress_port);
        }
        self
    }

    /// Returns what does not work although the nodes have started.
    pub fn degradations(self) -> Vec<String> {
        if self.problem.is_some() || self.starting.is_some() {
            return Vec::new();
        }
        self.add_on_problem.into_iter().chain(self.warnings).collect()
    }

    /// Returns the summary in a Cluster's status.
    pub fn of(cluster: &Cluster) -> Option<Self> {
        Self::deserialize(cluster.status.as_ref()?.provider_status.as_ref()?.get(SUMMARY_KEY)?).ok()
    }
}

/// Returns why a Cluster does not have the desired number of ready nodes.
pub fn node_problem(cluster: &Cluster) -> Option<&str> {
    cluster.status.as_ref()?.provider_status.as_ref()?.get(SUMMARY_KEY)?["problem"].as_str()
}

/// Returns [`NodesSummary::version`].
pub(crate) fn node_version(cluster: &Cluster) -> Option<&str> {
    cluster.status.as_ref()?.provider_status.as_ref()?.get(SUMMARY_KEY)?["version"].as_str()
}

/// Adapts a workerless profile to clusters with this pool. Returns `None` if the platform cannot have such nodes.
///
/// `check` returns why local nodes of a version cannot start.
pub fn profile_with_pool(
    mut profile: Profile,
    template: &PoolTemplate,
    check: impl Fn(&str) -> Option<NodeProblem>,
) -> Option<Profile> {
    profile.supported_traits.retain(|supported| supported.key() != Some(WORKERLESS_TRAIT));
    let is_cloud = template.source.cluster_api.is_some();
    for (name, applies) in
        [(LOCAL_NODES, is_local(template)), (CLOUD_MACHINES, is_cloud), (COMPUTE, runs_pods_unaided(template))]
    {
        if applies && !has_trait(&profile, name) {
            profile.supported_traits.push(SupportedTrait { trait_: Some(name.to_owned()), name: None });
        }
    }
    if is_cloud {
        // Machines cost money, so a request for any nested cluster must not get them.
        profile.opt_in_trait = profile.opt_in_trait.map(|_| CLOUD_MACHINES.to_owned());
    }
    if !is_local(template) {
        return Some(profile);
    }
    let newest = profile.supported_versions.last();
    match check(newest.map_or("", |newest| &newest.version)) {
        Some(problem) if problem.reason == NodeReason::LocalNodesUnavailable => return None,
        Some(problem) if newest.is_some() => profile.version_hint = Some(problem.message),
        Some(_) | None => {}
    }
    profile.supported_versions.retain(|supported| check(&supported.version).is_none());
    profile.opt_in_trait = profile.opt_in_trait.map(|_| LOCAL_NODES.to_owned());
    Some(profile)
}

/// Returns a new pool for a Cluster. It has the `metadata` of the control plane.
///
/// # Errors
/// Returns the Cluster's health if it may not have these nodes.
pub fn new_pool(
    may_be_local: bool,
    metadata: ObjectMeta,
    template: &PoolTemplate,
    requested: Option<i32>,
) -> Result<NodePool, Health> {
    if is_local(template) && !may_be_local {
        let message = LOCAL_NODES_DENIAL.to_owned();
        return Err(Health::Unhealthy { reason: ClusterConditionReason::ConfigNotUsable, message });
    }
    let mut spec = NodePoolSpec::default();
    (spec.control_plane, spec.template) = (metadata.name.clone().unwrap_or_default(), template.clone());
    if runs_pods_unaided(template) && template.add_ons.as_ref().is_none_or(|it| it.enabled.is_empty()) {
        let add_ons = spec.template.add_ons.get_or_insert_default();
        // The registry takes a fixed port of the machine, so a cluster gets it only on request.
        let defaults = OPTIONAL_ADD_ONS.into_iter().filter(|name| *name != REGISTRY);
        let wanted = defaults.filter(|name| !add_ons.disabled.iter().any(|it| it == name));
        add_ons.enabled = wanted.map(str::to_owned).collect();
    }
    let mut pool = NodePool::new("", spec);
    pool.metadata = metadata;
    Ok(desired_pool(&pool, requested))
}

/// Applies a change of the request's `spec.nodes`, and records that the pool has been ready.
pub fn desired_pool(pool: &NodePool, requested: Option<i32>) -> NodePool {
    let mut desired = pool.clone();
    // Only a change of the request overrides an administrator's `kubectl scale`.
    if let Some(nodes) =
        requested.filter(|_| is_local(&pool.spec.template) && requested != requested_nodes(&pool.metadata))
    {
        desired.spec.template.replicas = Some(nodes);
        desired.metadata.annotations.get_or_insert_default().insert(REQUESTED_NODES.to_owned(), nodes.to_string());
    }
    if NodesSummary::new(pool).problem.is_none() {
        desired.metadata.annotations.get_or_insert_default().insert(POOL_PROVISIONED.to_owned(), "true".to_owned());
    }

    // The check of an upgrade says nothing about the Pods that run when the pool follows the API server again.
    if pool.spec.version.is_some()
        && let Some(annotations) = &mut desired.metadata.annotations
    {
        annotations.remove(CHECKED_UPGRADE);
    }
    desired
}

/// Returns the health of a Cluster whose control plane has `health`.
///
/// A Cluster waits for its nodes only while it is new or they are starting. Otherwise, its users need access to see why a node has failed.
pub fn health_with_pool(cluster: &Cluster, health: Health, pool: &NodePool) -> Health {
    let is_new = !is_provisioned(cluster) && annotation(&pool.metadata, POOL_PROVISIONED).is_none();
    let nodes = NodesSummary::new(pool);
    match (health, nodes.problem) {
        (Health::Healthy { .. }, Some(message)) if is_new && runs_pods_unaided(&pool.spec.template) => {
            Health::Progressing { message }
        }
        (Health::Healthy { .. }, Some(message)) if nodes.starting.is_some() => Health::starting(message),
        (health, _) => health,
    }
}

/// Returns false if a user must first join a node or install a Pod network, and needs access for that.
pub fn runs_pods_unaided(template: &PoolTemplate) -> bool {
    template.source.local.as_ref().is_some_and(|local| !local.disable_pod_network) && template.replicas() > 0
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn pool(source: &Value, ready: &str) -> NodePool {
        let ready = json!({"type": "Ready", "status": ready, "reason": "MachineFailed", "message": "no memory",
            "lastTransitionTime": "2027-01-01T00:00:00Z"});
        let spec = json!({"controlPlane": "c", "source": source});
        from_value(json!({"metadata": {}, "spec": spec, "status": {"conditions": [ready]}})).unwrap()
    }

    #[test]
    fn publishes_compute_only_where_pods_run() {
        let base = json!({"name": "p", "supportedTraits": [{"trait": WORKERLESS_TRAIT}],
            "supportedVersions": [{"version": "1.36.3"}]});
        let machine = json!({"apiGroup": "example.com", "kind": "TestMachineTemplate", "name": "small"});
        let (unavailable, missing) = (NodeReason::LocalNodesUnavailable, NodeReason::ProgramNotFound);
        for (source, problem, expected) in [
            (json!({"local": {}}), None, Some((vec![LOCAL_NODES, COMPUTE], 1))),
            (json!({"local": {}}), Some(missing), Some((vec![LOCAL_NODES, COMPUTE], 0))),
            (json!({"local": {}}), Some(unavailable), None),
            (json!({"local": {"disablePodNetwork": true}}), None, Some((vec![LOCAL_NODES], 1))),
            (json!({"manual": {}}), Some(unavailable), Some((vec![], 1))),
            (json!({"clusterAPI": {"infrastructureRef": machine}}), None, Some((vec![CLOUD_MACHINES], 1))),
        ] {
            let check = |_: &str| problem.map(|reason| NodeProblem::new(reason, ""));
            let profile = profile_with_pool(from_value(base.clone()).unwrap(), &pool(&source, "").spec.template, check);
            let found = profile.as_ref().map(|it| {
                (
                    Vec::from_iter(it.supported_traits.iter().filter_map(SupportedTrait::key)),
                    it.supported_versions.len(),
                )
            });
            assert_eq!(found, expected, "{source} {problem:?}");
        }
    }

    #[test]
    fn only_a_new_cluster_waits_for_its_local_nodes() {
        let (cluster, local) = (Cluster::new("c", Default::default()), json!({"local": {}}));
        let healthy = Health::Healthy { version: "1.36.3".into() };
        let health = |pool: &NodePool| health_with_pool(&cluster, healthy.clone(), pool);
        let mut failed = pool(&local, "False");
        assert_eq!(health(&failed), Health::Progressing { message: "MachineFailed: no memory".into() });
        assert_eq!(health(&pool(&json!({"manual": {}}), "False")), healthy);
        failed.metadata = desired_pool(&pool(&local, "True"), None).metadata;
        assert_eq!(health(&failed), healthy, "even though the Cluster has lost its status");
    }

    #[test]
    fn only_a_changed_request_scales_the_pool() {
        let mut scaled = desired_pool(&pool(&json!({"local": {}}), "True"), Some(2));
        scaled.spec.template.replicas = Some(5);
        assert_eq!(
            [None, Some(2), Some(3)].map(|nodes| desired_pool(&scaled, nodes).spec.template.replicas()),
            [5, 5, 3]
        );
    }

    #[test]
    fn pool_with_its_own_version_forgets_the_checked_upgrade() {
        let mut pool = pool(&json!({"local": {}}), "True");
        pool.metadata.annotations = Some([(CHECKED_UPGRADE.to_owned(), "1.35.2".to_owned())].into());
        assert!(annotation(&desired_pool(&pool, None).metadata, CHECKED_UPGRADE).is_some());

        pool.spec.version = Some("1.34.1".to_owned());
        assert_eq!(annotation(&desired_pool(&pool, None).metadata, CHECKED_UPGRADE), None);
    }

    #[test]
    fn only_a_new_local_pool_gets_the_optional_add_ons() {
        let enabled = |template: Value| {
            let pool = new_pool(true, ObjectMeta::default(), &from_value(template).unwrap(), None).unwrap();
            pool.spec.template.add_ons.unwrap_or_default().enabled.join(" ")
        };
        let local = |add_ons: Value| enabled(json!({"source": {"local": {}}, "addOns": add_ons}));
        assert_eq!(local(json!({"disabled": ["ingress"]})), "volumes network-policies metrics load-balancers");
        assert_eq!(local(json!({"enabled": ["volumes"]})), "volumes");
        assert_eq!(enabled(json!({"source": {"manual": {}}})), "");
        assert_eq!(desired_pool(&pool(&json!({"local": {}}), "True"), None).spec.template.add_ons, None);
    }

    #[test]
    fn an_unmarked_cluster_gets_no_local_pool() {
        let template = pool(&json!({"local": {}}), "").spec.template;
        assert!(new_pool(false, ObjectMeta::default(), &template, None).is_err());
    }
}
