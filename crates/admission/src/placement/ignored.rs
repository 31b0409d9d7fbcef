//! Warns about Gardener's settings that the scheduler or the seed agent ignores.
//!
//! The operator of an externally managed Seed may implement any field, so only the scheduler's gaps are reported there.

use std::borrow::Cow;
use std::collections::BTreeMap;

use allotment_api::catalog::{Other, Shoot, ShootSpec};
use allotment_api::gardener::{ClusterConfig, GardenerConfig};
use allotment_api::placement::{DEFAULT_SCHEDULER, EMERGENCY_STOP_ANNOTATION, Seed};
use allotment_core::agent::workers::{selected_source, workers};
use allotment_core::catalog::maintenance::Settings;
use allotment_core::placement::Policy;
use allotment_core::providers::gardener::machines::template_spec;
use allotment_core::tenancy::is_binding_key;
use allotment_fields::Fields as _;
use allotment_machinery::field::{FieldErrorKind, Path};
use allotment_machinery::version::Version;
use serde_json::{Value, json};

use super::machines::{managed_candidates, unused_fields};
use crate::change::decode;
use crate::{Write, warnings};

const NETWORKS: &str = "the scheduler does not check that the networks of a Shoot and its Seed are disjoint";
const DOMAINS: &str = "the scheduler does not compare a Shoot's domain with a Seed's default domains";
const NOT_IMPLEMENTED: &str = "no effect on a Seed that the platform manages";

/// Returns warnings for the ignored settings that a write adds to or changes in a Seed, a Shoot or a Shoot template.
pub fn ignored_settings(write: &Write<'_>, policy: &Policy) -> Vec<String> {
    let find = |object| Ignored::find(write, object, policy).unwrap_or_default().0;
    let new = find(write.object);
    let old = find(write.old);
    let mut by_cause = BTreeMap::<_, Vec<_>>::new();
    for ((cause, path), _) in new.iter().filter(|(key, value)| old.get(*key) != Some(*value)) {
        by_cause.entry(cause).or_default().push(path.as_str());
    }
    let lines = by_cause.into_iter().map(|(cause, paths)| format!("{}: {cause}", paths.join(", ")));
    warnings::bounded(lines.collect(), 0, "")
}

