//! Validates profile files with the same rules as the API server, and renders the valid private profiles.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;

use allotment_api::catalog::{CloudProfileSpec, PrivateCloudProfileSpec, RenderedProfile};
use allotment_core::catalog::{
    NoParent, Parent, PastEntries, PrivateKind, PrivateWrite, Rendered, ValidationResult, missing_parent_error, render,
    validate_cloud_profile, validate_private_profile, without_expired,
};
use allotment_machinery::json::{self, Value};
use allotment_machinery::names::dns1123_subdomain;
use allotment_machinery::printable::{counted, sanitize};
use allotment_system::exit::{Code, Failure};
use allotment_system::terminal::note;
use jiff::Timestamp;
use serde::de::DeserializeOwned;

use crate::catalog::profile_files::{self, Document, Kind};

/// The operation that needs the profiles, as worded in error messages.
#[derive(Clone, Copy, Debug)]
pub struct Operation {
    verb: &'static str,
    participle: &'static str,
}

impl Operation {
    pub const RENDER: Operation = Operation { verb: "render", participle: "rendered" };
    pub const COMPARE: Operation = Operation { verb: "compare", participle: "compared" };
}

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// The API server accepts the profile with a warning.
    Warning,
    /// The API server rejects the profile, but the CLI can correct the formatting error.
    Correctable,
    /// The API server rejects the profile.
    Error,
}

/// An error or warning about one profile.
#[derive(Debug)]
pub struct Finding {
    pub level: Level,
    /// The message, with the file, object and line.
    text: String,
}

impl Finding {
    /// Returns the warning for input that the reader skipped.
    pub fn skipped(text: String) -> Self {
        Finding { level: Level::Warning, text }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// The result of validating a set of profiles.
#[derive(Debug, Default)]
pub struct Validation {
    /// The findings, in file and document order.
    pub findings: Vec<Finding>,
    /// The valid private profiles, in the same order.
    pub rendered: Vec<MergedProfile>,
}

/// A private profile merged with its parent.
#[derive(Debug)]
pub struct MergedProfile {
    pub kind: PrivateKind,
    pub namespace: String,
    pub name: String,
    /// The parent's name.
    pub parent: String,
    /// The parent's spec.
    pub base: CloudProfileSpec,
    pub rendered: Rendered,
    /// The parent's `providerConfig`, with its number text preserved.
    config: Option<Value>,
}

impl MergedProfile {
    /// Converts the rendered profile to a standalone CloudProfile object.
    pub fn object(self) -> anyhow::Result<Value> {
        let profile = RenderedProfile::new(self.name, self.rendered.spec);
        let mut value = json::parse(&serde_json::to_vec(&profile)?)?;
        // The typed spec loses the original number text, so restore it.
        if let (Some(spec), Some(config)) = (value.get_mut("spec").and_then(Value::as_object_mut), self.config) {
            spec.insert("providerConfig", config);
        }
        Ok(value)
    }
}

/// A CloudProfile and its `providerConfig`, with the number text preserved.
pub type ParentProfile = (Parent, Option<Value>);

/// CloudProfiles by name. An error explains why a profile cannot be used as a parent.
pub type Parents = BTreeMap<String, Result<ParentProfile, String>>;

/// The message for a parent in the files that failed validation.
const INVALID_PARENT: &str = "is invalid: fix its errors first";

/// The inputs for validating private profiles.
struct Context<'a> {
    parents: &'a Parents,
    /// The message for a missing parent.
    missing: &'static str,
}

/// Returns the names of parents that `documents` refer to but do not contain.
pub fn missing_parents(documents: &[Document]) -> BTreeSet<String> {
    let public = documents.iter().filter(|document| document.kind == Kind::Public);
    let present: BTreeSet<&String> = public.map(|document| &document.name).collect();
    let private = documents.iter().filter(|document| document.kind != Kind::Public);
    let named = private.filter_map(|document| Some(document.spec::<PrivateCloudProfileSpec>().ok()?.parent.name));
    // Skip invalid names. Validation reports them separately.
    named.filter(|name| dns1123_subdomain(name).is_empty() && !present.contains(name)).collect()
}

impl Validation {
    /// Validates the files, prints the findings and returns the rendered profiles. Fails if there is any error.
    pub fn accepted(
        files: &[PathBuf],
        recursive: bool,
        now: Timestamp,
        operation: Operation,
    ) -> Result<Vec<MergedProfile>, Failure> {
        let validation = Validation::from_files(files, recursive, now)?;
        for warning in validation.findings.iter().filter(|finding| finding.level != Level::Error) {
            note(&sanitize(&format!("warning: {warning}")));
        }
        let errors: Vec<&Finding> =
            validation.findings.iter().filter(|finding| finding.level == Level::Error).collect();
        if !errors.is_empty() {
            errors.iter().for_each(|error| note(&sanitize(&format!("error: {error}"))));
            let count = counted(errors.len(), "error");
            let participle = operation.participle;
            return Err(Failure::new(Code::Failed, format!("nothing was {participle}: {count} in the profiles")));
        }
        if validation.rendered.is_empty() {
            let verb = operation.verb;
            let message = format!("nothing to {verb}: the files contain no PrivateCloudProfile");
            return Err(Failure::new(Code::Failed, message));
        }
        Ok(validation.rendered)
    }

