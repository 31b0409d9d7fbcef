//! Warnings about misspelled fields. Seeds and Shoots preserve unknown fields, so the API server reports none.

use allotment_core::spelling::intended_name;
use allotment_machinery::json::Value;

use crate::{Write, warnings};

/// The path of an object that preserves unknown fields, and the fields that the platform reads in it.
type KnownFields = (&'static [&'static str], &'static [&'static str]);

const SEED: &[KnownFields] = &[
    (&["spec"], &["clusterRef", "secretRef", "provider", "taints", "settings", "accessRestrictions"]),
    (&["spec", "provider"], &["type", "region", "zones"]),
    (&["spec", "settings"], &["scheduling", "controlPlaneRuntime"]),
];

const SHOOT: &[KnownFields] = &[
    (
        &["spec"],
        &[
            "cloudProfile",
            "cloudProfileName",
            "region",
            "kubernetes",
            "provider",
            "purpose",
            "seedName",
            "seedSelector",
            "tolerations",
            "accessRestrictions",
            "controlPlane",
            "schedulerName",
        ],
    ),
    (&["spec", "kubernetes"], &["version"]),
    (&["spec", "provider"], &["type", "workers"]),
    (&["spec", "controlPlane"], &["highAvailability"]),
    (&["spec", "controlPlane", "highAvailability"], &["failureTolerance"]),
];

/// Returns a warning for each unknown field that the write of a Seed or Shoot adds and that resembles a known one.
pub fn misspelled_fields(write: &Write<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for (path, known) in if write.kind == "Seed" { SEED } else { SHOOT } {
        let Some(fields) = write.object.at(path).and_then(Value::as_object) else { continue };
        let stored = write.old.at(path);
        for name in fields.keys().filter(|name| stored.is_none_or(|stored| stored.get(name).is_none())) {
            if let Some(intended) = intended_name(name, known) {
                found.push(format!("{}.{name}: unknown field, which has no effect; use {intended}", path.join(".")));
            }
        }
    }
    warnings::bounded(found, 0, "")
}
