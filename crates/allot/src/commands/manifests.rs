//! Reads profiles and Shoots from files. Skips other kinds, and corrects and reports formatting errors.

use std::path::PathBuf;

use allotment_api::catalog::{API_VERSION, GROUP, Shoot, ShootSpec};
use allotment_core::catalog::correct;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::metadata::validate_always;
use allotment_machinery::schema::normalise_numbers;
use allotment_machinery::{names, yaml};
use anyhow::{anyhow, bail};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::de::DeserializeOwned;

use super::files::{self, display_name};
use crate::output;

/// Gardener's name for the private profile kind.
const NAMESPACED: &str = "NamespacedCloudProfile";

/// A supported kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A CloudProfile.
    Public,
    /// A PrivateCloudProfile.
    Private,
    /// A NamespacedCloudProfile, Gardener's equivalent of a PrivateCloudProfile.
    Namespaced,
    /// A Shoot, which uses a profile.
    Shoot,
}

impl Kind {
    pub(super) const PROFILES: [Kind; 3] = [Kind::Public, Kind::Private, Kind::Namespaced];
    pub(super) const ALL: [Kind; 4] = [Kind::Public, Kind::Private, Kind::Namespaced, Kind::Shoot];

    fn read(kind: &str) -> Option<Self> {
        match kind {
            "CloudProfile" => Some(Kind::Public),
            "PrivateCloudProfile" => Some(Kind::Private),
            NAMESPACED => Some(Kind::Namespaced),
            "Shoot" => Some(Kind::Shoot),
            _ => None,
        }
    }

    fn as_str(self) -> &'static str {
        match self {
            Kind::Public => "CloudProfile",
            Kind::Private => "PrivateCloudProfile",
            Kind::Namespaced => NAMESPACED,
            Kind::Shoot => "Shoot",
        }
    }
}

/// A profile or Shoot in a file.
#[derive(Debug)]
pub(super) struct Document {
    file: String,
    pub(super) kind: Kind,
    pub(super) namespace: String,
    pub(super) name: String,
    /// The object, after corrections.
    pub(super) value: Value,
    /// The formatting errors that were corrected.
    pub(super) corrections: Vec<String>,
    /// Warnings about ignored fields.
    pub(super) warnings: Vec<String>,
    /// Validation errors outside the spec.
    pub(super) errors: Vec<String>,
}

/// Reads the objects of the given kinds in file order. Fails if there are none.
pub(super) fn read(paths: &[PathBuf], kinds: &[Kind]) -> anyhow::Result<Vec<Document>> {
    let found = read_any(paths, kinds)?;
    if found.is_empty() {
        bail!("{} contains no CloudProfile or PrivateCloudProfile of {GROUP}", display_names(paths));
    }
    Ok(found)
}

/// Reads like [`read`], but allows an empty result.
pub(super) fn read_any(paths: &[PathBuf], kinds: &[Kind]) -> anyhow::Result<Vec<Document>> {
    let mut found = Vec::new();
    for path in paths {
        found.extend(parse_file(&display_name(path), &files::text(path)?, kinds)?);
    }
    Ok(found)
}

/// Parses the objects of the given kinds from one file's text.
pub(super) fn parse_file(file: &str, text: &str, kinds: &[Kind]) -> anyhow::Result<Vec<Document>> {
    let documents = yaml::parse_stream(text).map_err(|error| anyhow!("{file} is neither YAML nor JSON: {error}"))?;
    let objects = documents.into_iter().flat_map(yaml::list_items);
    Ok(objects.filter_map(|document| Document::parse(file, document, kinds)).collect())
}

/// Joins file names for messages.
pub(super) fn display_names(paths: &[PathBuf]) -> String {
    paths.iter().map(|path| display_name(path)).collect::<Vec<_>>().join(", ")
}

