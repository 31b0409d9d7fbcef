//! Reads profiles and Shoots from files. Corrects and reports formatting errors.

use std::path::PathBuf;

use allotment_api::catalog::{GROUP, Shoot, ShootSpec};
use allotment_core::catalog::{correct, parent_form_error};
use allotment_core::kind_schema::KindSchema;
use allotment_machinery::field::{FieldError, FieldErrorKind};
use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::schema::normalise_numbers;
use anyhow::anyhow;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::de::DeserializeOwned;

use crate::manifests::{self, GroupKind, Input, Manifest, decode_error, display_name, unquoted_error};

/// Gardener's name for the private profile kind.
const NAMESPACED: &str = "NamespacedCloudProfile";

/// A supported kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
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
    pub const PROFILES: [Kind; 3] = [Kind::Public, Kind::Private, Kind::Namespaced];
    pub const ALL: [Kind; 4] = [Kind::Public, Kind::Private, Kind::Namespaced, Kind::Shoot];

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

    fn group_kind(self) -> GroupKind {
        (GROUP, self.as_str())
    }

    fn schema(self) -> Option<&'static KindSchema> {
        KindSchema::find(GROUP, self.as_str())
    }
}

/// A profile or Shoot in a file.
#[derive(Debug)]
pub struct Document {
    /// The object, after corrections.
    pub manifest: Manifest,
    pub kind: Kind,
    pub namespace: String,
    pub name: String,
    /// The formatting errors that were corrected.
    pub corrections: Vec<String>,
    /// Warnings about ignored fields.
    pub warnings: Vec<String>,
    /// Errors in the metadata, and unknown fields.
    pub errors: Vec<String>,
}

/// Reads the objects of the given kinds in file order, and warns about skipped input. Fails if there are none.
pub fn read(paths: &[PathBuf], recursive: bool, kinds: &[Kind]) -> anyhow::Result<Vec<Document>> {
    let found = read_any(paths, recursive, kinds)?;
    if found.is_empty() {
        return Err(no_profiles(paths));
    }
    Ok(found)
}

/// Returns the error for files without a profile.
pub fn no_profiles(paths: &[PathBuf]) -> anyhow::Error {
    anyhow!("{} contains no CloudProfile or PrivateCloudProfile of {GROUP}", display_names(paths))
}

/// Reads like [`read`], but allows an empty result.
pub(crate) fn read_any(paths: &[PathBuf], recursive: bool, kinds: &[Kind]) -> anyhow::Result<Vec<Document>> {
    let (documents, skipped) = read_with_skipped(paths, recursive, kinds)?;
    skipped.iter().for_each(|text| manifests::warn(text));
    Ok(documents)
}

/// Reads like [`read_any`], but returns the messages about skipped input.
pub fn read_with_skipped(
    paths: &[PathBuf],
    recursive: bool,
    kinds: &[Kind],
) -> anyhow::Result<(Vec<Document>, Vec<String>)> {
    let wanted: Vec<GroupKind> = kinds.iter().map(|kind| kind.group_kind()).collect();
    let (manifests, skipped) = Input::read(paths, recursive, &wanted)?.into_parts();
    Ok((manifests.into_iter().filter_map(Document::new).collect(), skipped))
}

/// Parses the objects of the given kinds from one file's text.
#[cfg(test)]
pub(crate) fn parse_file(file: &str, text: &str, kinds: &[Kind]) -> anyhow::Result<Vec<Document>> {
    let mut input = Input::default();
    input.add(file, text.to_owned(), &kinds.iter().map(|kind| kind.group_kind()).collect::<Vec<_>>())?;
    Ok(input.strict()?.into_iter().filter_map(Document::new).collect())
}

/// Joins file names for messages.
pub(crate) fn display_names(paths: &[PathBuf]) -> String {
    paths.iter().map(|path| display_name(path)).collect::<Vec<_>>().join(", ")
}

impl Document {
    fn new(mut manifest: Manifest) -> Option<Self> {
        let kind = Kind::read(manifest.kind())?;
        let mut corrections = std::mem::take(&mut manifest.duplicates);
        corrections.extend(correct(&mut manifest.value).iter().map(ToString::to_string));
        let [namespace, name] = ["namespace", "name"].map(|field| manifest.text(&["metadata", field]).to_owned());
        if kind == Kind::Public && !namespace.is_empty() {
            corrections.push(
                "metadata.namespace: Forbidden: a CloudProfile is cluster-scoped: remove the namespace".to_owned(),
            );
        }
        if let Some(error) = parent_form_error(&manifest.value).filter(|_| kind == Kind::Namespaced) {
            corrections.push(error.to_string());
            let name = manifest.text(&["spec", "parent"]).to_owned();
            manifest
                .value
                .get_mut("spec")?
                .as_object_mut()?
                .insert("parent", json!({"kind": "CloudProfile", "name": name}));
        }
        let schema = kind.schema()?;
        let mistakes = schema.mistakes(&manifest.value);
        let mut warnings = mistakes.misspelled;
        let mut errors = [manifest.header_errors(schema), mistakes.unknown].concat();
        // Earlier releases rendered such a file, so only `lint` fails.
        if kind == Kind::Namespaced {
            corrections.append(&mut errors);
        }
        let spec = manifest.value.get_mut("spec").and_then(Value::as_object_mut);
        if kind == Kind::Namespaced && spec.is_some_and(|spec| spec.remove("providerConfig").is_some()) {
            warnings.push("spec.providerConfig: is ignored: providerConfig is inherited from the parent".to_owned());
        }
        Some(Document { manifest, kind, namespace, name, corrections, warnings, errors })
    }

