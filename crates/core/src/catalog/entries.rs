//! Validation shared by both kinds of profile: names, versions, dates, quantities and duplicate keys. The rules for a
//! single kind are in `profile` and `private`.

use std::collections::BTreeSet;

use allotment_api::catalog::{
    Amount, Date, ImageVersion, Kubernetes, Limits, MachineImage, MachineType, Other, Region, SeedSelector, Shared,
    Tolerant, VolumeType,
};
use allotment_machinery::field::{FieldError, MAX_ERRORS, Path};
use allotment_machinery::json;
use allotment_machinery::names;
use allotment_machinery::printable::needs_escape;
use allotment_machinery::selector::validate_object;
use allotment_machinery::text::truncate;
use allotment_machinery::version::Version;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelectorRequirement;

use serde_json::Value;

use super::constraint::Constraint;
use super::{certificates, dates, lifecycle};

pub(super) const ARCHITECTURES: [&str; 2] = ["amd64", "arm64"];
/// Maximum length of a name or version. Matches the limit for object names.
const MAX_KEY_BYTES: usize = 253;
/// Length to which error messages truncate an overlong name.
const KEY_PREVIEW_BYTES: usize = 32;
const STRATEGIES: [&str; 3] = ["major", "minor", "patch"];

/// The result of validating a profile. It holds at most [`MAX_ERRORS`] errors and as many warnings.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ValidationResult {
    /// Reasons to reject the profile. Empty if it is accepted.
    pub errors: Vec<FieldError>,
    /// Warnings for the client.
    pub warnings: Vec<String>,
    /// Number of warnings omitted from `warnings`.
    pub unkept: usize,
    /// Errors that the stored object already has. They are downgraded to warnings.
    preexisting: BTreeSet<String>,
    /// Disables the limit on the number of errors.
    is_unlimited: bool,
}

impl ValidationResult {
    /// Validates `new` with ratcheting: an error that `old` also has becomes a warning, because the rules or the parent
    /// may have changed since `old` was stored.
    pub(super) fn ratcheted<S>(
        new: &S,
        old: Option<&S>,
        check: impl Fn(&S, &mut ValidationResult),
    ) -> ValidationResult {
        let mut result = ValidationResult::default();
        check(new, &mut result);
        let Some(old) = old.filter(|_| !result.errors.is_empty()) else { return result };
        let mut before = ValidationResult { is_unlimited: true, ..ValidationResult::default() };
        check(old, &mut before);
        if before.errors.is_empty() {
            return result;
        }
        let preexisting = before.errors.iter().map(ToString::to_string).collect();
        result = ValidationResult { preexisting, ..ValidationResult::default() };
        check(new, &mut result);
        ValidationResult { preexisting: BTreeSet::new(), ..result }
    }

    pub(super) fn error(&mut self, error: FieldError) {
        if !self.preexisting.is_empty() {
            let text = error.to_string();
            if self.preexisting.contains(&text) {
                return self.warn(|| format!("{text}; allowed because the stored object has the same error"));
            }
        }
        if self.is_unlimited || self.errors.len() < MAX_ERRORS {
            self.errors.push(error);
        }
    }

    pub(super) fn warn(&mut self, warning: impl FnOnce() -> String) {
        if self.warnings.len() < MAX_ERRORS {
            self.warnings.push(warning());
        } else {
            self.unkept += 1;
        }
    }

    pub(super) fn one_of(&mut self, value: Option<&String>, supported: &[&str], path: impl FnOnce() -> Path) {
        if let Some(value) = value.filter(|value| !supported.contains(&value.as_str())) {
            self.error(FieldError::not_supported(&path(), value, supported));
        }
    }

    /// Checks that a field has the type that `expected` describes.
    pub(super) fn well_formed<T>(&mut self, field: Option<&Tolerant<T>>, expected: &str, path: impl FnOnce() -> Path) {
        if let Some(Tolerant::Malformed(_)) = field {
            self.error(FieldError::invalid_omitted(&path(), format!("must be {expected}")));
        }
    }

    fn amount(&mut self, amount: Option<&Amount>, path: impl FnOnce() -> Path) {
        match amount.map(|amount| (amount, amount.quantity())) {
            None => {}
            Some((amount, None)) => {
                let detail = "must be a quantity, such as 4, 500m or 8Gi";
                self.error(FieldError::invalid(&path(), amount.text(), detail));
            }
            Some((amount, Some(quantity))) if quantity.is_negative() => {
                self.error(FieldError::invalid(&path(), amount.text(), "must not be negative"));
            }
            Some(_) => {}
        }
    }

