//! Validation of trait lists: structure, size limits and contradictions.

use std::collections::BTreeSet;

use allotment_api::traits::{MAX_DEPTH, MAX_ENTRIES, MAX_LEAVES, MAX_TRAIT_BYTES, TraitEntry, is_known};
use allotment_core::requests::{Constancy, Equivalences, Expression, RequestIndex};
use allotment_core::spelling::{intended_trait, suggest};
use allotment_machinery::field::{BadValue, FieldError, Path};

use super::report::Report;
use serde_json::Value;

/// Checks a list of entries; only requests may have expressions.
pub(crate) fn check(
    entries: &[TraitEntry],
    path: &Path,
    expressions: bool,
    index: Option<&RequestIndex>,
    report: &mut Report,
) {
    if entries.len() > MAX_ENTRIES {
        report.errors.push(FieldError::too_many(path, entries.len(), MAX_ENTRIES));
        return;
    }
    let mut seen = BTreeSet::new();
    for (position, entry) in entries.iter().enumerate() {
        let at = path.index(position);
        let (depth, leaves) = measure(entry);
        let before = report.errors.len();
        if entry.is_expression() && !expressions {
            report.errors.push(FieldError::forbidden(&at, "or, and, xor and not are only allowed in ClusterRequests"));
        } else if depth > MAX_DEPTH {
            let detail = format!("nested {depth} deep, at most {MAX_DEPTH}");
            report.errors.push(FieldError::invalid(&at, BadValue::raw("expression"), detail));
        } else if leaves > MAX_LEAVES {
            let detail = format!("{leaves} leaves, at most {MAX_LEAVES}");
            report.errors.push(FieldError::invalid(&at, BadValue::raw("expression"), detail));
        } else {
            check_structure(entry, &at, true, index, report);
            if report.errors.len() == before && entry.is_expression() {
                check_constant(entry, &at, index, report);
            }
        }
        if !entry.is_expression()
            && let Some(key) = entry.key()
            && !seen.insert(key.to_owned())
        {
            report.errors.push(FieldError::duplicate(&at.child("trait"), key));
        }
    }
}

/// Checks the JSON types in trait entries, which a structural schema cannot express because they are recursive. Entries
/// that pass can be decoded.
///
/// Unknown fields are errors. Ignoring a misspelled `optional` would make the trait required.
pub(crate) fn check_types(list: &Value, path: &Path, report: &mut Report) {
    let Some(list) = list.as_array() else { return };
    for (index, entry) in list.iter().enumerate() {
        entry_types(entry, &path.index(index), report);
    }
}

fn entry_types(entry: &Value, at: &Path, report: &mut Report) {
    let Some(fields) = entry.as_object() else {
        report.errors.push(wrong_type(at, entry, "an object"));
        return;
    };
    for (key, value) in fields.iter().filter(|(_, value)| !value.is_null()) {
        let path = at.child(key);
        match key.as_str() {
            "or" | "and" | "xor" => match value.as_array() {
                Some(list) => list.iter().enumerate().for_each(|(i, inner)| entry_types(inner, &path.index(i), report)),
                None => report.errors.push(wrong_type(&path, value, "a list of entries")),
            },
            "not" => entry_types(value, &path, report),
            "trait" | "name" if value.is_string() => {}
            "trait" | "name" => report.errors.push(wrong_type(&path, value, "a string")),
            "optional" | "negated" if value.is_boolean() => {}
            "optional" | "negated" => report.errors.push(wrong_type(&path, value, "true or false")),
            "weight" if value.as_i64().is_some_and(|weight| i32::try_from(weight).is_ok()) => {}
            "weight" => report.errors.push(wrong_type(&path, value, "a number from 1 to 100")),
            _ => report.errors.push(FieldError::forbidden(&path, "unknown field")),
        }
    }
}

fn wrong_type(path: &Path, value: &Value, expected: &str) -> FieldError {
    let type_name = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    FieldError::type_invalid(path, BadValue::raw(type_name), format!("must be {expected}"))
}

