//! Decides which objects move and in which order, what prevents a move, and where the controllers run.

use std::collections::BTreeSet;

use allotment_api::controlplanes::RuntimeKind;
use allotment_api::controlplanes::names::{GROUP as PLANES_GROUP, PROVIDER_GROUP as NESTED_GROUP, RUNTIME};
use allotment_api::gardener::GROUP as GARDENER_GROUP;
use allotment_api::hosts;
use allotment_api::names::{
    ACCESS_REQUEST, ADMIN_CREDENTIALS, EXISTING_GROUP, EXTERNAL_FINALIZER_PREFIX, GROUP, KIND_GROUP, LOCAL_GROUP,
    SUBGROUP, SYSTEM_NAMESPACE,
};
use allotment_client::clusters::request_status::LOCAL_FINALIZER;
use allotment_client::manifests::GroupKind;
use allotment_landscape::DestinationInstaller;
use allotment_landscape::copies::{Key, kind_of};
use kube::ResourceExt;
use kube::api::DynamicObject;
use serde_json::Value;

const CATALOG_GROUP: &str = "core.gardener.cloud";
/// Annotation with the `namespace/name` of the Cluster that a control plane serves.
const CLUSTER_ANNOTATION: &str = "cluster.openmcp.cloud/cluster";

pub(crate) const NAMESPACE: GroupKind = ("", "Namespace");
pub(crate) const SECRET: GroupKind = ("", "Secret");
pub(crate) const CONFIG_MAP: GroupKind = ("", "ConfigMap");
pub(crate) const REQUEST: GroupKind = (GROUP, "ClusterRequest");
pub(crate) const CLUSTER: GroupKind = (GROUP, "Cluster");
pub(crate) const GRANT: GroupKind = (GROUP, "ClusterRequestGrant");
pub(crate) const ACCESS: GroupKind = (GROUP, "AccessRequest");
const CONTROL_PLANE: GroupKind = (PLANES_GROUP, "NestedControlPlane");

/// The kinds that move. Each follows the kinds whose UIDs its spec or annotations contain.
const ORDER: &[GroupKind] = &[
    SECRET,
    CONFIG_MAP,
    (CATALOG_GROUP, "CloudProfile"),
    (CATALOG_GROUP, "PrivateCloudProfile"),
    (CATALOG_GROUP, "NamespacedCloudProfile"),
    (GROUP, "Purpose"),
    (GROUP, "TraitEquivalence"),
    (GROUP, "ClusterProvider"),
    (LOCAL_GROUP, "ProviderConfig"),
    (EXISTING_GROUP, "ProviderConfig"),
    (KIND_GROUP, "ProviderConfig"),
    (NESTED_GROUP, "ProviderConfig"),
    (hosts::GROUP, "ProviderConfig"),
    (GARDENER_GROUP, "ProviderConfig"),
    (GARDENER_GROUP, "ClusterConfig"),
    REQUEST,
    CLUSTER,
    GRANT,
    (GROUP, "AccessPolicy"),
    (GROUP, "UserBlock"),
    ACCESS,
    CONTROL_PLANE,
    (PLANES_GROUP, "NestedEtcd"),
    (PLANES_GROUP, "NestedAPIServer"),
    (PLANES_GROUP, "NestedControllerManager"),
];

/// Returns whether the move copies objects of this kind.
pub(crate) fn is_moved_kind(kind: (&str, &str)) -> bool {
    ORDER.contains(&kind)
}

/// Returns whether writes to this API group need the platform's admission.
pub(crate) fn needs_admission(group: &str) -> bool {
    [GROUP, CATALOG_GROUP, PLANES_GROUP].contains(&group) || group.ends_with(SUBGROUP)
}

/// The objects of the bootstrap server, sorted by what happens to them.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// The namespaces of `objects`. They are created or labelled, but never deleted, because they can hold more.
    pub(crate) namespaces: Vec<DynamicObject>,
    /// The objects to copy, in order.
    pub(crate) objects: Vec<DynamicObject>,
    pub(crate) obstacles: Vec<Obstacle>,
}

/// An object that prevents the move.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Obstacle {
    #[error(
        "{0} uses the logical runtime, so its data is in the bootstrap server's store; delete it, and ask for a trait \
         of another provider in its request"
    )]
    Logical(String),
    #[error("{0} is a virtual cluster, whose data is in the bootstrap server's store; request it after the move")]
    Virtual(Key),
    #[error("{0} has its data in the bootstrap server's store; delete it, and take it again after the move")]
    Snapshot(Key),
    #[error("{0} belongs to an external provider, which would not recognize the copy; delete it")]
    ExternalProvider(Key),
    #[error("{0} is of a kind that does not move; delete it, and create it again after the move")]
    Kind(Key),
    #[error("{0} is terminating; wait until it is deleted")]
    Terminating(Key),
}

impl Plan {
    /// Plans the move of all custom resources, Namespaces, Secrets and ConfigMaps of the bootstrap server.
    pub(crate) fn of(all: Vec<DynamicObject>) -> Self {
        let (mut namespaces, mut objects): (Vec<_>, Vec<_>) =
            all.into_iter().filter(|object| !stays(object)).partition(|object| kind_of(object) == NAMESPACE);
        let used: BTreeSet<String> = objects.iter().filter_map(ResourceExt::namespace).collect();
        namespaces.retain(|namespace| used.contains(&namespace.name_any()));
        objects.sort_by_cached_key(|object| (ORDER.iter().position(|kind| *kind == kind_of(object)), Key::of(object)));
        let is_virtual = |object: &&DynamicObject| object.data["spec"]["package"] == hosts::PACKAGE;
        let virtual_providers: Vec<String> = objects.iter().filter(is_virtual).map(ResourceExt::name_any).collect();
        let obstacles = namespaces.iter().chain(&objects).filter_map(|it| obstacle(it, &virtual_providers)).collect();
        Plan { namespaces, objects, obstacles }
    }

