//! Validates custom resources against their schema.
//!
//! Clients and their tests depend on the exact errors. Messages, causes and quirks therefore match
//! `k8s.io/kube-openapi/pkg/validation`, as used by `k8s.io/apiextensions-apiserver/pkg/apiserver/validation`.

use super::node::{Junctors, ListType, Schema, Shape, ValueRules};
use super::pattern::Pattern;
use super::{embedded, format, lists};
use crate::field::{FieldError, LazyPath, Path};
use crate::gotext::go_quote;
use crate::json::{Map, Number, Value};
use crate::work;

/// Number of errors after which validation stops.
const MAX_ERRORS: usize = 256;

/// Cost budget for one validation, counted in visited nodes, compared values and matched characters. It fits the
/// largest object under any realistic schema and stops pathological schemas.
const MAX_STEPS: usize = 50_000_000;

/// The [`work`] of visiting a node, and of trying an alternative, which usually formats an error.
const NODE_WORK: usize = 16;
const ALTERNATIVE_WORK: usize = 128;

/// Validates an object, excluding its top-level metadata.
pub fn validate(schema: &Schema, object: &Map) -> Vec<FieldError> {
    let mut errors = validate_values(schema, object, None);
    errors.extend(validate_parts(schema, object, None));
    errors.truncate(MAX_ERRORS);
    errors
}

/// Validates an update with ratcheting (KEP-4008): invalid values are accepted if they are unchanged.
pub fn validate_update(schema: &Schema, object: &Map, old: &Map) -> Vec<FieldError> {
    let mut errors = validate_values(schema, object, Some(old));
    errors.extend(validate_parts(schema, object, Some(old)));
    errors.truncate(MAX_ERRORS);
    errors
}

/// Validates a status update with ratcheting. Value validations apply only to `status`, and their messages name fields
/// relative to it.
pub fn validate_status(schema: &Schema, object: &Map, old: &Map) -> Vec<FieldError> {
    let mut errors = Vec::new();
    if let (Some(status_schema), Some(status)) = (schema.property("status"), object.get("status")) {
        let base = Path::new("status");
        let mut validator = Validator { base: &base, steps: MAX_STEPS, exhausted: false };
        let mut outcome = Outcome::default();
        validator.value(status_schema, status, old.get("status"), LazyPath::Root, &mut outcome);
        errors.extend(validator.finish(outcome));
    }
    errors.extend(validate_parts(schema, object, Some(old)));
    errors.truncate(MAX_ERRORS);
    errors
}

/// Validates embedded resources and list uniqueness. Skips the uniqueness check if `old` already violates it.
pub fn validate_parts(schema: &Schema, object: &Map, old: Option<&Map>) -> Vec<FieldError> {
    let mut errors = embedded::check_object(schema, object);
    let duplicates = lists::check(schema, object);
    if !duplicates.is_empty() && old.is_none_or(|old| lists::check(schema, old).is_empty()) {
        errors.extend(duplicates);
    }
    errors
}

fn validate_values(schema: &Schema, object: &Map, old: Option<&Map>) -> Vec<FieldError> {
    let base = Path::root();
    let mut validator = Validator { base: &base, steps: MAX_STEPS, exhausted: false };
    let mut outcome = Outcome::default();
    if schema.shape == Shape::Any || schema.shape == Shape::Object {
        validator.fields(schema, object, old, LazyPath::Root, &mut outcome);
    }
    if let Some(junctors) = schema.rules().and_then(|rules| rules.junctors.as_deref()) {
        validator.junctors(junctors, &Value::Object(object.clone()), LazyPath::Root, &mut outcome);
    }
    validator.finish(outcome)
}

/// Validates a value that appears at `path` in a CRD, such as a default.
pub(super) fn validate_value(schema: &Schema, value: &Value, path: &Path) -> Vec<FieldError> {
    let mut validator = Validator { base: path, steps: MAX_STEPS, exhausted: false };
    let mut outcome = Outcome::default();
    validator.value(schema, value, None, LazyPath::Root, &mut outcome);
    let mut errors = validator.finish(outcome);
    if let Value::Object(map) = value {
        errors.extend(lists::check(schema, map));
    }
    errors
}

/// The result of validating a subtree.
#[derive(Default)]
struct Outcome {
    errors: Vec<FieldError>,
    /// Number of checks that ran. If no alternative matches, the one with the most checks is reported.
    checks: usize,
}

impl Outcome {
    fn is_valid(&self) -> bool {
        self.errors.is_empty()
    }

    fn push(&mut self, error: FieldError) {
        if self.errors.len() < MAX_ERRORS {
            self.errors.push(error);
        }
    }