/// Validates a trait name's length and rejects invisible characters.
pub(crate) fn check_name(text: &str, path: &Path, report: &mut Report) {
    if text.len() > MAX_TRAIT_BYTES {
        report.errors.push(FieldError::too_long(path, MAX_TRAIT_BYTES));
    } else if text.trim() != text || text.chars().any(char::is_control) {
        let detail = "must not begin or end with white space, nor contain control characters";
        report.errors.push(FieldError::invalid(path, text, detail));
    }
}

fn children(entry: &TraitEntry) -> Vec<(&'static str, Vec<&TraitEntry>)> {
    let lists = [("or", &entry.or), ("and", &entry.and), ("xor", &entry.xor)];
    let lists = lists.into_iter().filter_map(|(name, list)| Some((name, list.as_ref()?.iter().collect())));
    lists.chain(entry.not.as_deref().map(|inner| ("not", vec![inner]))).collect()
}

/// Returns the operator depth and the number of leaves.
fn measure(entry: &TraitEntry) -> (usize, usize) {
    let inner: Vec<(usize, usize)> =
        children(entry).into_iter().flat_map(|(_, list)| list.into_iter().map(measure).collect::<Vec<_>>()).collect();
    match entry.is_expression() {
        true => (1 + inner.iter().map(|size| size.0).max().unwrap_or(0), inner.iter().map(|size| size.1).sum()),
        false => (0, 1),
    }
}

fn check_structure(entry: &TraitEntry, at: &Path, outermost: bool, index: Option<&RequestIndex>, report: &mut Report) {
    let operators = children(entry);
    let kinds = operators.len() + usize::from(entry.key().is_some());
    if kinds != 1 || (entry.trait_.is_some() && entry.name.is_some() && entry.trait_ != entry.name) {
        report.errors.push(FieldError::required(at, "exactly one of trait, or, and, xor, not"));
        return;
    }
    if let Some(weight) = entry.weight.filter(|weight| !(1..=100).contains(weight)) {
        let detail = "must be between 1 and 100, inclusive";
        report.errors.push(FieldError::invalid(&at.child("weight"), i64::from(weight), detail));
    }
    if !outermost {
        for (name, set) in [("optional", entry.optional.is_some()), ("weight", entry.weight.is_some())] {
            if set {
                report.warnings.push(format!("{}.{name} is ignored", at));
            }
        }
    }
    match entry.key() {
        Some("") => report.errors.push(FieldError::required(&at.child("trait"), "")),
        Some(key) if key.len() > MAX_TRAIT_BYTES || key.trim() != key || key.chars().any(char::is_control) => {
            check_name(key, &at.child("trait"), report);
        }
        Some(key) if index.is_some_and(|index| !is_known(key) && !index.publishes(key)) => {
            let suggestion = suggest(intended_trait(key, Vec::new()));
            report.warnings.push(format!("{at}.trait: UnknownTrait: no profile publishes {key:?}{suggestion}"));
        }
        Some(_) => {}
        None if entry.is_negated() => {
            report.errors.push(FieldError::forbidden(&at.child("negated"), "only a trait may be negated; use not"));
        }
        None => {}
    }
    for (name, list) in operators {
        let operator_path = at.child(name);
        if list.is_empty() {
            report.errors.push(FieldError::required(&operator_path, "at least one entry"));
        }
        for (position, inner) in list.into_iter().enumerate() {
            let path = if name == "not" { operator_path.clone() } else { operator_path.index(position) };
            check_structure(inner, &path, false, index, report);
        }
    }
}

fn check_constant(entry: &TraitEntry, at: &Path, index: Option<&RequestIndex>, report: &mut Report) {
    let operator = children(entry).first().map_or("not", |(name, _)| *name);
    let description = |constancy| match constancy {
        Constancy::Never => Some("can never hold"),
        Constancy::Always => Some("always holds"),
        Constancy::Depends => None,
    };
    if let Some(description) = description(Expression::of(entry, &Equivalences::default()).constancy()) {
        report.errors.push(FieldError::forbidden(&at.child(operator), description));
    } else if let Some(description) =
        index.and_then(|index| description(Expression::of(entry, index.equivalences()).constancy()))
    {
        report.warnings.push(format!("{at}.{operator}: {description}, because some of its traits are equivalent"));
    }
}