/// The ignored values of one object, by cause and path.
#[derive(Default)]
struct Ignored(BTreeMap<(Cow<'static, str>, String), Value>);

impl Ignored {
    fn find(write: &Write<'_>, object: &allotment_machinery::json::Value, policy: &Policy) -> Option<Self> {
        let mut ignored = Ignored::default();
        match write.kind {
            "Seed" => ignored.seed(&decode(object).ok()?),
            "Shoot" => {
                let spec = decode::<Shoot>(object).ok()?.spec;
                ignored.shoot("spec", &spec, write.namespace, policy);
                if let Some(version) = spec.kubernetes.as_ref().and_then(|kubernetes| kubernetes.version.as_deref())
                    && version.parse::<Version>().is_err()
                    && managed_candidates(&spec, write.namespace, policy).next().is_some()
                {
                    ignored.add(
                        "spec.kubernetes.version",
                        &json!(version),
                        "a Seed that the platform manages needs a full version",
                    );
                }
            }
            "ClusterConfig" => ignored.patch(&decode(object).ok()?, write.namespace, policy),
            _ => ignored.template(&decode(object).ok()?, policy),
        }
        Some(ignored)
    }

    fn seed(&mut self, seed @ Seed { spec, .. }: &Seed) {
        let settings = spec.settings.clone().unwrap_or_default();
        self.add("spec.networks", field(&spec.other, "networks"), NETWORKS);
        self.add("spec.dns.defaults", &field(&spec.other, "dns")["defaults"], DOMAINS);
        self.add("spec.backup", field(&spec.other, "backup"), "the scheduler does not wait for BackupBucketsReady");
        if seed.zone_selection().is_none() {
            let cause = "no effect unless its mode is Prefer or Enforce";
            self.add("spec.settings.zoneSelection", field(&settings.other, "zoneSelection"), cause);
        }
        for taint in spec.taints.iter().filter(|taint| is_binding_key(&taint.key)) {
            let cause = "the platform removes this taint unless that SeedBinding reserves the Seed";
            self.add(format!("spec.taints[{}]", taint.key), &json!(taint), cause);
        }
        if seed.is_externally_managed() {
            let cause = "no effect without spec.clusterRef or spec.secretRef";
            return self.add("spec.settings.controlPlaneRuntime", &json!(settings.control_plane_runtime), cause);
        }
        if seed.is_stopped() {
            let cause = "the Seed gets no more Shoots, but its current ones are still reconciled";
            self.add(format!("metadata.annotations[{EMERGENCY_STOP_ANNOTATION}]"), &json!(true), cause);
        }
        self.add_unknown("spec", &spec.other, &[]);
        self.add_unknown("spec.provider", &spec.provider.other, &[]);
        self.add_unknown("spec.settings", &settings.other, &["zoneSelection"]);
    }

    fn template(&mut self, GardenerConfig { spec: config, .. }: &GardenerConfig, policy: &Policy) {
        if config.garden_kubeconfig_ref.is_some() {
            return;
        }
        let at = "spec.shootTemplate.spec";
        let spec = template_spec(&config.shoot_template);
        self.shoot(at, &spec, &config.shoot_template.metadata.namespace, policy);
        self.maintenance(&spec, |_| true);
        if selected_source(&spec).is_none() {
            return;
        }
        let namespace = &config.shoot_template.metadata.namespace;
        let machines = managed_candidates(&spec, namespace, policy).find_map(|(_, seed)| seed.spec.machines());
        for (index, worker) in workers(&spec).iter().enumerate() {
            // The cloud profile requires a machine.
            for name in unused_fields(worker, machines.as_ref()).into_iter().filter(|name| name != "machine") {
                self.add(format!("{at}.provider.workers[{index}].{name}"), &json!(worker), NOT_IMPLEMENTED);
            }
        }
    }

    fn patch(&mut self, config: &ClusterConfig, namespace: &str, policy: &Policy) {
        let cause = "no effect, because a ClusterConfig changes only labels, annotations and the spec";
        let patch = json!(config.spec.shoot_template);
        let metadata = patch.field("metadata");
        for (at, object, used) in [
            ("spec.shootTemplate", &patch, &["apiVersion", "kind", "metadata", "spec"][..]),
            ("spec.shootTemplate.metadata", metadata, &["labels", "annotations"]),
        ] {
            for (name, value) in object.as_object().into_iter().flatten() {
                if !used.contains(&name.as_str()) {
                    self.add(format!("{at}.{name}"), value, cause);
                }
            }
        }
        let cause = "no effect; set the version in the Cluster";
        self.add("spec.shootTemplate.spec.kubernetes.version", patch.field("spec.kubernetes.version"), cause);
        if let Ok(spec) = serde_json::from_value(patch.field("spec").clone()) {
            self.shoot("spec.shootTemplate.spec", &spec, namespace, policy);
            // The template can supply what the patch lacks.
            self.maintenance(&spec, |kind| *kind != FieldErrorKind::Required);
        }
    }

    /// Adds what the catalog's admission reports for a Shoot, because the author of a template never sees that.
    fn maintenance(&mut self, spec: &ShootSpec, is_relevant: fn(&FieldErrorKind) -> bool) {
        let at = "spec.shootTemplate.spec";
        let maintenance = field(&spec.other, "maintenance");
        for error in Settings::at(&Path::new(at), spec).errors().filter(|error| is_relevant(&error.kind)) {
            self.add(error.path.to_string(), &json!(true), error.body());
        }
        for name in ["autoRotation", "confineSpecUpdateRollout"] {
            if maintenance[name] != false {
                self.add(format!("{at}.maintenance.{name}"), &maintenance[name], "no effect in the platform's garden");
            }
        }
    }

    fn shoot(&mut self, at: &str, spec: &ShootSpec, namespace: &str, policy: &Policy) {
        let plane = spec.control_plane.clone().unwrap_or_default();
        let is_delegated = spec.scheduler_name.as_deref().is_some_and(|name| !["", DEFAULT_SCHEDULER].contains(&name));
        if policy.seeds().next().is_some() && !is_delegated {
            for range in ["nodes", "pods", "services"] {
                self.add(format!("{at}.networking.{range}"), &field(&spec.other, "networking")[range], NETWORKS);
            }
            self.add(format!("{at}.dns.domain"), &field(&spec.other, "dns")["domain"], DOMAINS);
            if plane.is_multi_zonal() || plane.zones().is_empty() {
                let cause = "no effect unless it lists zones and the failure tolerance is not zone";
                self.add(format!("{at}.controlPlane.zones"), field(&plane.other, "zones"), cause);
            }
        }
        if managed_candidates(spec, namespace, policy).next().is_none() {
            return;
        }
        let cause = "each component has one replica on a Seed that the platform manages";
        self.add(format!("{at}.controlPlane.highAvailability"), &json!(plane.high_availability), cause);
        self.add_unknown(at, &spec.other, &["maintenance"]);
        self.add_unknown(&format!("{at}.controlPlane"), &plane.other, &["zones"]);
        if let Some(kubernetes) = &spec.kubernetes {
            self.add_unknown(&format!("{at}.kubernetes"), &kubernetes.other, &[]);
        }
        if let Some(provider) = &spec.provider {
            self.add_unknown(&format!("{at}.provider"), &provider.other, &[]);
        }
    }

    /// Adds the fields that the type of `parent` only preserves.
    fn add_unknown(&mut self, parent: &str, fields: &Other, implemented: &[&str]) {
        for (name, value) in fields.iter().filter(|(name, _)| !implemented.contains(&name.as_str())) {
            self.add(format!("{parent}.{name}"), value, NOT_IMPLEMENTED);
        }
    }

    /// Adds a setting, unless it asks for nothing.
    fn add(&mut self, path: impl Into<String>, value: &Value, cause: impl Into<Cow<'static, str>>) {
        if !value.is_null() && ![json!({}), json!([]), json!({"enabled": false})].contains(value) {
            self.0.insert((cause.into(), path.into()), value.clone());
        }
    }
}

fn field<'a>(fields: &'a Other, name: &str) -> &'a Value {
    fields.get(name).unwrap_or(&Value::Null)
}
