//! Detects conflicts between a parent's entry and a private profile's entry with the same key.
//!
//! Quantities are compared by value, unset fields by their defaults, and unordered lists as sets.

use std::collections::BTreeSet;

use allotment_api::catalog::{
    Amount, Conflict, ContainerRuntime, ImageVersion, KubernetesVersion, Lifecycle, LifecycleStage, MachineImage,
    MachineType, Other, Region, VolumeType, Zone,
};
use allotment_machinery::text::{join_and, truncate_with};
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;
use serde_json::{Map, Value};

use super::capabilities::{declared_architecture, image_architectures};

pub(super) const DEFAULT_ARCHITECTURE: &str = "amd64";
pub(super) const DEFAULT_RUNTIME: &str = "containerd";
const DEFAULT_STRATEGY: &str = "major";

/// Maximum size of a value in a conflict. Unknown fields can be arbitrarily large, and all conflicts share one status.
const MAX_VALUE_BYTES: usize = 1024;

/// Formats a value as JSON, truncated to [`MAX_VALUE_BYTES`].
pub(super) fn truncated_json(value: &Value) -> String {
    truncate_with(value.to_string(), MAX_VALUE_BYTES, "…")
}

/// The fields in which two entries differ.
#[derive(Debug, Default)]
pub(super) struct Differences {
    parent: Map<String, Value>,
    private: Map<String, Value>,
}

impl Differences {
    fn field(&mut self, name: &str, same: bool, parent: impl Serialize, private: impl Serialize) {
        if !same {
            let value = |value: Result<Value, _>| value.unwrap_or_default();
            self.parent.insert(name.to_owned(), value(serde_json::to_value(parent)));
            self.private.insert(name.to_owned(), value(serde_json::to_value(private)));
        }
    }

    /// Compares unknown fields. A field that only the parent sets counts as a difference if `require_all` is true.
    fn other(&mut self, parent: &Other, private: &Other, require_all: bool) {
        for (name, value) in private {
            self.field(name, parent.get(name) == Some(value), parent.get(name), value);
        }
        for (name, value) in parent.iter().filter(|(name, _)| require_all && !private.contains_key(*name)) {
            self.field(name, false, value, Value::Null);
        }
    }

    /// Returns the conflict at `path`, or `None` if no field differs.
    pub(super) fn conflict(self, path: impl FnOnce() -> String) -> Option<Conflict> {
        if self.private.is_empty() {
            return None;
        }
        let fields = join_and(self.private.keys());
        let differ = if self.private.len() == 1 { "differs" } else { "differ" };
        Some(Conflict {
            path: path(),
            reason: format!("{fields} {differ} from the parent's definition, which takes precedence"),
            parent_value: truncated_json(&Value::Object(self.parent)),
            child_value: truncated_json(&Value::Object(self.private)),
        })
    }
}

/// Returns the runtime of an image version that lists none.
pub(super) fn default_runtime() -> ContainerRuntime {
    ContainerRuntime { name: DEFAULT_RUNTIME.to_owned(), ..ContainerRuntime::default() }
}

/// Compares two quantities, treating an unset one as zero.
fn same_or_zero(left: Option<&Amount>, right: Option<&Amount>) -> bool {
    match (left, right) {
        (Some(left), Some(right)) => left == right,
        (Some(item), None) | (None, Some(item)) => item.is_zero(),
        (None, None) => true,
    }
}

pub(super) fn machine_types(parent: &MachineType, private: &MachineType) -> Differences {
    let mut diff = Differences::default();
    diff.field("cpu", parent.cpu == private.cpu, &parent.cpu, &private.cpu);
    diff.field("gpu", same_or_zero(parent.gpu.as_ref(), private.gpu.as_ref()), &parent.gpu, &private.gpu);
    diff.field("memory", parent.memory == private.memory, &parent.memory, &private.memory);
    usable(&mut diff, parent.usable, private.usable);
    fn architecture(machine: &MachineType) -> &str {
        declared_architecture(machine).unwrap_or(DEFAULT_ARCHITECTURE)
    }
    let inherited = architecture(parent);
    let declared = architecture(private);
    diff.field("architecture", inherited == declared, inherited, declared);
    // The architecture is compared above, in whichever field it is.
    let other_capabilities = |machine: &MachineType| {
        let mut all = machine.declared_capabilities().cloned().unwrap_or_default();
        all.0.remove("architecture");
        all
    };
    let same = other_capabilities(parent) == other_capabilities(private);
    diff.field("capabilities", same, &parent.capabilities, &private.capabilities);
    diff.field("storage", parent.storage == private.storage, &parent.storage, &private.storage);
    diff.other(&parent.other, &private.other, true);
    diff
}