    /// Returns the namespace and name.
    pub fn id(&self) -> (&str, &str) {
        (&self.namespace, &self.name)
    }

    /// Adds the file, kind, name and line to a message.
    pub fn describe(&self, message: &str) -> String {
        let origin = &self.manifest.origin;
        let slash = if self.namespace.is_empty() { "" } else { "/" };
        let kind = self.kind.as_str();
        let message = origin.with_line(message);
        format!("{}: {kind} {}{slash}{}: {message}", origin.file(), self.namespace, self.name)
    }

    /// Decodes the metadata.
    pub fn metadata(&self) -> Result<ObjectMeta, String> {
        self.manifest.metadata()
    }

    /// Returns the schema violations. A NamespacedCloudProfile is checked only against the size limits.
    pub fn violations(&self) -> Vec<String> {
        let is_size_limit =
            |error: &FieldError| matches!(error.kind, FieldErrorKind::TooLong | FieldErrorKind::TooMany(_));
        let all = self.kind.schema().into_iter().flat_map(|schema| schema.violations(&self.manifest.value));
        all.filter(|error| self.kind != Kind::Namespaced || is_size_limit(error))
            .map(|error| error.to_string())
            .collect()
    }

    /// Fails with the first reason for which the API server would reject the corrected object before admission.
    pub fn check(&self) -> anyhow::Result<()> {
        let error = self.errors.first().cloned().or_else(|| self.violations().into_iter().next());
        error.map_or(Ok(()), |error| Err(anyhow!(self.describe(&error))))
    }

    /// Checks that the object has a name.
    pub fn require_name(&self) -> Result<(), String> {
        match self.name.as_str() {
            "" => Err(format!("metadata.name: Required value: the {} needs a name", self.kind.as_str())),
            _ => Ok(()),
        }
    }

    /// Decodes a Shoot, which may be unnamed.
    pub fn shoot(&self) -> Result<Shoot, String> {
        Ok(Shoot { metadata: self.metadata()?, spec: self.unnamed_spec::<ShootSpec>()?, status: None })
    }

    /// Prints [`Document::all_warnings`] to stderr.
    pub fn print_warnings(&self) {
        self.all_warnings().iter().for_each(|text| manifests::warn(text));
    }

    /// Returns the corrections and the ignored fields.
    pub(crate) fn all_warnings(&self) -> Vec<String> {
        self.corrections.iter().chain(&self.warnings).map(|text| self.describe(text)).collect()
    }

    /// Decodes the spec. The error names the invalid field if possible.
    pub fn spec<T: DeserializeOwned>(&self) -> Result<T, String> {
        self.require_name()?;
        self.unnamed_spec()
    }

    fn unnamed_spec<T: DeserializeOwned>(&self) -> Result<T, String> {
        if let Some(error) = self.manifest.size_error() {
            return Err(error);
        }
        let spec = self.manifest.value.get("spec").and_then(Value::as_object);
        let spec = spec.ok_or(match self.kind {
            Kind::Shoot => "spec: Required value: the Shoot needs a spec",
            Kind::Public | Kind::Private | Kind::Namespaced => "spec: Required value: the profile needs a spec",
        })?;
        // Match kubectl, which sends `5.0` as `5`.
        let mut spec = spec.clone();
        normalise_numbers(&mut spec);
        serde_json::from_slice(&Value::Object(spec.clone()).to_vec()).map_err(|outer_error| {
            let mistakes = self.kind.schema().map(|schema| schema.mistakes(&self.manifest.value));
            if let Some(unquoted) = mistakes.unwrap_or_default().unquoted.first() {
                return unquoted_error(unquoted);
            }
            let fields = spec.iter().filter_map(|(field, value)| field_error::<T>(field, value));
            fields
                .map(|(path, cause)| format!("spec.{path}: {cause}"))
                .next()
                .unwrap_or_else(|| format!("spec: {}", decode_error(&outer_error)))
        })
    }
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
            return Some((format!("{field}[{key}]"), decode_error(&error)));
        }
    }
    Some((field.to_owned(), decode_error(&outer_error)))
}
