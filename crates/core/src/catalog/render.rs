//! Renders a private profile by merging it into its parent.
//!
//! The parent's entries come first, followed by the additions, and the later of two dates applies. The result shares
//! its entries with both inputs. Rendering never fails: invalid entries are omitted and reported.
//!
//! The values of a NamespacedCloudProfile replace the parent's instead. See the `namespaced` module.

use std::collections::BTreeSet;

use allotment_api::catalog::{
    CloudProfileSpec, Conflict, ImageVersion, Kubernetes, KubernetesVersion, Limits, MachineImage,
    PrivateCloudProfileSpec, Region, Shared,
};
use allotment_machinery::field::{FieldError, MAX_ERRORS, Path};
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use super::compare::{self, Differences};
use super::dates::has_passed;
use super::keyed::KeyIndex;
use super::parent::Parent;
use super::versions::{VersionKey, kubernetes_versions};
use super::{certificates, image_request, namespaced, profile};

/// The result of rendering a private profile.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rendered {
    /// The merged spec.
    pub spec: CloudProfileSpec,
    /// Entries that the two profiles define differently, sorted by path. `spec` has the parent's definition.
    pub conflicts: Vec<Conflict>,
    /// Errors for the entries that are invalid for this parent and were omitted from `spec`.
    pub faults: Vec<FieldError>,
}

/// Merges `private` into `parent`. The result depends only on these arguments.
pub fn render(parent: &Parent, private: &PrivateCloudProfileSpec) -> Rendered {
    let mut rendered = Rendered { spec: parent.spec().clone(), ..Rendered::default() };
    rendered.kubernetes(parent, private);
    rendered.images(parent, private);
    rendered.machine_types(parent, private);
    rendered.volume_types(parent, private);
    rendered.regions(parent, private);
    rendered.ca_bundle(parent, private);
    rendered.limits(private);
    for (name, value) in private.other.iter().filter(|(name, _)| !profile::is_inherited(name)) {
        let inherited = match name.as_str() {
            "machineCapabilities" => serde_json::to_value(&parent.spec().machine_capabilities).ok(),
            "automaticImageUpdates" => parent.spec().automatic_image_updates.as_ref().map(|it| serde_json::json!(it)),
            _ => parent.spec().other.get(name).cloned(),
        };
        rendered.unknown(format!("spec.{name}"), inherited.as_ref(), value);
    }
    rendered.conflicts.sort();
    rendered
}

impl Rendered {
    fn compare(&mut self, differences: Differences, path: impl FnOnce() -> String) {
        self.conflicts.extend(differences.conflict(path));
    }

    /// Records a conflict if an unknown field differs from the parent's. Unknown fields cannot be merged.
    fn unknown(&mut self, path: String, parent: Option<&Value>, private: &Value) {
        if parent != Some(private) {
            let reason = "this field cannot be merged, so the parent's value takes precedence".to_owned();
            let parent_value = compare::truncated_json(parent.unwrap_or(&Value::Null));
            self.conflicts.push(Conflict { path, parent_value, child_value: compare::truncated_json(private), reason });
        }
    }

    fn kubernetes(&mut self, parent: &Parent, private: &PrivateCloudProfileSpec) {
        let Some(kubernetes) = &private.kubernetes else { return };
        for (name, value) in &kubernetes.other {
            let base = parent.spec().kubernetes.as_ref().and_then(|kubernetes| kubernetes.other.get(name));
            self.unknown(format!("spec.kubernetes.{name}"), base, value);
        }
        let mut versions: Option<Vec<Shared<KubernetesVersion>>> = None;
        for entry in &kubernetes.versions {
            let key = VersionKey::Kubernetes(&entry.version);
            let Some(index) = parent.kubernetes_version(&entry.version) else {
                // A detailed error scans all of the parent's versions, so limit their number.
                self.faults.push(match self.faults.len() < MAX_ERRORS {
                    true => profile::unknown_version_error(parent, &entry.version),
                    false => profile::brief_unknown_version_error(parent, &entry.version),
                });
                continue;
            };
            let versions = versions.get_or_insert_with(|| parent.kubernetes_versions().to_vec());
            self.compare(compare::kubernetes_versions(&versions[index], entry), || key.to_string());
            let inherited = versions[index].lifecycle().expires();
            let date = namespaced::merge_dates(private, inherited, entry.lifecycle().expires());
            if let Some(date) = date.filter(|date| Some(*date) != inherited) {
                versions[index] = Shared::new(versions[index].expiring_at(date));
            }
        }
        if let (Some(versions), Some(base)) = (versions, &self.spec.kubernetes) {
            self.spec.kubernetes = Some(Shared::new(Kubernetes { versions, other: base.other.clone() }));
        }
    }

