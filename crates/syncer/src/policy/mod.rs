//! Decides which objects a tenant can ask the host for. These functions perform no I/O.
//!
//! Admission applies the rules, and the syncer applies them again, because the host's settings can change.

pub(crate) mod backends;
pub(crate) mod mounts;
pub(crate) mod network_policy;
mod objects;
mod pod;
pub(crate) mod protection;
pub(crate) mod registry;
#[cfg(test)]
mod tests;

use allotment_fields::Fields as _;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use allotment_workloads::Kind;

use crate::names::VirtualCluster;
use crate::settings::Settings;
use crate::translate::traffic::has_rules;
use crate::translate::{entries, items};
use crate::views::{Claim, Metadata, Pod, Service};
pub(crate) use pod::MAX_GRACE_SECONDS;

/// The limit for an object that the syncer holds in memory, and parses in every reconcile.
const MAX_OBJECT_BYTES: usize = 256 << 10;

/// The reasons to reject an object, and the settings in it that have no effect.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) errors: Vec<FieldError>,
    pub(crate) warnings: Vec<String>,
    /// The warnings that keep a claim off the host.
    pub(crate) pending: Vec<String>,
    /// The code that reported each error. A test requires a rejected case for each call of `forbid` and `allow_only`.
    #[cfg(test)]
    rules: Vec<&'static std::panic::Location<'static>>,
}

/// The rules of one cluster.
pub(crate) struct Policy<'a> {
    pub(crate) cluster: &'a VirtualCluster,
    pub(crate) settings: &'a Settings,
    /// The permitted StorageClasses, if they are known.
    pub(crate) storage_classes: Option<&'a [String]>,
}

impl Policy<'_> {
    /// Returns whether [`Policy::check`] has rules for a kind.
    pub(crate) fn covers(kind: Kind) -> bool {
        template_path(kind).is_some()
            || has_rules(kind)
            || matches!(
                kind,
                Kind::Service | Kind::PersistentVolumeClaim | Kind::NetworkPolicy | Kind::PodDisruptionBudget
            )
    }

    /// Applies all rules for a kind to an object.
    pub(crate) fn check(&self, kind: Kind, object: &Value) -> Findings {
        let mut findings = Findings::default();
        let spec = Path::new("spec");
        // Of a workload, only the Pods reach the host.
        let synced = template_path(kind).map_or(object, |path| object.field(path));
        // The compiler of NetworkPolicies has its own limits.
        if kind != Kind::NetworkPolicy && size(synced) > MAX_OBJECT_BYTES {
            let detail =
                format!("the spec, labels and annotations exceed {MAX_OBJECT_BYTES} bytes; move data to a ConfigMap");
            findings.forbid(&spec, detail);
            return findings;
        }
        // Checking a template rejects the workload itself, and not only the Pods that it would create later.
        if let Some(path) = template_path(kind) {
            let root = path.split_terminator('.').fold(Path::root(), |root, name| root.child(name));
            self.check_pod(Metadata(object).namespace(), Pod(object.field(path)), &root, &mut findings);
        }
        match kind {
            Kind::Service => self.check_service(Service(object), &mut findings),
            Kind::PersistentVolumeClaim => self.check_claim(Claim(object), &spec, &mut findings),
            Kind::PodDisruptionBudget => self.check_budget(&mut findings),
            Kind::StatefulSet => {
                for (index, claim) in object.list("spec.volumeClaimTemplates").iter().enumerate() {
                    let path = spec.child("volumeClaimTemplates").index(index).child("spec");
                    self.check_claim(Claim(claim), &path, &mut findings);
                }
            }
            _ => {}
        }
        findings
    }
}

fn size(object: &Value) -> usize {
    ["spec", "metadata.labels", "metadata.annotations"].iter().map(|path| object.field(path).to_vec().len()).sum()
}

/// Returns the path of the Pod or the Pod template in an object.
pub(crate) fn template_path(kind: Kind) -> Option<&'static str> {
    match kind {
        Kind::Pod => Some(""),
        Kind::CronJob => Some("spec.jobTemplate.spec.template"),
        Kind::DaemonSet
        | Kind::Deployment
        | Kind::Job
        | Kind::ReplicaSet
        | Kind::ReplicationController
        | Kind::StatefulSet => Some("spec.template"),
        _ => None,
    }
}

impl Findings {
    /// Returns the errors as one sentence, if there are any.
    pub(crate) fn message(&self) -> Option<String> {
        let errors: Vec<String> = self.errors.iter().map(ToString::to_string).collect();
        (!errors.is_empty()).then(|| errors.join("; "))
    }

    #[cfg_attr(test, track_caller)]
    fn forbid(&mut self, path: &Path, detail: impl Into<String>) {
        self.errors.push(FieldError::forbidden(path, detail));
        #[cfg(test)]
        self.rules.push(std::panic::Location::caller());
    }

    fn warn(&mut self, path: &Path, detail: &str) {
        self.warnings.push(format!("{path}: {detail}"));
    }

    fn keep_pending(&mut self, path: &Path, cause: &str) {
        self.warn(path, &format!("the claim stays pending, because {cause}"));
        self.pending.extend(self.warnings.last().cloned());
    }

    /// Rejects the fields of `object` that are set and are in none of the lists. `reason` explains a rejected field.
    #[cfg_attr(test, track_caller)]
    fn allow_only(&mut self, object: &Value, path: &Path, lists: &[&[&str]], reason: fn(&str) -> &'static str) {
        // The lists name what is allowed, so a field of a later Kubernetes version is rejected until it is reviewed.
        for (field, value) in entries(object, "") {
            let is_allowed = lists.iter().any(|list| list.contains(&field));
            if !is_allowed && !is_unset(value) {
                self.forbid(&path.child(field), reason(field));
            }
        }
    }
}

const UNSUPPORTED: &str = "a virtual cluster does not support this field; remove it";

fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        _ => false,
    }
}
