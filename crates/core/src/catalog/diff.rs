//! Lists the entries that were added, removed or changed between two profiles.
//!
//! The typical inputs are a CloudProfile and a profile rendered from it. They share most entries, which are skipped by
//! comparing pointers.

use std::cell::LazyCell;

use allotment_api::catalog::{
    CloudProfileSpec, ImageVersion, Kubernetes, KubernetesVersion, Limits, MachineImage, MachineType, Other, Region,
    Shared, VolumeType, Zone,
};
use serde::Serialize;
use serde_json::Value;

use super::keyed::KeyIndex;
use super::versions::kubernetes_versions;

/// A change to a field or list entry.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "change", rename_all = "camelCase")]
pub enum Change {
    /// The field or entry was added.
    Added {
        /// The new value.
        value: Value,
    },
    /// The field or entry was removed.
    Removed {
        /// The old value.
        value: Value,
    },
    /// The value changed.
    Changed {
        /// The old value.
        before: Value,
        /// The new value.
        after: Value,
    },
}

/// A difference between two profiles.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Difference {
    /// Path of the field or entry, such as `spec.machineTypes[m5.xlarge]`.
    pub path: String,
    /// The change at that path.
    #[serde(flatten)]
    pub change: Change,
}

/// Returns the differences between two profiles in field and entry order. Reordering a list is not a change. Quantities
/// and dates are compared by value.
pub fn diff(before: &CloudProfileSpec, after: &CloudProfileSpec) -> Vec<Difference> {
    let mut differ = Differ::default();
    differ.field("spec", "type", non_empty(&before.type_), non_empty(&after.type_));
    differ.kubernetes(before.kubernetes.as_ref(), after.kubernetes.as_ref());
    let lists = (before.machine_images.as_slice(), after.machine_images.as_slice());
    differ.entries("spec.machineImages", lists, |entry| &entry.name, Differ::image);
    let lists = (before.machine_types.as_slice(), after.machine_types.as_slice());
    differ.entries("spec.machineTypes", lists, |entry| &entry.name, Differ::machine_type);
    let lists = (before.volume_types.as_slice(), after.volume_types.as_slice());
    differ.entries("spec.volumeTypes", lists, |entry| &entry.name, Differ::volume_type);
    let lists = (before.regions.as_slice(), after.regions.as_slice());
    differ.entries("spec.regions", lists, |entry| &entry.name, Differ::region);
    differ.field("spec", "caBundle", before.ca_bundle.as_ref(), after.ca_bundle.as_ref());
    differ.field("spec", "seedSelector", before.seed_selector.as_ref(), after.seed_selector.as_ref());
    differ.field("spec", "providerConfig", before.provider_config.as_ref(), after.provider_config.as_ref());
    differ.field("spec", "bastion", before.bastion.as_ref(), after.bastion.as_ref());
    differ.limits(before.limits.as_ref(), after.limits.as_ref());
    let capabilities = (before.machine_capabilities.as_ref(), after.machine_capabilities.as_ref());
    differ.field("spec", "machineCapabilities", capabilities.0, capabilities.1);
    differ.field(
        "spec",
        "automaticImageUpdates",
        before.automatic_image_updates.as_ref(),
        after.automatic_image_updates.as_ref(),
    );
    differ.other("spec", &before.other, &after.other);
    differ.differences
}