    fn merge(&mut self, other: Outcome) {
        self.checks += other.checks;
        for error in other.errors {
            self.push(error);
        }
    }
}

struct Validator<'a> {
    /// The prefix of all error paths.
    base: &'a Path,
    steps: usize,
    exhausted: bool,
}

impl Validator<'_> {
    fn finish(self, outcome: Outcome) -> Vec<FieldError> {
        if self.exhausted {
            let detail = "validation exceeded its cost budget; reduce the size of the object or simplify its schema";
            return vec![FieldError::forbidden(self.base, detail)];
        }
        outcome.errors
    }

    /// Charges `count` steps to the budget. Returns `false` once the budget is exhausted.
    fn step(&mut self, count: usize) -> bool {
        match self.steps.checked_sub(count) {
            Some(left) => self.steps = left,
            None => self.exhausted = true,
        }
        self.work(count)
    }

    /// Counts work against the caller's limit, but not against the budget. Returns `false` once either is exhausted.
    fn work(&mut self, steps: usize) -> bool {
        self.exhausted |= !work::charge(steps);
        !self.exhausted
    }

    /// Returns whether `text` is known not to match.
    fn violates(&mut self, pattern: &Pattern, text: &str) -> bool {
        let matches = pattern.try_match(text, &mut self.steps);
        self.exhausted |= matches.is_err();
        matches == Ok(false)
    }

    fn path(&self, name: LazyPath<'_>) -> Path {
        name.path(self.base)
    }

    fn invalid(&self, name: LazyPath<'_>, value: &Value, detail: &str) -> FieldError {
        FieldError::invalid(&self.path(name), value, format!("{name} in body {detail}"))
    }

    fn type_invalid(&self, name: LazyPath<'_>, expected: &str, found: &str) -> FieldError {
        let detail = format!("{name} in body must be of type {expected}: \"{found}\"");
        FieldError::type_invalid(&self.path(name), found, detail)
    }

    /// Creates an error at the root path, which is where junctor errors are reported.
    fn root_error(&self, detail: String) -> FieldError {
        FieldError::invalid(self.base, "", detail)
    }

    fn value(
        &mut self,
        schema: &Schema,
        value: &Value,
        old: Option<&Value>,
        name: LazyPath<'_>,
        outcome: &mut Outcome,
    ) {
        if !self.step(1)
            || !self.work(NODE_WORK + value.as_str().map_or(0, str::len) / 8)
            || outcome.errors.len() >= MAX_ERRORS
        {
            return;
        }
        let before = outcome.errors.len();
        self.check_node(schema, value, name, outcome);
        if outcome.errors.len() > before && old == Some(value) {
            outcome.errors.truncate(before);
            return;
        }
        match value {
            Value::Object(map) if matches!(schema.shape, Shape::Object | Shape::Any) => {
                self.fields(schema, map, old.and_then(Value::as_object), name, outcome);
            }
            Value::Array(items) if matches!(schema.shape, Shape::Array | Shape::Any) => {
                self.items(schema, items, old.and_then(Value::as_array), name, outcome);
            }
            _ => {}
        }
    }

    /// Validates the value itself. Only junctors descend into its fields and items.
    fn check_node(&mut self, schema: &Schema, value: &Value, name: LazyPath<'_>, outcome: &mut Outcome) {
        outcome.checks += 1;
        if let Some(error) = self.type_error(schema, value, name) {
            outcome.push(error);
        }
        if value.is_null() && !schema.nullable && schema.shape != Shape::Any {
            return;
        }
        if let Value::Number(number) = value
            && let Some(error) = self.out_of_range(schema, number, name)
        {
            outcome.push(error);
        }
        let Some(rules) = schema.rules() else { return };
        let allowed_null = value.is_null() && schema.nullable;
        if !rules.one_of_values.is_empty() && !allowed_null {
            self.enumeration(rules, value, name, outcome);
        }
        match value {
            Value::String(text) => self.text(schema, rules, text, name, outcome),
            Value::Number(number) => self.number(rules, number, name, outcome),
            Value::Array(items) => self.item_count(rules, items.len(), name, outcome),
            _ => {}
        }
        if let Some(junctors) = &rules.junctors {
            self.junctors(junctors, value, name, outcome);
        }
    }

    fn type_error(&self, schema: &Schema, value: &Value, name: LazyPath<'_>) -> Option<FieldError> {
        let expected = match (schema.shape, value) {
            (Shape::Any, _)
            | (Shape::Object, Value::Object(_))
            | (Shape::Array, Value::Array(_))
            | (Shape::String, Value::String(_))
            | (Shape::Boolean, Value::Bool(_)) => return None,
            (Shape::Integer, Value::Number(number)) if number.as_i64().is_some() => return None,
            (Shape::IntOrString, _) => "integer,string",
            (shape, _) => shape.type_name(),
        };
        let (found, found_format) = match value {
            Value::Null if schema.nullable => return None,
            Value::Number(number) if number.as_i64().is_some() => ("integer", "int64"),
            Value::Number(_) => ("number", "float64"),
            other => (other.type_name(), ""),
        };
        let integral = matches!(value, Value::Number(number) if is_exact_integer(number));
        let valid = match schema.shape {
            Shape::Number => matches!(found, "integer" | "number"),
            Shape::Integer => found == "integer" || integral,
            Shape::IntOrString => matches!(found, "integer" | "string") || integral,
            _ => found == expected,
        };
        if valid {
            return None;
        }
        let format = format::effective(schema.shape.type_name(), schema.format());
        let by_format = !format.is_empty() && !matches!(value, Value::String(_) | Value::Array(_) | Value::Null);
        Some(if by_format {
            self.type_invalid(name, format, found_format)
        } else {
            self.type_invalid(name, expected, found)
        })
    }

    fn enumeration(&mut self, rules: &ValueRules, value: &Value, name: LazyPath<'_>, outcome: &mut Outcome) {
        outcome.checks += 1;
        if !self.step(rules.one_of_values.len()) || rules.one_of_values.contains(value) {
            return;
        }
        let formatted: Vec<String> = rules.one_of_values.iter().map(format_enum_value).collect();
        let supported: Vec<&str> = formatted.iter().map(String::as_str).collect();
        outcome.push(FieldError::not_supported(&self.path(name), value, &supported));
    }

    /// Validates a string. As in Kubernetes, only the first length or pattern violation is reported.
    fn text(&mut self, schema: &Schema, rules: &ValueRules, text: &str, name: LazyPath<'_>, outcome: &mut Outcome) {
        outcome.checks += 1;
        let value = || Value::from(text);
        let length = if rules.max_length.is_some() || rules.min_length.is_some() { text.chars().count() } else { 0 };
        if let Some(max) = rules.max_length.filter(|max| exceeds(length, *max)) {
            let max = usize::try_from(max).unwrap_or(usize::MAX);
            outcome.push(FieldError::too_long(&self.path(name), max));
        } else if let Some(min) = rules.min_length.filter(|min| falls_short(length, *min)) {
            outcome.push(self.invalid(name, &value(), &format!("should be at least {min} chars long")));
        } else if let Some(pattern) = &rules.pattern
            && self.violates(pattern, text)
        {
            outcome.push(self.invalid(name, &value(), &format!("should match '{}'", pattern.source())));
        }
        let format = format::effective(schema.shape.type_name(), &rules.format);
        let allows_string = matches!(schema.shape, Shape::String | Shape::Any | Shape::IntOrString);
        if !format.is_empty() && allows_string && self.step(text.len()) && !format::matches(format, text) {
            outcome.checks += 1;
            let detail = format!("{name} in body must be of type {format}: {}", go_quote(text));
            outcome.push(FieldError::type_invalid(&self.path(name), text, detail));
        }
    }

    fn number(&self, rules: &ValueRules, number: &Number, name: LazyPath<'_>, outcome: &mut Outcome) {
        outcome.checks += 1;
        let value = Value::Number(number.clone());
        let mut report = |detail: String| outcome.push(self.invalid(name, &value, &detail));
        if let Some(step) = &rules.multiple_of
            && !is_multiple(number, step)
        {
            report(format!("should be a multiple of {step}"));
        }
        if let Some((limit, exclusive)) = &rules.maximum
            && over(number, limit, *exclusive)
        {
            report(format!("should be less than {}{limit}", if *exclusive { "" } else { "or equal to " }));
        }
        if let Some((limit, exclusive)) = &rules.minimum
            && over(limit, number, *exclusive)
        {
            report(format!("should be greater than {}{limit}", if *exclusive { "" } else { "or equal to " }));
        }
    }

    /// Checks that a number fits its format. The error is reported at the root path, without a value.
    fn out_of_range(&self, schema: &Schema, number: &Number, name: LazyPath<'_>) -> Option<FieldError> {
        let kind = schema.shape.type_name();
        let format = format::effective(kind, schema.format());
        let valid = match (schema.shape, format) {
            (Shape::Integer, "int32") => number.as_i64().is_some_and(|value| i32::try_from(value).is_ok()),
            (Shape::Integer, _) => number.as_i64().is_some(),
            (Shape::Number, "float") => number.as_f64().abs() <= f64::from(f32::MAX),
            _ => true,
        };
        if valid {
            return None;
        }
        let format = if format.is_empty() { "(default format)".to_owned() } else { format!("with format {format}") };
        Some(self.root_error(format!("Checked value must be of type {kind} {format} in {name}")))
    }

    fn item_count(&mut self, rules: &ValueRules, count: usize, name: LazyPath<'_>, outcome: &mut Outcome) {
        outcome.checks += 1;
        if let Some(min) = rules.min_items.filter(|min| falls_short(count, *min)) {
            let detail = format!("should have at least {min} items");
            outcome.push(self.invalid(name, &counted(count), &detail));
        }
        if let Some(max) = rules.max_items.filter(|max| exceeds(count, *max)) {
            outcome.push(too_many(&self.path(name), count, max));
        }
    }

    fn items(
        &mut self,
        schema: &Schema,
        items: &[Value],
        old: Option<&[Value]>,
        name: LazyPath<'_>,
        outcome: &mut Outcome,
    ) {
        let Some(item_schema) = &schema.items else { return };
        let unchanged = old == Some(items);
        let old = if unchanged { None } else { old.map(|old| Correlated::new(&schema.list_type, old)) };
        for (index, item) in items.iter().enumerate() {
            let old = if unchanged { Some(item) } else { old.as_ref().and_then(|old| old.find(item)) };
            self.value(item_schema.get(), item, old, LazyPath::Index(&name, index), outcome);
        }
    }

    fn fields(&mut self, schema: &Schema, map: &Map, old: Option<&Map>, name: LazyPath<'_>, outcome: &mut Outcome) {
        outcome.checks += 1;
        let before = outcome.errors.len();
        if self.field_count(schema, map, name, outcome) {
            self.required_fields(schema, map, name, outcome);
        }
        if outcome.errors.len() > before && old == Some(map) {
            outcome.errors.truncate(before);
        }
        for (field, value) in map.iter() {
            if let Some(field_schema) = schema.field(field) {
                let old = old.and_then(|old| old.get(field));
                self.value(field_schema, value, old, LazyPath::Field(&name, field), outcome);
            }
        }
    }

    /// Validates `minProperties` and `maxProperties`. Returns whether both are satisfied.
    fn field_count(&mut self, schema: &Schema, map: &Map, name: LazyPath<'_>, outcome: &mut Outcome) -> bool {
        let Some(rules) = schema.rules() else { return true };
        if let Some(min) = rules.min_properties.filter(|min| falls_short(map.len(), *min)) {
            let detail = format!("should have at least {min} properties");
            outcome.push(self.invalid(name, &counted(map.len()), &detail));
            return false;
        }
        if let Some(max) = rules.max_properties.filter(|max| exceeds(map.len(), *max)) {
            outcome.push(too_many(&self.path(name), map.len(), max));
            return false;
        }
        true
    }

    fn required_fields(&self, schema: &Schema, map: &Map, name: LazyPath<'_>, outcome: &mut Outcome) {
        for required in schema.required.iter().filter(|required| !map.contains_key(required)) {
            outcome.push(FieldError::required(&self.path(LazyPath::Field(&name, required)), ""));
        }
    }

    fn junctors(&mut self, junctors: &Junctors, value: &Value, name: LazyPath<'_>, outcome: &mut Outcome) {
        outcome.checks += 1;
        if !junctors.any_of.is_empty() {
            let result = self.alternatives(&junctors.any_of, value, name, true);
            if result.matched == 0 {
                outcome.push(self.root_error(format!("\"{name}\" must validate at least one schema (anyOf)")));
                outcome.merge(result.closest);
            }
        }
        if !junctors.one_of.is_empty() {
            let result = self.alternatives(&junctors.one_of, value, name, false);
            if result.matched != 1 {
                let summary = match result.matched {
                    0 => "Found none valid".to_owned(),
                    count => format!("Found {count} valid alternatives"),
                };
                let detail = format!("\"{name}\" must validate one and only one schema (oneOf). {summary}");
                outcome.push(self.root_error(detail));
                if result.matched == 0 {
                    outcome.merge(result.closest);
                }
            }
        }
        self.all_of(&junctors.all_of, value, name, outcome);
        if let Some(not) = &junctors.not
            && self.try_one(not, value, name).is_valid()
        {
            outcome.push(self.root_error(format!("\"{name}\" must not validate the schema (not)")));
        }
    }

    fn all_of(&mut self, schemas: &[Schema], value: &Value, name: LazyPath<'_>, outcome: &mut Outcome) {
        let mut matched = 0;
        for schema in schemas {
            let result = self.try_one(schema, value, name);
            matched += usize::from(result.is_valid());
            outcome.merge(result);
        }
        if matched < schemas.len() {
            let none = if matched == 0 { ". None validated" } else { "" };
            outcome.push(self.root_error(format!("\"{name}\" must validate all the schemas (allOf){none}")));
        }
    }

    fn try_one(&mut self, schema: &Schema, value: &Value, name: LazyPath<'_>) -> Outcome {
        let mut outcome = Outcome::default();
        if self.work(ALTERNATIVE_WORK) {
            self.value(schema, value, None, name, &mut outcome);
        }
        outcome
    }

    fn alternatives(
        &mut self,
        schemas: &[Schema],
        value: &Value,
        name: LazyPath<'_>,
        stop_at_first: bool,
    ) -> Alternatives {
        let mut result = Alternatives::default();
        for schema in schemas {
            let outcome = self.try_one(schema, value, name);
            if outcome.is_valid() {
                result.matched += 1;
                if stop_at_first {
                    break;
                }
            } else if result.closest.is_valid() || outcome.checks > result.closest.checks {
                result.closest = outcome;
            }
        }
        result
    }
}

