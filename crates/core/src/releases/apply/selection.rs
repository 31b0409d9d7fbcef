//! Records the flags that select a release's manifests, so that a later pass can do without them.

use std::collections::{BTreeMap, BTreeSet};

use super::ClusterRecord;
use crate::releases::{FeatureSet, Selector};

/// The value of `--capabilities` that turns the filter off.
pub const ALL_CAPABILITIES: &str = "all";

/// A part of a [`Selector`] that a cluster records beside its profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setting {
    /// `--feature-set`
    FeatureSet,
    /// `--feature-gates`
    FeatureGates,
    /// `--capabilities`
    Capabilities,
    /// `--exclude-manifests`
    Exclude,
}

impl Setting {
    const ALL: [Self; 4] = [Self::FeatureSet, Self::FeatureGates, Self::Capabilities, Self::Exclude];

    fn flag(self) -> &'static str {
        match self {
            Self::FeatureSet => "--feature-set",
            Self::FeatureGates => "--feature-gates",
            Self::Capabilities => "--capabilities",
            Self::Exclude => "--exclude-manifests",
        }
    }

    /// Returns the value of the flag, unless it is the default.
    fn get(self, selector: &Selector) -> Option<String> {
        let join = |names: &BTreeSet<String>| (!names.is_empty()).then(|| Vec::from_iter(names.clone()).join(","));
        match self {
            Self::FeatureSet => (selector.feature_set != FeatureSet::Default).then(|| selector.feature_set.to_string()),
            Self::FeatureGates => join(&selector.feature_gates),
            Self::Capabilities => Some(join(selector.capabilities.as_ref()?).unwrap_or_else(|| "None".to_owned())),
            Self::Exclude => selector.exclude.clone(),
        }
    }

    fn set(self, selector: &mut Selector, value: &str) {
        let names = || value.split(',').map(str::to_owned).collect::<Vec<_>>();
        match self {
            Self::FeatureSet => selector.feature_set = value.parse().unwrap_or_default(),
            Self::FeatureGates => selector.feature_gates = names().into_iter().collect(),
            Self::Capabilities => selector.capabilities = Some(crate::releases::expand_capabilities(&names())),
            Self::Exclude => selector.exclude = Some(value.to_owned()),
        }
    }
}

impl ClusterRecord {
    /// Returns the recorded flags that are not at their defaults, such as `--capabilities=None`.
    pub fn selection(&self) -> Vec<String> {
        let recorded = |setting: Setting| Some(format!("{}={}", setting.flag(), self.recorded(setting)?));
        Setting::ALL.into_iter().filter_map(recorded).collect()
    }

    /// Gives the `unset` settings of `selector` their recorded values. Returns the flags that this added.
    pub fn inherit(&self, selector: &mut Selector, unset: &[Setting]) -> Vec<String> {
        let inherit = |setting: &Setting| {
            let value = self.recorded(*setting)?;
            setting.set(selector, value);
            Some(format!("{}={value}", setting.flag()))
        };
        unset.iter().filter_map(inherit).collect()
    }

    fn recorded(&self, setting: Setting) -> Option<&str> {
        let flags = &self.inventory.as_ref()?.release.feature_flags;
        // Earlier releases recorded only two of the flags, and did not reuse them.
        flags.get(Setting::Exclude.flag())?;
        flags.get(setting.flag()).map(String::as_str).filter(|value| !value.is_empty())
    }
}

/// Returns the flags to record. `--exclude-manifests` is always among them, which marks the record as complete.
pub(super) fn flags_of(selector: &Selector) -> BTreeMap<String, String> {
    let flags = Setting::ALL.into_iter().filter_map(|it| Some((it.flag().to_owned(), it.get(selector)?)));
    std::iter::once((Setting::Exclude.flag().to_owned(), String::new())).chain(flags).collect()
}

/// Returns whether a flag only adds manifests, so that a pass without it would prune them.
pub(super) fn adds_manifests(flag: &str) -> bool {
    [Setting::FeatureSet, Setting::FeatureGates].iter().any(|setting| setting.flag() == flag)
}
