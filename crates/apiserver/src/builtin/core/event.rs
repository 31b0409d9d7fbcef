//! Events in the core group and in `events.k8s.io`, which share their storage (KEP-383).
//!
//! Events are stored in the core representation. Each strategy's hooks receive the representation of its own group.

use allotment_machinery::field::{BadValue, FieldError, Path};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::names;
use allotment_machinery::object::metadata_str;
use jiff::Timestamp;

use crate::builtin::print::cells;
use crate::builtin::rules::Errors;
use crate::registry::{MetadataChecks, NameRule, Operation, Strategy};

/// Maximum length of `reportingInstance`, `action` and `reason`.
const MAX_FIELD_BYTES: usize = 128;
const MAX_NOTE_BYTES: usize = 1024;

/// Corresponding field names in `events.k8s.io/v1` and the core group.
const FIELD_NAMES: [(&str, &str); 8] = [
    ("deprecatedCount", "count"),
    ("deprecatedFirstTimestamp", "firstTimestamp"),
    ("deprecatedLastTimestamp", "lastTimestamp"),
    ("deprecatedSource", "source"),
    ("note", "message"),
    ("regarding", "involvedObject"),
    ("reportingController", "reportingComponent"),
    ("reportingInstance", "reportingInstance"),
];

/// Fields that the core group serializes even when empty, unlike `events.k8s.io`.
const ALWAYS_SET_IN_CORE: [&str; 2] = ["reportingComponent", "reportingInstance"];

/// The strategy for core Events.
#[derive(Debug)]
pub(crate) struct CoreEvent;

/// The strategy for `events.k8s.io` Events.
#[derive(Debug)]
pub(crate) struct EventsV1Event;

impl Strategy for CoreEvent {
    fn metadata_checks(&self) -> MetadataChecks {
        MetadataChecks { change: 0, whole: 0, core: false }
    }

    fn name_rule(&self) -> NameRule {
        NameRule::PathSegment
    }

    fn validates_metadata(&self) -> bool {
        false
    }

    fn creates_on_update(&self) -> bool {
        true
    }

    fn validate(&self, _operation: Operation<'_>, object: &Map) -> Vec<FieldError> {
        validate_common(object, "reportingComponent").into_vec()
    }

    fn cells(&self, object: &Map, now: Timestamp) -> Option<Vec<Value>> {
        Some(event_cells(object, now))
    }

    fn selected_field(&self, object: &Map, field: &str) -> Option<String> {
        let component = || cells::string_at(object, &["reportingComponent"]);
        match (field, cells::string_at(object, &["source", "component"])) {
            ("source", "") => Some(component().to_owned()),
            ("source", source) => Some(source.to_owned()),
            _ => None,
        }
    }
}

impl Strategy for EventsV1Event {
    fn metadata_checks(&self) -> MetadataChecks {
        MetadataChecks { change: 1, whole: 0, core: true }
    }

    fn creates_on_update(&self) -> bool {
        true
    }

    fn validate(&self, operation: Operation<'_>, object: &Map) -> Vec<FieldError> {
        let core = to_core(object);
        let mut errors = validate_common(&core, "reportingController");
        match operation {
            Operation::Create => {
                validate_create(&core, &mut errors);
            }
            Operation::Update { old, .. } => {
                validate_update(&to_core(old), &core, &mut errors);
            }
        }
        errors.into_vec()
    }

    fn cells(&self, object: &Map, now: Timestamp) -> Option<Vec<Value>> {
        Some(event_cells(&to_core(object), now))
    }

    fn stores_other_form(&self) -> bool {
        true
    }

    fn to_stored(&self, object: &mut Map) {
        *object = to_core(object);
    }

    fn to_shown(&self, object: &mut Map) {
        *object = from_core(object);
    }
}

fn to_core(event: &Map) -> Map {
    let mut core = rename_fields(event, |name| FIELD_NAMES.iter().find(|(new, _)| *new == name).map(|(_, core)| *core));
    for field in ALWAYS_SET_IN_CORE {
        core.get_or_insert_with(field, || Value::from(""));
    }
    core
}