    fn from_files(files: &[PathBuf], recursive: bool, now: Timestamp) -> Result<Validation, Failure> {
        Ok(Validation::from_documents(&profile_files::read(files, recursive, &Kind::PROFILES)?, None, now))
    }

    /// Validates `documents`. Parents come from the documents and, if given, from `server_parents`.
    pub fn from_documents(documents: &[Document], server_parents: Option<Parents>, now: Timestamp) -> Validation {
        let missing = match server_parents {
            Some(_) => "is neither in the files nor on the server: create it, or add its file",
            None => "is in none of the files: add its file",
        };
        let mut parents = server_parents.unwrap_or_default();
        let mut validation = Validation::default();
        for document in documents.iter().filter(|document| document.kind == Kind::Public) {
            validation.add_parse_findings(document);
            let profile = validation.cloud_profile(document, now).ok_or_else(|| INVALID_PARENT.to_owned());
            if parents.insert(document.name.clone(), profile).is_some() {
                validation.error(document, "is defined more than once: remove the duplicate");
            }
        }
        let private: Vec<&Document> = documents.iter().filter(|document| document.kind != Kind::Public).collect();
        let all: BTreeSet<(&str, &str)> = private.iter().map(|document| document.id()).collect();
        let mut seen = BTreeSet::new();
        for document in &private {
            validation.add_parse_findings(document);
            if !seen.insert((document.kind == Kind::Namespaced, document.id())) {
                validation.error(document, "is defined more than once: remove the duplicate");
                continue;
            }
            let is_private = |name: &str| name != document.name && all.contains(&(document.namespace.as_str(), name));
            validation.private_profile(document, &Context { parents: &parents, missing }, &is_private, now);
        }
        validation
    }

    fn add(&mut self, document: &Document, level: Level, text: impl Into<String>) {
        self.findings.push(Finding { level, text: document.describe(&text.into()) });
    }

    fn error(&mut self, document: &Document, text: impl Into<String>) {
        self.add(document, Level::Error, text);
    }

    fn add_parse_findings(&mut self, document: &Document) {
        for text in &document.corrections {
            self.add(document, Level::Correctable, text);
        }
        for text in &document.warnings {
            self.add(document, Level::Warning, text);
        }
        for text in &document.errors {
            self.error(document, text);
        }
    }

    fn add_findings(&mut self, document: &Document, found: ValidationResult) -> bool {
        let is_valid = found.errors.is_empty();
        found.warnings.into_iter().for_each(|text| self.add(document, Level::Warning, text));
        if found.unkept > 0 {
            self.add(document, Level::Warning, format!("and {} more warnings", found.unkept));
        }
        found.errors.into_iter().for_each(|error| self.error(document, error.to_string()));
        is_valid
    }

    /// Decodes the spec and checks it against the schema. On failure, records the errors and returns `None`, because
    /// the API server would also stop there.
    fn spec<T: DeserializeOwned>(&mut self, document: &Document) -> Option<T> {
        let errors = match document.spec() {
            Ok(spec) => {
                let violations = document.violations();
                if violations.is_empty() {
                    return Some(spec);
                }
                violations
            }
            Err(cause) => vec![cause],
        };
        errors.into_iter().for_each(|cause| self.error(document, cause));
        None
    }

    fn cloud_profile(&mut self, document: &Document, now: Timestamp) -> Option<ParentProfile> {
        let spec: CloudProfileSpec = self.spec(document)?;
        if !self.add_findings(document, validate_cloud_profile(&spec, None, now)) {
            return None;
        }
        let config = document.manifest.value.at(&["spec", "providerConfig"]).cloned();
        Some((Parent::new(document.name.clone(), spec), config))
    }

    fn private_profile(
        &mut self,
        document: &Document,
        context: &Context<'_>,
        is_private: &dyn Fn(&str) -> bool,
        now: Timestamp,
    ) {
        let Some(mut spec) = self.spec::<PrivateCloudProfileSpec>(document) else { return };
        spec.overrides_parent = document.kind == Kind::Namespaced;
        let parent_name = &spec.parent.name;
        let (parent, config) = match context.parents.get(parent_name) {
            Some(Ok(profile)) => profile,
            Some(Err(cause)) => {
                return self.error(document, format!("spec.parent: CloudProfile {parent_name:?} {cause}"));
            }
            None => {
                let missing = format!("CloudProfile {parent_name:?} {}", context.missing);
                let problem = match is_private(parent_name) {
                    true => NoParent::Private(&document.namespace),
                    false => NoParent::Missing(&missing),
                };
                return self.error(document, missing_parent_error(&spec.parent, None, problem).to_string());
            }
        };
        let write = PrivateWrite { parent, old: None, removed: &[], in_use: &|_, _| false, now };
        let past = PastEntries::find(&spec, None, now);
        past.warnings(&[]).into_iter().for_each(|text| self.add(document, Level::Warning, text));
        let spec = past.remaining();
        let spec = without_expired(&spec, &write).unwrap_or(spec);
        if !self.add_findings(document, validate_private_profile(&spec, &write)) {
            return;
        }
        self.rendered.push(MergedProfile {
            kind: PrivateKind::of(&spec),
            namespace: document.namespace.clone(),
            name: document.name.clone(),
            parent: parent.name().to_owned(),
            base: parent.spec().clone(),
            rendered: render(parent, &spec),
            config: config.clone(),
        });
    }
}