    fn images(&mut self, parent: &Parent, private: &PrivateCloudProfileSpec) {
        let mut added = BTreeSet::new();
        for image in &private.machine_images {
            match parent.image(&image.name) {
                Some(index) => {
                    let base = self.spec.machine_images[index].clone();
                    let strategy = image.update_strategy.clone().filter(|_| private.overrides_parent);
                    if strategy.is_none() {
                        self.compare(compare::images(&base, image), || format!("spec.machineImages[{}]", image.name));
                    }
                    let versions = self.image_versions(parent, private, index, image);
                    if versions.is_some() || strategy.is_some() {
                        self.spec.machine_images[index] = Shared::new(MachineImage {
                            name: base.name.clone(),
                            update_strategy: strategy.or_else(|| base.update_strategy.clone()),
                            versions: versions.unwrap_or_else(|| base.versions.clone()),
                            other: base.other.clone(),
                        });
                    }
                }
                // Only the update strategy remains of an image whose versions have expired.
                None if private.overrides_parent && image.versions.is_empty() => {}
                None if added.insert(image.name.as_str()) => self.spec.machine_images.push(image.clone()),
                None => {}
            }
        }
    }

    /// Merges the versions of `image` into the parent's image at `index`. Returns `None` if nothing changes.
    fn image_versions(
        &mut self,
        parent: &Parent,
        private: &PrivateCloudProfileSpec,
        index: usize,
        image: &MachineImage,
    ) -> Option<Vec<Shared<ImageVersion>>> {
        let base = self.spec.machine_images[index].clone();
        let mut versions: Option<Vec<Shared<ImageVersion>>> = None;
        let mut added = BTreeSet::new();
        for entry in &image.versions {
            let Some((position, inherited)) = parent.image_version(index, &entry.version) else {
                if added.insert(entry.version.as_str()) {
                    versions.get_or_insert_with(|| base.versions.clone()).push(entry.clone());
                }
                continue;
            };
            if private.overrides_parent && namespaced::redefines(entry) {
                versions.get_or_insert_with(|| base.versions.clone())[position] = entry.clone();
                continue;
            }
            let path = || VersionKey::Image(&image.name, &entry.version).to_string();
            self.compare(compare::image_versions(inherited, entry), path);
            let current = versions.as_ref().and_then(|versions| versions.get(position)).unwrap_or(inherited);
            let current = current.lifecycle().expires();
            let date = namespaced::merge_dates(private, current, entry.lifecycle().expires());
            if let Some(date) = date.filter(|date| Some(*date) != current) {
                let extended = inherited.expiring_at(date);
                versions.get_or_insert_with(|| base.versions.clone())[position] = Shared::new(extended);
            }
        }
        versions
    }

    fn machine_types(&mut self, parent: &Parent, private: &PrivateCloudProfileSpec) {
        let base = &parent.spec().machine_types;
        let mut added = BTreeSet::new();
        for entry in &private.machine_types {
            match parent.machine_types.find(base, |entry| &entry.name, &entry.name) {
                Some(index) if private.overrides_parent => self.spec.machine_types[index] = entry.clone(),
                Some(index) => self.compare(compare::machine_types(&base[index], entry), || {
                    format!("spec.machineTypes[{}]", entry.name)
                }),
                None if added.insert(entry.name.as_str()) => self.spec.machine_types.push(entry.clone()),
                None => {}
            }
        }
    }

