//! Validation of NestedEtcds, NestedAPIServers, NestedControllerManagers and NestedSchedulers.

use allotment_api::controlplanes::{Component, ComponentKind, ComponentSpec, Resources, RuntimeKind, names};
use allotment_api::nodes::NestedScheduler;
use allotment_core::controlplanes::{
    Channels, ControlPlane, PatchError, RenderInput, is_valid_channel_name, is_valid_template_version,
    validate_patch_targets, validate_patches,
};
use allotment_core::metadata::controller_of;
use allotment_machinery::field::{FieldError, Path};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;

use super::control_plane::cluster_name_error;
use super::lookups::LookupResults;
use crate::change::Change;

pub(super) fn validate(change: &Change<Component>, channels: &Channels, results: &LookupResults) -> Vec<FieldError> {
    let Component { kind, spec, .. } = &change.new;
    let at = Path::new("spec");
    let mut errors = validate_spec(*kind, spec, &at);
    if errors.is_empty()
        && let Some(owner) = owner_for_dry_run(change)
        && let Some(Some(ncp)) = results.get(&owner.name)
        && ncp.metadata.uid.as_ref() == Some(&owner.uid)
    {
        // The same patches are valid on every runtime.
        let plane = ControlPlane::of(ncp, RuntimeKind::Kubernetes);
        let version = spec.version().or_else(|| annotation(&change.new, names::RESOLVED_VERSION));
        errors.extend(dry_run(channels, &plane, change.new.kind, version, spec, &at));
    }
    errors
}

/// Checks a NestedScheduler's `spec.controlPlane`.
pub(super) fn control_plane_error(Change { new, old }: &Change<NestedScheduler>) -> Option<FieldError> {
    let at = Path::new("spec").child("controlPlane");
    let name = &new.spec.control_plane;
    let Some(old) = old.as_ref().map(|old| &old.spec.control_plane) else { return cluster_name_error(&at, name) };
    (old != name).then(|| FieldError::forbidden(&at, format!("the field is immutable; keep the value {old:?}")))
}

pub(super) fn warnings(spec: &ComponentSpec) -> Vec<String> {
    let has_channel = spec.channel.as_ref().is_some_and(|channel| !channel.is_empty());
    let all = [
        (spec.replicas() == 0, "spec.replicas is 0: the component sleeps"),
        (spec.version().is_some() && has_channel, "spec.channel is ignored because spec.version is set"),
    ];
    all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect()
}

/// Returns the control plane to render changed patches for. An external controller renders its own objects.
pub(super) fn owner_for_dry_run(change: &Change<Component>) -> Option<&OwnerReference> {
    let has_new_patches = !change.new.spec.patches.is_empty() && change.alters(|component| &component.spec.patches);
    if !has_new_patches || annotation(&change.new, names::MANAGED_BY).is_some() {
        return None;
    }
    // `kubectl replace` drops the owner, which then adopts the component again.
    let owner = controller_of(&change.new.metadata).or_else(|| controller_of(&change.old.as_ref()?.metadata));
    owner.filter(|owner| owner.kind == "NestedControlPlane")
}

/// Applies the rules that need neither an owner nor a template.
pub(super) fn validate_spec(kind: ComponentKind, spec: &ComponentSpec, at: &Path) -> Vec<FieldError> {
    let mut errors = Vec::new();
    if let Some(version) = spec.version().filter(|version| !is_valid_template_version(version)) {
        let detail = "must match [a-z0-9.-]+ and not begin with a dot; see `allot controlplane templates`";
        errors.push(FieldError::invalid(&at.child("version"), version, detail));
    }
    if !is_valid_channel_name(spec.channel()) {
        errors.push(FieldError::invalid(&at.child("channel"), spec.channel(), "must match [a-z]+, such as stable"));
    }
    if kind == ComponentKind::Etcd && ![0, 1, 3, 5].contains(&spec.replicas()) {
        let detail = "must be odd, at most 5, or 0 to sleep";
        errors.push(FieldError::invalid(&at.child("replicas"), i64::from(spec.replicas()), detail));
    }
    if let Some(resources) = &spec.resources {
        validate_resources(resources, &at.child("resources"), &mut errors);
    }
    errors.extend(validate_patch_targets(&spec.patches).into_iter().map(|error| patch_error(error, at)));
    errors
}

/// Renders the patches against the template of `version`, or the newest one if that version has none.
pub(super) fn dry_run(
    channels: &Channels,
    plane: &ControlPlane,
    role: impl Into<ComponentKind>,
    version: Option<&str>,
    spec: &ComponentSpec,
    at: &Path,
) -> Option<FieldError> {
    let role = role.into();
    let packaged = || channels.versions(role).map(|(packaged, _)| packaged.to_string());
    let version = packaged().find(|packaged| Some(packaged.as_str()) == version).or_else(|| packaged().next_back())?;
    let input = RenderInput { plane, kind: role, version: &version, spec, etcd_servers: &[], image_registry: None };
    validate_patches(channels, &input).err().map(|error| patch_error(error, at))
}

fn validate_resources(resources: &Resources, at: &Path, errors: &mut Vec<FieldError>) {
    for (field, amounts) in [("limits", &resources.limits), ("requests", &resources.requests)] {
        for (name, amount) in amounts {
            let limit = resources.limits.get(name).and_then(|limit| limit.quantity());
            let detail = match amount.quantity().filter(|quantity| !quantity.is_negative()) {
                None => "must be a non-negative quantity, such as 500m or 2Gi",
                Some(quantity) if limit.is_some_and(|limit| quantity.nanos() > limit.nanos()) => {
                    "must not exceed the limit"
                }
                Some(_) => continue,
            };
            errors.push(FieldError::invalid(&at.child(field).key(name), amount.text(), detail));
        }
    }
}

fn patch_error(error: PatchError, at: &Path) -> FieldError {
    FieldError::invalid_omitted(&at.child("patches").index(error.index), error.problem)
}

fn annotation<'a>(component: &'a Component, key: &str) -> Option<&'a str> {
    component.metadata.annotations.as_ref()?.get(key).map(String::as_str).filter(|value| !value.is_empty())
}
