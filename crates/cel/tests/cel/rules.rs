//! Validation rules in schemas: their definitions, transition rules, ratcheting and messages.

use allotment_cel::{Budget, Exemptions};
use allotment_machinery::field::Path;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_machinery::schema::read_stored;

use crate::{definition_errors, object, object_errors, parse, root_schema};

/// Parses the schema of `spec`, in which `rules` abbreviates `x-kubernetes-validations`.
fn schema(spec: &str) -> Value {
    root_schema(parse(&spec.replace("rules:", "x-kubernetes-validations:")))
}

/// Checks that the schema of `spec` has one error for each expected fragment.
#[track_caller]
fn check_definition(spec: &str, expected: &[&str]) {
    let errors = definition_errors(&schema(spec));
    let matches =
        errors.len() == expected.len() && errors.iter().zip(expected).all(|(error, text)| error.contains(text));
    assert!(matches, "{errors:#?}");
}

#[track_caller]
fn check(spec: &str, old: Option<&str>, new: &str, expected: &[&str]) {
    check_definition(spec, &[]);
    let old = old.map(|old| object(parse(old)));
    assert_eq!(object_errors(&schema(spec), &object(parse(new)), old.as_ref()), expected);
}

fn keyed_list(rule: &str) -> String {
    format!(
        "{{type: array, maxItems: 9, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [k], items: {{type: \
         object, required: [k], properties: {{k: {{type: integer}}, \
         v: {{type: integer, rules: [{{rule: {rule}}}]}}}}}}}}"
    )
}

