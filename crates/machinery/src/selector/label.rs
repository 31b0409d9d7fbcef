//! Label selectors: construction from strings and `metav1.LabelSelector` objects, validation and matching.

use std::fmt;
use std::str::FromStr;

use super::parse::{self, SelectorParseError};
use crate::field::{BadValue, FieldError, Path};
use crate::json::{Map, Value};
use crate::metadata;
use crate::names;

/// The operator of a label requirement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operator {
    /// `k=v`
    Equals,
    /// `k==v`
    DoubleEquals,
    /// `k!=v`. Also matches if the label is absent.
    NotEquals,
    /// `k in (v,w)`
    In,
    /// `k notin (v,w)`. Also matches if the label is absent.
    NotIn,
    /// `k`
    Exists,
    /// `!k`
    DoesNotExist,
    /// `k>1`. Both values must be integers.
    GreaterThan,
    /// `k<1`. Both values must be integers.
    LessThan,
}

/// A validated condition on one label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requirement {
    key: String,
    operator: Operator,
    /// Sorted and deduplicated.
    values: Vec<String>,
}

/// The validation errors of a requirement, displayed like a Kubernetes aggregate error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequirementError {
    /// Never empty.
    pub errors: Vec<FieldError>,
}

impl fmt::Display for RequirementError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut messages: Vec<String> = Vec::new();
        for text in self.errors.iter().map(ToString::to_string) {
            if !messages.contains(&text) {
                messages.push(text);
            }
        }
        match messages.as_slice() {
            [only] => f.write_str(only),
            several => write!(f, "[{}]", several.join(", ")),
        }
    }
}

impl std::error::Error for RequirementError {}

impl Requirement {
    /// Creates a requirement, validating the key, the values and their number.
    pub fn new(key: &str, operator: Operator, mut values: Vec<String>) -> Result<Self, RequirementError> {
        values.sort();
        values.dedup();
        let mut errors = Vec::new();
        let messages = names::qualified_name(key);
        if !messages.is_empty() {
            errors.push(FieldError::invalid(&Path::new("key"), key, messages.join("; ")));
        }
        check_count(operator, &values, &mut errors);
        for (index, value) in values.iter().enumerate() {
            let path = || Path::new("values").index(index);
            if matches!(operator, Operator::GreaterThan | Operator::LessThan) && value.parse::<i64>().is_err() {
                let detail = "for 'Gt', 'Lt' operators, the value must be an integer";
                errors.push(FieldError::invalid(&path(), value, detail));
            }
            let messages = names::label_value(value);
            if !messages.is_empty() {
                errors.push(FieldError::invalid(&path().key(key), value, messages.join("; ")));
            }
        }
        if errors.is_empty() {
            Ok(Requirement { key: key.to_owned(), operator, values })
        } else {
            Err(RequirementError { errors })
        }
    }

    /// Returns the label key.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns the operator.
    pub fn operator(&self) -> Operator {
        self.operator
    }

    /// Returns the sorted, unique values.
    pub fn values(&self) -> &[String] {
        &self.values
    }

    /// Returns whether `labels` (an object's `metadata.labels`) satisfy the requirement.
    pub fn matches(&self, labels: Option<&Map>) -> bool {
        let value = labels.and_then(|labels| labels.get(&self.key)).map(|value| value.as_str().unwrap_or_default());
        let listed = |value: &str| self.values.iter().any(|listed| listed == value);
        match self.operator {
            Operator::Equals | Operator::DoubleEquals | Operator::In => value.is_some_and(listed),
            Operator::NotEquals | Operator::NotIn => !value.is_some_and(listed),
            Operator::Exists => value.is_some(),
            Operator::DoesNotExist => value.is_none(),
            Operator::GreaterThan => self.compare(value).is_some_and(std::cmp::Ordering::is_gt),
            Operator::LessThan => self.compare(value).is_some_and(std::cmp::Ordering::is_lt),
        }
    }

