//! End-to-end tests of CRD schema parsing, pruning, defaulting and validation.

use proptest::prelude::*;

use super::*;
use crate::field::{FieldError, Path};
use crate::json;
use crate::json::{Map, Value, parse};

fn value(text: &str) -> Value {
    parse(text.as_bytes()).expect(text)
}

fn object(text: &str) -> Map {
    match value(text) {
        Value::Object(map) => map,
        other => panic!("not an object: {other}"),
    }
}

/// Builds a schema whose `spec` has these properties.
fn schema(properties: &str) -> Schema {
    let root = format!(r#"{{"type":"object","properties":{{"spec":{{"type":"object","properties":{properties}}}}}}}"#);
    parse_structural(&value(&root), &Path::new("s")).unwrap_or_else(|errors| panic!("{errors:?}"))
}

fn messages(errors: &[FieldError]) -> Vec<String> {
    let mut messages: Vec<String> = errors.iter().map(ToString::to_string).collect();
    messages.sort();
    messages
}

/// Checks the errors of an object with this `spec`, decoded and defaulted as on a create.
#[track_caller]
fn check(schema: &Schema, spec: &str, expect: &[&str]) {
    let mut object = Map::from_iter([("spec".to_owned(), value(spec))]);
    normalise_numbers(&mut object);
    prune(schema, &mut object);
    apply_defaults(schema, &mut object);
    let found = validate(schema, &object);
    let mut expect: Vec<String> = expect.iter().map(|text| (*text).to_owned()).collect();
    expect.sort();
    assert_eq!(messages(&found), expect, "{spec}");
}

/// Asserts the errors for a root schema with these properties.
#[track_caller]
fn assert_schema_errors(properties: &str, expect: &[&str]) {
    let root = format!(r#"{{"type":"object","properties":{properties}}}"#);
    let found = parse_structural(&value(&root), &Path::new("s")).err().unwrap_or_default();
    let mut expect: Vec<String> = expect.iter().map(|text| format!("s.{text}")).collect();
    expect.sort();
    assert_eq!(messages(&found), expect, "{properties}");
}

#[test]
fn prunes_and_reports_unknown_fields() {
    let schema = schema(
        r#"{"a":{"type":"string"},"o":{"type":"object","properties":{"x":{"type":"string"}}},
            "l":{"type":"array","items":{"type":"object","properties":{"x":{"type":"string"}}}},
            "m":{"type":"object","additionalProperties":{"type":"object","properties":{"x":{"type":"string"}}}},
            "free":{"type":"object","x-kubernetes-preserve-unknown-fields":true,
                    "properties":{"known":{"type":"object","properties":{"y":{"type":"string"}}}}}}"#,
    );
    let mut input = object(
        r#"{"apiVersion":"v1","kind":"K","metadata":{"odd":1},"extra":1,"spec":{"a":"1","b":2,"o":{"x":"1","y":2},
            "l":[{"y":2}],"m":{"k":{"y":2}},"free":{"any":{"z":1},"known":{"bad":1,"y":"1"}}}}"#,
    );
    let unknown = prune(&schema, &mut input);
    assert_eq!(unknown, ["extra", "spec.b", "spec.free.known.bad", "spec.l[0].y", "spec.m.k.y", "spec.o.y"]);
    let expect = r#"{"apiVersion":"v1","kind":"K","metadata":{"odd":1},"spec":{"a":"1",
        "free":{"any":{"z":1},"known":{"y":"1"}},"l":[{}],"m":{"k":{}},"o":{"x":"1"}}}"#;
    assert_eq!(input, object(expect));
}

#[test]
fn defaults_absent_and_non_nullable_null_fields() {
    let schema = schema(
        r#"{"a":{"type":"string","default":"x"},"n":{"type":"string"},"nu":{"type":"string","nullable":true,"default":"d"},
            "o":{"type":"object","default":{},"properties":{"i":{"type":"integer","default":7}}},
            "p":{"type":"object","properties":{"i":{"type":"integer","default":8}}},
            "l":{"type":"array","items":{"type":"object","properties":{"k":{"type":"string","default":"dk"}}}}}"#,
    );
    let mut input = object(r#"{"spec":{"a":null,"n":null,"nu":null,"l":[{},{"k":"v"}]}}"#);
    apply_defaults(&schema, &mut input);
    let expect = r#"{"spec":{"a":"x","l":[{"k":"dk"},{"k":"v"}],"nu":null,"o":{"i":7}}}"#;
    assert_eq!(input, object(expect));
    let mut without = object("{}");
    apply_defaults(&schema, &mut without);
    assert_eq!(without, object("{}"));
}