#[test]
fn malformed_rules_are_rejected() {
    check_definition(r#"{type: integer, rules: [{rule: "true &&\ntrue"}]}"#, &["message must be specified"]);
    check_definition("{type: integer, rules: [{rule: 'true', messageExpression: ' '}]}", &["must be non-empty"]);
    check_definition("{x-kubernetes-preserve-unknown-fields: true, rules: [{rule: 'true'}]}", &["with a type"]);
    for path in ["a", ".b", ".a.", ".a[0]", "['a'", ".a.b"] {
        let rules = format!("[{{rule: 'true', fieldPath: \"{path}\"}}]");
        let spec = format!("{{type: object, properties: {{a: {{type: integer}}}}, rules: {rules}}}");
        check_definition(&spec, &["must be a valid path"]);
    }
}

#[test]
fn old_self_requires_items_with_keys() {
    check_definition(&keyed_list("self == oldSelf"), &[]);
    let spec = format!("{{type: array, maxItems: 9, items: {}}}", keyed_list("self == oldSelf"));
    check_definition(&spec, &["uncorrelatable portion of the schema within properties[spec]"]);
}

#[test]
fn defaults_must_satisfy_the_rules() {
    check_definition("{type: integer, default: 1, rules: [{rule: self > 0}, {rule: self == oldSelf}]}", &[]);
    let expected = "properties[spec].default: Invalid value: 0: failed rule: self > 0";
    check_definition("{type: integer, default: 0, rules: [{rule: self > 0}]}", &[expected]);
    let spec = "{type: integer, default: 0, rules: [{rule: oldSelf.hasValue(), optionalOldSelf: true}]}";
    check_definition(spec, &["failed rule: oldSelf.hasValue()"]);
}

#[test]
fn estimated_cost_depends_on_declared_limits() {
    let spec = |limit: u32| {
        let rules = "[{rule: 'self.all(x, self.exists(y, x < y))'}]";
        format!("{{type: array, maxItems: {limit}, items: {{type: integer}}, rules: {rules}}}")
    };
    check_definition(&spec(1000), &[]);
    check_definition(&spec(2000), &["estimated rule cost exceeds budget by factor of 2.8x"]);
}

#[test]
fn updates_are_exempt_only_from_checks_that_the_stored_rules_fail() {
    let list = |limit: u32, rules: &[&str]| {
        let rules: Vec<String> = rules.iter().map(|rule| format!("{{rule: \"{rule}\"}}")).collect();
        schema(&format!("{{type: array, maxItems: {limit}, items: {{type: integer}}, rules: [{}]}}", rules.join(",")))
    };
    let can_update = |old: Value, new: Value| {
        let (mut exemptions, mut budget) = (Exemptions::default(), Budget::default());
        exemptions.add_stored(&old, &read_stored(&old), &mut budget);
        exemptions.check_rules(&new, &read_stored(&new), true, &Path::root(), &mut budget).is_empty()
    };
    let (quadratic, mistyped) = ("self.distinct() == self", "true || '%d'.format(['a']) == ''");
    assert!(can_update(list(9000, &[quadratic, mistyped]), list(9001, &["true", mistyped, quadratic])));
    assert!(!can_update(list(9000, &[quadratic]), list(9000, &[quadratic, mistyped])));
    assert!(!can_update(list(9, &[quadratic]), list(9000, &[quadratic])));
    assert!(can_update(list(2000, &[quadratic; 13]), list(2001, &[quadratic; 13])));
    assert!(!can_update(list(2000, &[quadratic; 12]), list(2000, &[quadratic; 13])));
    let sum = "quantity('2') == quantity('1').add(self)";
    let defaulted = |default| schema(&format!("{{type: integer, default: {default}, rules: [{{rule: \"{sum}\"}}]}}"));
    assert!(can_update(defaulted(1), defaulted(1)) && !can_update(defaulted(1), defaulted(2)));
    assert!(!can_update(list(1, &["true"]), defaulted(1)));
}

#[test]
fn optional_old_self_has_no_schema() {
    let spec = |rule: &str| {
        let rules = format!("[{{rule: '!oldSelf.hasValue() || {rule}', optionalOldSelf: true, message: changed}}]");
        format!("{{type: object, properties: {{wait: {{type: string, format: duration}}}}, rules: {rules}}}")
    };
    let value = "{wait: 1s}";
    check(&spec("self == oldSelf.value()"), Some(value), value, &["spec: Invalid value: changed"]);
    check(&spec("self.wait == duration(dyn(oldSelf.value().wait))"), Some(value), value, &[]);
}

#[test]
fn transition_rules_need_an_old_value() {
    let spec = "{type: integer, nullable: true, rules: [{rule: self > oldSelf}]}";
    check(spec, None, "1", &[]);
    check(spec, Some("null"), "1", &[]);
    check(spec, Some("2"), "null", &[]);
    check(spec, Some("1"), "1", &["spec: Invalid value: 1: failed rule: self > oldSelf"]);
    let expected = "spec[1].v: Invalid value: 1: failed rule: self >= oldSelf";
    check(&keyed_list("self >= oldSelf"), Some("[{k: 1, v: 5}]"), "[{k: 2, v: 0}, {k: 1, v: 1}]", &[expected]);
    let spec =
        "{type: object, additionalProperties: {type: integer, rules: [{rule: self == oldSelf, message: fixed}]}}";
    check(spec, Some("{a: 1}"), "{a: 2, b: 3}", &["spec[a]: Invalid value: 2: fixed"]);
}

#[test]
fn unchanged_values_are_ratcheted() {
    let (old, new) = ("[{k: 1, v: 0}, {k: 2, v: 1}]", "[{k: 2, v: -1}, {k: 1, v: 0}]");
    let error = "spec[0].v: Invalid value: -1: failed rule: self > 0";
    let warning = "warning: spec[1].v: Invalid value: 0: failed rule: self > 0";
    check(&keyed_list("self > 0"), Some(old), new, &[error, warning]);

    // The items of an atomic list are ratcheted only if the whole list is unchanged.
    let spec = "{type: array, items: {type: integer, rules: [{rule: self > 0, message: small}]}}";
    check(spec, Some("[0]"), "[0]", &["warning: spec[0]: Invalid value: 0: small"]);
    check(spec, Some("[0]"), "[0, 1]", &["spec[0]: Invalid value: 0: small"]);

    let spec = "{type: integer, rules: [{rule: 1 / self > 0}]}";
    check(spec, Some("0"), "0", &["spec: Invalid value: \"integer\": division by zero evaluating rule: 1 / self > 0"]);
}

#[test]
fn violations_use_the_message_reason_and_field_path() {
    let cases = [
        (r#"messageExpression: "' %d keys '.format([size(self.m)])""#, "spec: Invalid value: 1 keys"),
        (r#"messageExpression: "self.m['b']", message: fallback"#, "spec: Invalid value: fallback"),
        (r#"messageExpression: "'a\\nb'""#, "spec: Invalid value: failed rule: false"),
        (r#"reason: FieldValueForbidden, fieldPath: ".m['a.b']""#, "spec.m[a.b]: Forbidden: failed rule: false"),
        ("reason: FieldValueDuplicate", "spec: Duplicate value"),
    ];
    for (fields, expected) in cases {
        let map = "{type: object, additionalProperties: {type: string}}";
        let spec = format!("{{type: object, properties: {{m: {map}}}, rules: [{{rule: 'false', {fields}}}]}}");
        check(&spec, None, "{m: {a: x}}", &[expected]);
    }
}

#[test]
fn rules_that_do_not_compile_reject_objects() {
    let errors = object_errors(&schema("{type: integer, rules: [{rule: nothing}]}"), &object(json!(1)), None);
    assert!(matches!(&errors[..], [error] if error.contains("rule compile error")), "{errors:?}");
}

#[test]
fn all_rules_of_an_object_share_one_budget() {
    let source = schema("{type: array, items: {type: integer, rules: [{rule: 'lists.range(self).size() > 0'}]}}");
    let errors = object_errors(&source, &object(Value::Array(vec![json!(500_000); 30])), None);
    assert!(matches!(&errors[..], [error] if error.contains("running out of cost budget")), "{errors:?}");
}

#[test]
fn interrupted_validation_fails_and_leaves_the_rules_intact() {
    let source = schema(r#"{type: string, rules: [{rule: "self.matches('^\\\\p{L}{1,63}$')"}]}"#);
    let parsed = super::parse_structural(&source, &Path::root()).expect("a structural schema");
    let rules = super::Rules::new(&source, parsed.into()).expect("rules");
    let is_valid = |text: &str| {
        let mut errors = Vec::new();
        rules.validate(&object(json!(text)), None, &mut errors);
        errors.is_empty()
    };
    // The limits end the compilation of the rule, the compilation of its pattern, and the search.
    let limited = |steps| allotment_machinery::work::limited(steps, || is_valid("Größe"));
    assert_eq!([100, 40_000].map(limited), [(false, 0); 2]);
    assert!(is_valid("Größe") && !is_valid("1"));
    assert_eq!(limited(30), (false, 0));
}