    fn volume_types(&mut self, parent: &Parent, private: &PrivateCloudProfileSpec) {
        let base = &parent.spec().volume_types;
        let mut added = BTreeSet::new();
        for entry in &private.volume_types {
            match parent.volume_types.find(base, |entry| &entry.name, &entry.name) {
                Some(index) if private.overrides_parent => self.spec.volume_types[index] = entry.clone(),
                Some(index) => {
                    self.compare(compare::volume_types(&base[index], entry), || {
                        format!("spec.volumeTypes[{}]", entry.name)
                    });
                }
                None if added.insert(entry.name.as_str()) => self.spec.volume_types.push(entry.clone()),
                None => {}
            }
        }
    }

    fn regions(&mut self, parent: &Parent, private: &PrivateCloudProfileSpec) {
        let base = &parent.spec().regions;
        let mut added = BTreeSet::new();
        for entry in &private.regions {
            match parent.regions.find(base, |entry| &entry.name, &entry.name) {
                Some(index) => {
                    self.compare(compare::regions(&base[index], entry), || format!("spec.regions[{}]", entry.name));
                    self.zones(index, entry);
                }
                None if added.insert(entry.name.as_str()) => self.spec.regions.push(entry.clone()),
                None => {}
            }
        }
    }

    fn zones(&mut self, index: usize, private: &Region) {
        let base = self.spec.regions[index].clone();
        let by_name = KeyIndex::new(&base.zones, |zone| &zone.name);
        let mut zones = Vec::new();
        let mut added = BTreeSet::new();
        for zone in &private.zones {
            match by_name.find(&base.zones, |zone| &zone.name, &zone.name) {
                Some(position) => self.compare(compare::zones(&base.zones[position], zone), || {
                    format!("spec.regions[{}].zones[{}]", base.name, zone.name)
                }),
                None if added.insert(zone.name.as_str()) => zones.push(zone.clone()),
                None => {}
            }
        }
        if !zones.is_empty() {
            let zones = [base.zones.as_slice(), zones.as_slice()].concat();
            self.spec.regions[index] = Shared::new(Region { zones, ..(*base).clone() });
        }
    }

    fn ca_bundle(&mut self, parent: &Parent, private: &PrivateCloudProfileSpec) {
        let Some(bundle) = &private.ca_bundle else { return };
        let base = parent.spec().ca_bundle.as_ref().map(|text| (text.as_str(), parent.certificates.as_slice()));
        match certificates::parse(bundle) {
            Ok(added) => {
                if let Some(joined) = certificates::merge(base, &added) {
                    self.spec.ca_bundle = Some(Shared::new(joined));
                }
            }
            Err(error) => {
                let path = Path::new("spec").child("caBundle");
                self.faults.push(FieldError::invalid_omitted(&path, error.to_string()));
            }
        }
    }

    fn limits(&mut self, private: &PrivateCloudProfileSpec) {
        let Some(limits) = &private.limits else { return };
        let inherited = self.spec.limits.clone().unwrap_or_default();
        let max_nodes_total = match (inherited.max_nodes_total, limits.max_nodes_total) {
            (Some(parent), Some(own)) if !private.overrides_parent => Some(parent.min(own)),
            (parent, own) => own.or(parent),
        };
        if max_nodes_total != inherited.max_nodes_total {
            self.spec.limits = Some(Limits { max_nodes_total, other: inherited.other.clone() });
        }
        for (name, value) in &limits.other {
            self.unknown(format!("spec.limits.{name}"), inherited.other.get(name), value);
        }
    }
}