#[test]
fn type_errors_include_path_and_types() {
    let schema = schema(
        r#"{"s":{"type":"string"},"i":{"type":"integer"},"n":{"type":"number"},"b":{"type":"boolean"},
            "o":{"type":"object"},"l":{"type":"array","items":{"type":"integer"}},
            "p":{"x-kubernetes-int-or-string":true},"q":{"x-kubernetes-int-or-string":true,"pattern":"^[0-9]+%?$",
            "anyOf":[{"type":"integer"},{"type":"string"}]}}"#,
    );
    let type_error = |path: &str, expected: &str, found: &str| {
        format!("spec.{path}: Invalid value: \"{found}\": spec.{path} in body must be of type {expected}: \"{found}\"")
    };
    let each = [
        type_error("s", "string", "integer"),
        type_error("i", "integer", "string"),
        type_error("n", "number", "string"),
        type_error("b", "boolean", "string"),
        type_error("o", "object", "array"),
        type_error("l", "array", "object"),
    ];
    let each: Vec<&str> = each.iter().map(String::as_str).collect();
    check(&schema, r#"{"s":1,"i":"x","n":"y","b":"true","o":[],"l":{}}"#, &each);
    check(
        &schema,
        r#"{"i":1.5}"#,
        &[
            "<nil>: Invalid value: \"\": Checked value must be of type integer (default format) in spec.i",
            &type_error("i", "integer", "number"),
        ],
    );
    check(&schema, r#"{"i":1.0,"n":100.0,"p":"x","q":"50%"}"#, &[]);
    check(&schema, r#"{"l":[1,"x"]}"#, &[&type_error("l[1]", "integer", "string")]);
    check(&schema, r#"{"p":1.5}"#, &[&type_error("p", "integer,string", "number")]);
    check(&schema, r#"{"p":true}"#, &[&type_error("p", "integer,string", "boolean")]);
    check(&schema, r#"{"q":"zz"}"#, &["spec.q: Invalid value: \"zz\": spec.q in body should match '^[0-9]+%?$'"]);
}

#[test]
fn numbers_must_fit_their_format() {
    let schema = schema(r#"{"i":{"type":"integer","format":"int32"},"j":{"type":"integer","format":"int64"}}"#);
    let root_error =
        |text: &str| format!("<nil>: Invalid value: \"\": Checked value must be of type integer with format {text}");
    check(&schema, r#"{"i":2147483648}"#, &[&root_error("int32 in spec.i")]);
    check(&schema, r#"{"i":-2147483648,"j":9223372036854775807}"#, &[]);
    check(
        &schema,
        r#"{"j":9223372036854775808}"#,
        &[
            &root_error("int64 in spec.j"),
            "spec.j: Invalid value: \"float64\": spec.j in body must be of type int64: \"float64\"",
        ],
    );
}

#[test]
fn value_validation_messages_match_kubernetes() {
    let schema = schema(
        r#"{"mi":{"type":"string","minLength":2},"ma":{"type":"string","maxLength":3},"p":{"type":"string","pattern":"^a+$"},
            "e":{"type":"string","enum":["x","y"]},"lo":{"type":"integer","minimum":2},
            "hi":{"type":"integer","maximum":3,"exclusiveMaximum":true},"mu":{"type":"integer","multipleOf":3},
            "ra":{"type":"number","multipleOf":0.1},
            "li":{"type":"array","items":{"type":"string"},"minItems":2},
            "la":{"type":"array","items":{"type":"string"},"maxItems":1},
            "pi":{"type":"object","minProperties":1,"additionalProperties":{"type":"string"}},
            "pa":{"type":"object","maxProperties":1,"additionalProperties":{"type":"string"}}}"#,
    );
    check(
        &schema,
        r#"{"mi":"a"}"#,
        &["spec.mi: Invalid value: \"a\": spec.mi in body should be at least 2 chars long"],
    );
    check(&schema, r#"{"ma":"abcd"}"#, &["spec.ma: Too long: may not be more than 3 bytes"]);
    check(&schema, r#"{"p":"bc"}"#, &["spec.p: Invalid value: \"bc\": spec.p in body should match '^a+$'"]);
    check(&schema, r#"{"e":"z"}"#, &["spec.e: Unsupported value: \"z\": supported values: \"x\", \"y\""]);
    check(&schema, r#"{"mi":"é€","ma":"日本語","p":"aa","e":"y"}"#, &[]);
    check(&schema, r#"{"lo":1}"#, &["spec.lo: Invalid value: 1: spec.lo in body should be greater than or equal to 2"]);
    check(&schema, r#"{"hi":3}"#, &["spec.hi: Invalid value: 3: spec.hi in body should be less than 3"]);
    check(&schema, r#"{"mu":4}"#, &["spec.mu: Invalid value: 4: spec.mu in body should be a multiple of 3"]);
    check(&schema, r#"{"ra":0.3}"#, &[]);
    check(&schema, r#"{"ra":0.35}"#, &["spec.ra: Invalid value: 0.35: spec.ra in body should be a multiple of 0.1"]);
    check(&schema, r#"{"li":["a"]}"#, &["spec.li: Invalid value: 1: spec.li in body should have at least 2 items"]);
    check(&schema, r#"{"la":["a","b"]}"#, &["spec.la: Too many: 2: must have at most 1 item"]);
    check(&schema, r#"{"pi":{}}"#, &["spec.pi: Invalid value: 0: spec.pi in body should have at least 1 properties"]);
    check(&schema, r#"{"pa":{"a":"1","b":"2"}}"#, &["spec.pa: Too many: 2: must have at most 1 item"]);
}

#[test]
fn junctors_report_the_closest_alternative() {
    let schema = schema(
        r#"{"a":{"type":"integer","anyOf":[{"minimum":10},{"enum":[1]}]},"o":{"type":"integer","oneOf":[{"minimum":1},{"maximum":9}]},
            "l":{"type":"integer","allOf":[{"minimum":5},{"maximum":9}]},"n":{"type":"string","not":{"enum":["bad"]}}}"#,
    );
    check(&schema, r#"{"a":1,"o":0,"l":7,"n":"good"}"#, &[]);
    check(
        &schema,
        r#"{"o":5}"#,
        &[
            "<nil>: Invalid value: \"\": \"spec.o\" must validate one and only one schema (oneOf). Found 2 valid alternatives",
        ],
    );
    check(
        &schema,
        r#"{"l":4}"#,
        &[
            "<nil>: Invalid value: \"\": \"spec.l\" must validate all the schemas (allOf)",
            "spec.l: Invalid value: 4: spec.l in body should be greater than or equal to 5",
        ],
    );
    check(&schema, r#"{"n":"bad"}"#, &["<nil>: Invalid value: \"\": \"spec.n\" must not validate the schema (not)"]);
    let mut input = object(r#"{"spec":{"a":2}}"#);
    apply_defaults(&schema, &mut input);
    let found = messages(&validate(&schema, &input));
    assert_eq!(found[0], "<nil>: Invalid value: \"\": \"spec.a\" must validate at least one schema (anyOf)");
    assert_eq!(found.len(), 2, "{found:?}");
}

#[test]
fn rejects_duplicates_in_set_and_map_lists() {
    let schema = schema(
        r#"{"s":{"type":"array","items":{"type":"string"},"x-kubernetes-list-type":"set"},
            "m":{"type":"array","x-kubernetes-list-type":"map","x-kubernetes-list-map-keys":["k","q"],
                 "items":{"type":"object","required":["k"],"properties":{"k":{"type":"string"},"q":{"type":"integer","default":1}}}}}"#,
    );
    check(&schema, r#"{"s":["a","b","a","a"]}"#, &["spec.s[2]: Duplicate value: \"a\""]);
    check(&schema, r#"{"m":[{"k":"a"},{"k":"a","q":1}]}"#, &["spec.m[1]: Duplicate value: {\"k\":\"a\",\"q\":1}"]);
    check(&schema, r#"{"m":[{"k":"a"},{"k":"a","q":2}]}"#, &[]);
}

#[test]
fn ratchets_unchanged_invalid_values() {
    let schema = schema(
        r#"{"old":{"type":"string","maxLength":1},"new":{"type":"string","maxLength":1},
            "m":{"type":"array","x-kubernetes-list-type":"map","x-kubernetes-list-map-keys":["k"],
                 "items":{"type":"object","required":["k"],"properties":{"k":{"type":"string"},"v":{"type":"string","maxLength":1}}}}}"#,
    );
    let old = object(r#"{"spec":{"old":"long","new":"a","m":[{"k":"a","v":"long"},{"k":"b","v":"x"}]}}"#);
    let new = object(r#"{"spec":{"old":"long","new":"long","m":[{"k":"b","v":"wide"},{"k":"a","v":"long"}]}}"#);
    let found = messages(&validate_update(&schema, &new, &old));
    assert_eq!(
        found,
        ["spec.m[0].v: Too long: may not be more than 1 byte", "spec.new: Too long: may not be more than 1 byte"]
    );
}

#[test]
fn validates_embedded_resources() {
    let schema = schema(
        r#"{"e":{"type":"object","x-kubernetes-embedded-resource":true,"x-kubernetes-preserve-unknown-fields":true}}"#,
    );
    check(
        &schema,
        r#"{"e":{"metadata":{"name":"x"}}}"#,
        &["spec.e.apiVersion: Required value", "spec.e.kind: Required value"],
    );
    let mut input = object(r#"{"spec":{"e":{"apiVersion":"v1","kind":"Pod","metadata":{"name":"x","odd":1},"z":1}}}"#);
    assert_eq!(prune(&schema, &mut input), ["spec.e.metadata.odd"]);
    let wrong = object(r#"{"spec":{"e":{"apiVersion":"v1","kind":"Pod","metadata":{"labels":"x"}}}}"#);
    assert_eq!(
        check_embedded_metadata(&schema, &wrong).expect_err("wrong type").to_string(),
        "spec.e.metadata: Invalid value: {\"labels\":\"x\"}: json: cannot unmarshal string into Go struct field \
         ObjectMeta.labels of type map[string]string"
    );
}

#[test]
fn defaults_must_yield_valid_resources() {
    let embedded = |properties: &str| {
        format!(
            r#"{{"e":{{"type":"object","x-kubernetes-embedded-resource":true,"x-kubernetes-preserve-unknown-fields":true,"properties":{properties}}}}}"#
        )
    };
    assert_schema_errors(
        &embedded(r#"{"kind":{"type":"string","default":"A/B"},"apiVersion":{"type":"string","default":"v1"}}"#),
        &["properties[e].properties[kind].default: Invalid value: \"A/B\": must result in valid metadata: kind: \
           Invalid value: \"A/B\": may have mixed case, but should otherwise match: a DNS-1035 label must consist of \
           lower case alphanumeric characters or '-', start with an alphabetic character, and end with an alphanumeric \
           character (e.g. 'my-name',  or 'abc-123', regex used for validation is '[a-z]([-a-z0-9]*[a-z0-9])?')"],
    );
    assert_schema_errors(
        &embedded(r#"{"metadata":{"type":"object","default":{"name":1},"properties":{"name":{"type":"string"}}}}"#),
        &["properties[e].properties[metadata].default: Invalid value: {\"name\":1}: must result in valid metadata: \
           metadata: Invalid value: {\"name\":1}: json: cannot unmarshal number into Go struct field ObjectMeta.name of \
           type string"],
    );
    let root =
        parse(br#"{"type":"object","default":{"spec":{}},"properties":{"spec":{"type":"object"}}}"#).expect("JSON");
    assert_eq!(
        messages(&parse_structural(&root, &Path::new("s")).expect_err("no resource")),
        ["s.default.apiVersion: Required value", "s.default.kind: Required value"]
    );
}

#[test]
fn allows_additional_properties_false_in_junctors() {
    let input = r#"{"a":{"type":"object","oneOf":[{"additionalProperties":false},{"required":["k"]}]}}"#;
    let _ = schema(input);
    assert_schema_errors(
        &input.replace("false", "true"),
        &["properties[a].oneOf[0].additionalProperties: Forbidden: must be undefined to be structural"],
    );
}

#[test]
fn rejects_non_structural_schemas() {
    assert_schema_errors(
        r#"{"a":{}}"#,
        &["properties[a].type: Required value: must not be empty for specified object fields"],
    );
    assert_schema_errors(r#"{"a":{"type":"array"}}"#, &["properties[a].items: Required value: must be specified"]);
    assert_schema_errors(
        r#"{"b":{"type":"null"}}"#,
        &[
            "properties[b].type: Forbidden: type cannot be set to null, use nullable as an alternative",
            "properties[b].type: Unsupported value: \"null\": supported values: \"array\", \"boolean\", \"integer\", \
             \"number\", \"object\", \"string\"",
        ],
    );
    assert_schema_errors(
        r##"{"a":{"type":"object","$ref":"#/x","id":"x"}}"##,
        &["properties[a].$ref: Forbidden: $ref is not supported", "properties[a].id: Forbidden: id is not supported"],
    );
    assert_schema_errors(
        r#"{"metadata":{"type":"object","properties":{"labels":{"type":"object"}}}}"#,
        &["properties[metadata]: Forbidden: must not specify anything other than name and generateName, but metadata \
           is implicitly specified"],
    );
    assert_schema_errors(
        r#"{"a":{"type":"string","pattern":"("}}"#,
        &["properties[a].pattern: Invalid value: \"(\": must be a valid regular expression, but isn't: error parsing \
           regexp: missing closing ): `(`"],
    );
    assert_schema_errors(
        r#"{"a":{"type":"string","anyOf":[{"description":"x","properties":{"z":{"minLength":1}}}]}}"#,
        &["properties[a].anyOf[0].description: Forbidden: must be empty to be structural"],
    );
    assert_schema_errors(
        r#"{"a":{"type":"string","default":5},"c":{"type":"object","default":{"y":1},"properties":{"x":{"type":"string"}}},
            "d":{"type":"string","default":null}}"#,
        &[
            "properties[a].default: Invalid value: \"integer\":  in body must be of type string: \"integer\"",
            "properties[c].default: Invalid value: {\"y\":1}: must not have unknown fields",
        ],
    );
    assert_schema_errors(
        r#"{"a":{"type":"string","allOf":[{"x-kubernetes-validations":[{"rule":"self != ''"}]}]}}"#,
        &["properties[a].allOf[0].x-kubernetes-validations: Forbidden: must be empty to be structural"],
    );
}

#[test]
fn junctors_must_refer_to_declared_fields() {
    let root = value(r#"{"type":"object","anyOf":[{"required":["a"],"properties":{"z":{"minLength":1}}}]}"#);
    let found = parse_structural(&root, &Path::new("s")).expect_err("rejected");
    assert_eq!(
        messages(&found),
        ["s.properties[z]: Required value: because it is defined in s.anyOf[0].properties[z]"]
    );
}

#[test]
fn limits_validation_cost() {
    let alternatives: Vec<String> = (0..400).map(|count| format!(r#"{{"minLength":{}}}"#, count + 2)).collect();
    let text =
        format!(r#"{{"l":{{"type":"array","items":{{"type":"string","anyOf":[{}]}}}}}}"#, alternatives.join(","));
    let schema = schema(&text);
    let items: Vec<Value> = (0..200_000).map(|_| Value::from("")).collect();
    let object = Map::from_iter([("spec".to_owned(), json!({"l": items}))]);
    assert!(!validate(&schema, &object).is_empty());
}

/// Generates a shallow JSON value.
fn any_value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        "-?[1-9]{1,5}\\.[0-9]{1,3}(e[0-9]{1,2})?".prop_map(|text| value(&text)),
        "[a-z]{0,3}".prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 32, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::btree_map("[a-e]", inner, 0..5).prop_map(|map| Value::Object(map.into_iter().collect())),
        ]
    })
}

/// Generates a schema with the field names that [`any_value`] uses.
fn any_schema() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(json!({"type": "string", "maxLength": 2_i64})),
        Just(json!({"type": "string", "default": "d", "nullable": true})),
        Just(json!({"type": "integer", "default": 1_i64, "maximum": 100_i64})),
        Just(json!({"type": "integer", "format": "int32"})),
        Just(json!({"type": "number", "anyOf": [{"minimum": 3_i64}, {"maximum": 0_i64}]})),
        Just(json!({"type": "boolean"})),
        Just(json!({"x-kubernetes-int-or-string": true})),
        Just(json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})),
    ];
    leaf.prop_recursive(3, 24, 4, |inner| {
        prop_oneof![
            inner.clone().prop_map(|items| json!({"type": "array", "items": items, "maxItems": 3_i64})),
            inner.clone().prop_map(|values| json!({"type": "object", "additionalProperties": values})),
            prop::collection::btree_map("[a-e]", inner, 1..5).prop_map(|map| {
                let properties: Map = map.into_iter().collect();
                json!({"type": "object", "properties": properties, "required": ["a"]})
            }),
        ]
    })
}

proptest! {
    #[test]
    fn pruning_and_defaulting_are_idempotent(schema in any_schema(), input in any_value()) {
        let root = json!({"type": "object", "properties": {"spec": schema}});
        let schema = parse_structural(&root, &Path::new("s")).expect("structural");
        let mut object = Map::from_iter([("spec".to_owned(), input)]);
        normalise_numbers(&mut object);
        prune(&schema, &mut object);
        prop_assert_eq!(prune(&schema, &mut object), Vec::<String>::new());
        apply_defaults(&schema, &mut object);
        let once = object.clone();
        apply_defaults(&schema, &mut object);
        prop_assert_eq!(&once, &object);
        prop_assert_eq!(prune(&schema, &mut object), Vec::<String>::new());
        let errors = validate(&schema, &object);
        prop_assert_eq!(&validate(&schema, &once), &errors);
        let (update_errors, clean) = (validate_update(&schema, &object, &object), Vec::new());
        prop_assert_eq!(update_errors, clean, "an unchanged object is accepted");
    }

    #[test]
    fn arbitrary_schemas_do_not_panic(input in any_value(), text in "[a-z()\\[\\]*+?{}|\\\\^$.:&~-]{0,12}") {
        let root = json!({"type": "object", "properties": {"a": (input.clone()), "b": {"type": "string", "pattern": (text.as_str())}}});
        let _ = parse_structural(&root, &Path::new("s"));
        let _ = parse_structural(&input, &Path::new("s"));
        for format in ["date-time", "duration", "email", "uri", "cidr", "mac", "ssn", "hostname", "uuid", "byte", "creditcard"] {
            let root = json!({"type": "object", "properties": {"f": {"type": "string", "format": format}}});
            let schema = parse_structural(&root, &Path::new("s")).expect("structural");
            let _ = validate(&schema, &Map::from_iter([("f".to_owned(), Value::from(text.as_str()))]));
        }
    }
}

#[test]
fn status_errors_use_names_relative_to_status() {
    let root = r#"{"type":"object","properties":{"spec":{"type":"integer"},
        "status":{"type":"object","properties":{"s":{"type":"string"}}}}}"#;
    let schema = parse_structural(&value(root), &Path::new("s")).expect("structural");
    let old = object(r#"{"spec":"wrong","status":{}}"#);
    let new = object(r#"{"spec":"wrong","status":{"s":1}}"#);
    let detail = "s in body must be of type string: \"integer\"";
    let expect = format!("status.s: Invalid value: \"integer\": {detail}");
    assert_eq!(messages(&validate_status(&schema, &new, &old)), [expect.as_str()]);
    assert!(validate_status(&schema, &new, &new).is_empty(), "an unchanged status is accepted");
}
