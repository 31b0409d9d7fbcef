//! The taints and tolerations that mirror reservations, for schedulers that do not know SeedBindings.

use std::collections::BTreeSet;

use allotment_api::placement::{Taint, Toleration};
use allotment_api::tenancy::{Project, ProjectTolerations, names};
use serde_json::json;

use super::{Plan, Resource, Snapshot};
use crate::metadata::annotation;
use crate::write::merge_diff;

/// Returns whether a taint or toleration with this key belongs to a SeedBinding.
pub fn is_binding_key(key: &str) -> bool {
    key.starts_with(names::TAINT_PREFIX)
}

/// Plans the update that leaves a Seed with its holder's taint and no other binding's.
pub fn decide_taints(snapshot: &Snapshot, seed_name: &str) -> Option<Plan> {
    let seed = snapshot.policy.seed(seed_name)?;
    let holder = snapshot.policy.holder(seed_name);
    let desired = holder.map(|holder| Taint { key: names::taint_key(&holder.key.name), value: None });
    let (current, mut taints): (Vec<_>, Vec<_>) = seed.spec.taints.iter().partition(|it| is_binding_key(&it.key));
    if current.into_iter().eq(&desired) {
        return None;
    }
    taints.extend(&desired);
    let taints = (!taints.is_empty()).then_some(taints);
    Some(Plan::patch(Resource::Seed, &seed.metadata, json!({"spec": {"taints": taints}})))
}

/// Returns the tolerations with binding keys that users wrote. All others with such keys belong to the controller.
pub fn manual_tolerations(project: &Project) -> ProjectTolerations {
    let record = annotation(&project.metadata, names::MANUAL_TOLERATIONS);
    record.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// Returns the project's tolerations, with these keys as the controller's entries. Other entries keep their order.
pub fn with_binding_tolerations(project: &Project, keys: &BTreeSet<String>) -> Option<ProjectTolerations> {
    let current = project.spec.tolerations.as_ref();
    let mut tolerations = current.cloned().unwrap_or_default();
    let ProjectTolerations { defaults, whitelist } = manual_tolerations(project);
    for (list, manual) in [(&mut tolerations.defaults, defaults), (&mut tolerations.whitelist, whitelist)] {
        list.retain(|toleration| !is_binding_key(&toleration.key) || manual.contains(toleration));
        let desired = keys.iter().map(|key| Toleration { key: key.clone(), value: None });
        let missing: Vec<_> = desired.filter(|toleration| !list.contains(toleration)).collect();
        list.extend(missing);
    }
    (tolerations != ProjectTolerations::default() || current == Some(&tolerations)).then_some(tolerations)
}

/// Plans the update that makes a Project tolerate the taints of the bindings that apply to it.
pub(super) fn decide_tolerations(snapshot: &Snapshot, project: &Project) -> Option<Plan> {
    let namespace = project.namespace_name();
    let is_owner = snapshot.policy.project_of(&namespace) == project.metadata.name.as_deref();
    let sources = snapshot.policy.sources(&namespace);
    let tainting = sources.bindings().filter(|binding| is_owner && binding.tainting);
    let desired = with_binding_tolerations(project, &tainting.map(|it| names::taint_key(&it.key.name)).collect());
    if desired == project.spec.tolerations {
        return None;
    }
    let patch = merge_diff(&json!(project.spec.tolerations), &json!(desired));
    Some(Plan::patch(Resource::Project, &project.metadata, json!({"spec": {"tolerations": patch}})))
}