/// Returns the errors that changing the parent from `before` to `after` introduces in a private profile.
///
/// Reports up to 100 Kubernetes versions that the private profile lists and the parent drops. Expired entries are
/// ignored, because the controller removes them. The cost is linear in the private profile's Kubernetes versions.
pub fn errors_from_parent_change(
    before: &Parent,
    after: &Parent,
    private: &PrivateCloudProfileSpec,
    now: Timestamp,
) -> Vec<FieldError> {
    let is_dropped = |entry: &&Shared<KubernetesVersion>| {
        let key = VersionKey::Kubernetes(&entry.version);
        if before.date(&key).is_none() {
            return false;
        }
        after.date(&key).is_none() && !has_passed(before.effective(&key, entry.lifecycle().expires()), now)
    };
    let versions = kubernetes_versions(private.kubernetes.as_ref());
    let dropped = versions.iter().filter(is_dropped).take(MAX_ERRORS);
    dropped.map(|entry| profile::unknown_version_error(after, &entry.version)).collect()
}

/// Returns whether a private profile's image version stays equivalent if the parent drops it. `version` can be a
/// prefix, or empty to match any version.
///
/// An entry that relies on inherited fields does not qualify. Neither does an expired entry: a controller that still
/// sees the old parent may be about to remove it.
pub fn is_self_contained(
    parent: &Parent,
    private: &PrivateCloudProfileSpec,
    image: &str,
    version: &str,
    now: Timestamp,
) -> bool {
    let images = private.machine_images.iter().filter(|entry| entry.name == image);
    let is_exact = parent.date(&VersionKey::Image(image, version)).is_some();
    let matches = |listed: &str| if is_exact { listed == version } else { image_request::matches(version, listed) };
    let mut versions = images.flat_map(|entry| &entry.versions).filter(|entry| matches(&entry.version));
    versions.any(|entry| {
        let key = VersionKey::Image(image, &entry.version);
        if has_passed(namespaced::removal_date(parent, private, &key, entry.lifecycle().expires()), now) {
            return false;
        }
        if private.overrides_parent && namespaced::redefines(entry) {
            return true;
        }
        let inherited = parent.image(image).and_then(|index| parent.image_version(index, &entry.version));
        inherited.is_none_or(|(_, inherited)| compare::is_complete_image_version(inherited, entry))
    })
}

/// Returns the Kubernetes versions of a profile.
pub(super) fn kubernetes_of(spec: &CloudProfileSpec) -> &[Shared<KubernetesVersion>] {
    kubernetes_versions(spec.kubernetes.as_ref())
}

#[cfg(test)]
mod tests {
    use super::super::certificates::tests::certificate;
    use super::*;

    #[track_caller]
    fn check(base: Option<&str>, added: &str, expect: Option<&str>) {
        let bundle = |text: &str| Shared::new(text.to_owned());
        let spec = CloudProfileSpec { ca_bundle: base.map(bundle), ..CloudProfileSpec::default() };
        let private = PrivateCloudProfileSpec { ca_bundle: Some(bundle(added)), ..PrivateCloudProfileSpec::default() };
        let rendered = render(&Parent::new("central", spec.clone()), &private);
        match expect {
            Some(expect) => {
                let found = rendered.spec.ca_bundle.as_ref().map(|text| text.as_str());
                assert_eq!((found, rendered.faults), (Some(expect), Vec::new()));
                let again = Parent::new("central", rendered.spec.clone());
                assert_eq!(render(&again, &private).spec, rendered.spec, "rendering is idempotent");
            }
            None => {
                let faults: Vec<String> = rendered.faults.iter().map(ToString::to_string).collect();
                assert!(matches!(faults.as_slice(), [only] if only.starts_with("spec.caBundle: ")), "{faults:?}");
                assert_eq!(rendered.spec, spec);
            }
        }
    }

    #[test]
    fn merges_ca_bundles_without_duplicates() {
        let (one, two) = (certificate(1), certificate(2));
        check(None, &one, Some(&one));
        check(Some(&one), &two, Some(&format!("{one}{two}")));
        check(Some(&format!("# ours\n{one}\n\n")), &format!("{one}{two}{two}"), Some(&format!("# ours\n{one}{two}")));
        check(Some(&one), &one, Some(&one));
        check(Some(&one), "no certificate", None);
        check(None, "", None);
    }
}