impl Document {
    fn parse(file: &str, document: yaml::Document, kinds: &[Kind]) -> Option<Self> {
        let mut value = document.value;
        let text = |value: &Value, path: &[&str]| value.at(path).and_then(Value::as_str).unwrap_or_default().to_owned();
        let api_version = text(&value, &["apiVersion"]);
        if api_version.split('/').next() != Some(GROUP) {
            return None;
        }
        let kind_name = text(&value, &["kind"]);
        let kind = Kind::read(&kind_name);
        if kind.is_none() {
            let known = "CloudProfile, PrivateCloudProfile and Shoot";
            output::note(&output::sanitize(&format!(
                "warning: {file}: skipping unsupported kind {kind_name} in {GROUP}; the supported kinds are {known}"
            )));
        }
        let kind = kind.filter(|kind| kinds.contains(kind))?;
        let mut corrections: Vec<String> =
            document.duplicates.iter().map(|key| format!("{}: {key}; using the last value", key.path)).collect();
        corrections.extend(correct(&mut value).iter().map(ToString::to_string));
        let mut warnings = Vec::new();
        let errors = if kind == Kind::Namespaced { Vec::new() } else { validate_header(&value, &api_version, kind) };
        let spec = value.get_mut("spec").and_then(Value::as_object_mut);
        if kind == Kind::Namespaced && spec.is_some_and(|spec| spec.remove("providerConfig").is_some()) {
            warnings.push("spec.providerConfig: is ignored: providerConfig is inherited from the parent".to_owned());
        }
        let namespace = text(&value, &["metadata", "namespace"]);
        let name = text(&value, &["metadata", "name"]);
        Some(Document { file: file.to_owned(), kind, namespace, name, value, corrections, warnings, errors })
    }

    /// Returns the namespace and name.
    pub(super) fn id(&self) -> (&str, &str) {
        (&self.namespace, &self.name)
    }

    /// Returns the file, kind and name, for messages.
    pub(super) fn location(&self) -> String {
        let slash = if self.namespace.is_empty() { "" } else { "/" };
        format!("{}: {} {}{slash}{}", self.file, self.kind.as_str(), self.namespace, self.name)
    }

    /// Decodes the metadata.
    pub(super) fn metadata(&self) -> Result<ObjectMeta, String> {
        typed_metadata(&self.value)
    }

    /// Checks that the object has a name.
    pub(super) fn require_name(&self) -> Result<(), String> {
        match self.name.as_str() {
            "" => Err(format!("metadata.name: Required value: the {} needs a name", self.kind.as_str())),
            _ => Ok(()),
        }
    }

    /// Decodes a Shoot, which may be unnamed. A NamespacedCloudProfile reference becomes a PrivateCloudProfile
    /// reference.
    pub(super) fn shoot(&self) -> Result<Shoot, String> {
        let (metadata, mut spec) = (self.metadata()?, self.unnamed_spec::<ShootSpec>()?);
        if let Some(profile) = spec.cloud_profile.as_mut().filter(|profile| profile.kind.as_deref() == Some(NAMESPACED))
        {
            profile.kind = Some(Kind::Private.as_str().to_owned());
        }
        Ok(Shoot { metadata, spec, status: None })
    }

    /// Prints the corrections and ignored fields to stderr.
    pub(super) fn print_warnings(&self) {
        self.note(self.corrections.iter().chain(&self.warnings).map(|text| format!("{}: {text}", self.location())));
    }

    /// Prints [`Document::all_warnings`] to stderr.
    pub(super) fn print_all_warnings(&self) {
        self.note(self.all_warnings());
    }

    fn note(&self, warnings: impl IntoIterator<Item = String>) {
        warnings.into_iter().for_each(|text| output::note(&output::sanitize(&format!("warning: {text}"))));
    }

    /// Returns the corrections, the ignored fields, and anything else that must change before the file can be applied.
    pub(super) fn all_warnings(&self) -> Vec<String> {
        let uses = || self.value.at(&["spec", "cloudProfile", "kind"]).and_then(Value::as_str);
        let private = Kind::Private.as_str();
        let other = match self.kind {
            Kind::Namespaced => Some(format!("is read as a {private}: change the kind before applying")),
            Kind::Shoot if uses() == Some(NAMESPACED) => Some(format!(
                "spec.cloudProfile.kind: {NAMESPACED} is read as {private}: change the kind before applying"
            )),
            Kind::Public | Kind::Private | Kind::Shoot => None,
        };
        let all = self.corrections.iter().chain(&self.warnings).chain(&self.errors).chain(&other);
        all.map(|text| format!("{}: {text}", self.location())).collect()
    }

    /// Decodes the spec. The error names the invalid field if possible.
    pub(super) fn spec<T: DeserializeOwned>(&self) -> Result<T, String> {
        self.require_name()?;
        self.unnamed_spec()
    }