fn from_core(core: &Map) -> Map {
    let mut event = rename_fields(core, |name| FIELD_NAMES.iter().find(|(_, core)| *core == name).map(|(new, _)| *new));
    for field in ["reportingController", "reportingInstance"] {
        if event.get(field).and_then(Value::as_str) == Some("") {
            event.remove(field);
        }
    }
    // The core group omits a zero count, but `events.k8s.io` does not.
    if let Some(Value::Object(series)) = event.get_mut("series") {
        series.get_or_insert_with("count", || Value::from(0_i64));
    }
    event
}

fn rename_fields<'a>(object: &'a Map, name: impl Fn(&'a str) -> Option<&'static str>) -> Map {
    object.iter().map(|(key, value)| (name(key).unwrap_or(key).to_owned(), value.clone())).collect()
}

fn has_time(object: &Map, path: &[&str]) -> bool {
    !cells::string_at(object, path).is_empty()
}

/// Runs the validation that both groups share on a core `event`. `controller` is the name of the reporting controller
/// field in the request's group.
fn validate_common(event: &Map, controller: &str) -> Errors {
    let mut errors = Errors::default();
    let namespace = metadata_str(event, "namespace").unwrap_or_default();
    let involved = cells::string_at(event, &["involvedObject", "namespace"]);
    let new_style = has_time(event, &["eventTime"]);
    let namespace_matches = match (new_style, involved) {
        (false, "") => matches!(namespace, "" | "default"),
        (false, involved) => involved == namespace,
        (true, "") => matches!(namespace, "default" | "kube-system"),
        (true, _) => true,
    };
    if !namespace_matches {
        let path = Path::new("involvedObject").child("namespace");
        errors.push(FieldError::invalid(&path, involved, "does not match event.namespace"));
    }
    if new_style {
        validate_new_style_fields(event, controller, &mut errors);
    }
    let path = Path::new("namespace");
    errors.extend(
        names::dns1123_subdomain(namespace).into_iter().map(|message| FieldError::invalid(&path, namespace, message)),
    );
    errors
}

fn validate_new_style_fields(event: &Map, controller: &str, errors: &mut Errors) {
    let string = |field: &str| cells::string_at(event, &[field]);
    let reporting = string("reportingComponent");
    let path = Path::new(controller);
    if reporting.is_empty() {
        errors.push(FieldError::required(&path, ""));
    }
    errors.extend(
        names::qualified_name(reporting).into_iter().map(|message| FieldError::invalid(&path, reporting, message)),
    );
    for field in ["reportingInstance", "action", "reason"] {
        let path = Path::new(field);
        match string(field).len() {
            0 => errors.push(FieldError::required(&path, "")),
            length if length > MAX_FIELD_BYTES => errors.push(too_long(&path, MAX_FIELD_BYTES)),
            _ => {}
        }
    }
    if string("message").len() > MAX_NOTE_BYTES {
        errors.push(too_long(&Path::new("message"), MAX_NOTE_BYTES));
    }
}

fn too_long(path: &Path, max: usize) -> FieldError {
    FieldError::invalid(path, "", format!("can have at most {max} characters"))
}

/// Runs the additional validation for a create through `events.k8s.io`.
fn validate_create(event: &Map, errors: &mut Errors) {
    validate_series(event, errors);
    if !has_time(event, &["eventTime"]) {
        errors.push(FieldError::required(&Path::new("eventTime"), ""));
    }
    let kind = cells::string_at(event, &["type"]);
    if !matches!(kind, "Normal" | "Warning") {
        errors.push(FieldError::invalid(&Path::new("type"), "", format!("has invalid value: {kind}")));
    }
    let mut require_unset = |field: &str, is_set: bool| {
        if is_set {
            errors.push(FieldError::invalid(&Path::new(field), "", "needs to be unset"));
        }
    };
    require_unset("firstTimestamp", has_time(event, &["firstTimestamp"]));
    require_unset("lastTimestamp", has_time(event, &["lastTimestamp"]));
    require_unset("count", event.get("count").and_then(Value::as_i64).unwrap_or(0) != 0);
    let source = event.get("source").and_then(Value::as_object);
    require_unset("source", source.is_some_and(|source| !source.is_empty()));
}

