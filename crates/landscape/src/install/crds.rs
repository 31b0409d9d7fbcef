//! Reads, compares and applies CRDs.
//!
//! They stay JSON values, because decoding a schema into its Rust type is several times slower.

use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_framework::{is_not_found, watch_json};
use allotment_machinery::json::{self, Value};
use allotment_machinery::object::metadata_mut;
use allotment_machinery::version::Version;
use futures::TryStreamExt;
use futures::future::ready;
use kube::Client;
use kube::api::{GetParams, Patch, PatchParams};
use kube::core::Request;
use kube::runtime::watcher::{Config, Event};

use crate::admission::INSTALLED_BY;
use crate::error::{LandscapeError, call_failed};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const COLLECTION: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
/// Timeout for an applied CRD to become established.
const ESTABLISHED_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the stored CRD, if it exists.
pub(super) async fn get(client: &Client, name: &str) -> Result<Option<Value>, LandscapeError> {
    let failed = |error| call_failed(format!("read CRD {name}"), error);
    let request = Request::new(COLLECTION).get(name, &GetParams::default()).map_err(kube::Error::BuildRequest);
    match client.request_text(request.map_err(failed)?).await {
        Ok(text) => json::parse(text.as_bytes()).map(Some).map_err(|error| failed(kube::Error::Service(error.into()))),
        Err(error) if is_not_found(&error) => Ok(None),
        Err(error) => Err(failed(error)),
    }
}

/// Applies `crd` in the name of this version, if the stored one has `resource_version`. Returns the response's JSON.
pub(super) async fn apply(
    client: &Client,
    manager: &str,
    crd: &mut Value,
    resource_version: &str,
) -> Result<String, kube::Error> {
    if let Some(metadata) = crd.as_object_mut().and_then(metadata_mut) {
        metadata.insert("resourceVersion", resource_version);
        if let Some(annotations) = metadata.object_mut("annotations") {
            annotations.insert(INSTALLED_BY, VERSION);
        }
    }
    let request = Request::new(COLLECTION).patch(name(crd), &PatchParams::apply(manager).force(), &Patch::Apply(()));
    client.request_text(request.map_err(kube::Error::BuildRequest)?.map(|_| crd.to_vec())).await
}

pub(super) async fn wait_until_established(client: &Client, name: &str) -> Result<(), LandscapeError> {
    let events = watch_json(client.clone(), COLLECTION, Config::default().fields(&format!("metadata.name={name}")));
    let established = events
        .try_any(|event| ready(matches!(event, Event::InitApply(crd) | Event::Apply(crd) if is_established(&crd))));
    match tokio::time::timeout(ESTABLISHED_TIMEOUT, established).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(LandscapeError::Wait { what: format!("CRD {name}"), source: Box::new(error) }),
        Err(error) => Err(LandscapeError::Wait { what: format!("CRD {name}"), source: Box::new(error) }),
    }
}

pub(super) fn name(crd: &Value) -> &str {
    crd.text("metadata.name")
}

pub(super) fn group(crd: &Value) -> &str {
    crd.text("spec.group")
}

pub(super) fn resource_version(crd: &Value) -> &str {
    crd.text("metadata.resourceVersion")
}

pub(super) fn is_established(crd: &Value) -> bool {
    let conditions = crd.list("status.conditions");
    conditions.iter().any(|it| it.text("type") == "Established" && it.text("status") == "True")
}

/// Returns whether `existing` needs no write. That includes the CRD of a newer version, because downgrading it would
/// drop stored fields.
pub(super) fn is_up_to_date(existing: &Value, desired: &Value) -> bool {
    installed_by(existing).is_some_and(|version| {
        version.parse::<Version>().ok() > VERSION.parse().ok() || (version == VERSION && covers_spec(existing, desired))
    })
}

/// Returns whether any version of the platform installed the CRD, or it contains the desired spec.
pub(super) fn is_installed_by_us(existing: &Value, desired: &Value) -> bool {
    if installed_by(existing).is_some() {
        return true;
    }
    // A CRD that was applied from an earlier release's manifests has other descriptions.
    let mut desired = desired.clone();
    remove_descriptions(&mut desired);
    covers_spec(existing, &desired)
}

fn installed_by(crd: &Value) -> Option<&str> {
    crd.entry("metadata.annotations", INSTALLED_BY)
}

fn remove_descriptions(value: &mut Value) {
    match value {
        Value::Object(fields) => fields.retain(|name, value| {
            remove_descriptions(value);
            // A property named `description` is an object, and stays.
            name != "description" || value.as_str().is_none()
        }),
        Value::Array(items) => items.iter_mut().for_each(remove_descriptions),
        _ => {}
    }
}

fn covers_spec(existing: &Value, desired: &Value) -> bool {
    existing.get("spec").zip(desired.get("spec")).is_some_and(|(existing, desired)| covers(existing, desired))
}

/// Returns whether `existing` contains every field of `desired`. The server adds defaults, so they are rarely equal.
fn covers(existing: &Value, desired: &Value) -> bool {
    match (existing, desired) {
        (Value::Object(existing), Value::Object(desired)) => {
            desired.iter().all(|(key, value)| existing.get(key).is_some_and(|found| covers(found, value)))
        }
        (Value::Array(existing), Value::Array(desired)) => {
            existing.len() == desired.len() && existing.iter().zip(desired).all(|(found, value)| covers(found, value))
        }
        (Value::Number(existing), Value::Number(desired)) => existing.as_f64() == desired.as_f64(),
        _ => existing == desired,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn crd(version: Option<&str>, spec: serde_json::Value) -> Value {
        let crd = json!({"metadata": {"annotations": {INSTALLED_BY: version}}, "spec": spec});
        json::parse(crd.to_string().as_bytes()).expect("JSON")
    }

    #[test]
    fn detects_crds_of_newer_versions() {
        let desired = crd(None, json!("same"));
        let candidate = Version { pre_release: "0.1".to_owned(), ..VERSION.parse().expect("a version") }.to_string();
        let is_kept = |version| ["same", "other"].map(|spec| is_up_to_date(&crd(version, json!(spec)), &desired));
        assert_eq!(is_kept(Some("999.0.0")), [true, true]);
        assert_eq!(is_kept(Some(VERSION)), [true, false]);
        assert_eq!(is_kept(Some("0.0.9")), [false, false]);
        assert_eq!(is_kept(Some(&candidate)), [false, false]);
        assert_eq!(is_kept(None), [false, false]);
    }

    #[test]
    fn server_defaults_are_not_drift() {
        let desired = crd(None, json!({"a": [{"b": 1.0}], "c": "x"}));
        let is_kept = |spec| is_up_to_date(&crd(Some(VERSION), spec), &desired);
        assert!(is_kept(json!({"a": [{"b": 1, "default": true}], "c": "x", "d": {}})));
        assert!(!is_kept(json!({"a": [{"b": 2}], "c": "x"})));
        assert!(!is_kept(json!({"a": [{"b": 1}, {}], "c": "x"})));
    }

    #[test]
    fn adopts_crds_that_differ_only_in_descriptions() {
        let desired = crate::areas::catalog::AREA.crds().next().expect("a CRD").parse();
        let adopts = |from: &str, to: &str| {
            let existing = desired.to_string().replace(from, to);
            is_installed_by_us(&json::parse(existing.as_bytes()).expect("a CRD"), &desired)
        };
        assert!(adopts(r#""description":""#, r#""description":"Older wording. "#));
        assert!(!adopts(r#""type":"string""#, r#""type":"integer""#));
    }
}
