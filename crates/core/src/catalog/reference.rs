//! Resolves a Shoot's profile from `cloudProfile` or `cloudProfileName`, and validates profile switches.

use std::fmt;

use allotment_api::catalog::{CloudProfileReference, ShootSpec};
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::names;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::index::IndexedCloudProfile;
use super::private_kind::PrivateKind;

/// The kind of a profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProfileKind {
    /// A cluster-scoped profile, available to all Shoots.
    CloudProfile,
    /// A profile of either [`PrivateKind`], for the Shoots in one namespace.
    PrivateCloudProfile,
}

impl ProfileKind {
    /// Returns the value of the `kind` field.
    pub fn as_str(self) -> &'static str {
        match self {
            ProfileKind::CloudProfile => "CloudProfile",
            ProfileKind::PrivateCloudProfile => "PrivateCloudProfile",
        }
    }
}

/// A reference to a profile. A private profile is looked up in the Shoot's namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reference {
    /// Kind of the profile.
    pub kind: ProfileKind,
    /// Name of a CloudProfile, or [qualified name](PrivateKind::qualify) of a private profile.
    pub name: String,
}

impl Reference {
    /// Creates a reference to a CloudProfile.
    pub fn cloud_profile(name: impl Into<String>) -> Self {
        Reference { kind: ProfileKind::CloudProfile, name: name.into() }
    }

    /// Creates a reference to a PrivateCloudProfile.
    pub fn private(name: impl Into<String>) -> Self {
        Reference { kind: ProfileKind::PrivateCloudProfile, name: name.into() }
    }

    /// Returns the kind and the name of the object, as a Shoot specifies them.
    pub fn kind_and_name(&self) -> (&'static str, &str) {
        match self.kind {
            ProfileKind::CloudProfile => (self.kind.as_str(), &self.name),
            ProfileKind::PrivateCloudProfile => {
                let (kind, name) = PrivateKind::split(&self.name);
                (kind.as_str(), name)
            }
        }
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, name) = self.kind_and_name();
        write!(f, "{kind} {name:?}")
    }
}

fn declared(spec: &ShootSpec) -> Result<Option<Reference>, FieldError> {
    let Some(reference) = &spec.cloud_profile else { return Ok(None) };
    let path = Path::new("spec").child("cloudProfile");
    let private = match reference.kind.as_deref() {
        None | Some("" | "CloudProfile") => None,
        Some(other) => Some(PrivateKind::parse(other).ok_or_else(|| {
            let [private, namespaced] = PrivateKind::ALL.map(PrivateKind::as_str);
            FieldError::not_supported(&path.child("kind"), other, &["CloudProfile", private, namespaced])
        })?),
    };
    if reference.name.is_empty() {
        return Err(FieldError::required(&path.child("name"), "specify the profile that the Shoot uses"));
    }
    let Some(kind) = private else { return Ok(Some(Reference::cloud_profile(&reference.name))) };
    // A name that resembles a qualified one must not select a profile of the other kind.
    if PrivateKind::split(&reference.name).0 != PrivateKind::Private {
        check_name(&path.child("name"), &reference.name)?;
    }
    Ok(Some(Reference::private(kind.qualify(&reference.name))))
}

fn legacy(spec: &ShootSpec) -> Option<Reference> {
    spec.cloud_profile_name.as_deref().filter(|name| !name.is_empty()).map(Reference::cloud_profile)
}

/// Returns the profile that a stored Shoot references, if any, without validating the name.
pub fn used_profile(stored: &ShootSpec) -> Option<Reference> {
    declared(stored).ok().flatten().or_else(|| legacy(stored))
}

/// Validates a profile name. An invalid name can never be found, and could address another object in a request path.
pub(super) fn check_name(path: &Path, name: &str) -> Result<(), FieldError> {
    let message = names::dns1123_subdomain(name).into_iter().next();
    message.map_or(Ok(()), |message| Err(FieldError::invalid(path, name, message)))
}

/// Resolves the profile of a Shoot that is created, or updated from `old`. An unchanged or omitted field is not a
/// change, because some clients know only one of the two fields.
///
/// # Errors
/// Fails if the reference is missing, the two fields conflict, or a new reference is invalid.
pub fn reference(new: &ShootSpec, old: Option<&ShootSpec>) -> Result<Reference, FieldError> {
    let explicit = declared(new)?;
    let legacy_name = legacy(new);
    let before = old.and_then(used_profile);
    let before_legacy = before.as_ref().filter(|before| before.kind == ProfileKind::CloudProfile);
    let changed = explicit.as_ref().filter(|explicit| before.as_ref() != Some(explicit));
    let changed_legacy = legacy_name.as_ref().filter(|name| before_legacy != Some(name));
    match (changed, changed_legacy) {
        (Some(explicit), Some(legacy)) if explicit != legacy => {
            let detail =
                format!("refers to {explicit}, but spec.cloudProfileName is {:?}: set only one of them", legacy.name);
            Err(FieldError::invalid(
                &Path::new("spec").child("cloudProfile").child("name"),
                explicit.kind_and_name().1,
                detail,
            ))
        }
        (Some(changed), _) => {
            check_name(&Path::new("spec").child("cloudProfile").child("name"), changed.kind_and_name().1)?;
            Ok(changed.clone())
        }
        (None, Some(changed)) => {
            check_name(&Path::new("spec").child("cloudProfileName"), &changed.name)?;
            Ok(changed.clone())
        }
        (None, None) if explicit.is_none() && legacy_name.is_none() => {
            let detail = "specify the CloudProfile or PrivateCloudProfile that the Shoot uses";
            Err(FieldError::required(&Path::new("spec").child("cloudProfile"), detail))
        }
        (None, None) => before.or(explicit).or(legacy_name).ok_or_else(|| {
            FieldError::required(&Path::new("spec").child("cloudProfile"), "specify the profile that the Shoot uses")
        }),
    }
}