fn validate_series(event: &Map, errors: &mut Errors) {
    let Some(Value::Object(series)) = event.get("series") else { return };
    if series.get("count").and_then(Value::as_i64).unwrap_or(0) < 2 {
        errors.push(FieldError::invalid(&Path::new("series.count"), "", "should be at least 2"));
    }
    if !has_time(series, &["lastObservedTime"]) {
        errors.push(FieldError::required(&Path::new("series.lastObservedTime"), ""));
    }
}

/// Validates an update through `events.k8s.io`, which can change only the metadata and the series.
fn validate_update(old: &Map, new: &Map, errors: &mut Errors) {
    if old.get("series") != new.get("series") {
        validate_series(new, errors);
    }
    let fields = [
        ("involvedObject", "involvedObject"),
        ("reason", "reason"),
        ("message", "message"),
        ("source", "source"),
        ("firstTimestamp", "firstTimestamp"),
        ("lastTimestamp", "lastTimestamp"),
        ("count", "count"),
        // Kubernetes checks this field twice and reports two errors.
        ("reason", "reason"),
        ("type", "type"),
        ("eventTime", "eventTime"),
        ("action", "action"),
        ("related", "related"),
        ("reportingComponent", "reportingController"),
        ("reportingInstance", "reportingInstance"),
    ];
    for (field, reported_name) in fields {
        if old.get(field) != new.get(field) {
            errors.push(FieldError::invalid(&Path::new(reported_name), format_field(field, new), "field is immutable"));
        }
    }
}

/// Formats a field's value as Kubernetes error messages do, with the field names of the internal Go type.
fn format_field(field: &str, event: &Map) -> BadValue {
    let string = |key: &str| cells::string_at(event, &[field, key]).to_owned();
    // Go prints fields in declaration order, not alphabetically.
    let object = |fields: &[(&str, &str)]| {
        let entries = fields.iter().map(|(label, key)| format!("{}:{}", Value::from(*label), Value::from(string(key))));
        BadValue::raw(format!("{{{}}}", entries.collect::<Vec<_>>().join(",")))
    };
    match (field, event.get(field)) {
        ("related", None) => BadValue::raw("null"),
        ("involvedObject" | "related", _) => object(&[
            ("Kind", "kind"),
            ("Namespace", "namespace"),
            ("Name", "name"),
            ("UID", "uid"),
            ("APIVersion", "apiVersion"),
            ("ResourceVersion", "resourceVersion"),
            ("FieldPath", "fieldPath"),
        ]),
        ("source", _) => object(&[("Component", "component"), ("Host", "host")]),
        ("count", None) => BadValue::from(0),
        (_, Some(value)) => BadValue::from(value),
        (_, None) => BadValue::from(""),
    }
}

fn event_cells(event: &Map, now: Timestamp) -> Vec<Value> {
    let since = |path: &[&str]| {
        let (first, rest) = path.split_first()?;
        cells::since(event.get(first).and_then(|value| value.at(rest)), now)
    };
    let unknown = || "<unknown>".to_owned();
    let first = since(&["firstTimestamp"]).or_else(|| since(&["eventTime"])).unwrap_or_else(unknown);
    let last = match event.get("series") {
        Some(Value::Object(_)) => since(&["series", "lastObservedTime"]).unwrap_or_else(unknown),
        _ => since(&["lastTimestamp"]).unwrap_or_else(|| first.clone()),
    };
    let number = |value: Option<&Value>| value.and_then(Value::as_i64).unwrap_or(0);
    let count = match event.get("series") {
        Some(series @ Value::Object(_)) => number(series.get("count")),
        _ => match number(event.get("count")) {
            0 => 1,
            count => count,
        },
    };
    let string = |path: &[&str]| Value::from(cells::string_at(event, path));
    let kind = cells::string_at(event, &["involvedObject", "kind"]).to_lowercase();
    let target = match cells::string_at(event, &["involvedObject", "name"]) {
        "" => kind,
        name => format!("{kind}/{name}"),
    };
    vec![
        Value::from(last),
        string(&["type"]),
        string(&["reason"]),
        Value::from(target),
        string(&["involvedObject", "fieldPath"]),
        Value::from(source(event)),
        Value::from(cells::string_at(event, &["message"]).trim()),
        Value::from(first),
        Value::from(count),
        cells::name(event),
    ]
}

