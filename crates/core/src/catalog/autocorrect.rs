//! Corrects common formatting errors in profile manifests: unquoted versions and malformed dates.
//!
//! Correction works on the raw JSON, before it is decoded into a typed object.

use std::fmt;

use allotment_api::catalog::Date;
use allotment_machinery::field::{BadValue, FieldError, Path};
use allotment_machinery::json::Value;

use super::dates;

/// A formatting error and its corrected value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Correction {
    path: Path,
    /// The original value, as JSON.
    original: String,
    corrected: String,
    /// Describes the error and its fix.
    detail: String,
}

impl Correction {
    /// Returns the corrected value.
    pub fn corrected(&self) -> &str {
        &self.corrected
    }

    /// Returns whether the value is a malformed date instead of an unquoted version.
    pub fn is_date(&self) -> bool {
        self.original.starts_with('"')
    }

    /// Returns the field error for callers that reject the input instead of correcting it.
    pub fn error(&self) -> FieldError {
        FieldError::invalid(&self.path, BadValue::raw(self.original.as_str()), &*self.detail)
    }
}

impl fmt::Display for Correction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", self.path, self.original, self.detail)
    }
}

/// Fixes the formatting errors in a CloudProfile or PrivateCloudProfile, and returns the corrections.
pub fn correct(object: &mut Value) -> Vec<Correction> {
    let mut corrections = Vec::new();
    let Some(spec) = object.get_mut("spec") else { return corrections };
    let path = Path::new("spec");
    if let Some(kubernetes) = spec.get_mut("kubernetes") {
        correct_versions(kubernetes, &path.child("kubernetes"), &mut corrections);
    }
    let images = spec.get_mut("machineImages").and_then(Value::as_array_mut);
    for (index, image) in images.into_iter().flatten().enumerate() {
        let list = path.child("machineImages");
        let entry_path =
            image.get("name").and_then(Value::as_str).map_or_else(|| list.index(index), |name| list.key(name));
        correct_versions(image, &entry_path, &mut corrections);
    }
    if let Some(image) = spec.get_mut("bastion").and_then(|bastion| bastion.get_mut("machineImage")) {
        let path = path.child("bastion").child("machineImage");
        corrections.extend(image.get_mut("version").and_then(|version| quote_number(version, &path.child("version"))));
    }
    corrections
}

fn correct_versions(object: &mut Value, path: &Path, corrections: &mut Vec<Correction>) {
    let entries = object.get_mut("versions").and_then(Value::as_array_mut);
    for (index, entry) in entries.into_iter().flatten().enumerate() {
        let list = path.child("versions");
        let correction = entry.get_mut("version").and_then(|version| quote_number(version, &list));
        let entry_path =
            entry.get("version").and_then(Value::as_str).map_or_else(|| list.index(index), |key| list.key(key));
        corrections.extend(correction.map(|correction| Correction { path: entry_path.child("version"), ..correction }));
        let date = entry.get_mut("expirationDate");
        corrections.extend(date.and_then(|date| correct_date(date, entry_path.child("expirationDate"))));
        let stages = entry.get_mut("lifecycle").and_then(Value::as_array_mut);
        for (index, stage) in stages.into_iter().flatten().enumerate() {
            let path = entry_path.child("lifecycle").index(index).child("startTime");
            corrections.extend(stage.get_mut("startTime").and_then(|date| correct_date(date, path)));
        }
    }
}

fn correct_date(date: &mut Value, path: Path) -> Option<Correction> {
    let Value::String(date) = date else { return None };
    let corrected = if Date::new(date.as_str()).at().is_some() { None } else { dates::corrected(date) }?;
    let original = std::mem::replace(date, corrected.clone());
    Some(Correction { path, original: format!("{original:?}"), corrected, detail: dates::parse_error(&original) })
}

fn quote_number(version: &mut Value, path: &Path) -> Option<Correction> {
    let Value::Number(number) = version else { return None };
    let original = number.as_str().to_owned();
    *version = Value::from(original.as_str());
    let detail = format!("must be a string, not a number: quote the version as {original:?}");
    Some(Correction { path: path.clone(), corrected: original.clone(), original, detail })
}
