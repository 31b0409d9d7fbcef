//! Type validation, with the error messages of structured-merge-diff's `typed` package.

use std::collections::BTreeSet;
use std::fmt;

use super::element::PathElement;
use super::types::{ListAtom, MapAtom, Scalar, TypeRef};
use crate::gotext::{go_plain, go_syntax, go_type};
use crate::json::{Map, Value};

/// Type errors, each with a path and a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TypeErrors(Vec<(String, String)>);

/// Formats one line per error, such as `.spec.ports: duplicate entries for key [=1]`.
impl fmt::Display for TypeErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let format_error = |(path, message): &(String, String)| {
            if path.is_empty() { message.clone() } else { format!("{path}: {message}") }
        };
        match self.0.as_slice() {
            [only] => f.write_str(&format_error(only)),
            many => {
                f.write_str("errors:")?;
                many.iter().try_for_each(|error| write!(f, "\n  {}", format_error(error)))
            }
        }
    }
}

impl std::error::Error for TypeErrors {}

/// The policy for duplicate keys in associative lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duplicates {
    /// Used for live and updated objects, which are validated elsewhere.
    Allowed,
    /// Used for applied configurations.
    Refused,
}

/// Validates an object against a type.
///
/// # Errors
/// Returns the mismatches, with the same messages as kube-apiserver. An unquoted version also gets a hint.
pub fn validate(object: &Map, ty: TypeRef<'_>, duplicates: Duplicates) -> Result<(), TypeErrors> {
    let mut validator = Validator { duplicates, path: Vec::new(), errors: Vec::new() };
    match ty.resolve().map {
        Some(map) => validator.fields(&map, object),
        None => validator.report("schema error: invalid atom: inlined"),
    }
    if validator.errors.is_empty() { Ok(()) } else { Err(TypeErrors(validator.errors)) }
}

/// One step of a path. It is formatted only for an error.
enum Step<'a> {
    Field(&'a str),
    Index(usize),
    Keyed(PathElement),
}

impl fmt::Display for Step<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Field(name) => write!(f, ".{name}"),
            Step::Index(index) => write!(f, "[{index}]"),
            Step::Keyed(element) => element.fmt(f),
        }
    }
}

struct Validator<'a> {
    duplicates: Duplicates,
    path: Vec<Step<'a>>,
    errors: Vec<(String, String)>,
}

impl<'a> Validator<'a> {
    fn report(&mut self, message: impl Into<String>) {
        self.errors.push((self.path.iter().map(Step::to_string).collect(), message.into()));
    }

    fn value(&mut self, value: &'a Value, ty: TypeRef<'_>) {
        if ty.accepts_anything() {
            return;
        }
        let atom = ty.resolve().deduced(Some(value));
        if let Some(map) = atom.map {
            match value {
                Value::Object(fields) => self.fields(&map, fields),
                Value::Null => {}
                other => self.report(format!("expected map, got &{{{}}}", go_plain(other))),
            }
        } else if let Some(scalar) = atom.scalar {
            if let Some(mut message) = scalar_error(scalar, value) {
                let is_version = matches!(&self.path[..], [Step::Field("spec"), .., Step::Field("version")]);
                if is_version && matches!((scalar, value), (Scalar::String, Value::Number(_))) {
                    message.push_str(": quote the version, as in \"1.30\"");
                }
                self.report(message);
            }
        } else if let Some(list) = atom.list {
            match value {
                Value::Array(items) => self.items(&list, items),
                Value::Null => {}
                other => self.report(format!("expected list, got &{{{}}}", go_plain(other))),
            }
        } else {
            self.report("schema error: invalid atom: inlined");
        }
    }

    fn fields(&mut self, map: &MapAtom<'_>, fields: &'a Map) {
        for (name, value) in fields.iter() {
            let ty = map.child_type(name);
            self.path.push(Step::Field(name));
            if ty.is_nothing() {
                self.report("field not declared in schema");
                self.path.pop();
                return;
            }
            self.value(value, ty);
            self.path.pop();
        }
    }

    fn items(&mut self, list: &ListAtom<'_>, items: &'a [Value]) {
        let element = list.element();
        let mut seen = BTreeSet::new();
        for (index, item) in items.iter().enumerate() {
            let step = if list.atomic {
                Step::Index(index)
            } else {
                let step = match list.path_element(item) {
                    Ok(step) => step,
                    Err(message) => return self.report(format!("element {index}: {message}")),
                };
                if self.duplicates == Duplicates::Refused && !seen.insert(step.clone()) {
                    self.report(format!("duplicate entries for key {step}"));
                }
                Step::Keyed(step)
            };
            self.path.push(step);
            self.value(item, element);
            self.path.pop();
        }
    }
}

/// Returns an error message if `value` does not match the scalar type.
fn scalar_error(scalar: Scalar, value: &Value) -> Option<String> {
    let formatted = || format!("&{{{}}}", go_plain(value));
    let require = |valid: bool, message: &dyn Fn() -> String| (!valid).then(message);
    if value.is_null() {
        return None;
    }
    match scalar {
        Scalar::Numeric => require(matches!(value, Value::Number(_)), &|| {
            format!("expected numeric (int or float), got {}", go_type(value))
        }),
        Scalar::String => require(matches!(value, Value::String(_)), &|| {
            format!("expected string, got &value.valueUnstructured{{Value:{}}}", go_syntax(value))
        }),
        Scalar::Boolean => {
            require(matches!(value, Value::Bool(_)), &|| format!("expected boolean, got {}", formatted()))
        }
        Scalar::Untyped => require(matches!(value, Value::Number(_) | Value::String(_) | Value::Bool(_)), &|| {
            format!("expected any scalar, got {}", formatted())
        }),
    }
}
