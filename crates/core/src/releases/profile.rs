//! Cluster profile IDs, and the precedence of the places that can specify one.

use std::fmt;
use std::str::FromStr;

use allotment_machinery::names;
use serde::Serialize;

use super::SelectorError;

/// The profile of a cluster for which none was specified.
pub const DEFAULT_PROFILE: &str = "self-managed-high-availability";
pub(super) const INCLUDE_PREFIX: &str = "include.release.openshift.io/";

/// The ID of a release profile. It is a valid, non-empty label value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct ClusterProfile(String);

/// The source of the profile in force, in order of precedence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ProfileOrigin {
    /// The record on the cluster.
    Record,
    /// `--profile` or a ProviderConfig.
    Flag,
    /// An environment variable.
    Environment,
    /// No source specifies a profile.
    #[default]
    Default,
}

/// A profile and its source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ProfileChoice {
    /// The profile.
    pub value: ClusterProfile,
    /// The source.
    pub origin: ProfileOrigin,
}

impl ClusterProfile {
    /// Returns the ID.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the key of the annotation that includes a manifest in this profile.
    pub fn annotation(&self) -> String {
        format!("{INCLUDE_PREFIX}{self}")
    }
}

impl Default for ClusterProfile {
    fn default() -> Self {
        ClusterProfile(DEFAULT_PROFILE.to_owned())
    }
}

impl FromStr for ClusterProfile {
    type Err = SelectorError;

    fn from_str(text: &str) -> Result<Self, SelectorError> {
        if text.is_empty() || !names::label_value(text).is_empty() {
            return Err(SelectorError::Profile(text.to_owned()));
        }
        Ok(ClusterProfile(text.to_owned()))
    }
}

impl fmt::Display for ClusterProfile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for ProfileOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ProfileOrigin::Record => "record",
            ProfileOrigin::Flag => "flag",
            ProfileOrigin::Environment => "environment",
            ProfileOrigin::Default => "default",
        })
    }
}

impl ProfileChoice {
    /// Chooses the first source that is set and not empty. Fails if its value is not a valid ID.
    pub fn resolve(record: Option<&str>, flag: Option<&str>, environment: Option<&str>) -> Result<Self, SelectorError> {
        let sources =
            [(record, ProfileOrigin::Record), (flag, ProfileOrigin::Flag), (environment, ProfileOrigin::Environment)];
        for (value, origin) in sources {
            if let Some(value) = value.filter(|value| !value.is_empty()) {
                return Ok(ProfileChoice { value: value.parse()?, origin });
            }
        }
        Ok(ProfileChoice::default())
    }
}
