//! Validates CloudProfiles and defines the fields that private profiles always inherit.

use std::collections::BTreeMap;

use allotment_api::catalog::{CloudProfileSpec, Date};
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::text::join_truncated;
use allotment_machinery::version::Version;
use k8s_openapi::jiff::Timestamp;

use super::capabilities;
use super::dates::has_passed;
use super::entries::{self, ValidationResult};
use super::internal_refs;
use super::parent::Parent;
use super::render::kubernetes_of;
use super::versions::{VersionKey, date_field, versions_with_dates};

/// Fields that a private profile inherits and must not set.
pub(super) const INHERITED: [&str; 4] = ["bastion", "providerConfig", "seedSelector", "type"];

pub(super) fn is_inherited(field: &str) -> bool {
    INHERITED.contains(&field)
}

/// Validates a CloudProfile against its stored spec `old`. Unchanged past dates cause no warning, and errors that `old`
/// already has become warnings.
pub fn validate_cloud_profile(
    spec: &CloudProfileSpec,
    old: Option<&CloudProfileSpec>,
    now: Timestamp,
) -> ValidationResult {
    ValidationResult::ratcheted(spec, old, |spec, result| check(spec, old, now, result))
}

fn check(spec: &CloudProfileSpec, old: Option<&CloudProfileSpec>, now: Timestamp, result: &mut ValidationResult) {
    if spec.type_.is_empty() {
        let detail = "specify the provider type, such as aws, azure or gcp";
        result.error(FieldError::required(&Path::new("spec").child("type"), detail));
    }
    entries::kubernetes(spec.kubernetes.as_ref(), result);
    entries::images(&spec.machine_images, result);
    entries::machine_types(&spec.machine_types, result);
    capabilities::check_definitions(spec, result);
    capabilities::check_images(&spec.machine_images, spec.capability_definitions(), |_, _| false, result);
    capabilities::check_machine_types(&spec.machine_types, spec.capability_definitions(), result);
    entries::volume_types(&spec.volume_types, result);
    entries::regions(&spec.regions, result);
    entries::ca_bundle(spec.ca_bundle.as_ref(), result);
    entries::seed_selector(spec.seed_selector.as_ref(), result);
    entries::limits(spec.limits.as_ref(), result);
    let path = |field: &str| Path::new("spec").child(field);
    if let Some(selector) = &spec.seed_selector {
        result.other(&selector.other, || path("seedSelector"));
    }
    if let Some(bastion) = &spec.bastion {
        result.other(&bastion.other, || path("bastion"));
    }
    result.other(&spec.other, || Path::new("spec"));
    internal_refs::bastion(spec, result);
    internal_refs::unavailable(&spec.regions, spec, result);

    let stored: BTreeMap<VersionKey<'_>, Option<&Date>> =
        old.map(|old| versions_with_dates(old.kubernetes.as_ref(), &old.machine_images).collect()).unwrap_or_default();
    for (key, date) in versions_with_dates(spec.kubernetes.as_ref(), &spec.machine_images) {
        let is_new = stored.get(&key) != Some(&date);
        if let Some(date) = date.filter(|_| is_new && has_passed(date, now)) {
            result.warn(|| {
                let field = date_field(spec.kubernetes.as_ref(), &spec.machine_images, &key);
                format!("{key}.{field}: {date} is in the past: new Shoots on this profile cannot use {}", key.version())
            });
        }
    }
    warn_if_newest_expires(spec, |_| true, result);
}

/// Warns if the newest Kubernetes version has an expiration date and the submitted spec lists that version.
pub(super) fn warn_if_newest_expires(
    profile: &CloudProfileSpec,
    is_listed: impl Fn(&str) -> bool,
    result: &mut ValidationResult,
) {
    let versions = kubernetes_of(profile);
    let parse = |text: &str| text.parse::<Version>().ok();
    let newest = versions.iter().filter_map(|entry| Some((parse(&entry.version)?, entry))).max_by(|a, b| a.0.cmp(&b.0));
    let Some((_, newest)) = newest.filter(|(_, entry)| is_listed(&entry.version)) else { return };
    if let Some(date) = newest.lifecycle().expires() {
        let key = VersionKey::Kubernetes(&newest.version);
        let field = date_field(profile.kubernetes.as_ref(), &[], &key);
        result.warn(|| {
            format!(
                "{key}.{field}: the newest Kubernetes version expires at {date}: add a newer version before \
                 then"
            )
        });
    }
}

/// Maximum number of patch versions in one error. A minor version typically has about ten.
const MAX_LISTED_PATCHES: usize = 20;

/// Like [`unknown_version_error`], but without the alternatives. Used once there are too many errors to display.
pub(super) fn brief_unknown_version_error(parent: &Parent, version: &str) -> FieldError {
    let path = Path::new("spec").child("kubernetes").child("versions").key(version).child("version");
    FieldError::invalid(&path, version, format!("CloudProfile {:?} has no such version", parent.name()))
}

/// Returns the error for a Kubernetes version that the parent lacks, listing the parent's versions of that minor.
pub(super) fn unknown_version_error(parent: &Parent, version: &str) -> FieldError {
    let path = Path::new("spec").child("kubernetes").child("versions").key(version).child("version");
    let minor = |text: &str| text.parse::<Version>().ok().map(|version| (version.major, version.minor));
    let requested = minor(version);
    let available = parent.kubernetes_versions().iter().map(|entry| entry.version.as_str());
    let patches: Vec<&str> = available.filter(|text| requested.is_some() && minor(text) == requested).collect();
    let name = parent.name();
    let series = requested.map_or_else(|| "this minor".to_owned(), |(major, minor)| format!("{major}.{minor}"));
    let detail = match patches.is_empty() {
        true => {
            format!(
                "CloudProfile {name:?} has no version of {series}; a private profile can only extend the \
                     parent's versions"
            )
        }
        false => format!(
            "CloudProfile {name:?} has no such version; its {series} versions are {}; a private profile can only \
             extend the parent's versions",
            join_truncated(patches, MAX_LISTED_PATCHES)
        ),
    };
    FieldError::invalid(&path, version, detail)
}
