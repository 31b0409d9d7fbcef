//! Decisions of the provider `nested`, which gives each Cluster a NestedControlPlane.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::controlplanes::{
    ComponentKind, ComponentSettings, ComponentSpec, NestedConfigSpec, NestedControlPlane, RuntimeKind, names,
};
use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::reasons::{ClusterConditionReason, ConditionType, ControlPlaneReason};
use allotment_api::requests::{Cluster, NameRef, Profile, SupportedTrait, SupportedVersion};
use allotment_api::traits::NESTED;
use serde_json::Value;

use super::Health;
use crate::conditions;
use crate::controlplanes::Channels;
use crate::metadata::annotation;
use crate::requests::{SupportedVersions, Version, is_provisioned};

pub(super) const WORKERLESS_TRAIT: &str = "cluster.openmcp.cloud/workerless";
/// Default `maxClusters` on the process runtime, where each control plane takes hundreds of megabytes on one machine.
const MAX_PROCESS_CLUSTERS: i32 = 8;

/// The versions that a runtime can run now.
#[derive(Clone, Debug, PartialEq)]
pub struct Inventory {
    runtime: RuntimeKind,
    etcd: Option<String>,
    kubernetes: Vec<SupportedVersion>,
    hint: Option<String>,
}

/// The next step for a Cluster.
#[derive(Clone, Debug, PartialEq)]
pub enum Plan {
    /// Create the components, and then the control plane.
    Create {
        /// The runtime of the control plane.
        runtime: RuntimeKind,
        /// The spec of each component.
        components: BTreeMap<ComponentKind, ComponentSpec>,
    },
    /// Set this version on the API server and controller manager, and then record the request on the control plane.
    SetVersion(String),
    /// Write nothing.
    Report(Health),
}

impl Inventory {
    /// Collects the versions that have both a template and a program.
    pub fn new(
        runtime: RuntimeKind,
        channels: &Channels,
        has_program: impl Fn(ComponentKind, &str) -> bool,
        install_command: Option<String>,
    ) -> Self {
        let usable = |kind| {
            let releases = channels.versions(kind).filter(|(version, _)| !version.is_pre_release());
            releases.map(|(version, _)| version.to_string()).filter(|text| has_program(kind, text)).collect::<Vec<_>>()
        };
        let etcd = usable(ComponentKind::Etcd).pop();
        let mut kubernetes = Vec::new();
        if etcd.is_some() {
            let managers = usable(ComponentKind::ControllerManager);
            let complete = usable(ComponentKind::ApiServer).into_iter().filter(|version| managers.contains(version));
            kubernetes.extend(complete.map(|version| SupportedVersion { version, deprecated: false }));
        }
        let hint = install_command.map(|command| match kubernetes.is_empty() {
            true => format!("etcd or Kubernetes is not installed, or only in a version without a template; run `{command}` on the platform's machine"),
            false => format!("to add a version, run `{command} --version VERSION` on the platform's machine"),
        });
        Inventory { runtime, etcd, kubernetes, hint }
    }

    /// Returns the profile that a ProviderConfig defines.
    pub fn profile(&self, name: &str, config: &NestedConfigSpec) -> Profile {
        let traits: BTreeSet<_> = config.traits.iter().map(String::as_str).chain([WORKERLESS_TRAIT, NESTED]).collect();
        let supported = |name: &str| SupportedTrait { trait_: Some(name.to_owned()), name: None };
        Profile {
            name: name.to_owned(),
            provider_config_ref: Some(NameRef { name: name.to_owned() }),
            supported_versions: self.kubernetes.clone(),
            supported_traits: traits.into_iter().map(supported).collect(),
            max_clusters: config
                .max_clusters
                .or((self.runtime == RuntimeKind::Process).then_some(MAX_PROCESS_CLUSTERS)),
            opt_in_trait: config.opt_in.then(|| NESTED.to_owned()),
            version_hint: self.hint.clone(),
            ..Profile::default()
        }
    }

    fn resolve(&self, requested: &str) -> Result<String, Health> {
        let chosen = SupportedVersions::of(&self.kubernetes).choose(Version::parse(requested).as_ref());
        chosen.map(|chosen| chosen.text).map_err(|_| {
            let fix = self.hint.as_deref().unwrap_or("see the ClusterProvider's status for the supported versions");
            let message = format!("spec.kubernetes.version: {requested:?} is not offered; {fix}");
            Health::Unhealthy { reason: ClusterConditionReason::VersionNotOffered, message }
        })
    }
}

