//! The metadata that the platform maintains on a Seed: its labels, its usage record and its finalizer.

use std::collections::BTreeMap;

use allotment_api::placement::{
    MACHINES_LABEL, NAME_LABEL_PREFIX, PROVIDER_LABEL, REGION_LABEL, SEED_FINALIZER, STRATEGY_ANNOTATION, Seed,
    USAGE_ANNOTATION,
};
use allotment_machinery::names;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;

use super::policy::replace;
use super::{Snapshot, Strategy, Usage};
use crate::metadata::has_finalizer;

/// The next step for a Seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SeedPlan {
    /// Store this usage.
    Record(Usage),
    /// The record disagrees with the known Shoots. Recount this usage, then store it.
    Recount(Usage),
    /// The Seed is terminating and appears unused. Confirm that with the API server, then remove the finalizer.
    Release,
}

/// Decides the next step for a Seed.
pub fn decide_seed(snapshot: &Snapshot, seed: &Seed, now: Timestamp) -> SeedPlan {
    let usage = snapshot.observed_usage(seed.metadata.name.as_deref().unwrap_or_default(), now);
    if seed.metadata.deletion_timestamp.is_some() && usage.shoots == 0 {
        SeedPlan::Release
    } else if usage.shoots == Usage::of(seed).shoots {
        SeedPlan::Record(usage)
    } else {
        SeedPlan::Recount(usage)
    }
}

/// Returns the Seed's labels, with those that mirror its name, provider, region and machines brought up to date.
pub fn seed_labels(seed: &Seed) -> BTreeMap<String, String> {
    let mut labels = seed.metadata.labels.clone().unwrap_or_default();
    labels.retain(|key, _| !key.starts_with(NAME_LABEL_PREFIX));
    if let Some(name) = seed.metadata.name.as_ref().filter(|name| names::dns1123_label(name).is_empty()) {
        labels.insert(format!("{NAME_LABEL_PREFIX}{name}"), "true".to_owned());
    }
    for (key, value) in [(PROVIDER_LABEL, &seed.spec.provider.type_), (REGION_LABEL, &seed.spec.provider.region)] {
        replace(&mut labels, key.to_owned(), names::label_value(value).is_empty().then(|| value.clone()));
    }
    replace(&mut labels, MACHINES_LABEL.to_owned(), seed.spec.machine_source().map(|kind| kind.as_str().to_owned()));
    labels
}

/// Returns the desired metadata of a Seed.
pub fn seed_metadata(seed: &Seed, usage: &Usage, strategy: Strategy) -> ObjectMeta {
    let mut metadata = ObjectMeta { labels: Some(seed_labels(seed)), ..seed.metadata.clone() };
    let usage = serde_json::to_string(usage).ok().filter(|_| usage.shoots > 0);
    let strategy = (strategy != Strategy::default()).then(|| strategy.to_string());
    for (key, value) in [(USAGE_ANNOTATION, usage), (STRATEGY_ANNOTATION, strategy)] {
        if value.is_some() || metadata.annotations.is_some() {
            replace(metadata.annotations.get_or_insert_default(), key.to_owned(), value);
        }
    }
    if metadata.deletion_timestamp.is_none() && !has_finalizer(&metadata, SEED_FINALIZER) {
        metadata.finalizers.get_or_insert_default().push(SEED_FINALIZER.to_owned());
    }
    metadata
}

impl Strategy {
    /// Returns the strategy that the scheduler has published on a Seed.
    pub fn published_on(seed: &Seed) -> Self {
        let text = crate::metadata::annotation(&seed.metadata, STRATEGY_ANNOTATION);
        text.and_then(|text| text.parse().ok()).unwrap_or_default()
    }
}