    fn unnamed_spec<T: DeserializeOwned>(&self) -> Result<T, String> {
        let spec = self.value.get("spec").and_then(Value::as_object);
        let spec = spec.ok_or(match self.kind {
            Kind::Shoot => "spec: Required value: the Shoot needs a spec",
            Kind::Public | Kind::Private | Kind::Namespaced => "spec: Required value: the profile needs a spec",
        })?;
        // Match kubectl, which sends `5.0` as `5`.
        let mut spec = spec.clone();
        normalise_numbers(&mut spec);
        serde_json::from_slice(&Value::Object(spec.clone()).to_vec()).map_err(|outer_error| {
            let fields = spec.iter().filter_map(|(field, value)| field_error::<T>(field, value));
            fields
                .map(|(path, cause)| format!("spec.{path}: {cause}"))
                .next()
                .unwrap_or_else(|| format!("spec: {}", error_message(&outer_error)))
        })
    }
}

/// Validates `apiVersion` and `metadata`.
fn validate_header(value: &Value, api_version: &str, kind: Kind) -> Vec<String> {
    let mut errors = Vec::new();
    if api_version != API_VERSION {
        errors.push(format!("apiVersion: {api_version:?} is not served: use {API_VERSION:?}"));
    }
    let metadata = |field: &str| value.at(&["metadata", field]).filter(|value| !value.is_null());
    for field in ["name", "namespace"] {
        let Some(given) = metadata(field) else { continue };
        let Some(text) = given.as_str() else {
            errors.push(format!("metadata.{field}: Invalid value: must be a string: put it in quotes"));
            continue;
        };
        let faults = match field {
            _ if text.is_empty() => continue,
            "name" => names::dns1123_subdomain(text),
            _ => names::dns1123_label(text),
        };
        errors.extend(faults.iter().map(|fault| format!("metadata.{field}: Invalid value: {text:?}: {fault}")));
    }
    if kind == Kind::Public && metadata("namespace").is_some() {
        errors.push("metadata.namespace: Forbidden: a CloudProfile is cluster-scoped: remove the namespace".to_owned());
    }
    for field in ["labels", "annotations"] {
        let all = metadata(field).and_then(Value::as_object).into_iter().flat_map(|all| all.iter());
        for (key, _) in all.filter(|(_, value)| value.as_str().is_none()) {
            errors.push(format!("metadata.{field}[{key}]: Invalid value: must be a string: put it in quotes"));
        }
    }
    let typed = typed_metadata(value).err();
    // Prefer the more specific metadata errors from above.
    errors.extend(typed.filter(|_| errors.iter().all(|error| !error.starts_with("metadata."))));
    let all = value.get("metadata").and_then(Value::as_object);
    errors.extend(all.into_iter().flat_map(validate_always).map(|error| error.to_string()));
    errors
}

fn typed_metadata(value: &Value) -> Result<ObjectMeta, String> {
    let Some(metadata) = value.get("metadata").filter(|metadata| !metadata.is_null()) else {
        return Ok(ObjectMeta::default());
    };
    serde_json::from_slice(&metadata.to_vec()).map_err(|error| format!("metadata: {}", error_message(&error)))
}

/// Decodes a single spec field. On failure, returns the path of the field or list entry, and the error.
fn field_error<T: DeserializeOwned>(field: &str, value: &Value) -> Option<(String, String)> {
    let decode_only = |value: Value| {
        let spec = Value::Object(Map::from_iter([(field.to_owned(), value)]));
        serde_json::from_slice::<T>(&spec.to_vec()).err()
    };
    let outer_error = decode_only(value.clone())?;
    for (index, entry) in value.as_array().unwrap_or_default().iter().enumerate() {
        if let Some(error) = decode_only(Value::Array(vec![entry.clone()])) {
            let key = entry.get("name").and_then(Value::as_str).map_or_else(|| index.to_string(), str::to_owned);
            return Some((format!("{field}[{key}]"), error_message(&error)));
        }
    }
    Some((field.to_owned(), error_message(&outer_error)))
}

/// Formats a decoding error without its position, which refers to internal JSON rather than the user's file.
fn error_message(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let text = text.split(" at line ").next().unwrap_or_default();
    let unquoted = text.starts_with("invalid type: ") && text.ends_with("expected a string");
    if unquoted { format!("{text}: put it in quotes") } else { text.to_owned() }
}
