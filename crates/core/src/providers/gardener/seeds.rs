//! Carries a project's SeedBindings into another garden, as the `seedSelector` of a Shoot.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::catalog::SeedSelector;
use allotment_api::gardener::ShootTemplate;
use allotment_api::placement::{PROVIDER_LABEL, Seed};
use allotment_fields::Fields as _;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelectorRequirement as Requirement;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::machines::template_spec;
use crate::placement::{Source, Sources, selects};
use crate::selectors::is_met;

/// Maximum number of Seeds that a profile lists.
const MAX_SEEDS: usize = 64;
const IN: &str = "In";

/// The labels of one Seed.
pub type SeedLabels = BTreeMap<String, String>;

/// The requirements that the labels of a Shoot's Seed must all meet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SeedRequirements(Vec<Requirement>);

/// Returns the labels of the Seeds that the Shoots of a template can get. `profile` is the cloud profile's selector.
pub fn candidate_seeds(template: &ShootTemplate, profile: &SeedSelector, seeds: &[Seed]) -> Vec<SeedLabels> {
    let spec = template_spec(template);
    let provider = spec.provider.map(|provider| provider.type_).unwrap_or_default();
    let own = spec.seed_selector.unwrap_or_default();
    let lists_providers = profile.provider_types.as_ref().is_some_and(|types| !types.is_empty());

    let mut candidates: Vec<&Seed> = seeds.iter().filter(|seed| seed.metadata.deletion_timestamp.is_none()).collect();
    candidates.retain(|seed| selects(profile, seed) && selects(&own, seed));
    candidates.retain(|seed| lists_providers || seed.spec.provider.type_ == provider);
    match &spec.seed_name {
        Some(name) => candidates.retain(|seed| seed.metadata.name.as_ref() == Some(name)),
        None => candidates.retain(|seed| seed.is_visible()),
    }

    // Both strategies choose a Seed in the Shoot's region if there is one. A selector must not pull the Shoot out of it.
    let is_in_region = |seed: &&Seed| Some(&seed.spec.provider.region) == spec.region.as_ref();
    if spec.purpose.as_deref() != Some("testing") && candidates.iter().any(is_in_region) {
        candidates.retain(is_in_region);
    }

    let distinct: BTreeSet<_> = candidates.iter().filter_map(|seed| seed.metadata.labels.as_ref()).collect();
    distinct.into_iter().take(MAX_SEEDS).cloned().collect()
}

impl SeedRequirements {
    /// Returns what a project's bindings require, if one selector can say it and one of the `seeds` meets it.
    pub(crate) fn of_bindings(sources: &Sources<'_>, seeds: &[SeedLabels]) -> Option<Self> {
        let mut all = SeedRequirements(Vec::new());
        for source in sources.iter() {
            all = all.narrowed_by(source, seeds)?;
        }
        (!all.0.is_empty()).then_some(all)
    }

    /// Like [`Self::of_bindings`], but leaves out the sources that a selector cannot say. Otherwise a member's own
    /// bindings would remove a locked one from the selector.
    pub(crate) fn of_some_bindings(sources: &Sources<'_>, seeds: &[SeedLabels]) -> Option<Self> {
        let mut all = SeedRequirements(Vec::new());
        for source in sources.iter() {
            all = all.narrowed_by(source, seeds).unwrap_or(all);
        }
        (!all.0.is_empty()).then_some(all)
    }

    fn narrowed_by(&self, source: &Source<'_>, seeds: &[SeedLabels]) -> Option<Self> {
        let mut all = self.0.clone();
        for requirement in union(&alternatives(source))? {
            if !all.contains(&requirement) {
                all.push(requirement);
            }
        }

        // A missing label says nothing about a location, so it does not even meet `NotIn`.
        let meets_all = |labels: &SeedLabels| {
            all.iter().all(|requirement| labels.get(&requirement.key).is_some_and(|it| is_met(requirement, Some(it))))
        };
        seeds.iter().any(meets_all).then_some(SeedRequirements(all))
    }

