//! Evaluates, validates and formats seed selectors.

use allotment_api::catalog::SeedSelector;
use allotment_api::placement::{MACHINES_LABEL, NAME_LABEL_PREFIX, PROVIDER_LABEL, REGION_LABEL, Seed};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

pub use crate::catalog::entries::selector_errors;
use crate::selectors::{format_selector, is_met};

/// Returns whether the Seed has the selector's labels and one of its provider types.
pub fn selects(selector: &SeedSelector, seed: &Seed) -> bool {
    matches_labels(selector, seed) && matches_provider(selector, seed).unwrap_or(true)
}

/// Returns whether the selector matches a location with these labels, or `None` if that depends on a missing label.
pub(super) fn selects_labels<'a>(selector: &SeedSelector, label: &impl Fn(&str) -> Option<&'a str>) -> Option<bool> {
    let labels = selector.match_labels.iter().flatten().map(|(key, value)| Some(label(key)? == value));
    let requirements = selector.match_expressions.iter().flatten().map(|it| Some(is_met(it, Some(label(&it.key)?))));
    let types = selector.provider_types.iter().filter(|types| !types.is_empty() && types.iter().all(|it| it != "*"));
    let provider = types.map(|types| label(PROVIDER_LABEL).map(|actual| types.iter().any(|it| it == actual)));
    let verdicts: Vec<_> = labels.chain(requirements).chain(provider).collect();
    if verdicts.contains(&Some(false)) { Some(false) } else { (!verdicts.contains(&None)).then_some(true) }
}

pub(super) fn matches_labels(selector: &SeedSelector, seed: &Seed) -> bool {
    let mut requirements = selector.match_expressions.iter().flatten();
    selector.match_labels.iter().flatten().all(|(key, value)| label(seed, key) == Some(value.as_str()))
        && requirements.all(|requirement| is_met(requirement, label(seed, &requirement.key)))
}

/// Returns whether the selector lists the Seed's provider type, or `None` if it lists no types.
pub(super) fn matches_provider(selector: &SeedSelector, seed: &Seed) -> Option<bool> {
    let types = selector.provider_types.as_ref().filter(|types| !types.is_empty())?;
    Some(types.iter().any(|listed| listed == "*" || *listed == seed.spec.provider.type_))
}

/// Returns a label's value. The labels that the platform maintains come from their source, so they cannot be stale.
fn label<'a>(seed: &'a Seed, key: &str) -> Option<&'a str> {
    match (key, key.strip_prefix(NAME_LABEL_PREFIX)) {
        (PROVIDER_LABEL, _) => Some(&seed.spec.provider.type_),
        (REGION_LABEL, _) => Some(&seed.spec.provider.region),
        (MACHINES_LABEL, _) => Some(seed.spec.machine_source()?.as_str()),
        (_, Some(name)) => (seed.metadata.name.as_deref() == Some(name)).then_some("true"),
        (_, None) => seed.metadata.labels.as_ref()?.get(key).map(String::as_str),
    }
}

/// Formats the selector in kubectl syntax.
pub(super) fn describe(selector: &SeedSelector) -> String {
    let SeedSelector { match_labels, match_expressions, provider_types, .. } = selector.clone();
    let labels = Some(format_selector(&LabelSelector { match_labels, match_expressions }));
    let types = provider_types.map(|types| format!("provider type in ({})", types.join(",")));
    labels.into_iter().filter(|text| !text.is_empty()).chain(types).collect::<Vec<_>>().join(",")
}
