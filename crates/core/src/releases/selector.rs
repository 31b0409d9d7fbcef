//! The settings of a cluster that decide which manifests it gets.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use super::error::join;
use super::{CAPABILITY_SETS, ClusterProfile, ObjectId};

/// The inputs of the inclusion filters.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Selector {
    /// The release profile.
    pub profile: ClusterProfile,
    /// The feature set.
    pub feature_set: FeatureSet,
    /// The enabled feature gates.
    pub feature_gates: BTreeSet<String>,
    /// The ID in `exclude.release.openshift.io/<id>`.
    pub exclude: Option<String>,
    /// The enabled capabilities. `None` turns the filter off.
    pub capabilities: Option<BTreeSet<String>>,
    /// The ClusterVersion's overrides. The first one that matches an object applies.
    pub overrides: Vec<Override>,
}

/// An entry of a ClusterVersion's `spec.overrides`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Override {
    /// The object. The namespace is ignored for a manifest that has none.
    pub id: ObjectId,
    /// Whether the object is excluded.
    pub unmanaged: bool,
}

/// An OpenShift feature set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FeatureSet {
    /// Stable features.
    #[default]
    Default,
    /// Technology previews.
    TechPreviewNoUpgrade,
    /// Developer previews.
    DevPreviewNoUpgrade,
    /// Individually chosen features.
    CustomNoUpgrade,
    /// The features of the community distribution.
    Okd,
}

/// An invalid value for a field of a [`Selector`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SelectorError {
    /// The profile is not a label value.
    #[error(
        "invalid profile {0:?}: use at most 63 letters, digits, '-', '_' and '.', and begin and end with a letter or digit"
    )]
    Profile(String),
    /// The feature set is unknown.
    #[error("unknown feature set {0:?}: use one of {known}", known = join(FeatureSet::ALL, ", "))]
    FeatureSet(String),
    /// The baseline capability set is unknown.
    #[error("unknown capability set {0:?}: use one of {known}", known = CAPABILITY_SETS.join(", "))]
    CapabilitySet(String),
}

impl FeatureSet {
    /// All feature sets.
    pub const ALL: [Self; 5] =
        [Self::Default, Self::TechPreviewNoUpgrade, Self::DevPreviewNoUpgrade, Self::CustomNoUpgrade, Self::Okd];

    /// Returns the name that annotations use.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Default => "Default",
            Self::TechPreviewNoUpgrade => "TechPreviewNoUpgrade",
            Self::DevPreviewNoUpgrade => "DevPreviewNoUpgrade",
            Self::CustomNoUpgrade => "CustomNoUpgrade",
            Self::Okd => "OKD",
        }
    }

    pub(super) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|set| set.as_str() == name)
    }
}

impl FromStr for FeatureSet {
    type Err = SelectorError;

    /// Parses a name. As in OpenShift's API, the empty string is the default set.
    fn from_str(text: &str) -> Result<Self, SelectorError> {
        match text {
            "" => Ok(Self::Default),
            _ => Self::named(text).ok_or_else(|| SelectorError::FeatureSet(text.to_owned())),
        }
    }
}

impl fmt::Display for FeatureSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