pub(super) fn volume_types(parent: &VolumeType, private: &VolumeType) -> Differences {
    let mut diff = Differences::default();
    diff.field("class", parent.class == private.class, &parent.class, &private.class);
    usable(&mut diff, parent.usable, private.usable);
    let same = same_or_zero(parent.min_size.as_ref(), private.min_size.as_ref());
    diff.field("minSize", same, &parent.min_size, &private.min_size);
    diff.other(&parent.other, &private.other, true);
    diff
}

fn usable(diff: &mut Differences, parent: Option<bool>, private: Option<bool>) {
    let inherited = parent.unwrap_or(true);
    let declared = private.unwrap_or(true);
    diff.field("usable", inherited == declared, inherited, declared);
}

/// Compares Kubernetes versions. A private profile lists a version to extend its date, so unset fields are inherited.
pub(super) fn kubernetes_versions(parent: &KubernetesVersion, private: &KubernetesVersion) -> Differences {
    let mut diff = Differences::default();
    let same = private.classification.is_none() || parent.classification == private.classification;
    diff.field("classification", same, &parent.classification, &private.classification);
    let same = inherits_stages(parent.lifecycle(), private.lifecycle());
    diff.field("lifecycle", same, &parent.lifecycle, &private.lifecycle);
    diff.other(&parent.other, &private.other, false);
    diff
}

/// Compares images, excluding their versions. Unset fields are inherited.
pub(super) fn images(parent: &MachineImage, private: &MachineImage) -> Differences {
    let mut diff = Differences::default();
    let inherited = parent.update_strategy.as_deref().unwrap_or(DEFAULT_STRATEGY);
    let same = private.update_strategy.as_deref().is_none_or(|strategy| strategy == inherited);
    diff.field("updateStrategy", same, inherited, &private.update_strategy);
    diff.other(&parent.other, &private.other, false);
    diff
}

/// Compares image versions. Unset fields are inherited.
pub(super) fn image_versions(parent: &ImageVersion, private: &ImageVersion) -> Differences {
    let mut diff = Differences::default();
    let same = private.classification.is_none() || parent.classification == private.classification;
    diff.field("classification", same, &parent.classification, &private.classification);
    let same = inherits_stages(parent.lifecycle(), private.lifecycle());
    diff.field("lifecycle", same, &parent.lifecycle, &private.lifecycle);
    let same = private.flavors().is_empty() || same_set(parent.flavors(), private.flavors());
    diff.field("capabilityFlavors", same, &parent.capability_flavors, &private.capability_flavors);
    if !private.architectures.is_empty() {
        let inherited = image_architectures(&[], parent);
        let declared = image_architectures(&[], private);
        diff.field("architectures", inherited == declared, &inherited, &declared);
    }
    if !private.cri.is_empty() {
        diff.field("cri", same_runtimes(parent, private), &parent.cri, &private.cri);
    }
    let same = private.kubelet_version_constraint.is_none()
        || parent.kubelet_version_constraint == private.kubelet_version_constraint;
    diff.field(
        "kubeletVersionConstraint",
        same,
        &parent.kubelet_version_constraint,
        &private.kubelet_version_constraint,
    );
    diff.other(&parent.other, &private.other, false);
    diff
}

