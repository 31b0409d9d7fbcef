//! Decides how etcd's Pods bootstrap, join and leave.
//!
//! The Pods read etcd's `initial-cluster` settings from a ConfigMap, so scaling restarts no running member. Etcd uses
//! these settings only on an empty volume. After the bootstrap, the ConfigMap says `existing` and lists peers only while
//! a new member joins. A member that has lost its data therefore exits, even if no controller is running.

use allotment_api::controlplanes::ComponentKind::Etcd;
use k8s_openapi::api::apps::v1::StatefulSetSpec;
use k8s_openapi::api::core::v1::{
    ConfigMap, ConfigMapKeySelector, ContainerStateTerminated, EnvVar, EnvVarSource, Pod,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::observed::{container, last_exit};
use super::{Observed, owned_metadata};
use crate::controlplanes::ignored::RETENTION_POLICY;
use crate::controlplanes::membership::MAX_MEMBERS;
use crate::controlplanes::{ControlPlane, ETCD_PEER_PORT};

const SIZE: &str = "size";
const PEERS: &str = "ETCD_INITIAL_CLUSTER";
const STATE: &str = "ETCD_INITIAL_CLUSTER_STATE";
const TOKEN: &str = "ETCD_INITIAL_CLUSTER_TOKEN";
/// The error with which etcd exits when it has neither data nor peers. Its image has no other way to inspect a volume.
const EMPTY_VOLUME_ERROR: &str = "cannot fetch cluster info from peer urls";

/// The content of the ConfigMap from which etcd's Pods start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberConfig {
    /// The number of Pods that the members need.
    pub size: u32,
    /// Whether the cluster has formed.
    pub bootstrapped: bool,
    /// The value of `--initial-cluster`, while a member may start with an empty volume.
    peers: Option<String>,
}

/// The state of the Pod and volume at an ordinal that is not a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slot {
    /// A new member can start here.
    Free,
    /// The Pod is starting or stopping.
    Pending,
    /// The volume may hold a former member's data. Delete it and the Pod.
    Stale,
}

impl MemberConfig {
    /// Returns the name of the ConfigMap.
    pub fn name(plane: &ControlPlane) -> String {
        format!("{}-members", plane.workload_name(Etcd))
    }

    /// Returns the configuration that is safe without asking etcd for its members.
    pub fn decide(plane: &ControlPlane, replicas: u32, stored: Option<&ConfigMap>, observed: &Observed) -> Self {
        let value = |key: &str| stored?.data.as_ref()?.get(key);
        let size = value(SIZE).and_then(|text| text.parse().ok()).filter(|size| (1..=MAX_MEMBERS).contains(size));
        let size = size.or_else(|| Some(observed.claims.keys().next_back()?.saturating_add(1)));
        let size = size.unwrap_or(replicas).min(MAX_MEMBERS);
        if value(STATE).is_some_and(|state| state == "existing") {
            return MemberConfig { size, bootstrapped: true, peers: value(PEERS).cloned() };
        }
        if plane.initialized || observed.is_ready() {
            return MemberConfig { size, bootstrapped: true, peers: None };
        }
        // All founding members must agree on the peers, so the size is fixed once one of them can have started.
        let has_volume =
            observed.claims.values().filter_map(|claim| claim.spec.as_ref()).any(|spec| spec.volume_name.is_some());
        let size = if has_volume { size } else { replicas };
        MemberConfig { size, bootstrapped: false, peers: Some(initial_cluster(plane, 0..size)) }
    }

    /// Returns the configuration for etcd's member list. `joining` means that a member has never started.
    pub fn for_members(plane: &ControlPlane, ordinals: &[u32], joining: bool) -> Self {
        MemberConfig {
            size: ordinals.iter().max().map_or(1, |last| last + 1),
            bootstrapped: true,
            peers: joining.then(|| initial_cluster(plane, ordinals.iter().copied())),
        }
    }