/// Returns the next step for `cluster`, whose objects are all called `name`.
///
/// `inventory` receives the selected runtime, if there is one. It is not called in a steady state.
pub fn decide(
    cluster: &Cluster,
    name: &str,
    plane: Option<&NestedControlPlane>,
    config: Option<&NestedConfigSpec>,
    inventory: impl FnOnce(Option<RuntimeKind>) -> Inventory,
) -> Plan {
    let requested = cluster.spec.kubernetes.version.as_deref().unwrap_or_default();
    let terminating = cluster.metadata.deletion_timestamp.is_some();
    let unhealthy = |reason, message| Plan::Report(Health::Unhealthy { reason, message });
    match (plane, config) {
        // Only a change of the Cluster's version overrides an administrator's edits of the components.
        (Some(plane), _) if terminating || annotation(&plane.metadata, names::REQUESTED_VERSION) == Some(requested) => {
            Plan::Report(health(cluster, plane))
        }
        (Some(plane), _) => {
            let runtime = annotation(&plane.metadata, names::RUNTIME).and_then(|text| text.parse().ok());
            inventory(runtime).resolve(requested).map_or_else(Plan::Report, Plan::SetVersion)
        }
        // A replacement would be empty, and would hide the loss from the Cluster's users.
        (None, _) if terminating || is_provisioned(cluster) => unhealthy(
            ClusterConditionReason::NotServed,
            format!("NestedControlPlane {PLANES_NAMESPACE}/{name} does not exist; request a new cluster"),
        ),
        (None, None) => unhealthy(
            ClusterConditionReason::ConfigNotUsable,
            format!("ProviderConfig {} does not exist; create it", cluster.spec.cluster_provider_ref.profile),
        ),
        (None, Some(config)) => {
            let inventory = inventory(config.runtime);
            inventory.resolve(requested).map_or_else(Plan::Report, |kubernetes| {
                let components = ComponentKind::REFERENCED.map(|kind| {
                    let version =
                        if kind == ComponentKind::Etcd { inventory.etcd.clone() } else { Some(kubernetes.clone()) };
                    (kind, ComponentSpec { version, ..component_spec(config, kind, name) })
                });
                Plan::Create { runtime: inventory.runtime, components: components.into() }
            })
        }
    }
}

/// Returns the spec, without a version, of a component of the control plane `name`.
pub fn component_spec(config: &NestedConfigSpec, kind: ComponentKind, name: &str) -> ComponentSpec {
    let ComponentSettings { replicas, resources, mut patches } = config.component(kind).cloned().unwrap_or_default();
    for patch in patches.iter_mut().filter_map(Value::as_object_mut) {
        if let Value::Object(metadata) = patch.entry("metadata").or_insert_with(|| serde_json::json!({})) {
            metadata.insert("name".to_owned(), format!("{name}-{}", kind.suffix()).into());
        }
    }
    ComponentSpec { replicas, resources, patches, ..ComponentSpec::default() }
}