/// The result of validating a value against `anyOf` or `oneOf` alternatives.
#[derive(Default)]
struct Alternatives {
    matched: usize,
    /// The errors of the failed alternative that ran the most checks.
    closest: Outcome,
}

/// The old items of a map list, indexed by key for ratcheting. Items in other lists cannot be correlated, so any change
/// to such a list counts as a change to every item.
struct Correlated<'a> {
    keys: &'a [Box<str>],
    by_keys: std::collections::HashMap<Vec<Option<&'a Value>>, &'a Value>,
}

impl<'a> Correlated<'a> {
    fn new(list_type: &'a ListType, old: &'a [Value]) -> Self {
        let keys: &[Box<str>] = match list_type {
            ListType::Map(keys) => keys,
            ListType::Atomic | ListType::Set => &[],
        };
        let by_keys = if keys.is_empty() {
            Default::default()
        } else {
            old.iter().map(|item| (keys.iter().map(|key| item.get(key)).collect(), item)).collect()
        };
        Correlated { keys, by_keys }
    }

    fn find(&self, item: &'a Value) -> Option<&'a Value> {
        let identity: Vec<Option<&Value>> = self.keys.iter().map(|key| item.get(key)).collect();
        self.by_keys.get(&identity).copied()
    }
}

fn counted(count: usize) -> Value {
    Value::from(i64::try_from(count).unwrap_or(i64::MAX))
}

fn too_many(path: &Path, count: usize, max: u64) -> FieldError {
    FieldError::too_many(path, count, usize::try_from(max).unwrap_or(usize::MAX))
}

fn exceeds(length: usize, max: u64) -> bool {
    length as u64 > max
}

fn falls_short(length: usize, min: u64) -> bool {
    (length as u64) < min
}

/// Formats an enum value for the list of supported values.
fn format_enum_value(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Returns whether the number is an integer that an `f64` represents exactly (`swag.IsFloat64AJSONInteger`).
fn is_exact_integer(number: &Number) -> bool {
    let value = number.as_f64();
    value.fract() == 0.0 && value.abs() < 9_007_199_254_740_992.0
}

/// Returns `left > right`, or `left >= right` if `exclusive`. Integers are compared exactly, because floats lose
/// precision for large values.
fn over(left: &Number, right: &Number, exclusive: bool) -> bool {
    match (left.as_i64(), right.as_i64()) {
        (Some(left), Some(right)) => left > right || exclusive && left == right,
        _ => {
            let left = left.as_f64();
            let right = right.as_f64();
            left > right || exclusive && left == right
        }
    }
}

fn is_multiple(number: &Number, step: &Number) -> bool {
    match (number.as_i64(), step.as_i64()) {
        (Some(_), Some(0)) => true,
        (Some(value), Some(step)) => value.checked_rem(step).is_none_or(|rest| rest == 0),
        _ => {
            let number = number.as_f64();
            let step = step.as_f64();
            is_nearly_integer(if step < 1.0 { 1.0 / step * number } else { number / step })
        }
    }
}

/// Returns whether a float is an integer within rounding error (`IsFloat64AJSONInteger` in
/// `github.com/go-openapi/swag`).
fn is_nearly_integer(number: f64) -> bool {
    const EPSILON: f64 = 1e-9;
    const MAX_SAFE_INTEGER: f64 = 9_007_199_254_740_991.0;
    let below = number.trunc();
    number.abs() <= MAX_SAFE_INTEGER
        && (number == below || below > 0.0 && (number - below) / (number + below) < EPSILON)
}