    /// Returns the ConfigMap. The control plane owns it, because it must live as long as the volumes.
    pub fn render(&self, plane: &ControlPlane) -> ConfigMap {
        let state = if self.bootstrapped { "existing" } else { "new" };
        let data = [(SIZE, self.size.to_string()), (STATE, state.to_owned()), (TOKEN, plane.uid.clone())];
        let data = data.into_iter().chain(self.peers.clone().map(|peers| (PEERS, peers)));
        let metadata = ObjectMeta { name: Some(Self::name(plane)), ..ObjectMeta::default() };
        ConfigMap {
            metadata: owned_metadata(plane, Etcd, plane.owner_reference(), &metadata),
            data: Some(data.map(|(key, value)| (key.to_owned(), value)).collect()),
            ..ConfigMap::default()
        }
    }

    /// Makes a StatefulSet run these members, unless it sleeps. Returns a note if that overrides a patch.
    pub fn configure(&self, plane: &ControlPlane, spec: &mut StatefulSetSpec) -> Option<String> {
        if spec.replicas != Some(0) {
            spec.replicas = Some(self.size.cast_signed());
        }
        let containers = spec.template.spec.iter_mut().flat_map(|pod| &mut pod.containers);
        for container in containers.filter(|container| container.name == Etcd.program()) {
            container.termination_message_policy = Some("FallbackToLogsOnError".to_owned());
            container.env.get_or_insert_default().extend([STATE, TOKEN, PEERS].map(|key| {
                let selector =
                    ConfigMapKeySelector { name: Self::name(plane), key: key.to_owned(), optional: Some(key == PEERS) };
                let source = EnvVarSource { config_map_key_ref: Some(selector), ..EnvVarSource::default() };
                EnvVar { name: key.to_owned(), value: None, value_from: Some(source) }
            }));
        }
        let policy = spec.persistent_volume_claim_retention_policy.take()?;
        let deletes = policy.when_deleted.iter().chain(&policy.when_scaled).any(|action| action == "Delete");
        deletes.then(|| RETENTION_POLICY.to_owned())
    }
}

/// Returns the URL at which the other members reach a member.
pub fn peer_url(plane: &ControlPlane, ordinal: u32) -> String {
    format!("https://{}:{ETCD_PEER_PORT}", plane.etcd_member_host(ordinal as usize))
}

/// Returns whether an etcd Pod fails to start because it has no data.
pub fn has_empty_volume(pod: &Pod) -> bool {
    failed_start(pod).and_then(|exit| exit.message.as_ref()).is_some_and(|log| log.contains(EMPTY_VOLUME_ERROR))
}

/// Classifies an ordinal that is not in the member list, in a StatefulSet of `size` Pods.
pub fn decide_slot(ordinal: u32, size: u32, observed: &Observed) -> Slot {
    match (observed.claims.get(&ordinal), observed.pods.get(&ordinal)) {
        (None, None) => Slot::Free,
        (Some(claim), _) if ordinal >= size || claim.metadata.deletion_timestamp.is_some() => Slot::Stale,
        // A StatefulSet cannot skip an ordinal, so it recreates this Pod and claim. The Pod's exit shows what is there.
        (_, Some(pod)) if has_empty_volume(pod) => Slot::Free,
        (Some(_), Some(pod)) if failed_start(pod).is_some() => Slot::Stale,
        _ => Slot::Pending,
    }
}

/// Returns etcd's last exit, unless it has passed its startup probe since.
fn failed_start(pod: &Pod) -> Option<&ContainerStateTerminated> {
    container(pod, Etcd).filter(|container| container.started != Some(true)).and_then(last_exit)
}

fn initial_cluster(plane: &ControlPlane, ordinals: impl Iterator<Item = u32>) -> String {
    let name = plane.workload_name(Etcd);
    ordinals.map(|ordinal| format!("{name}-{ordinal}={}", peer_url(plane, ordinal))).collect::<Vec<_>>().join(",")
}
