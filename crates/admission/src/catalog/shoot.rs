//! Shoot validation: the profile reference, and the entries that the Shoot uses from that profile.

use std::borrow::Cow;
use std::collections::BTreeSet;

use allotment_api::catalog::{CloudProfileSpec, ShootSpec};
use allotment_core::agent::version_fault;
use allotment_core::catalog::maintenance::{Automation, forced_updates};
use allotment_core::catalog::{
    ProfileKind, Reference, TerminatingProfile, check_switch, check_switch_usage, check_usage, node_limit_warnings,
    reference, render, used_profile,
};
use allotment_machinery::field::{FieldError, MAX_ERRORS, Path};

use super::context::{RequestContext, Specs};
use super::lookups::{Lookup, LookupResults};
use super::maintenance;
use super::ownership::has_writer_of_both;
use crate::warnings::bounded;
use crate::{Denial, Operation};

const GARDENER_FINALIZER: &str = "gardener";

pub(super) fn required_lookups(specs: &Specs<ShootSpec>, results: &LookupResults) -> Vec<Lookup> {
    let desired = reference(&specs.new, specs.old.as_ref()).ok();
    let previous = previous(specs).filter(|previous| desired.as_ref() != Some(previous));
    let mut required = Vec::new();
    if let Some(desired) = desired {
        let private =
            (desired.kind == ProfileKind::PrivateCloudProfile).then(|| results.private(&desired.name)).flatten();
        required.extend(private.map(|private| Lookup::Profile(private.spec.parent.name.clone())));
        required.push(lookup(desired));
    }
    // The previous profile is only needed to find its parent.
    required.extend(previous.filter(|previous| previous.kind == ProfileKind::PrivateCloudProfile).map(lookup));
    results.missing(required)
}

fn lookup(reference: Reference) -> Lookup {
    match reference.kind {
        ProfileKind::CloudProfile => Lookup::Profile(reference.name),
        ProfileKind::PrivateCloudProfile => Lookup::Private(reference.name),
    }
}

/// Returns the profile reference of the stored Shoot.
fn previous(specs: &Specs<ShootSpec>) -> Option<Reference> {
    specs.old.as_ref().and_then(used_profile)
}

/// The rendered profile that a Shoot refers to.
struct Target<'a> {
    spec: Cow<'a, CloudProfileSpec>,
    /// Set if the profile or its parent is terminating.
    terminating: Option<TerminatingProfile>,
    automation: Automation,
}

/// Resolves and renders the referenced profile. The error is a message for the user.
fn target<'a>(
    request: &RequestContext<'_>,
    reference: &Reference,
    results: &'a LookupResults,
) -> Result<Target<'a>, String> {
    if let Some(reason) = results.decode_error(&lookup(reference.clone())) {
        return Err(format!("{reference} exists but cannot be decoded ({reason})"));
    }
    match reference.kind {
        ProfileKind::CloudProfile => {
            let profile = results.profile(&reference.name).ok_or("there is no CloudProfile of that name")?;
            let terminating = TerminatingProfile::of(reference, None, profile);
            let automation = Automation::of(profile);
            Ok(Target { spec: Cow::Borrowed(profile.parent.spec()), terminating, automation })
        }
        ProfileKind::PrivateCloudProfile => {
            let namespace = request.write.namespace;
            let private = results.private(&reference.name);
            let (kind, _) = reference.kind_and_name();
            let private =
                private.ok_or_else(|| format!("there is no {kind} of that name in namespace {namespace:?}"))?;
            let parent = &private.spec.parent.name;
            if let Some(reason) = results.decode_error(&Lookup::Profile(parent.clone())) {
                return Err(format!("its parent CloudProfile {parent:?} cannot be decoded ({reason})"));
            }
            let profile =
                results.profile(parent).ok_or_else(|| format!("its parent CloudProfile {parent:?} does not exist"))?;
            let terminating = TerminatingProfile::of(reference, Some(&private.metadata), profile);
            let automation = Automation::of(profile);
            Ok(Target { spec: Cow::Owned(render(&profile.parent, &private.spec).spec), terminating, automation })
        }
    }
}

/// Resolves the profile that a write asks for.
pub(super) fn desired_reference(
    request: &RequestContext<'_>,
    specs: &Specs<ShootSpec>,
) -> Result<Reference, FieldError> {
    // Only one field is stored, so each apply of a manifest with two different ones would switch to the other.
    let adds_legacy = specs.old.as_ref().is_some_and(|old| old.cloud_profile_name.is_none());
    if adds_legacy && specs.new.cloud_profile_name.is_some() && has_writer_of_both(request.write.object) {
        reference(&specs.new, None)?;
    }
    reference(&specs.new, specs.old.as_ref())
}

