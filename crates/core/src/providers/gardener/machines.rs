//! Decides whether the Shoots of a template get nodes in the platform's own garden.

use allotment_api::catalog::ShootSpec;
use allotment_api::gardener::ShootTemplate;
use allotment_api::placement::Seed;
use serde_json::Value;

use crate::agent::workers::selected_source;
use crate::placement::{Policy, selects};

/// Decodes the spec of a template. An invalid one counts as empty, because the garden rejects its Shoots.
pub fn template_spec(template: &ShootTemplate) -> ShootSpec {
    serde_json::from_value(Value::Object(template.spec.clone())).unwrap_or_default()
}

/// Returns the Seeds that give nodes to the template's Shoots. A Seed counts during an outage too.
///
/// The template must select a source. A profile's traits describe all of its Clusters, so none may be on another Seed.
pub fn machine_seeds<'a>(template: &ShootTemplate, policy: &'a Policy) -> Vec<&'a Seed> {
    let spec = template_spec(template);
    let sources = policy.sources(&template.metadata.namespace);
    let Some(selector) = selected_source(&spec).and(spec.seed_selector.as_ref()) else { return Vec::new() };
    let open = policy.seeds().filter(|(name, _)| sources.foreign_holder(name).is_none()).map(|(_, seed)| &**seed);
    open.filter(|seed| selects(selector, seed) && sources.excluding(seed).next().is_none()).collect()
}