    /// Returns the requirements that Gardener enforces for a Shoot. It ignores the Shoot's `providerTypes`.
    pub fn of_shoot(shoot: &Value) -> Self {
        let selector = SeedSelector::deserialize(shoot.field("spec.seedSelector")).unwrap_or_default();
        SeedRequirements(requirements(&SeedSelector { provider_types: None, ..selector }))
    }

    /// Adds the requirements to a Shoot's `seedSelector`, so that whatever else it has can only narrow them.
    pub fn impose_on(&self, shoot: &mut Value) {
        let mut selector = SeedSelector::deserialize(shoot.field("spec.seedSelector")).unwrap_or_default();
        for requirement in &self.0 {
            let labels = selector.match_labels.as_ref();
            match only_value(requirement) {
                Some(value) if labels.and_then(|it| it.get(&requirement.key)).is_none_or(|it| it == value) => {
                    selector.match_labels.get_or_insert_default().insert(requirement.key.clone(), value.to_owned());
                }
                _ => selector.match_expressions.get_or_insert_default().push(requirement.clone()),
            }
        }
        shoot.set("spec.seedSelector", json!(selector));
    }

    /// Returns whether the bindings allow every Seed that meets the requirements, or `None` if that is unknown.
    pub(crate) fn suit(&self, sources: &Sources<'_>) -> Option<bool> {
        let label = |key: &str| self.0.iter().filter(|it| it.key == key).find_map(only_value);
        if sources.iter().any(|source| source.selects_labels(&label) == Some(false)) {
            return Some(false);
        }

        let is_satisfied = |source: &Source<'_>| {
            let mut alternatives = alternatives(source);
            alternatives.extend(union(&alternatives));
            alternatives.iter().any(|alternative| alternative.iter().all(|requirement| self.imply(requirement)))
        };
        sources.iter().all(is_satisfied).then_some(true)
    }

    fn imply(&self, other: &Requirement) -> bool {
        let mut of_key = self.0.iter().filter(|own| own.key == other.key);
        of_key.any(|own| {
            own == other || (own.operator == IN && own.values.iter().flatten().all(|it| is_met(other, Some(it))))
        })
    }
}

/// Returns the requirements of each binding. A Seed must meet those of one.
fn alternatives(source: &Source<'_>) -> Vec<Vec<Requirement>> {
    source.bindings.iter().filter_map(|binding| binding.selector.as_ref()).map(requirements).collect()
}

fn requirements(selector: &SeedSelector) -> Vec<Requirement> {
    let labels = selector.match_labels.iter().flatten();
    let mut all: Vec<_> = labels.map(|(key, value)| one_of(key, vec![value.clone()])).collect();
    all.extend(selector.match_expressions.iter().flatten().cloned());

    let types = selector.provider_types.clone().unwrap_or_default();
    if !types.is_empty() && types.iter().all(|name| name != "*") {
        all.push(one_of(PROVIDER_LABEL, types));
    }
    all
}

/// Joins alternatives into one selector. That is possible if they differ only in the values of one label.
fn union(alternatives: &[Vec<Requirement>]) -> Option<Vec<Requirement>> {
    let mut common = alternatives.first()?.clone();
    common.retain(|requirement| alternatives.iter().all(|alternative| alternative.contains(requirement)));

    let mut remainders = Vec::new();
    for alternative in alternatives {
        let remainder: Vec<_> = alternative.iter().filter(|requirement| !common.contains(requirement)).collect();
        if remainder.is_empty() {
            return Some(common);
        }
        remainders.push(remainder);
    }

    let key = &remainders.first()?.first()?.key;
    let mut values = BTreeSet::new();
    for remainder in &remainders {
        match remainder.as_slice() {
            [only] if only.key == *key && only.operator == IN => values.extend(only.values.iter().flatten().cloned()),
            _ => return None,
        }
    }
    common.push(one_of(key, values.into_iter().collect()));
    Some(common)
}

fn one_of(key: &str, values: Vec<String>) -> Requirement {
    Requirement { key: key.to_owned(), operator: IN.to_owned(), values: Some(values) }
}

fn only_value(requirement: &Requirement) -> Option<&str> {
    match requirement.values.as_deref()? {
        [value] if requirement.operator == IN => Some(value),
        _ => None,
    }
}