    /// Returns whether an object of the files has moved with all the values that it specifies.
    pub(crate) fn has_applied(&self, manifest: &DynamicObject) -> bool {
        self.objects.iter().any(|object| is_same(object, manifest) && contains(&object.data, &manifest.data))
    }

    /// Returns whether the move copies an object of the files. It skips a Namespace without moved objects, for example.
    pub(crate) fn moves(&self, manifest: &DynamicObject) -> bool {
        self.namespaces.iter().chain(&self.objects).any(|object| is_same(object, manifest))
    }

    /// Returns the control planes whose processes and data are on this machine.
    pub(crate) fn local_control_planes(&self) -> impl Iterator<Item = &DynamicObject> {
        self.objects.iter().filter(|object| runs_on(object, RuntimeKind::Process))
    }
}

/// Returns whether an object belongs to the bootstrap server, or is a credential that the destination issues again.
fn stays(object: &DynamicObject) -> bool {
    match kind_of(object) {
        SECRET => {
            object.data["type"] == "kubernetes.io/service-account-token"
                || [ACCESS_REQUEST, ADMIN_CREDENTIALS].iter().any(|label| object.labels().contains_key(*label))
        }
        CONFIG_MAP => {
            object.namespace().as_deref() != Some(SYSTEM_NAMESPACE)
                || DestinationInstaller::markers().all(|marker| marker != object.name_any())
        }
        _ => false,
    }
}

/// Returns whether a manifest describes a stored object.
fn is_same(stored: &DynamicObject, manifest: &DynamicObject) -> bool {
    let namespace = stored.metadata.namespace.as_deref();
    (kind_of(stored), &stored.metadata.name) == (kind_of(manifest), &manifest.metadata.name)
        && namespace.is_none_or(|it| it == manifest.metadata.namespace.as_deref().unwrap_or("default"))
}

/// Returns whether `stored` has every value of `specified`. It also has defaults.
fn contains(stored: &Value, specified: &Value) -> bool {
    match (stored, specified) {
        (_, Value::Object(fields)) => fields.iter().all(|(key, value)| contains(&stored[key], value)),
        (Value::Array(stored), Value::Array(items)) => {
            stored.len() == items.len() && stored.iter().zip(items).all(|(stored, item)| contains(stored, item))
        }
        _ => stored == specified,
    }
}

fn runs_on(object: &DynamicObject, runtime: RuntimeKind) -> bool {
    kind_of(object) == CONTROL_PLANE && object.annotations().get(RUNTIME).is_some_and(|it| it == runtime.as_str())
}

fn obstacle(object: &DynamicObject, virtual_providers: &[String]) -> Option<Obstacle> {
    let kind = kind_of(object);
    let key = Key::of(object);
    let has_finalizer = |prefix| kind == CLUSTER && object.finalizers().iter().any(|name| name.starts_with(prefix));
    if object.metadata.deletion_timestamp.is_some() {
        Some(Obstacle::Terminating(key))
    } else if virtual_providers.iter().any(|name| object.data["spec"]["clusterProviderRef"]["name"] == **name) {
        Some(Obstacle::Virtual(key))
    } else if has_finalizer(LOCAL_FINALIZER) || runs_on(object, RuntimeKind::Logical) {
        let cluster = object.annotations().get(CLUSTER_ANNOTATION).map(|cluster| format!("Cluster {cluster}"));
        Some(Obstacle::Logical(cluster.unwrap_or_else(|| key.to_string())))
    } else if kind == (GROUP, "ClusterSnapshot") {
        Some(Obstacle::Snapshot(key))
    } else if has_finalizer(EXTERNAL_FINALIZER_PREFIX) {
        Some(Obstacle::ExternalProvider(key))
    } else {
        (kind != NAMESPACE && !is_moved_kind(kind)).then_some(Obstacle::Kind(key))
    }
}

/// The facts that determine where the controllers run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Hosting<'a> {
    pub(crate) image: Option<&'a str>,
    pub(crate) has_nodes: bool,
    pub(crate) has_deployment: bool,
    pub(crate) has_local_control_planes: bool,
}

/// The place where the controllers run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Placement<'a> {
    /// A Deployment on the platform Cluster. Without an image, the existing one stays as it is.
    Deployment { image: Option<&'a str> },
    /// A process that the user starts, for this reason.
    Process { reason: &'static str },
}

pub(crate) fn decide_placement(hosting: Hosting<'_>) -> Placement<'_> {
    let Hosting { image, has_nodes, has_deployment, has_local_control_planes } = hosting;
    if has_local_control_planes {
        Placement::Process { reason: "control planes run as processes on this machine" }
    } else if has_deployment || (has_nodes && image.is_some()) {
        Placement::Deployment { image }
    } else if has_nodes {
        Placement::Process { reason: "--image is not set" }
    } else {
        Placement::Process { reason: "the platform Cluster has no nodes" }
    }
}
