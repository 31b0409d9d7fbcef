//! Checks for mistakes that leave a payload loadable, but give some profile the wrong manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use allotment_api::releases::names::NAMESPACE;
use allotment_machinery::json::Value;
use serde::Serialize;

use super::error::join;
use super::file::{MANIFESTS, PROFILES};
use super::payload::duplicates;
use super::profile::INCLUDE_PREFIX;
use super::{ClusterProfile, Decision, Location, Manifest, ObjectId, Payload, PayloadError, Selector};

/// The built-in API groups that end in `.k8s.io`. Others with that suffix, such as the Gateway API, need CRDs.
const BUILT_IN_GROUPS: &[&str] = &[
    "admissionregistration",
    "apiextensions",
    "apiregistration",
    "certificates",
    "coordination",
    "discovery",
    "events",
    "flowcontrol.apiserver",
    "internal.apiserver",
    "networking",
    "node",
    "rbac.authorization",
    "resource",
    "scheduling",
    "storage",
    "storagemigration",
];
const BUILT_IN_NAMESPACES: &[&str] = &["default", "kube-node-lease", "kube-public", "kube-system"];

/// A lint rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum LintRule {
    /// A manifest has no profile annotation.
    NoProfile,
    /// No variant of an object is in the default profile.
    NoDefaultProfile,
    /// An object has variants for several profiles, but not for this one.
    MissingVariant,
    /// Two included manifests describe the same object.
    Duplicate,
    /// A Namespace or CRD that an included object needs is in the payload, but is excluded or deleted.
    DependencyExcluded,
    /// The Namespace or CRD of a custom resource is not in the payload.
    DependencyMissing,
    /// `profiles.yaml` lacks a profile that is in use.
    UndeclaredProfile,
    /// The profile lacks the updater's Deployment.
    UpdaterNotInPayload,
    /// A malformed annotation excludes a manifest.
    InvalidAnnotation,
    /// A document sets a key twice.
    RepeatedKey,
}

/// A violation of a rule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct LintFinding {
    /// The path within the payload.
    pub file: String,
    /// The document number, if the finding concerns one manifest.
    pub document: Option<usize>,
    /// The violated rule.
    pub rule: LintRule,
    /// The cause and the fix.
    pub message: String,
    /// The affected profiles. It is empty if the finding does not depend on the profile.
    pub profiles: Vec<ClusterProfile>,
}

/// The profiles to check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LintScope {
    /// Every profile that the payload uses.
    AllProfiles,
    /// The selector's profile, which must also deploy the updater.
    SelectedProfile,
}

impl LintRule {
    /// Returns whether a violation can be intentional.
    pub fn is_warning(self) -> bool {
        use LintRule::{DependencyMissing, InvalidAnnotation, MissingVariant, NoDefaultProfile, RepeatedKey};
        matches!(self, NoDefaultProfile | MissingVariant | DependencyMissing | InvalidAnnotation | RepeatedKey)
    }

    fn at(self, location: &Location, message: String) -> LintFinding {
        LintFinding { document: Some(location.document), ..self.in_file(&location.file, message) }
    }

    fn in_file(self, file: &str, message: String) -> LintFinding {
        LintFinding { file: file.to_owned(), document: None, rule: self, message, profiles: Vec::new() }
    }
}

/// Returns the findings in file order.
///
/// # Errors
/// Fails if a template cannot be rendered, or if the selected profile is unknown to a payload that has profiles.
pub fn lint_payload(
    payload: &Payload,
    selector: &Selector,
    scope: LintScope,
) -> Result<Vec<LintFinding>, PayloadError> {
    let mut findings = check_documents(&payload.explain(&Selector::default())?);
    findings.extend(check_declarations(payload));
    let profiles = match scope {
        LintScope::AllProfiles => payload.profiles().clone(),
        LintScope::SelectedProfile => match payload.select(selector) {
            Err(error @ PayloadError::UnknownProfile { .. }) if !payload.profiles().is_empty() => return Err(error),
            _ => BTreeSet::from([selector.profile.clone()]),
        },
    };
    let mut affected: BTreeMap<LintFinding, Vec<ClusterProfile>> = BTreeMap::new();
    for profile in profiles {
        let decisions = payload.explain(&Selector { profile: profile.clone(), ..selector.clone() })?;
        let mut found =
            [check_selection(&decisions), check_variants(&decisions, &profile), check_dependencies(&decisions)]
                .concat();
        if scope == LintScope::SelectedProfile && payload.has_updater_directory() {
            found.extend(check_updater(&decisions));
        }
        for finding in found {
            affected.entry(finding).or_default().push(profile.clone());
        }
    }
    findings.extend(affected.into_iter().map(|(finding, profiles)| LintFinding { profiles, ..finding }));
    findings.sort();
    Ok(findings)
}