fn non_empty(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

/// Treats an empty list as unset.
fn list<T>(list: &[T]) -> Option<&[T]> {
    Some(list).filter(|list| !list.is_empty())
}

fn value(value: impl Serialize) -> Value {
    serde_json::to_value(value).unwrap_or_default()
}

/// Accumulator for differences.
#[derive(Default)]
struct Differ {
    differences: Vec<Difference>,
}

impl Differ {
    fn record(&mut self, path: String, before: Option<Value>, after: Option<Value>) {
        let change = match (before, after) {
            (None, None) => return,
            (None, Some(value)) => Change::Added { value },
            (Some(value), None) => Change::Removed { value },
            (Some(before), Some(after)) => Change::Changed { before, after },
        };
        self.differences.push(Difference { path, change });
    }

    fn field<T: PartialEq + Serialize>(&mut self, path: &str, name: &str, before: Option<T>, after: Option<T>) {
        if before != after {
            self.record(format!("{path}.{name}"), before.map(value), after.map(value));
        }
    }

    fn other(&mut self, path: &str, before: &Other, after: &Other) {
        for (name, old) in before {
            self.field(path, name, Some(old), after.get(name));
        }
        for (name, new) in after.iter().filter(|(name, _)| !before.contains_key(*name)) {
            self.field(path, name, None, Some(new));
        }
    }

    /// Matches the entries of two lists by key, and calls `compare` for each pair.
    fn entries<T: Serialize>(
        &mut self,
        path: &str,
        (before, after): (&[T], &[T]),
        key: fn(&T) -> &str,
        compare: fn(&mut Self, &str, &T, &T),
    ) {
        let old_index = LazyCell::new(|| KeyIndex::new(before, key));
        let new_index = LazyCell::new(|| KeyIndex::new(after, key));
        // Most entries keep their position, so check that before building an index.
        let is_at = |list: &[T], index: usize, name: &str| list.get(index).is_some_and(|entry| key(entry) == name);
        for (index, old) in before.iter().enumerate() {
            let name = key(old);
            let counterpart = if is_at(after, index, name) { Some(index) } else { new_index.find(after, key, name) };
            match counterpart.and_then(|index| after.get(index)) {
                Some(new) => compare(self, &format!("{path}[{name}]"), old, new),
                None => self.record(format!("{path}[{name}]"), Some(value(old)), None),
            }
        }
        for (index, new) in after.iter().enumerate() {
            let name = key(new);
            if !is_at(before, index, name) && old_index.find(before, key, name).is_none() {
                self.record(format!("{path}[{name}]"), None, Some(value(new)));
            }
        }
    }

    fn kubernetes(&mut self, before: Option<&Shared<Kubernetes>>, after: Option<&Shared<Kubernetes>>) {
        if let (Some(before), Some(after)) = (before, after)
            && before.is_same(after)
        {
            return;
        }
        let lists = (kubernetes_versions(before), kubernetes_versions(after));
        self.entries("spec.kubernetes.versions", lists, |entry| &entry.version, Differ::kubernetes_version);
        let empty = Other::new();
        let before = before.map_or(&empty, |old| &old.other);
        let after = after.map_or(&empty, |new| &new.other);
        self.other("spec.kubernetes", before, after);
    }

    fn kubernetes_version(
        &mut self,
        path: &str,
        before: &Shared<KubernetesVersion>,
        after: &Shared<KubernetesVersion>,
    ) {
        if before.is_same(after) {
            return;
        }
        self.field(path, "expirationDate", before.expiration_date.as_ref(), after.expiration_date.as_ref());
        self.field(path, "classification", before.classification.as_ref(), after.classification.as_ref());
        self.field(path, "lifecycle", before.lifecycle.as_ref(), after.lifecycle.as_ref());
        self.other(path, &before.other, &after.other);
    }

    fn image(&mut self, path: &str, before: &Shared<MachineImage>, after: &Shared<MachineImage>) {
        if before.is_same(after) {
            return;
        }
        self.field(path, "updateStrategy", before.update_strategy.as_ref(), after.update_strategy.as_ref());
        let lists = (before.versions.as_slice(), after.versions.as_slice());
        self.entries(&format!("{path}.versions"), lists, |entry| &entry.version, Differ::image_version);
        self.other(path, &before.other, &after.other);
    }

    fn image_version(&mut self, path: &str, before: &Shared<ImageVersion>, after: &Shared<ImageVersion>) {
        if before.is_same(after) {
            return;
        }
        self.field(path, "expirationDate", before.expiration_date.as_ref(), after.expiration_date.as_ref());
        self.field(path, "classification", before.classification.as_ref(), after.classification.as_ref());
        self.field(path, "lifecycle", before.lifecycle.as_ref(), after.lifecycle.as_ref());
        self.field(path, "cri", list(&before.cri), list(&after.cri));
        self.field(path, "architectures", list(&before.architectures), list(&after.architectures));
        self.field(path, "capabilityFlavors", before.capability_flavors.as_ref(), after.capability_flavors.as_ref());
        let constraint = |entry: &Shared<ImageVersion>| entry.kubelet_version_constraint.clone();
        self.field(path, "kubeletVersionConstraint", constraint(before), constraint(after));
        self.other(path, &before.other, &after.other);
    }

    fn machine_type(&mut self, path: &str, before: &Shared<MachineType>, after: &Shared<MachineType>) {
        if before.is_same(after) {
            return;
        }
        self.field(path, "cpu", before.cpu.as_ref(), after.cpu.as_ref());
        self.field(path, "gpu", before.gpu.as_ref(), after.gpu.as_ref());
        self.field(path, "memory", before.memory.as_ref(), after.memory.as_ref());
        self.field(path, "usable", before.usable, after.usable);
        self.field(path, "architecture", before.architecture.as_ref(), after.architecture.as_ref());
        self.field(path, "capabilities", before.capabilities.as_ref(), after.capabilities.as_ref());
        self.field(path, "storage", before.storage.as_ref(), after.storage.as_ref());
        self.other(path, &before.other, &after.other);
    }

    fn volume_type(&mut self, path: &str, before: &Shared<VolumeType>, after: &Shared<VolumeType>) {
        if before.is_same(after) {
            return;
        }
        self.field(path, "class", non_empty(&before.class), non_empty(&after.class));
        self.field(path, "usable", before.usable, after.usable);
        self.field(path, "minSize", before.min_size.as_ref(), after.min_size.as_ref());
        self.other(path, &before.other, &after.other);
    }

    fn region(&mut self, path: &str, before: &Shared<Region>, after: &Shared<Region>) {
        if before.is_same(after) {
            return;
        }
        let lists = (before.zones.as_slice(), after.zones.as_slice());
        self.entries(&format!("{path}.zones"), lists, |zone| &zone.name, Differ::zone);
        self.field(path, "labels", before.labels.as_ref(), after.labels.as_ref());
        let restrictions = |region: &Shared<Region>| region.access_restrictions.clone();
        self.field(path, "accessRestrictions", restrictions(before), restrictions(after));
        self.other(path, &before.other, &after.other);
    }

    fn zone(&mut self, path: &str, before: &Zone, after: &Zone) {
        let old = list(&before.unavailable_machine_types);
        let new = list(&after.unavailable_machine_types);
        self.field(path, "unavailableMachineTypes", old, new);
        let old = list(&before.unavailable_volume_types);
        let new = list(&after.unavailable_volume_types);
        self.field(path, "unavailableVolumeTypes", old, new);
        self.other(path, &before.other, &after.other);
    }

    fn limits(&mut self, before: Option<&Limits>, after: Option<&Limits>) {
        let max_nodes = |limits: Option<&Limits>| limits.and_then(|limits| limits.max_nodes_total);
        self.field("spec.limits", "maxNodesTotal", max_nodes(before), max_nodes(after));
        let empty = Other::new();
        let before = before.map_or(&empty, |old| &old.other);
        let after = after.map_or(&empty, |new| &new.other);
        self.other("spec.limits", before, after);
    }
}
