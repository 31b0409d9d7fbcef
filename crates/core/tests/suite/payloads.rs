//! Tests for loading release payloads and selecting their manifests.

mod inclusion;
mod lint;
mod loading;

use allotment_core::releases::{DEFAULT_PROFILE, Payload, PayloadError, Selector};
use serde_json::{Value, json};

const IMAGE: &str = "example.com/release:4.1.0";
const FILE: &str = "release-manifests/a.yaml";

/// Loads the files as version 4.1.0.
fn load(files: &[(&str, &str)]) -> Result<Payload, PayloadError> {
    let metadata = ("release-manifests/release-metadata", r#"{"version": "4.1.0"}"#);
    Payload::load(IMAGE, "", [metadata].iter().chain(files).copied())
}

fn selector(profile: &str) -> Selector {
    Selector { profile: profile.parse().expect("a valid profile"), ..Selector::default() }
}

/// Builds an object from `APIVERSION KIND [NAMESPACE/]NAME` and annotations such as `default;edge=false;gate=A`.
/// A key without an abbreviation is a profile, and the value defaults to `true`.
fn object(id: &str, annotations: &str) -> Value {
    let [api_version, kind, name] = id.split(' ').collect::<Vec<_>>()[..] else { panic!("invalid ID {id}") };
    let (namespace, name) = name.split_once('/').unwrap_or(("", name));
    let mut metadata = json!({"namespace": namespace, "name": name});
    for annotation in annotations.split_terminator(';') {
        let (key, value) = annotation.split_once('=').unwrap_or((annotation, "true"));
        let key = match key {
            "set" | "gate" => format!("release.openshift.io/feature-{key}"),
            "major-version" | "delete" | "create-only" => format!("release.openshift.io/{key}"),
            "needs" => "capability.openshift.io/name".to_owned(),
            "hosted" | "other" => format!("exclude.release.openshift.io/{key}"),
            "default" => format!("include.release.openshift.io/{DEFAULT_PROFILE}"),
            profile => format!("include.release.openshift.io/{profile}"),
        };
        metadata["annotations"][key] = value.into();
    }
    json!({"apiVersion": api_version, "kind": kind, "metadata": metadata})
}

fn config_map(name: &str, annotations: &str) -> String {
    object(&format!("v1 ConfigMap {name}"), annotations).to_string()
}
