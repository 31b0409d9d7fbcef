//! The steps that release commands share: resolving the flags, loading the payload and printing a report.

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_core::releases::PayloadSource as _;
use allotment_core::releases::apply::{ALL_CAPABILITIES, Setting};
use allotment_core::releases::{
    Payload, ProfileChoice, ProfileOrigin, Selector, expand_capabilities, intended_capability,
};
use allotment_payload::{Loader, skipped_directories};
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::progress::Progress;
use serde::Serialize;

use crate::cli::{ExplainFormat, SelectorArgs};
use crate::output;

const PROFILE_VARIABLE: &str = "CLUSTER_PROFILE";
const INSTALLER_VARIABLE: &str = "OPENSHIFT_INSTALL_EXPERIMENTAL_CLUSTER_PROFILE";
const EXCLUDE_VARIABLE: &str = "EXCLUDE_MANIFESTS";

impl SelectorArgs {
    /// Combines the flags with the environment.
    pub(crate) fn resolve(&self) -> Result<(Selector, ProfileChoice), Failure> {
        self.resolve_with(PROFILE_VARIABLE)
    }

    /// Resolves the flags of `allot create`, where the installer's variable takes the place of `CLUSTER_PROFILE`.
    pub(crate) fn resolve_for_installer(&self) -> Result<(Selector, ProfileChoice), Failure> {
        let (selector, choice) = self.resolve_with(INSTALLER_VARIABLE)?;
        if choice.origin != ProfileOrigin::Environment {
            return self.resolve();
        }
        output::note(&format!("warning: {INSTALLER_VARIABLE} is experimental; using the profile {}", choice.value));
        Ok((selector, choice))
    }

    /// Returns the settings that neither a flag nor the environment gives, which a cluster's record can fill.
    pub(crate) fn unset(&self) -> Vec<Setting> {
        let has_variable = std::env::var_os(EXCLUDE_VARIABLE).is_some_and(|id| !id.is_empty());
        let settings = [
            (Setting::FeatureSet, self.feature_set.is_none()),
            (Setting::FeatureGates, self.feature_gates.is_empty()),
            (Setting::Capabilities, self.capabilities.is_none()),
            (Setting::Exclude, self.exclude_manifests.is_none() && !has_variable),
        ];
        settings.into_iter().filter_map(|(setting, is_unset)| is_unset.then_some(setting)).collect()
    }

    fn resolve_with(&self, profile_variable: &str) -> Result<(Selector, ProfileChoice), Failure> {
        let variable = |name: &str| std::env::var_os(name).map(|value| value.to_string_lossy().into_owned());
        let flag = self.profile.as_deref().filter(|flag| !flag.is_empty());
        let choice = ProfileChoice::resolve(None, flag, variable(profile_variable).as_deref()).map_err(|error| {
            Failure::new(Code::Usage, format!("{}: {error}", flag.map_or(profile_variable, |_| "--profile")))
        })?;
        let gates: BTreeMap<_, _> = self.feature_gates.iter().filter(|(name, _)| !name.is_empty()).cloned().collect();
        let selector = Selector {
            profile: choice.value.clone(),
            feature_set: self.feature_set.unwrap_or_default(),
            feature_gates: gates.into_iter().filter_map(|(name, enabled)| enabled.then_some(name)).collect(),
            exclude: self.exclude_manifests.clone().or_else(|| variable(EXCLUDE_VARIABLE)).filter(|id| !id.is_empty()),
            capabilities: self
                .capabilities
                .as_deref()
                .filter(|names| **names != [ALL_CAPABILITIES])
                .map(expand_capabilities),
            overrides: Vec::new(),
        };
        if self.capabilities.as_ref().is_some_and(|names| names.iter().all(|name| name.trim().is_empty())) {
            output::note("warning: an empty --capabilities disables every capability; to enable them, pass `all`");
        }
        for name in selector.capabilities.iter().flatten() {
            if let Some(intended) = intended_capability(name) {
                output::note(&format!(
                    "warning: --capabilities: {name:?} is not a known capability; did you mean {intended}?"
                ));
            }
        }
        Ok((selector, choice))
    }
}

/// Loads a payload, with a spinner on a terminal.
pub(crate) async fn load(reference: &str) -> Result<Arc<Payload>, Failure> {
    let progress = Progress::start();
    progress.hint(format!("loading {}", output::sanitize(reference)));
    let payload = Loader.load(reference).await;
    progress.end();
    let payload = payload?;
    for path in skipped_directories(&payload) {
        output::note(&format!(
            "warning: skipping {}; a payload has no subdirectories, so move any manifests out of it",
            output::sanitize(&path.to_string_lossy())
        ));
    }
    Ok(payload)
}

/// Prints a report as JSON or YAML, or else prints the result of `text`.
pub(super) fn print(format: ExplainFormat, report: &impl Serialize, text: impl FnOnce() -> String) -> Outcome {
    let text = output::render(format, report, text)?;
    if text.is_empty() { Ok(()) } else { output::data(&text) }
}

/// Maps the number of findings to the exit codes of a check: 0 for none, 1 for some, and 2 if it could not run.
pub(super) fn check_outcome(findings: Result<usize, Failure>) -> Outcome {
    match findings {
        Ok(0) => Ok(()),
        Ok(_) => Err(Failure::silent(Code::Failed)),
        Err(failure) => Err(Failure { code: Code::Denied, ..failure }),
    }
}
