//! OpenShift's baseline capability sets. A payload may also use capabilities of its own.

use std::collections::BTreeSet;

use super::inclusion::CAPABILITY;
use super::{Payload, PayloadError, Selector, SelectorError};

/// The names of the baseline sets. Each one contains those before it.
pub const CAPABILITY_SETS: [&str; 10] =
    ["None", "v4.11", "v4.12", "v4.13", "v4.14", "v4.15", "v4.16", "v4.17", "v4.18", CURRENT];
const CURRENT: &str = "vCurrent";

/// The capabilities that each set adds.
const ADDITIONS: &[(&str, &[&str])] = &[
    ("v4.11", &["MachineAPI", "baremetal", "marketplace", "openshift-samples"]),
    ("v4.12", &["CSISnapshot", "Console", "Insights", "Storage"]),
    ("v4.13", &["NodeTuning"]),
    ("v4.14", &["Build", "DeploymentConfig", "ImageRegistry"]),
    ("v4.15", &["CloudCredential", "OperatorLifecycleManager"]),
    ("v4.16", &["CloudControllerManager", "Ingress"]),
    ("v4.18", &["OperatorLifecycleManagerV1"]),
    (CURRENT, &["ClusterAPI", "CompatibilityRequirements"]),
];

/// Resolves a ClusterVersion's `spec.capabilities`. The baseline defaults to `vCurrent`, and an unknown one is an error.
pub fn enabled_capabilities(baseline: Option<&str>, additional: &[String]) -> Result<BTreeSet<String>, SelectorError> {
    let baseline = baseline.filter(|name| !name.is_empty()).unwrap_or(CURRENT);
    let mut enabled = members(baseline).ok_or_else(|| SelectorError::CapabilitySet(baseline.to_owned()))?;
    enabled.extend(additional.iter().cloned());
    Ok(enabled)
}

/// Resolves a list in which each entry names a capability or a baseline set.
pub fn expand_capabilities(names: &[String]) -> BTreeSet<String> {
    let names = names.iter().map(|name| name.trim()).filter(|name| !name.is_empty());
    names.flat_map(|name| members(name).unwrap_or_else(|| BTreeSet::from([name.to_owned()]))).collect()
}

/// Returns the capabilities of all baseline sets.
pub fn known_capabilities() -> BTreeSet<String> {
    members(CURRENT).unwrap_or_default()
}

/// Returns the known capability of which `name` seems to be a misspelling.
pub fn intended_capability(name: &str) -> Option<String> {
    let known = known_capabilities();
    if known.contains(name) {
        return None;
    }
    known.into_iter().find(|known| strsim::osa_distance(&known.to_lowercase(), &name.to_lowercase()) <= 1)
}

impl Payload {
    /// Describes an enabled capability that neither OpenShift nor this payload has. A misspelled name disables the
    /// intended capability.
    pub fn unknown_capability(&self, selector: &Selector) -> Option<String> {
        let known = known_capabilities();
        let mut others = selector.capabilities.as_ref()?.difference(&known).peekable();
        others.peek()?;
        let named = self.named_capabilities(selector).ok()?;
        let name = others.find(|name| !named.contains(*name))?;
        let fix = intended_capability(name).map_or("correct or remove it".to_owned(), |it| format!("use {it}"));
        Some(format!("{name:?} is not a known capability, and no manifest names it; {fix}"))
    }

    /// Returns the capabilities that any manifest names.
    pub(super) fn named_capabilities(&self, selector: &Selector) -> Result<BTreeSet<String>, PayloadError> {
        let decisions = self.explain(selector)?;
        let lists = decisions.iter().filter_map(|it| it.manifest.annotations.get(CAPABILITY));
        Ok(lists.flat_map(|list| list.split_terminator('+')).map(str::to_owned).collect())
    }
}

fn members(set: &str) -> Option<BTreeSet<String>> {
    let position = CAPABILITY_SETS.iter().position(|name| *name == set)?;
    let contained = ADDITIONS.iter().filter(|(name, _)| CAPABILITY_SETS[..=position].contains(name));
    Some(contained.flat_map(|(_, added)| added.iter().map(ToString::to_string)).collect())
}