pub(super) fn validate(
    request: &RequestContext<'_>,
    specs: &Specs<ShootSpec>,
    results: &LookupResults,
) -> Result<Vec<String>, Denial> {
    let desired = desired_reference(request, specs).map_err(|error| Denial::Invalid(vec![error]))?;
    let previous = previous(specs);
    let target = target(request, &desired, results);
    let mut errors = if previous.as_ref() == Some(&desired) {
        check_same_profile(request, specs, &desired, target.as_ref())
    } else {
        check_new_profile(request, specs, previous.as_ref(), &desired, target.as_ref(), results)
    };
    errors.extend(check_upgrade(request, specs));
    errors.extend(maintenance::check(request, specs));
    if !errors.is_empty() {
        return Err(Denial::Invalid(errors));
    }
    let mut warnings = Vec::from_iter(finalizer_warning(request));
    warnings.extend(maintenance::tolerated_errors(request, specs));
    warnings.extend(maintenance::warnings(request.write, target.as_ref().ok().map(|target| target.automation)));
    if let Ok(target) = &target {
        warnings.extend(node_limit_warnings(&specs.new, specs.old.as_ref(), &target.spec, &desired));
        if previous.is_some_and(|previous| previous != desired) {
            warnings.extend(switch_warnings(request, &specs.new, target));
        }
    }
    Ok(bounded(warnings, 0, ""))
}

/// Warns about the updates that a Shoot gets because it leaves a profile that has postponed them.
fn switch_warnings(request: &RequestContext<'_>, spec: &ShootSpec, target: &Target<'_>) -> Vec<String> {
    let expired = forced_updates(spec, &target.spec, target.automation, request.write.now);
    let warning = |version: &String| {
        format!("spec.cloudProfile: {version} has expired in this profile, so the next maintenance updates it")
    };
    expired.iter().map(warning).collect()
}

/// Rejects a new version that the running control plane cannot get.
fn check_upgrade(request: &RequestContext<'_>, specs: &Specs<ShootSpec>) -> Option<FieldError> {
    let version = |spec: &ShootSpec| spec.kubernetes.as_ref()?.version.clone();
    let new = version(&specs.new).filter(|new| Some(new) != specs.old.as_ref().and_then(version).as_ref())?;
    let fault = version_fault(request.write.old.at(&["status", "kubernetes", "version"])?.as_str()?, &new)?;
    Some(FieldError::invalid(&Path::new("spec").child("kubernetes").child("version"), &new, fault))
}

/// Warns if a new Shoot still has the finalizer of the Gardener that it was exported from.
fn finalizer_warning(request: &RequestContext<'_>) -> Option<String> {
    let finalizers = request.write.object.at(&["metadata", "finalizers"])?.as_array()?;
    let is_exported = finalizers.iter().any(|finalizer| finalizer.as_str() == Some(GARDENER_FINALIZER));
    (request.write.operation == Operation::Create && is_exported).then(|| {
        format!("metadata.finalizers: only Gardener removes {GARDENER_FINALIZER:?}; remove it, or it will block the deletion")
    })
}

fn path() -> Path {
    Path::new("spec").child("cloudProfile").child("name")
}

/// Validates the changed fields of a Shoot that keeps its profile.
fn check_same_profile(
    request: &RequestContext<'_>,
    specs: &Specs<ShootSpec>,
    desired: &Reference,
    target: Result<&Target<'_>, &String>,
) -> Vec<FieldError> {
    let old = specs.old.as_ref();
    match target {
        Ok(target) => check_usage(&specs.new, old, &target.spec, desired, request.write.now),
        // Unchanged fields stay valid without a profile.
        Err(reason) => {
            let errors = check_usage(&specs.new, old, &CloudProfileSpec::default(), desired, request.write.now);
            let Some(first) = errors.first() else { return Vec::new() };
            let detail = format!("{reason}, so {} cannot be changed", first.path);
            vec![FieldError::invalid(&path(), desired.kind_and_name().1, detail)]
        }
    }
}

/// Validates a Shoot that is new or switches to another profile.
fn check_new_profile(
    request: &RequestContext<'_>,
    specs: &Specs<ShootSpec>,
    previous: Option<&Reference>,
    desired: &Reference,
    target: Result<&Target<'_>, &String>,
    results: &LookupResults,
) -> Vec<FieldError> {
    let reject = |detail: String| vec![FieldError::invalid(&path(), desired.kind_and_name().1, detail)];
    let target = match target {
        Ok(target) => target,
        Err(reason) => return reject(format!("{reason}; create or repair the profile first, or choose another one")),
    };
    if let Some(terminating) = &target.terminating {
        return reject(format!("{terminating}; choose another profile"));
    }
    let Some(previous) = previous else {
        return check_usage(&specs.new, None, &target.spec, desired, request.write.now);
    };
    let parent_of = |name: &str| results.private(name).map(|private| private.spec.parent.name.clone());
    if let Err(error) = check_switch(previous, desired, parent_of) {
        return reject(error.to_string());
    }
    let mut errors = check_switch_usage(&specs.new, &target.spec, desired);
    let changed = check_usage(&specs.new, specs.old.as_ref(), &target.spec, desired, request.write.now);
    let reported: BTreeSet<String> = errors.iter().map(|error| error.path.to_string()).collect();
    errors.extend(changed.into_iter().filter(|error| !reported.contains(&error.path.to_string())));
    errors.truncate(MAX_ERRORS);
    errors
}