/// Iterates over the manifests whose objects the updater creates.
fn applied(decisions: &[Decision]) -> impl Iterator<Item = &Manifest> {
    let included = decisions.iter().filter(|decision| decision.exclusion.is_none());
    included.map(|decision| &*decision.manifest).filter(|manifest| !manifest.is_delete() && !manifest.is_bootstrap())
}

fn variants(decisions: &[Decision]) -> impl Iterator<Item = Vec<&Manifest>> {
    let mut variants: BTreeMap<&ObjectId, Vec<&Manifest>> = BTreeMap::new();
    for Decision { manifest, .. } in decisions {
        variants.entry(&manifest.id).or_default().push(manifest);
    }
    variants.into_values()
}

fn check_documents(decisions: &[Decision]) -> Vec<LintFinding> {
    let default = ClusterProfile::default().annotation();
    let mut findings = Vec::new();
    for variants in variants(decisions) {
        let has_default = variants.iter().any(|manifest| manifest.annotation(&default) == Some("true"));
        for manifest in variants {
            let Manifest { id, location, annotations, .. } = manifest;
            for path in &manifest.repeated_keys {
                findings.push(
                    LintRule::RepeatedKey.at(location, format!("{id} sets {path} twice; the last value applies")),
                );
            }
            if manifest.is_bootstrap() && annotations.is_empty() {
                continue;
            }
            if !annotations.keys().any(|key| key.starts_with(INCLUDE_PREFIX)) {
                let verb = if manifest.is_delete() { "deletes" } else { "gets" };
                let message =
                    format!("{id} has no profile annotation, so no cluster {verb} it; add {default}: \"true\"");
                findings.push(LintRule::NoProfile.at(location, message));
            } else if !has_default {
                let message =
                    format!("{id} is not in the default profile; add {default}: \"true\" to it or to a variant");
                findings.push(LintRule::NoDefaultProfile.at(location, message));
            }
        }
    }
    findings
}

fn check_declarations(payload: &Payload) -> Vec<LintFinding> {
    let Some(declared) = &payload.declared_profiles else { return Vec::new() };
    let undeclared =
        payload.profiles().iter().filter(|profile| declared.iter().all(|entry| entry.id != profile.as_str()));
    let finding = |profile| {
        let message = format!("the profile {profile} is in use but not declared; add its id, purpose and link");
        LintRule::UndeclaredProfile.in_file(PROFILES, message)
    };
    undeclared.map(finding).collect()
}

fn check_selection(decisions: &[Decision]) -> Vec<LintFinding> {
    let mistakes = decisions.iter().filter_map(|Decision { manifest, exclusion }| {
        let mistake = exclusion.as_ref().filter(|exclusion| exclusion.is_mistake())?;
        Some(LintRule::InvalidAnnotation.at(&manifest.location, format!("{} is excluded: {mistake}", manifest.id)))
    });
    let duplicates = duplicates(decisions).into_iter();
    mistakes.chain(duplicates.map(|duplicate| LintRule::Duplicate.at(&duplicate.second, duplicate.message()))).collect()
}

fn check_variants(decisions: &[Decision], profile: &ClusterProfile) -> Vec<LintFinding> {
    let key = profile.annotation();
    let check = |variants: Vec<&Manifest>| {
        let (first, others) = variants.split_first()?;
        let varies = others.iter().any(|other| other.profiles().ne(first.profiles()));
        if !varies || variants.iter().any(|manifest| manifest.annotation(&key).is_some()) {
            return None;
        }
        let covered: BTreeSet<_> = variants.iter().flat_map(|manifest| manifest.profiles()).collect();
        let message = format!(
            "{} has variants only for {}; add one, or set the profile's annotation to \"false\"",
            first.id,
            join(covered, ", ")
        );
        Some(LintRule::MissingVariant.at(&first.location, message))
    };
    variants(decisions).filter_map(check).collect()
}