/// Formats `component, host`, or `controller, instance` for new-style events.
fn source(event: &Map) -> String {
    let pick = |source: &str, reporting: &str| match cells::string_at(event, &["source", source]) {
        "" => cells::string_at(event, &[reporting]).to_owned(),
        text => text.to_owned(),
    };
    let parts = [pick("component", "reportingComponent"), pick("host", "reportingInstance")];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    fn object(value: Value) -> Map {
        value.as_object().expect("an object").clone()
    }

    fn new_event() -> Map {
        object(json!({
            "metadata": {"name": "e", "namespace": "n"}, "eventTime": "2020-01-01T00:00:00.123456Z", "reason": "R",
            "reportingController": "example.com/c", "reportingInstance": "i", "action": "A", "note": "text",
            "regarding": {"kind": "ConfigMap", "namespace": "n", "name": "a"}, "type": "Normal",
            "deprecatedSource": {}, "deprecatedFirstTimestamp": null, "deprecatedLastTimestamp": null
        }))
    }

    #[test]
    fn conversion_round_trips() {
        let event = new_event();
        let core = to_core(&event);
        assert_eq!(core.get("message"), Some(&Value::from("text")));
        assert_eq!(core.get("involvedObject"), event.get("regarding"));
        assert_eq!(core.get("source"), Some(&json!({})));
        assert_eq!(from_core(&core), event);
    }

    #[track_caller]
    fn check(change: impl Fn(&mut Map), expect: &[&str]) {
        let mut event = new_event();
        change(&mut event);
        let errors: Vec<String> =
            EventsV1Event.validate(Operation::Create, &event).iter().map(ToString::to_string).collect();
        assert_eq!(errors, expect);
    }

    #[test]
    fn events_v1_create_is_strict() {
        check(|_| (), &[]);
        check(|event| drop(event.insert("eventTime", Value::Null)), &["eventTime: Required value"]);
        check(|event| drop(event.insert("type", "Foo")), &["type: Invalid value: \"\": has invalid value: Foo"]);
        check(
            |event| drop(event.insert("note", "x".repeat(1025))),
            &["message: Invalid value: \"\": can have at most 1024 characters"],
        );
        check(
            |event| drop(event.insert("series", json!({"count": 1, "lastObservedTime": null}))),
            &["series.count: Invalid value: \"\": should be at least 2", "series.lastObservedTime: Required value"],
        );
        check(|event| drop(event.insert("deprecatedCount", 1)), &["count: Invalid value: \"\": needs to be unset"]);
    }

    #[test]
    fn events_v1_fields_are_immutable() {
        let (old, mut new) = (new_event(), new_event());
        new.insert("note", "other");
        new.insert("regarding", json!({"kind": "ConfigMap", "namespace": "n", "name": "b"}));
        let errors = EventsV1Event.validate(Operation::Update { old: &old, subresource: "" }, &new);
        let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
        assert_eq!(
            errors,
            [
                "involvedObject: Invalid value: {\"Kind\":\"ConfigMap\",\"Namespace\":\"n\",\"Name\":\"b\",\"UID\":\"\",\"APIVersion\":\"\",\"ResourceVersion\":\"\",\"FieldPath\":\"\"}: field is immutable",
                "message: Invalid value: \"other\": field is immutable",
            ]
        );
    }

    #[test]
    fn core_event_namespace_must_match_object() {
        let event = object(json!({"metadata": {"namespace": "n"}, "involvedObject": {"namespace": "m"}}));
        let errors = CoreEvent.validate(Operation::Create, &event);
        assert_eq!(
            errors.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["involvedObject.namespace: Invalid value: \"m\": does not match event.namespace"]
        );
    }
}
