//! Type validation, with the error messages of structured-merge-diff's `typed` package.

use std::collections::BTreeSet;
use std::fmt;

use super::element::PathElement;
use super::types::{ListAtom, MapAtom, Scalar, TypeRef, is_scalar};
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
    let mut validator = Validator { duplicates, errors: Vec::new() };
    match ty.resolve().map {
        Some(map) => validator.fields(&map, object, None),
        None => validator.report(None, "schema error: invalid atom: inlined"),
    }
    if validator.errors.is_empty() { Ok(()) } else { Err(TypeErrors(validator.errors)) }
}

/// The place of a nested value. It lives on the stack, and is formatted only for an error.
struct Location<'a> {
    /// `None` for a field of the root.
    parent: Option<&'a Location<'a>>,
    step: Step<'a>,
}

/// One step of a path.
#[derive(Clone, Copy)]
enum Step<'a> {
    Field(&'a str),
    Index(usize),
    Keyed(&'a PathElement),
}

/// Returns the steps from the root to `at`.
fn steps<'a>(at: Option<&'a Location<'a>>) -> Vec<Step<'a>> {
    let mut steps: Vec<Step<'a>> = std::iter::successors(at, |at| at.parent).map(|at| at.step).collect();
    steps.reverse();
    steps
}

impl fmt::Display for Step<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Field(name) => write!(f, ".{name}"),
            Step::Index(index) => write!(f, "[{index}]"),
            Step::Keyed(element) => fmt::Display::fmt(element, f),
        }
    }
}

struct Validator {
    duplicates: Duplicates,
    errors: Vec<(String, String)>,
}

impl Validator {
    #[cold]
    fn report(&mut self, at: Option<&Location<'_>>, message: impl Into<String>) {
        let path: String = steps(at).iter().map(Step::to_string).collect();
        self.errors.push((path, message.into()));
    }

    #[inline]
    fn child(&mut self, value: &Value, ty: TypeRef<'_>, at: &Location<'_>) {
        // Most values are valid scalars, which need no atom.
        let is_valid_scalar = is_scalar(value) && ty.scalar().is_some_and(|scalar| accepts(scalar, value));
        if !is_valid_scalar && !ty.accepts_anything() {
            self.value(value, ty, Some(at));
        }
    }

    fn value(&mut self, value: &Value, ty: TypeRef<'_>, at: Option<&Location<'_>>) {
        let atom = ty.resolve().deduced(Some(value));
        if let Some(map) = atom.map {
            match value {
                Value::Object(fields) => self.fields(&map, fields, at),
                Value::Null => {}
                other => self.report(at, format!("expected map, got &{{{}}}", go_plain(other))),
            }
        } else if let Some(scalar) = atom.scalar {
            if !accepts(scalar, value) {
                let mut message = scalar_error(scalar, value);
                let is_version = matches!(steps(at).as_slice(), [Step::Field("spec"), .., Step::Field("version")]);
                if is_version && matches!((scalar, value), (Scalar::String, Value::Number(_))) {
                    message.push_str(": quote the version, as in \"1.30\"");
                }
                self.report(at, message);
            }
        } else if let Some(list) = atom.list {
            match value {
                Value::Array(items) => self.items(&list, items, at),
                Value::Null => {}
                other => self.report(at, format!("expected list, got &{{{}}}", go_plain(other))),
            }
        } else {
            self.report(at, "schema error: invalid atom: inlined");
        }
    }

    fn fields(&mut self, map: &MapAtom<'_>, fields: &Map, parent: Option<&Location<'_>>) {
        for (name, value) in fields.iter() {
            let ty = map.child_type(name);
            let at = Location { parent, step: Step::Field(name) };
            if ty.is_nothing() {
                self.report(Some(&at), "field not declared in schema");
                return;
            }
            self.child(value, ty, &at);
        }
    }

    fn items(&mut self, list: &ListAtom<'_>, items: &[Value], parent: Option<&Location<'_>>) {
        let element = list.element();
        let mut seen = BTreeSet::new();
        for (index, item) in items.iter().enumerate() {
            if list.atomic {
                self.child(item, element, &Location { parent, step: Step::Index(index) });
                continue;
            }
            let key = match list.path_element(item) {
                Ok(key) => key,
                Err(message) => return self.report(parent, format!("element {index}: {message}")),
            };
            if self.duplicates == Duplicates::Refused && items.len() > 1 && !seen.insert(key.clone()) {
                self.report(parent, format!("duplicate entries for key {key}"));
            }
            self.child(item, element, &Location { parent, step: Step::Keyed(&key) });
        }
    }
}

/// Returns whether `value` matches the scalar type.
fn accepts(scalar: Scalar, value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Number(_) => matches!(scalar, Scalar::Numeric | Scalar::Untyped),
        Value::String(_) => matches!(scalar, Scalar::String | Scalar::Untyped),
        Value::Bool(_) => matches!(scalar, Scalar::Boolean | Scalar::Untyped),
        Value::Array(_) | Value::Object(_) => false,
    }
}

/// Returns the message for a value that does not match the scalar type.
fn scalar_error(scalar: Scalar, value: &Value) -> String {
    match scalar {
        Scalar::Numeric => format!("expected numeric (int or float), got {}", go_type(value)),
        Scalar::String => format!("expected string, got &value.valueUnstructured{{Value:{}}}", go_syntax(value)),
        Scalar::Boolean => format!("expected boolean, got &{{{}}}", go_plain(value)),
        Scalar::Untyped => format!("expected any scalar, got &{{{}}}", go_plain(value)),
    }
}