/// Returns the health of `cluster`, which `plane` serves.
fn health(cluster: &Cluster, plane: &NestedControlPlane) -> Health {
    let status = plane.status.as_ref().map(|status| &status.common);
    // A mistake in a component's spec makes the control plane unready, but its API keeps serving.
    let available = status.and_then(|status| conditions::find(&status.conditions, ConditionType::Available));
    let is_serving = plane.is_ready() || (is_provisioned(cluster) && available.is_some_and(|it| it.status == "True"));
    if let Some(version) = status.and_then(|status| status.version.clone()).filter(|_| is_serving) {
        return Health::Healthy { version };
    }
    let ready = status.and_then(|status| conditions::find(&status.conditions, ConditionType::Ready));
    // The provider is about to create the components of a new control plane, so the user has nothing to do.
    let ready = ready.filter(|it| is_provisioned(cluster) || it.reason != ControlPlaneReason::RefNotFound.as_str());
    let message = ready.map_or("the control plane is starting", |condition| &condition.message).to_owned();
    let is_starting = ready.is_some_and(|it| it.reason == ControlPlaneReason::ComponentsNotReady.as_str())
        && status.is_some_and(|status| status.errors.is_empty());
    match is_provisioned(cluster) {
        true if is_starting => Health::starting(message),
        true => Health::Unhealthy { reason: ClusterConditionReason::NotServed, message },
        false => Health::Progressing { message },
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn inventory(installed: &[&str]) -> Inventory {
        let has_program = |_, version: &str| installed.contains(&version);
        Inventory::new(RuntimeKind::Process, &Channels::embedded(), has_program, Some("install".to_owned()))
    }

    fn condition(kind: &str, is_true: bool) -> Value {
        json!({"type": kind, "status": if is_true { "True" } else { "False" },
            "reason": "", "message": "", "lastTransitionTime": "2027-01-01T00:00:00Z"})
    }

    fn cluster(version: &str, provisioned: bool) -> Cluster {
        let cluster = json!({"metadata": {}, "status": {"conditions": [condition("Provisioned", provisioned)]},
            "spec": {"purposes": [], "clusterProviderRef": {"name": "p", "profile": "p"}, "kubernetes": {"version": version}}});
        serde_json::from_value(cluster).unwrap()
    }

    fn plan(version: &str, provisioned: bool, plane_version: Option<&str>) -> Plan {
        let plane = plane_version.map(|version| {
            let plane = json!({"metadata": {"annotations": {names::REQUESTED_VERSION: version}}, "spec": {},
                "status": {"ready": true, "version": version}});
            serde_json::from_value(plane).unwrap()
        });
        let (cluster, config) = (cluster(version, provisioned), NestedConfigSpec::default());
        decide(&cluster, "c", plane.as_ref(), Some(&config), |_| inventory(&["3.6.8", "1.35.4", "1.36.2"]))
    }

    #[test]
    fn a_control_plane_that_starts_again_is_unhealthy_only_with_an_error() {
        for (errors, is_starting) in [(json!([]), true), (json!(["etcd has exited"]), false)] {
            let mut ready = condition("Ready", false);
            ready["reason"] = json!("ComponentsNotReady");
            let status = json!({"ready": false, "errors": errors, "conditions": [ready]});
            let plane = serde_json::from_value(json!({"metadata": {}, "spec": {}, "status": status})).unwrap();
            assert_eq!(health(&cluster("1.36", true), &plane) == Health::starting(String::new()), is_starting);
        }
    }

    #[test]
    fn a_provisioned_cluster_is_healthy_while_its_api_is_available() {
        for (provisioned, available, expected) in [(true, true, true), (true, false, false), (false, true, false)] {
            let status =
                json!({"ready": false, "version": "1.36.3", "conditions": [condition("Available", available)]});
            let plane = serde_json::from_value(json!({"metadata": {}, "spec": {}, "status": status})).unwrap();
            assert_eq!(matches!(health(&cluster("1.36", provisioned), &plane), Health::Healthy { .. }), expected);
        }
    }

    #[test]
    fn reports_a_missing_component_only_after_provisioning() {
        let mut ready = condition("Ready", false);
        (ready["reason"], ready["message"]) = (json!("RefNotFound"), json!("create it"));
        let plane = json!({"metadata": {}, "spec": {}, "status": {"ready": false, "conditions": [ready]}});
        let plane = serde_json::from_value(plane).unwrap();
        for provisioned in [false, true] {
            let health = format!("{:?}", health(&cluster("1.36", provisioned), &plane));
            assert_eq!(health.contains("create it"), provisioned, "{health}");
        }
    }

    #[test]
    fn offers_no_version_without_etcd() {
        let profile = inventory(&["1.36.3"]).profile("p", &NestedConfigSpec::default());
        assert_eq!(profile.supported_versions, []);
        assert!(profile.version_hint.unwrap().contains("run `install`"));
    }

    #[test]
    fn creates_components_with_installed_versions() {
        let Plan::Create { components, .. } = plan("1.36", false, None) else { panic!("expected a creation") };
        let versions: Vec<_> = components.values().filter_map(ComponentSpec::version).collect();
        assert_eq!(versions, ["3.6.8", "1.36.2", "1.36.2"]);
        assert!(format!("{:?}", plan("1.30", false, None)).contains("install --version"));
    }

    #[test]
    fn follows_the_version_but_never_replaces_a_lost_control_plane() {
        assert_eq!(plan("1.30.14", true, Some("1.30.14")), Plan::Report(Health::Healthy { version: "1.30.14".into() }));
        assert_eq!(plan("1.36", true, Some("1.35.4")), Plan::SetVersion("1.36.2".into()));
        assert!(matches!(plan("1.36", true, None), Plan::Report(Health::Unhealthy { .. })));
    }
}