/// The values of a Shoot's `cloudProfile` and `cloudProfileName`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReferenceFields {
    /// The value of `cloudProfile`.
    pub cloud_profile: Option<CloudProfileReference>,
    /// The value of `cloudProfileName`.
    pub legacy: Option<String>,
}

impl ReferenceFields {
    /// Returns the values that a Shoot has.
    pub fn of(spec: &ShootSpec) -> Self {
        ReferenceFields { cloud_profile: spec.cloud_profile.clone(), legacy: spec.cloud_profile_name.clone() }
    }

    /// Returns the values to store for a write that resolves to `reference`.
    ///
    /// Gardener rejects a new Shoot with both fields, so only the one that names the profile stays. A Shoot that is stored
    /// with both keeps them, because its manifest could have either.
    pub fn desired(reference: &Reference, new: &ShootSpec, old: Option<&ShootSpec>) -> Self {
        if declared(new).ok().flatten().as_ref() != Some(reference) {
            return ReferenceFields { cloud_profile: None, legacy: Some(reference.name.clone()) };
        }

        let (kind, name) = reference.kind_and_name();
        let had_both = old.is_some_and(|old| old.cloud_profile.is_some() && old.cloud_profile_name.is_some());
        let keeps_legacy = had_both && legacy(new).as_ref() == Some(reference);
        ReferenceFields {
            cloud_profile: Some(CloudProfileReference { kind: Some(kind.to_owned()), name: name.to_owned() }),
            legacy: keeps_legacy.then(|| name.to_owned()),
        }
    }
}

/// The error for a profile that accepts no new Shoots, because they would delay a deletion.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TerminatingProfile {
    /// The profile is terminating.
    #[error("{0} is being deleted")]
    Itself(Reference),
    /// The profile's parent is terminating.
    #[error("{}, the parent of {profile}, is being deleted", Reference::cloud_profile(.parent))]
    Parent {
        /// The private profile.
        profile: Reference,
        /// Name of the CloudProfile.
        parent: String,
    },
}

impl TerminatingProfile {
    /// Returns an error if `profile` or its `root` is terminating. `private` is the metadata of a private profile.
    pub fn of(profile: &Reference, private: Option<&ObjectMeta>, root: &IndexedCloudProfile) -> Option<Self> {
        let is_private = profile.kind == ProfileKind::PrivateCloudProfile;
        let is_terminating = match is_private {
            true => private.is_some_and(|private| private.deletion_timestamp.is_some()),
            false => root.is_terminating(),
        };
        if is_terminating {
            return Some(TerminatingProfile::Itself(profile.clone()));
        }
        let parent = || TerminatingProfile::Parent { profile: profile.clone(), parent: root.parent.name().to_owned() };
        (is_private && root.is_terminating()).then(parent)
    }
}

/// The error for a switch between profiles with different root CloudProfiles.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a Shoot on {from} ({}) cannot change to {to} ({}): both profiles must have the same root CloudProfile; create a \
     new Shoot instead", root(.old_root.as_deref()), root(.new_root.as_deref())
)]
pub struct SwitchError {
    /// The current profile.
    pub from: Reference,
    /// The requested profile.
    pub to: Reference,
    /// The root CloudProfile of `from`, if known.
    pub old_root: Option<String>,
    /// The root CloudProfile of `to`, if known.
    pub new_root: Option<String>,
}

fn root(name: Option<&str>) -> String {
    name.map_or_else(|| "not found".to_owned(), |name| format!("root CloudProfile {name:?}"))
}

/// Checks that a Shoot switches only between a parent and its child, or between children of one parent. `parent_of`
/// returns the parent of a private profile in the Shoot's namespace.
pub fn check_switch(
    from: &Reference,
    to: &Reference,
    parent_of: impl Fn(&str) -> Option<String>,
) -> Result<(), SwitchError> {
    if from == to {
        return Ok(());
    }
    let root = |reference: &Reference| match reference.kind {
        ProfileKind::CloudProfile => Some(reference.name.clone()),
        ProfileKind::PrivateCloudProfile => parent_of(&reference.name),
    };
    let old_root = root(from);
    let new_root = root(to);
    if old_root.is_some() && old_root == new_root {
        return Ok(());
    }
    Err(SwitchError { from: from.clone(), to: to.clone(), old_root, new_root })
}
