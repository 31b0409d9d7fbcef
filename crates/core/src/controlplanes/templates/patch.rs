//! Applies a component's strategic merge patches to its rendered objects.

use allotment_machinery::json::{Map, Value};
use allotment_machinery::patch::strategic::{self, PatchSchema};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::flags::CommandPatch;
use super::protected::Protected;
use super::template::{containers_mut, decode_strict, encode};
use crate::controlplanes::Workload;

/// A patch that cannot be applied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("spec.patches[{index}]: {problem}")]
pub struct PatchError {
    /// The position in `spec.patches`.
    pub index: usize,
    /// The cause and the fix.
    pub problem: String,
}

/// Returns an error for each patch that does not name its target. This check needs no template.
pub fn validate_patch_targets(patches: &[serde_json::Value]) -> Vec<PatchError> {
    let check = |(index, patch)| target(patch).err().map(|problem| PatchError { index, problem });
    patches.iter().enumerate().filter_map(check).collect()
}

/// Applies `patches` in order.
pub(super) fn apply_all(workload: &mut Workload, patches: &[serde_json::Value]) -> Result<(), PatchError> {
    if patches.is_empty() {
        return Ok(());
    }
    let protected = Protected::of(workload);
    for (index, patch) in patches.iter().enumerate() {
        let applied = apply(workload, patch).and_then(|()| protected.check(workload));
        applied.map_err(|problem| PatchError { index, problem })?;
    }
    Ok(())
}

/// Returns the API version, kind and name of the object to patch.
fn target(patch: &serde_json::Value) -> Result<[&str; 3], String> {
    let required = |path: &str| {
        let value = path.split('.').fold(patch, |value, field| &value[field]).as_str();
        value.filter(|text| !text.is_empty()).ok_or_else(|| format!("{path} is required to select the object to patch"))
    };
    Ok([required("apiVersion")?, required("kind")?, required("metadata.name")?])
}

fn apply(workload: &mut Workload, patch: &serde_json::Value) -> Result<(), String> {
    let [api_version, kind, name] = target(patch)?;
    let own_name = workload.stateful_set.metadata.name.clone().unwrap_or_default();
    let own_namespace = workload.stateful_set.metadata.namespace.clone().unwrap_or_default();
    let namespace = patch["metadata"]["namespace"].as_str().filter(|text| !text.is_empty()).unwrap_or(&own_namespace);
    let is_own = name == own_name && namespace == own_namespace;

    let mut patch = encode(patch)?;
    if let Some(metadata) = patch.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("namespace");
    }
    match (api_version, kind, &mut workload.service) {
        ("apps/v1", "StatefulSet", _) if is_own => {
            let program = workload.kind.program();
            let command = container_patch(&mut patch, program).map(CommandPatch::take).transpose()?;
            workload.stateful_set = merge(&workload.stateful_set, patch, &STATEFUL_SET)?;
            let containers = containers_mut(&mut workload.stateful_set);
            // The merge puts new containers first, but runtimes expect the program there.
            containers.sort_by_key(|container| container.name != program);
            let main = containers.first_mut().filter(|container| container.name == program);
            command.unwrap_or_default().apply(main.ok_or_else(|| format!("container {program} cannot be removed"))?);
            if let Some(container) = containers.iter().find(|container| container.image.is_none()) {
                return Err(format!("container {:?} has no image; the main container is {program}", container.name));
            }
        }
        ("v1", "Service", Some(service)) if is_own => *service = merge(service, patch, &SERVICE)?,
        (_, _, service) => {
            let or_service = if service.is_some() { " or v1 Service" } else { "" };
            return Err(format!(
                "{api_version} {kind} {namespace}/{name} matches no rendered object; patch the apps/v1 \
                 StatefulSet{or_service} named {own_name} in namespace {own_namespace}"
            ));
        }
    }
    Ok(())
}

fn container_patch<'a>(patch: &'a mut Value, name: &str) -> Option<&'a mut Map> {
    let containers = ["spec", "template", "spec", "containers"].into_iter().try_fold(patch, Value::get_mut)?;
    let mut containers = containers.as_array_mut()?.iter_mut();
    containers.find(|container| container.get("name").and_then(Value::as_str) == Some(name))?.as_object_mut()
}

fn merge<T: Serialize + DeserializeOwned>(object: &T, patch: Value, schema: &MergeKeys) -> Result<T, String> {
    let (Value::Object(object), Value::Object(patch)) = (encode(object)?, patch) else {
        return Err("a patch must be an object".to_owned());
    };
    let merged = strategic::apply(object, patch, Some(schema)).map_err(|error| error.to_string())?;
    decode_strict(&Value::Object(merged))
}

/// The `patchMergeKey` tags of a Kubernetes type. One node describes both a list and its items.
struct MergeKeys {
    key: &'static str,
    fields: &'static [(&'static str, MergeKeys)],
}

const fn object(fields: &'static [(&'static str, MergeKeys)]) -> MergeKeys {
    MergeKeys { key: "", fields }
}

const fn list(key: &'static str) -> MergeKeys {
    MergeKeys { key, fields: &[] }
}

const CONTAINERS: MergeKeys = MergeKeys {
    key: "name",
    fields: &[
        ("env", list("name")),
        ("ports", list("containerPort")),
        ("volumeDevices", list("devicePath")),
        ("volumeMounts", list("mountPath")),
    ],
};
const POD_SPEC: MergeKeys = object(&[
    ("containers", CONTAINERS),
    ("hostAliases", list("ip")),
    ("imagePullSecrets", list("name")),
    ("initContainers", CONTAINERS),
    ("resourceClaims", list("name")),
    ("schedulingGates", list("name")),
    ("topologySpreadConstraints", list("topologyKey")),
    ("volumes", list("name")),
]);
const STATEFUL_SET: MergeKeys = object(&[("spec", object(&[("template", object(&[("spec", POD_SPEC)]))]))]);
const SERVICE: MergeKeys = object(&[("spec", object(&[("ports", list("port"))]))]);

impl PatchSchema for MergeKeys {
    fn member(&self, name: &str) -> Option<&Self> {
        self.fields.iter().find(|(field, _)| *field == name).map(|(_, schema)| schema)
    }

    fn items(&self) -> Option<&Self> {
        Some(self)
    }

    fn merges_lists(&self) -> bool {
        !self.key.is_empty()
    }

    fn replaces_objects(&self) -> bool {
        false
    }

    fn merge_key(&self) -> &str {
        self.key
    }
}