fn check_updater(decisions: &[Decision]) -> Option<LintFinding> {
    let updater = ObjectId::updater();
    let message = format!("{updater} is not included; add it, or start `allot release run` with --external-updater");
    applied(decisions)
        .all(|manifest| manifest.id != updater)
        .then(|| LintRule::UpdaterNotInPayload.in_file(MANIFESTS, message))
}

/// Reports each unavailable dependency once, at the first object that needs it.
fn check_dependencies(decisions: &[Decision]) -> Vec<LintFinding> {
    let available: BTreeSet<_> = applied(decisions).filter_map(Dependency::provided_by).collect();
    let excluded: BTreeMap<_, _> = decisions
        .iter()
        .filter(|decision| decision.exclusion.is_some() != decision.manifest.is_delete())
        .filter_map(|Decision { manifest, .. }| Some((Dependency::provided_by(manifest)?, manifest)))
        .collect();
    let mut dependents: BTreeMap<Dependency, Vec<&Manifest>> = BTreeMap::new();
    for manifest in applied(decisions) {
        for dependency in Dependency::needed_by(&manifest.id).filter(|dependency| !available.contains(dependency)) {
            if excluded.contains_key(&dependency) || (is_custom(&manifest.id) && !dependency.is_installed_by_updater())
            {
                dependents.entry(dependency).or_default().push(manifest);
            }
        }
    }
    let finding = |(dependency, manifests): (Dependency, Vec<&Manifest>)| {
        let (first, others) = manifests.split_first()?;
        let need = match others.len() {
            0 => format!("{} needs {dependency}", first.id),
            more => format!("{} and {more} more need {dependency}", first.id),
        };
        let (rule, message) = match excluded.get(&dependency) {
            Some(provider) if provider.is_delete() => {
                (LintRule::DependencyExcluded, format!("{need}, which is deleted; remove {}", provider.location))
            }
            Some(provider) => {
                (LintRule::DependencyExcluded, format!("{need}, which is excluded; include {}", provider.location))
            }
            None => {
                (LintRule::DependencyMissing, format!("{need}, which the payload lacks; add it or create it first"))
            }
        };
        Some(rule.at(&first.location, message))
    };
    dependents.into_iter().filter_map(finding).collect()
}

fn is_custom(id: &ObjectId) -> bool {
    id.group.contains('.') && !id.group.strip_suffix(".k8s.io").is_some_and(|name| BUILT_IN_GROUPS.contains(&name))
}

/// An object that must exist before another can be created.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Dependency {
    Namespace(String),
    Crd { group: String, kind: String },
}

impl Dependency {
    fn provided_by(manifest: &Manifest) -> Option<Self> {
        if manifest.id.is("", "Namespace") {
            return Some(Dependency::Namespace(manifest.id.name.clone()));
        }
        let crd = manifest.id.is("apiextensions.k8s.io", "CustomResourceDefinition").then(|| manifest.object())?;
        let field = |path: &[&str]| crd.at(path).and_then(Value::as_str).map(str::to_owned);
        Some(Dependency::Crd { group: field(&["spec", "group"])?, kind: field(&["spec", "names", "kind"])? })
    }

    fn needed_by(id: &ObjectId) -> impl Iterator<Item = Self> {
        let needs_namespace = !id.namespace.is_empty() && !BUILT_IN_NAMESPACES.contains(&id.namespace.as_str());
        let namespace = needs_namespace.then(|| Dependency::Namespace(id.namespace.clone()));
        let crd = is_custom(id).then(|| Dependency::Crd { group: id.group.clone(), kind: id.kind.clone() });
        namespace.into_iter().chain(crd)
    }

    fn is_installed_by_updater(&self) -> bool {
        match self {
            Dependency::Namespace(name) => name == NAMESPACE,
            Dependency::Crd { group, kind } => group == "config.openshift.io" && kind == "ClusterVersion",
        }
    }
}

impl fmt::Display for Dependency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Dependency::Namespace(name) => write!(f, "the Namespace {name}"),
            Dependency::Crd { group, kind } => write!(f, "the CRD of {kind}.{group}"),
        }
    }
}