    pub(super) fn date(&mut self, date: Option<&Date>, path: impl FnOnce() -> Path) {
        let Some(date) = date.filter(|date| date.at().is_none()) else { return };
        self.error(FieldError::invalid(&path(), date.text(), dates::parse_error(date.text())));
    }
}

impl ValidationResult {
    /// Checks that the names of unknown fields are safe to print, at any depth. Their values are not validated.
    pub(super) fn other(&mut self, other: &Other, path: impl Fn() -> Path) {
        for (name, value) in other {
            match find_invalid_name(name, value) {
                None => {}
                Some(invalid) if invalid.len() > MAX_KEY_BYTES => {
                    let detail =
                        format!("field names must be no longer than {MAX_KEY_BYTES} bytes: choose a shorter one");
                    self.error(FieldError::invalid(&path(), preview(invalid).as_str(), detail));
                }
                Some(invalid) => {
                    let detail = "field names must not contain unprintable characters";
                    self.error(FieldError::invalid(&path(), invalid.escape_debug().to_string().as_str(), detail));
                }
            }
        }
    }
}

/// Finds the first field name that is too long or unprintable. The JSON parser limits the recursion depth.
fn find_invalid_name<'a>(name: &'a str, value: &'a Value) -> Option<&'a str> {
    if name.len() > MAX_KEY_BYTES || name.contains(needs_escape) {
        return Some(name);
    }
    match value {
        Value::Object(fields) => fields.iter().find_map(|(name, value)| find_invalid_name(name, value)),
        Value::Array(items) => items.iter().find_map(|item| find_invalid_name("", item)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}

/// Truncates and escapes an overlong name for an error message.
fn preview(text: &str) -> String {
    format!("{}…", truncate(text, KEY_PREVIEW_BYTES)).escape_debug().to_string()
}

/// Validator for the keys of a list. It yields each entry's path by key, or by index if the key is invalid.
pub(super) struct KeyValidator<'a> {
    list: Path,
    field: &'static str,
    seen: BTreeSet<&'a str>,
    index: usize,
}

impl<'a> KeyValidator<'a> {
    pub(super) fn new(list: Path, field: &'static str) -> Self {
        KeyValidator { list, field, seen: BTreeSet::new(), index: 0 }
    }

    pub(super) fn next(&mut self, key: &'a str, result: &mut ValidationResult) -> Path {
        let path = self.list.index(self.index);
        self.index += 1;
        if key.is_empty() {
            result.error(FieldError::required(&path.child(self.field), "must be set for every entry"));
            return path;
        }
        if !self.seen.insert(key) {
            let detail = "must be unique: remove one of the entries";
            result.error(FieldError::duplicate(&path.child(self.field), key).with_detail(detail));
        }
        if key.len() > MAX_KEY_BYTES {
            let detail = format!("must be no longer than {MAX_KEY_BYTES} bytes: choose a shorter one");
            result.error(FieldError::invalid(&path.child(self.field), preview(key).as_str(), detail));
            return path;
        }
        if key.contains(needs_escape) {
            let detail = "must not contain unprintable characters";
            result.error(FieldError::invalid(&path.child(self.field), key.escape_debug().to_string().as_str(), detail));
            return path;
        }
        if key.contains('/') {
            let detail = "must not contain '/': choose a name without it";
            result.error(FieldError::invalid(&path.child(self.field), key, detail));
            return path;
        }
        self.list.key(key)
    }
}

pub(super) fn kubernetes(kubernetes: Option<&Shared<Kubernetes>>, result: &mut ValidationResult) {
    let list = Path::new("spec").child("kubernetes").child("versions");
    let mut keys = KeyValidator::new(list, "version");
    for entry in super::versions::kubernetes_versions(kubernetes) {
        let path = keys.next(&entry.version, result);
        if !entry.version.is_empty() && !is_plain_version(&entry.version) {
            let detail = "must have the form major.minor.patch, such as \"1.30.2\"";
            result.error(FieldError::invalid(&path.child("version"), &entry.version, detail));
        }
        result.date(entry.expiration_date.as_ref(), || path.child("expirationDate"));
        result.one_of(entry.classification.as_ref(), &lifecycle::STAGES, || path.child("classification"));
        let has_plain_fields = entry.expiration_date.is_some() || entry.classification.is_some();
        lifecycle::check(entry.lifecycle.as_ref(), has_plain_fields, &path, result);
        result.other(&entry.other, || path.clone());
    }
    if let Some(kubernetes) = kubernetes {
        result.other(&kubernetes.other, || Path::new("spec").child("kubernetes"));
    }
}

/// Returns whether `text` has the form `N.N.N`, without a prefix or suffix.
fn is_plain_version(text: &str) -> bool {
    !text.starts_with('v')
        && text.parse::<Version>().is_ok_and(|version| !version.is_pre_release() && version.build.is_empty())
}

/// Parses one to three numbers with an optional `v` and semver suffix. Leading zeros are allowed, as in `18.04.20190617`.
pub(super) fn image_version(text: &str) -> Option<Version> {
    let end = text.find(['-', '+']).unwrap_or(text.len());
    let (numbers, rest) = text.split_at(end);
    let numbers = numbers.strip_prefix('v').unwrap_or(numbers);
    let number = |part: &str| match part.trim_start_matches('0') {
        "" if !part.is_empty() => "0".to_owned(),
        significant => significant.to_owned(),
    };
    let numbers: Vec<String> = numbers.split('.').map(number).collect();
    Version::parse_short(&format!("{}{rest}", numbers.join("."))).ok()
}

pub(super) fn images(images: &[Shared<MachineImage>], result: &mut ValidationResult) {
    let mut keys = KeyValidator::new(Path::new("spec").child("machineImages"), "name");
    for image in images {
        let path = keys.next(&image.name, result);
        result.one_of(image.update_strategy.as_ref(), &STRATEGIES, || path.child("updateStrategy"));
        result.other(&image.other, || path.clone());
        let mut versions = KeyValidator::new(path.child("versions"), "version");
        for entry in &image.versions {
            let path = versions.next(&entry.version, result);
            image_entry(entry, &path, result);
        }
    }
}

fn image_entry(entry: &ImageVersion, path: &Path, result: &mut ValidationResult) {
    if !entry.version.is_empty() && image_version(&entry.version).is_none() {
        let detail =
            "must be a version, such as \"15.4\" or \"15.4.20220818\", with an optional pre-release or build suffix";
        result.error(FieldError::invalid(&path.child("version"), &entry.version, detail));
    }
    result.date(entry.expiration_date.as_ref(), || path.child("expirationDate"));
    result.one_of(entry.classification.as_ref(), &lifecycle::STAGES, || path.child("classification"));
    let has_plain_fields = entry.expiration_date.is_some() || entry.classification.is_some();
    lifecycle::check(entry.lifecycle.as_ref(), has_plain_fields, path, result);
    let mut seen = BTreeSet::new();
    for (index, architecture) in entry.architectures.iter().enumerate() {
        let path = || path.child("architectures").index(index);
        result.one_of(Some(architecture), &ARCHITECTURES, path);
        if !seen.insert(architecture) {
            result.error(FieldError::duplicate(&path(), architecture));
        }
    }
    let mut runtimes = KeyValidator::new(path.child("cri"), "name");
    for runtime in &entry.cri {
        let path = runtimes.next(&runtime.name, result);
        result.other(&runtime.other, || path.clone());
        let list = path.child("containerRuntimes");
        result.well_formed(runtime.container_runtimes.as_ref(), "a list of objects with a type", || list.clone());
        let mut types = KeyValidator::new(list, "type");
        for additional in runtime.additional() {
            let path = types.next(&additional.type_, result);
            result.other(&additional.other, || path.clone());
        }
    }
    result.other(&entry.other, || path.clone());
    if let Some(constraint) = entry.kubelet_version_constraint.as_ref().filter(|text| Constraint::parse(text).is_none())
    {
        let detail = "must be a version constraint, such as \"< 1.26\" or \">= 1.25, < 1.28\"";
        result.error(FieldError::invalid(&path.child("kubeletVersionConstraint"), constraint, detail));
    }
}

pub(super) fn machine_types(types: &[Shared<MachineType>], result: &mut ValidationResult) {
    let mut keys = KeyValidator::new(Path::new("spec").child("machineTypes"), "name");
    for entry in types {
        let path = keys.next(&entry.name, result);
        for (field, amount) in [("cpu", &entry.cpu), ("memory", &entry.memory)] {
            if amount.is_none() {
                result.error(FieldError::required(&path.child(field), "must be set for every machine type"));
            }
            result.amount(amount.as_ref(), || path.child(field));
        }
        result.amount(entry.gpu.as_ref(), || path.child("gpu"));
        result.one_of(entry.architecture.as_ref(), &ARCHITECTURES, || path.child("architecture"));
        result.other(&entry.other, || path.clone());
        let Some(storage) = &entry.storage else { continue };
        let path = path.child("storage");
        result.other(&storage.other, || path.clone());
        for (field, text) in [("class", &storage.class), ("type", &storage.type_)] {
            if text.is_empty() {
                result.error(FieldError::required(&path.child(field), "must be set if storage is set"));
            }
        }
        if storage.size.is_some() == storage.min_size.is_some() {
            result.error(FieldError::required(&path, "set either size or minSize"));
        }
        result.amount(storage.size.as_ref(), || path.child("size"));
        result.amount(storage.min_size.as_ref(), || path.child("minSize"));
    }
}

pub(super) fn volume_types(types: &[Shared<VolumeType>], result: &mut ValidationResult) {
    let mut keys = KeyValidator::new(Path::new("spec").child("volumeTypes"), "name");
    for entry in types {
        let path = keys.next(&entry.name, result);
        if entry.class.is_empty() {
            result.error(FieldError::required(&path.child("class"), "specify a class, such as standard or premium"));
        }
        result.amount(entry.min_size.as_ref(), || path.child("minSize"));
        result.other(&entry.other, || path.clone());
    }
}

pub(super) fn regions(regions: &[Shared<Region>], result: &mut ValidationResult) {
    let mut keys = KeyValidator::new(Path::new("spec").child("regions"), "name");
    for entry in regions {
        let path = keys.next(&entry.name, result);
        result.other(&entry.other, || path.clone());
        let mut zones = KeyValidator::new(path.child("zones"), "name");
        for zone in &entry.zones {
            let path = zones.next(&zone.name, result);
            result.other(&zone.other, || path.clone());
        }
        for (key, value) in entry.labels.iter().flatten() {
            let path = || path.child("labels").key(key);
            for message in names::qualified_name(key) {
                result.error(FieldError::invalid(&path(), key, message));
            }
            for message in names::label_value(value) {
                result.error(FieldError::invalid(&path(), value, message));
            }
        }
        let mut restrictions = KeyValidator::new(path.child("accessRestrictions"), "name");
        for restriction in entry.access_restrictions.iter().flatten() {
            let path = restrictions.next(&restriction.name, result);
            result.other(&restriction.other, || path.clone());
        }
    }
}

pub(super) fn ca_bundle(bundle: Option<&Shared<String>>, result: &mut ValidationResult) {
    if let Some(Err(error)) = bundle.map(|text| certificates::parse(text)) {
        result.error(FieldError::invalid_omitted(&Path::new("spec").child("caBundle"), error.to_string()));
    }
}

pub(super) fn seed_selector(selector: Option<&Shared<SeedSelector>>, result: &mut ValidationResult) {
    let Some(selector) = selector else { return };
    let path = Path::new("spec").child("seedSelector");
    selector_errors(selector, &path).into_iter().for_each(|error| result.error(error));
}

/// Validates a seed selector's labels by the Kubernetes rules, and its provider types.
pub fn selector_errors(selector: &SeedSelector, path: &Path) -> Vec<FieldError> {
    let labels = selector.match_labels.iter().flatten();
    let labels: json::Map = labels.map(|(key, value)| (key.clone(), json::Value::from(value.as_str()))).collect();
    let expressions = selector.match_expressions.iter().flatten();
    let expressions: Vec<json::Value> = expressions.map(expression).collect();
    let object = json::Map::from_iter([
        ("matchLabels".to_owned(), json::Value::Object(labels)),
        ("matchExpressions".to_owned(), json::Value::Array(expressions)),
    ]);
    let mut errors = validate_object(&object, path);
    let types = selector.provider_types.iter().flatten().enumerate();
    for (index, _) in types.filter(|(_, name)| name.is_empty()) {
        let path = path.child("providerTypes").index(index);
        errors.push(FieldError::required(&path, "specify a provider, such as aws, azure or gcp, or remove the entry"));
    }
    errors
}

fn expression(requirement: &LabelSelectorRequirement) -> json::Value {
    let values = requirement.values.iter().flatten().map(|value| json::Value::from(value.as_str()));
    json::Value::Object(json::Map::from_iter([
        ("key".to_owned(), json::Value::from(requirement.key.as_str())),
        ("operator".to_owned(), json::Value::from(requirement.operator.as_str())),
        ("values".to_owned(), json::Value::Array(values.collect())),
    ]))
}

pub(super) fn limits(limits: Option<&Limits>, result: &mut ValidationResult) {
    if let Some(limits) = limits {
        result.other(&limits.other, || Path::new("spec").child("limits"));
    }
    if let Some(max) = limits.and_then(|limits| limits.max_nodes_total).filter(|max| *max < 1) {
        let path = Path::new("spec").child("limits").child("maxNodesTotal");
        result.error(FieldError::invalid(&path, i64::from(max), "must be at least 1; omit it for no limit"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_real_image_versions() {
        for text in ["15.4", "16", "18.04.201906170", "1.0.1-dev", "1443.3.0", "0.0.0", "15.4.20220818+build.1", "v1.2"]
        {
            assert!(image_version(text).is_some(), "{text}");
        }
        for text in ["", "latest", "15.x", "1.2.3.4", "1..2", "v", "15.4-", "1 2"] {
            assert!(image_version(text).is_none(), "{text}");
        }
    }
}
