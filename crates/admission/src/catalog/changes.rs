//! Mutations of catalog objects. They edit the JSON in place, so other fields keep their original text.

use std::collections::BTreeSet;

use allotment_api::catalog::{FINALIZER, REMOVED_VERSIONS};
use allotment_core::catalog::{PrivateKind, ReferenceFields, VersionKey};
use allotment_machinery::apply::{Managers, disown_absent, set_managers};
use allotment_machinery::json::{Map, Value};

use super::maintenance::MaintenanceChanges;

/// Paths of the fields that contain versions.
const VERSIONS: [&[&str]; 2] = [&["spec", "kubernetes"], &["spec", "machineImages"]];

/// The mutations for one object.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Changes {
    /// Whether to add the catalog finalizer.
    pub(super) finalizer: bool,
    /// New value of the removed-versions annotation. `Some(None)` removes the annotation.
    pub(super) removed: Option<Option<String>>,
    /// Kubernetes versions to remove.
    pub(super) kubernetes: BTreeSet<String>,
    /// Image versions to remove, as name and version.
    pub(super) images: BTreeSet<(String, String)>,
    /// Whether an image that loses all its versions stays if it sets `updateStrategy`.
    keeps_strategies: bool,
    /// New values of `spec.cloudProfile` and `spec.cloudProfileName`.
    pub(super) reference: Option<ReferenceFields>,
    pub(super) maintenance: MaintenanceChanges,
    /// New value of `metadata.managedFields`.
    pub(super) managers: Option<Managers>,
    /// Warnings for the caller about these mutations.
    pub warnings: Vec<String>,
}

impl Changes {
    /// Returns whether there are no mutations and no warnings.
    pub fn is_empty(&self) -> bool {
        *self == Changes::default()
    }

    pub(super) fn remove_versions(&mut self, versions: &BTreeSet<VersionKey<'_>>, kind: PrivateKind) {
        self.keeps_strategies |= kind == PrivateKind::Namespaced && !versions.is_empty();
        for key in versions {
            match *key {
                VersionKey::Kubernetes(version) => _ = self.kubernetes.insert(version.to_owned()),
                VersionKey::Image(image, version) => _ = self.images.insert((image.to_owned(), version.to_owned())),
            }
        }
    }

    /// Applies the mutations. Skips fields of the wrong type, which schema validation rejects later.
    pub fn apply(&self, object: &mut Value) {
        self.maintenance.apply(object);
        let Some(object) = object.as_object_mut() else { return };
        if let Some(metadata) = object.object_mut("metadata") {
            self.edit_metadata(metadata);
        }
        if let Some(spec) = object.get_mut("spec").and_then(Value::as_object_mut) {
            self.drop_kubernetes(spec);
            self.drop_images(spec);
            self.set_reference(spec);
        }
        if let Some(managers) = &self.managers {
            set_managers(object, managers);
        }
        if !self.kubernetes.is_empty() || !self.images.is_empty() {
            // Otherwise the caller would own the removed versions, and other field managers would get conflicts.
            disown_absent(object, &VERSIONS);
        }
    }

    fn edit_metadata(&self, metadata: &mut Map) {
        if self.finalizer {
            let finalizers = metadata.get_or_insert_with("finalizers", || Value::Array(Vec::new()));
            if finalizers.is_null() {
                *finalizers = Value::Array(Vec::new());
            }
            if let Value::Array(finalizers) = finalizers {
                finalizers.push(Value::from(FINALIZER));
            }
        }
        if let Some(removed) = &self.removed {
            if metadata.get("annotations").is_some_and(Value::is_null) {
                metadata.remove("annotations");
            }
            match removed {
                Some(text) => {
                    if let Some(annotations) = metadata.object_mut("annotations") {
                        annotations.insert(REMOVED_VERSIONS, text.as_str());
                    }
                }
                None => drop_annotation(metadata),
            }
        }
    }

    fn drop_kubernetes(&self, spec: &mut Map) {
        let is_removed =
            |entry: &Value| text(entry, "version").is_some_and(|version| self.kubernetes.contains(version));
        if self.kubernetes.is_empty() {
            return;
        }
        let Some(kubernetes) = spec.get_mut("kubernetes").and_then(Value::as_object_mut) else { return };
        if retain(kubernetes, "versions", |entry| !is_removed(entry)) {
            kubernetes.remove("versions");
        }
        if kubernetes.is_empty() {
            spec.remove("kubernetes");
        }
    }

    fn drop_images(&self, spec: &mut Map) {
        if self.images.is_empty() {
            return;
        }
        let mut emptied = BTreeSet::new();
        let images = spec.get_mut("machineImages").and_then(Value::as_array_mut);
        for (index, image) in images.into_iter().flatten().enumerate() {
            let Some(name) = text(image, "name").map(str::to_owned) else { continue };
            let keep = |entry: &Value| {
                !text(entry, "version").is_some_and(|version| self.images.contains(&(name.clone(), version.to_owned())))
            };
            let stays = self.keeps_strategies && text(image, "updateStrategy").is_some();
            if image.as_object_mut().is_some_and(|image| retain(image, "versions", keep)) && !stays {
                emptied.insert(index);
            }
        }
        let mut index = 0;
        let keep = |_: &Value| {
            index += 1;
            !emptied.contains(&(index - 1))
        };
        if retain(spec, "machineImages", keep) {
            spec.remove("machineImages");
        }
    }

    fn set_reference(&self, spec: &mut Map) {
        let Some(ReferenceFields { cloud_profile, legacy }) = &self.reference else { return };
        if cloud_profile.is_none() {
            spec.remove("cloudProfile");
        }
        if let Some(reference) = cloud_profile
            && let Some(field) = spec.object_mut("cloudProfile")
        {
            field.insert("name", reference.name.as_str());
            if let Some(kind) = &reference.kind {
                field.insert("kind", kind.as_str());
            }
        }
        match legacy {
            Some(name) => _ = spec.insert("cloudProfileName", name.as_str()),
            None => _ = spec.remove("cloudProfileName"),
        }
    }
}

fn drop_annotation(metadata: &mut Map) {
    let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut) else { return };
    annotations.remove(REMOVED_VERSIONS);
    if annotations.is_empty() {
        metadata.remove("annotations");
    }
}

fn text<'a>(object: &'a Value, field: &str) -> Option<&'a str> {
    object.get(field).and_then(Value::as_str)
}

/// Filters a list field. Returns `true` if that removed its last item.
fn retain(object: &mut Map, field: &str, keep: impl FnMut(&Value) -> bool) -> bool {
    let Some(items) = object.get_mut(field).and_then(Value::as_array_mut) else { return false };
    let before = items.len();
    items.retain(keep);
    before > 0 && items.is_empty()
}
