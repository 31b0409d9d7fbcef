//! Builds a ClusterRequest from flags or from a file.

use std::path::Path;

use allotment_api::names;
use allotment_api::requests::{ClusterRequestSpec, KubernetesVersion};
use allotment_api::traits::TraitEntry;
use allotment_machinery::yaml;
use anyhow::{anyhow, bail};
use serde_json::{Value, json};

use super::files::{self, display_name};
use crate::cli::SpecArgs;
use crate::output;

/// Builds a spec from the flags.
pub(super) fn spec(spec_args: &SpecArgs) -> ClusterRequestSpec {
    ClusterRequestSpec {
        kubernetes: spec_args.version.clone().map(|version| KubernetesVersion { version: Some(version) }),
        dedicated: spec_args.dedicated,
        purposes: spec_args.purposes.clone(),
        traits: spec_args.traits.iter().map(|text| parse_trait(text)).collect(),
        prefix: spec_args.prefix.clone(),
        priority: spec_args.priority,
    }
}

/// Returns the ClusterRequest in `file`, or builds one from the flags if there is no file.
pub(super) fn manifest(file: Option<&Path>, spec_args: &SpecArgs) -> anyhow::Result<Value> {
    let Some(path) = file else {
        let spec = serde_json::to_value(spec(spec_args))?;
        return Ok(json!({"apiVersion": names::API_VERSION, "kind": "ClusterRequest", "metadata": {}, "spec": spec}));
    };
    ManifestFile::read(path)?.request()
}

/// Reads the objects of one Allotment kind from a file, or from stdin for `-`. Skips other kinds.
pub(super) fn documents(path: &Path, kind: &str) -> anyhow::Result<Vec<Value>> {
    ManifestFile::read(path)?.objects(names::API_VERSION, kind)
}

/// The documents of a YAML or JSON file.
pub(crate) struct ManifestFile {
    name: String,
    documents: Vec<Value>,
}

impl ManifestFile {
    /// Reads a file, or stdin for `-`.
    pub(super) fn read(path: &Path) -> anyhow::Result<Self> {
        let (name, text) = (display_name(path), files::text(path)?);
        let mut documents = Vec::new();
        for document in
            yaml::parse_stream(&text).map_err(|error| anyhow!("{name} is neither YAML nor JSON: {error}"))?
        {
            for key in &document.duplicates {
                output::note(&output::sanitize(&format!("warning: {name}: {}: {key}; using the last value", key.path)));
            }
            documents.push(serde_json::from_slice(&document.value.to_vec())?);
        }
        Ok(ManifestFile { name, documents })
    }

    /// Returns the only ClusterRequest.
    pub(super) fn request(&self) -> anyhow::Result<Value> {
        let mut requests = self.objects(names::API_VERSION, "ClusterRequest")?;
        match (requests.pop(), requests.len()) {
            (Some(only), 0) => Ok(only),
            (None, _) => bail!("{} contains no ClusterRequest", self.name),
            (Some(_), more) => bail!("{} contains {} ClusterRequests; pass only one", self.name, more + 1),
        }
    }

    /// Returns the objects of one kind, in any version. Fails if the file has only other kinds.
    pub(super) fn objects(&self, api_version: &str, kind: &str) -> anyhow::Result<Vec<Value>> {
        let (mut objects, mut other) = (Vec::new(), None);
        for mut value in self.documents.iter().flat_map(|document| items(document.clone(), kind)) {
            let (found, version) = (string_field(&value, "kind"), string_field(&value, "apiVersion"));
            if found != kind || version.split('/').next() != api_version.split('/').next() {
                other = Some(match found {
                    "" => "an object without a kind".to_owned(),
                    found => format!("a {found} ({version})"),
                });
                continue;
            }
            if !value["metadata"].is_object() {
                value["metadata"] = json!({});
            }
            objects.push(value);
        }
        match other.filter(|_| objects.is_empty()) {
            Some(other) => bail!("{} contains {other}; expected a {kind} ({api_version})", self.name),
            None => Ok(objects),
        }
    }
}

fn string_field<'a>(value: &'a Value, field: &str) -> &'a str {
    value[field].as_str().unwrap_or_default()
}

/// Expands a List into its items, and returns any other object unchanged. Items of a typed list may omit their kind.
fn items(mut value: Value, kind: &str) -> Vec<Value> {
    let is_typed_list = string_field(&value, "kind").strip_suffix("List") == Some(kind);
    let is_list = is_typed_list || (string_field(&value, "kind"), string_field(&value, "apiVersion")) == ("List", "v1");
    let version = value["apiVersion"].clone();
    match value.get_mut("items").filter(|_| is_list).map(Value::take) {
        Some(Value::Array(items)) if is_typed_list => {
            let with_kind = |mut item: Value| {
                if let Some(fields) = item.as_object_mut() {
                    fields.entry("apiVersion").or_insert_with(|| version.clone());
                    fields.entry("kind").or_insert_with(|| json!(kind));
                }
                item
            };
            items.into_iter().map(with_kind).collect()
        }
        Some(Value::Array(items)) => items,
        _ => vec![value],
    }
}

/// Parses `TRAIT`, `not:TRAIT`, `?TRAIT` or `?not:TRAIT`.
fn parse_trait(text: &str) -> TraitEntry {
    let (optional, text) = text.strip_prefix('?').map_or((false, text), |rest| (true, rest));
    let (negated, name) = text.strip_prefix("not:").map_or((false, text), |rest| (true, rest));
    TraitEntry {
        trait_: Some(name.to_owned()),
        optional: optional.then_some(true),
        negated: negated.then_some(true),
        ..TraitEntry::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_trait_modifiers() {
        let check = |text: &str, name: &str, optional: Option<bool>, negated: Option<bool>| {
            let read = parse_trait(text);
            assert_eq!(
                (read.trait_.as_deref(), read.optional, read.negated),
                (Some(name), optional, negated),
                "{text}"
            );
        };
        check("a/b", "a/b", None, None);
        check("?a/b", "a/b", Some(true), None);
        check("not:a/b", "a/b", None, Some(true));
        check("?not:a/b", "a/b", Some(true), Some(true));
    }

    #[test]
    fn reads_large_files_up_to_the_limit() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("purposes.yaml");
        let documents = |padding: usize| {
            let document = format!("{{apiVersion: {}, kind: Purpose}}\n", names::API_VERSION);
            std::fs::write(&path, format!("{document}---\n{}---\n{document}", "# padding\n".repeat(padding / 10)))
                .unwrap();
            documents(&path, "Purpose").map(|found| found.len()).map_err(|error| format!("{error:#}"))
        };
        assert_eq!(documents(5 * 1024 * 1024), Ok(2));
        let max_bytes = yaml::MAX_LENGTH;
        let error = format!("cannot read {}: the input exceeds {max_bytes} bytes", path.display());
        assert_eq!(documents(max_bytes), Err(error));
    }
}
