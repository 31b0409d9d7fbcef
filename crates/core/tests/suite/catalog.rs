//! Tests for the pure catalog logic. Fixtures are YAML, decoded the same way as in the CLI and admission.

mod diff;
mod effects;
mod examples;
mod expiring;
mod expiry;
mod explain;
mod formats;
mod gardener;
mod namespaced;
mod properties;
mod rendering;
mod shoots;
mod validation;
mod verbs;
mod zones;

use allotment_api::catalog::{CloudProfileSpec, PrivateCloudProfileSpec, ShootSpec};
use allotment_core::catalog::{Parent, PrivateWrite};
use allotment_machinery::yaml;
use k8s_openapi::jiff::Timestamp;
use serde::de::DeserializeOwned;

/// Decodes a spec from a full manifest or from a bare spec.
#[track_caller]
pub(crate) fn spec<T: DeserializeOwned>(text: &str) -> T {
    let value = yaml::parse(text).expect("YAML");
    let value = value.get("spec").unwrap_or(&value).to_vec();
    serde_json::from_slice(&value).unwrap_or_else(|error| panic!("{error}: {text}"))
}

pub(crate) fn cloud(text: &str) -> CloudProfileSpec {
    spec(text)
}

pub(crate) fn private(text: &str) -> PrivateCloudProfileSpec {
    spec(text)
}

pub(crate) fn shoot(text: &str) -> ShootSpec {
    spec(text)
}

pub(crate) fn parent(text: &str) -> Parent {
    Parent::new("central", cloud(text))
}

pub(crate) fn at(text: &str) -> Timestamp {
    text.parse().expect("a time")
}

/// Returns the context for creating a private profile at `now`, with no Shoots.
pub(crate) fn create<'a>(parent: &'a Parent, now: &str) -> PrivateWrite<'a> {
    PrivateWrite { parent, old: None, removed: &[], in_use: &|_, _| false, now: at(now) }
}

/// Formats a spec as YAML, for readable assertion failures.
pub(crate) fn to_yaml(spec: &impl serde::Serialize) -> String {
    let value = allotment_machinery::json::parse(&serde_json::to_vec(spec).expect("JSON")).expect("JSON");
    yaml::to_string(&value)
}