    fn compare(&self, value: Option<&str>) -> Option<std::cmp::Ordering> {
        let bound: i64 = self.values.first()?.parse().ok()?;
        Some(value?.parse::<i64>().ok()?.cmp(&bound))
    }
}

fn check_count(operator: Operator, values: &[String], errors: &mut Vec<FieldError>) {
    let detail = match (operator, values.len()) {
        (Operator::In | Operator::NotIn, 0) => "for 'in', 'notin' operators, values set can't be empty",
        (Operator::Equals | Operator::DoubleEquals | Operator::NotEquals, count) if count != 1 => {
            "exact-match compatibility requires one single value"
        }
        (Operator::Exists | Operator::DoesNotExist, 1..) => "values set must be empty for exists and does not exist",
        (Operator::GreaterThan | Operator::LessThan, count) if count != 1 => {
            "for 'Gt', 'Lt' operators, exactly one value is required"
        }
        _ => return,
    };
    let bad_value = Value::Array(values.iter().map(|value| Value::from(value.as_str())).collect());
    errors.push(FieldError::invalid(&Path::new("values"), &bad_value, detail));
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = &self.key;
        let values = self.values.join(",");
        match self.operator {
            Operator::Equals => write!(f, "{key}={values}"),
            Operator::DoubleEquals => write!(f, "{key}=={values}"),
            Operator::NotEquals => write!(f, "{key}!={values}"),
            Operator::In => write!(f, "{key} in ({values})"),
            Operator::NotIn => write!(f, "{key} notin ({values})"),
            Operator::Exists => f.write_str(key),
            Operator::DoesNotExist => write!(f, "!{key}"),
            Operator::GreaterThan => write!(f, "{key}>{values}"),
            Operator::LessThan => write!(f, "{key}<{values}"),
        }
    }
}

/// A label selector. An object must satisfy all of its requirements.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelSelector {
    /// Sorted by key. `None` selects nothing.
    requirements: Option<Vec<Requirement>>,
}

/// An error converting a `metav1.LabelSelector` object.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SelectorObjectError {
    /// The operator is unknown.
    #[error("{0:?} is not a valid label selector operator")]
    Operator(String),
    /// A key or value is invalid.
    #[error("{0}")]
    Requirement(#[from] RequirementError),
}

impl LabelSelector {
    /// Selects every object.
    pub const fn everything() -> Self {
        LabelSelector { requirements: Some(Vec::new()) }
    }

    /// Selects no object.
    pub const fn nothing() -> Self {
        LabelSelector { requirements: None }
    }

    /// Selects the objects that satisfy all `requirements`.
    pub fn of(mut requirements: Vec<Requirement>) -> Self {
        requirements.sort_by(|left, right| left.key.cmp(&right.key));
        LabelSelector { requirements: Some(requirements) }
    }

    /// Converts a `metav1.LabelSelector`. A missing selector matches nothing, and an empty one matches everything.
    pub fn from_object(object: Option<&Value>) -> Result<Self, SelectorObjectError> {
        let Some(object) = object.and_then(Value::as_object) else { return Ok(LabelSelector::nothing()) };
        let mut requirements = Vec::new();
        let labels = object.get("matchLabels").and_then(Value::as_object);
        for (key, value) in labels.into_iter().flat_map(Map::iter) {
            let value = value.as_str().unwrap_or_default().to_owned();
            requirements.push(Requirement::new(key, Operator::Equals, vec![value])?);
        }
        let expressions = object.get("matchExpressions").and_then(Value::as_array).unwrap_or_default();
        for expression in expressions {
            let text = |field: &str| expression.get(field).and_then(Value::as_str).unwrap_or_default();
            let operator = match text("operator") {
                "In" => Operator::In,
                "NotIn" => Operator::NotIn,
                "Exists" => Operator::Exists,
                "DoesNotExist" => Operator::DoesNotExist,
                other => return Err(SelectorObjectError::Operator(other.to_owned())),
            };
            let values = expression.get("values").and_then(Value::as_array).unwrap_or_default();
            let values = values.iter().map(|value| value.as_str().unwrap_or_default().to_owned()).collect();
            requirements.push(Requirement::new(text("key"), operator, values)?);
        }
        Ok(LabelSelector::of(requirements))
    }

