//! The Pod Security Standards (`k8s.io/pod-security-admission`): the policy that a namespace's labels select, and the
//! controls of each level. The messages are those of Kubernetes.

mod baseline;
mod pod;
mod policy;
mod restricted;

use allotment_machinery::json::{Map, Value};

use pod::{Pod, Violation};
pub(crate) use policy::{LABEL_PREFIX, Level, Policy, Standard};

/// The controls that a Pod violates. There is at least one.
#[derive(Debug)]
pub(crate) struct Violations(Vec<Violation>);

impl Violations {
    /// Checks a Pod or a Pod template against a standard.
    pub(crate) fn find(standard: Standard, pod: &Map) -> Option<Self> {
        if standard.level == Level::Privileged {
            return None;
        }
        let pod = Pod::new(pod, standard.minor.unwrap_or(u64::MAX));
        let is_restricted = standard.level == Level::Restricted;
        let mut found: Vec<Violation> = baseline::check(&pod, is_restricted).collect();
        if is_restricted {
            found.extend(restricted::check(&pod));
        }
        (!found.is_empty()).then_some(Violations(found))
    }

    /// Lists the names of the controls.
    pub(crate) fn reasons(&self) -> String {
        self.0.iter().map(|(reason, _)| *reason).collect::<Vec<_>>().join(", ")
    }

    /// Describes the standard and each offending field, to follow the verb "violates".
    pub(crate) fn describe(&self, standard: Standard) -> String {
        let details: Vec<String> = self.0.iter().map(|(reason, detail)| format!("{reason} ({detail})")).collect();
        format!("PodSecurity \"{standard}\": {}", details.join(", "))
    }
}

/// Checks a defaulted Pod or Pod template against the latest version of a level. An unknown level is `restricted`.
///
/// Returns Kubernetes' reason for the rejection, such as `violates PodSecurity "baseline:latest": host namespaces
/// (hostPID=true)`.
pub fn pod_security_violations(level: &str, pod: &Value) -> Option<String> {
    let standard = Standard { level: Level::parse(level).unwrap_or(Level::Restricted), minor: None };
    Some(format!("violates {}", Violations::find(standard, pod.as_object()?)?.describe(standard)))
}