/// Returns whether the private entry is equivalent to the parent's without inheriting any field.
pub(super) fn is_complete_image_version(parent: &ImageVersion, private: &ImageVersion) -> bool {
    image_architectures(&[], parent) == image_architectures(&[], private)
        && same_set(parent.flavors(), private.flavors())
        && stages_before_expiry(parent.lifecycle()) == stages_before_expiry(private.lifecycle())
        && parent.classification == private.classification
        && parent.kubelet_version_constraint == private.kubelet_version_constraint
        && parent.other == private.other
        && match (parent.cri.is_empty(), private.cri.is_empty()) {
            (true, true) => true,
            (false, true) => same_runtimes(private, parent),
            (_, false) => same_runtimes(parent, private),
        }
}

fn stages_before_expiry(lifecycle: Lifecycle<'_>) -> Vec<&LifecycleStage> {
    lifecycle.stages().iter().filter(|stage| stage.classification != LifecycleStage::EXPIRED).collect()
}

/// Returns whether a private entry omits or repeats the parent's stages. The stage `expired` is merged like a date.
fn inherits_stages(parent: Lifecycle<'_>, private: Lifecycle<'_>) -> bool {
    let declared = stages_before_expiry(private);
    let inherited = stages_before_expiry(parent);
    // A lifecycle needs a stage before `expired`, also if the parent has only a classification.
    if let ([only], []) = (&declared[..], &inherited[..]) {
        return only.start_time.is_none() && only.classification == parent.classification(Timestamp::MIN);
    }
    declared.is_empty() || declared == inherited
}

/// Returns whether two image versions have the same runtimes, in any order.
fn same_runtimes(parent: &ImageVersion, private: &ImageVersion) -> bool {
    if parent.cri.is_empty() {
        return matches!(private.cri.as_slice(), [only] if same_runtime(only, &default_runtime()));
    }
    let is_subset = |inner: &[ContainerRuntime], outer: &[ContainerRuntime]| {
        inner.iter().all(|item| outer.iter().any(|other| same_runtime(item, other)))
    };
    is_subset(&parent.cri, &private.cri) && is_subset(&private.cri, &parent.cri)
}

/// Returns whether two runtimes are equivalent, comparing `containerRuntimes` as a set.
fn same_runtime(left: &ContainerRuntime, right: &ContainerRuntime) -> bool {
    left.name == right.name && same_set(left.additional(), right.additional()) && left.other == right.other
}

/// Returns whether two lists have the same entries, ignoring order and duplicates.
fn same_set<T: PartialEq>(left: &[T], right: &[T]) -> bool {
    let is_subset = |inner: &[T], outer: &[T]| inner.iter().all(|item| outer.contains(item));
    is_subset(left, right) && is_subset(right, left)
}

/// Compares regions, excluding their zones. A private profile lists a region to add zones, so unset fields are
/// inherited.
pub(super) fn regions(parent: &Region, private: &Region) -> Differences {
    let mut diff = Differences::default();
    if let Some(labels) = &private.labels {
        let inherited = parent.labels.clone().unwrap_or_default();
        diff.field("labels", inherited == *labels, &inherited, labels);
    }
    if let Some(restrictions) = &private.access_restrictions {
        let inherited = parent.access_restrictions.as_deref().unwrap_or_default();
        diff.field("accessRestrictions", same_set(inherited, restrictions), inherited, restrictions);
    }
    diff.other(&parent.other, &private.other, false);
    diff
}

/// Compares zones. Nothing is inherited, because an omitted `unavailable*` list declares that all types are available.
pub(super) fn zones(parent: &Zone, private: &Zone) -> Differences {
    let mut diff = Differences::default();
    let mut compare_sets = |field, inherited: &[String], declared: &[String]| {
        let inherited: BTreeSet<String> = inherited.iter().cloned().collect();
        let declared: BTreeSet<String> = declared.iter().cloned().collect();
        diff.field(field, inherited == declared, &inherited, &declared);
    };
    compare_sets("unavailableMachineTypes", &parent.unavailable_machine_types, &private.unavailable_machine_types);
    compare_sets("unavailableVolumeTypes", &parent.unavailable_volume_types, &private.unavailable_volume_types);
    diff.other(&parent.other, &private.other, true);
    diff
}