    /// Returns whether the selector matches every object.
    pub fn is_everything(&self) -> bool {
        self.requirements.as_ref().is_some_and(Vec::is_empty)
    }

    /// Returns the requirements, sorted by key. The list is also empty for [`LabelSelector::nothing`].
    pub fn requirements(&self) -> &[Requirement] {
        self.requirements.as_deref().unwrap_or_default()
    }

    /// Returns whether the selector matches `labels` (an object's `metadata.labels`).
    pub fn matches(&self, labels: Option<&Map>) -> bool {
        self.requirements.as_ref().is_some_and(|all| all.iter().all(|requirement| requirement.matches(labels)))
    }

    /// Returns the label keys that every matching object must have.
    pub fn required_keys(&self) -> impl Iterator<Item = &str> {
        let requires = |requirement: &&Requirement| {
            !matches!(requirement.operator, Operator::NotEquals | Operator::NotIn | Operator::DoesNotExist)
        };
        self.requirements().iter().filter(requires).map(Requirement::key)
    }

    /// Returns the exact value that the selector requires for `key`, if any.
    pub fn exact(&self, key: &str) -> Option<&str> {
        let requirement = self.requirements().iter().find(|requirement| requirement.key == key)?;
        match (requirement.operator, requirement.values.as_slice()) {
            (Operator::Equals | Operator::DoubleEquals | Operator::In, [only]) => Some(only),
            _ => None,
        }
    }
}

impl FromStr for LabelSelector {
    type Err = SelectorParseError;

    /// Parses the string syntax, such as `a=b,c!=d,e in (f,g),!h`.
    fn from_str(text: &str) -> Result<Self, SelectorParseError> {
        parse::requirements(text).map(LabelSelector::of)
    }
}

impl fmt::Display for LabelSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, requirement) in self.requirements().iter().enumerate() {
            if index > 0 {
                f.write_str(",")?;
            }
            requirement.fmt(f)?;
        }
        Ok(())
    }
}

/// Validates the `metav1.LabelSelector` at `path`.
pub fn validate_object(selector: &Map, path: &Path) -> Vec<FieldError> {
    let mut errors = Vec::new();
    if let Some(labels) = selector.get("matchLabels").and_then(Value::as_object) {
        errors.extend(metadata::validate_labels(labels, &path.child("matchLabels")));
    }
    let expressions = selector.get("matchExpressions").and_then(Value::as_array).unwrap_or_default();
    for (index, expression) in expressions.iter().enumerate() {
        let path = || path.child("matchExpressions").index(index);
        let text = |field: &str| expression.get(field).and_then(Value::as_str).unwrap_or_default();
        let values = expression.get("values").and_then(Value::as_array).unwrap_or_default();
        match (text("operator"), values) {
            ("In" | "NotIn", []) => {
                let detail = "must be specified when `operator` is 'In' or 'NotIn'";
                errors.push(FieldError::required(&path().child("values"), detail));
            }
            ("Exists" | "DoesNotExist", [_, ..]) => {
                let detail = "may not be specified when `operator` is 'Exists' or 'DoesNotExist'";
                errors.push(FieldError::forbidden(&path().child("values"), detail));
            }
            ("In" | "NotIn" | "Exists" | "DoesNotExist", _) => {}
            (other, _) => {
                let bad_value = BadValue::from(other);
                errors.push(FieldError::invalid(&path().child("operator"), bad_value, "not a valid selector operator"));
            }
        }
        let key = text("key");
        let messages = names::qualified_name(key).into_iter();
        errors.extend(messages.map(|message| FieldError::invalid(&path().child("key"), key, message)));
        for (index, value) in values.iter().enumerate() {
            let value = value.as_str().unwrap_or_default();
            let path = || path().child("values").index(index);
            let messages = names::label_value(value).into_iter();
            errors.extend(messages.map(|message| FieldError::invalid(&path(), value, message)));
        }
    }
    errors
}
