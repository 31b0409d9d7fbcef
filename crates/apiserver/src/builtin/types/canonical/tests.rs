//! Tests that compare the canonical form with the output of Go.

use allotment_machinery::json::parse;
use proptest::prelude::*;

use super::*;

#[track_caller]
fn check(name: &str, input: &str, expect: &str) {
    let mut object = parse(input.as_bytes()).expect(input).as_object().expect("an object").clone();
    let message = types::message(name).expect(name);
    let decoded = decode(message, Minor::NEWEST, &mut object);
    drop_empty(message, &mut object);
    let actual = match decoded {
        Ok(decoded) if decoded.unknown.is_empty() => Value::Object(object).to_string(),
        Ok(decoded) => format!("{} unknown: {}", Value::Object(object), decoded.unknown.join(" ")),
        Err(error) => error.message,
    };
    assert_eq!(actual, expect, "{input}");
}

#[test]
fn omits_empty_values_like_go() {
    check("core/v1.ConfigMap", r#"{"data":{},"immutable":null,"binaryData":null}"#, "{}");
    check("core/v1.ConfigMap", r#"{"immutable":false,"data":{"a":null}}"#, r#"{"data":{"a":""},"immutable":false}"#);
    check("rbac/v1.Role", r#"{"rules":[]}"#, r#"{"rules":null}"#);
    check("rbac/v1.Role", "{}", r#"{"rules":null}"#);
    check(
        "rbac/v1.RoleBinding",
        r#"{"subjects":[null]}"#,
        r#"{"roleRef":{"apiGroup":"","kind":"","name":""},"subjects":[{"kind":"","name":""}]}"#,
    );
    check(
        "core/v1.Event",
        r#"{"source":null,"count":0}"#,
        r#"{"eventTime":null,"firstTimestamp":null,"involvedObject":{},"lastTimestamp":null,"reportingComponent":"","reportingInstance":"","source":{}}"#,
    );
    check(
        "apiextensions/v1.CustomResourceDefinition",
        r#"{"spec":{"versions":[]},"status":{"storedVersions":[]}}"#,
        r#"{"spec":{"group":"","names":{"kind":"","plural":""},"scope":"","versions":[]},"status":{"acceptedNames":{"kind":"","plural":""},"conditions":null,"storedVersions":[]}}"#,
    );
}

#[test]
fn decode_keeps_empty_lists_for_field_management() {
    for (name, input, expect) in [
        ("rbac/v1.Role", r#"{"rules":[]}"#, r#"{"rules":[]}"#),
        ("rbac/v1.Role", r#"{"rules":null}"#, r#"{"rules":null}"#),
        ("core/v1.ConfigMap", r#"{"data":{}}"#, "{}"),
    ] {
        let mut object = parse(input.as_bytes()).expect(input).as_object().expect("an object").clone();
        decode(types::message(name).expect(name), Minor::NEWEST, &mut object).expect(input);
        assert_eq!(Value::Object(object).to_string(), expect, "{input}");
    }
}

#[test]
fn inlines_embedded_fields() {
    check(
        "core/v1.Pod",
        r#"{"spec":{"volumes":[{"name":"v","configMap":{"name":"c"},"no":1}],"containers":[]}}"#,
        r#"{"spec":{"containers":null,"volumes":[{"configMap":{"name":"c"},"name":"v"}]},"status":{}} unknown: spec.volumes[0].no"#,
    );
}

#[test]
fn type_errors_match_go() {
    check(
        "core/v1.ConfigMap",
        r#"{"data":{"a":1}}"#,
        "json: cannot unmarshal number into Go struct field ConfigMap.data.a of type string",
    );
    check(
        "apps/v1.Deployment",
        r#"{"spec":{"replicas":"1"}}"#,
        "json: cannot unmarshal string into Go struct field DeploymentSpec.spec.replicas of type int32",
    );
    check(
        "apps/v1.Deployment",
        r#"{"spec":{"replicas":1.0}}"#,
        "json: cannot unmarshal number 1.0 into Go struct field DeploymentSpec.spec.replicas of type int32",
    );
    check(
        "coordination/v1.Lease",
        r#"{"spec":{"renewTime":"2020-01-01T00:00:00Z"}}"#,
        r#"parsing time "2020-01-01T00:00:00Z" as "2006-01-02T15:04:05.000000Z07:00": cannot parse "Z" as ".000000""#,
    );
    check(
        "coordination/v1.Lease",
        r#"{"spec":{"renewTime":"2020-01-01T1:00:00.000001+01:00"}}"#,
        r#"{"spec":{"renewTime":"2020-01-01T00:00:00.000001Z"}}"#,
    );
    check("core/v1.Secret", r#"{"data":{"a":"!!"}}"#, "illegal base64 data at input byte 0");
    check("core/v1.Secret", r#"{"data":{"a":[104,105,null]}}"#, r#"{"data":{"a":"aGkA"}}"#);
    check(
        "core/v1.Secret",
        r#"{"data":{"a":[256]}}"#,
        "json: cannot unmarshal number 256 into Go struct field Secret.data.a of type uint8",
    );
    check("core/v1.Secret", r#"{"data":{"a":"M\nQ=="}}"#, r#"{"data":{"a":"MQ=="}}"#);
}

#[test]
fn first_fatal_error_wins_over_mismatches() {
    check(
        "core/v1.Pod",
        r#"{"spec":{"containers":[{"name":"a"},{"ports":[{"containerPort":"x"}]}],"hostname":1}}"#,
        "json: cannot unmarshal string into Go struct field ContainerPort.spec.containers.ports.containerPort of type int32",
    );
    check(
        "core/v1.Service",
        r#"{"spec":{"clusterIP":1,"ports":[{"targetPort":true},{"targetPort":[]}]}}"#,
        "json: cannot unmarshal bool into Go struct field ServicePort.spec.ports.targetPort of type intstr.IntOrString",
    );
}

#[test]
fn integers_have_one_literal() {
    check("autoscaling/v1.ScaleSpec", r#"{"replicas":-1}"#, r#"{"replicas":-1}"#);
    check("coordination/v1.LeaseSpec", r#"{"leaseTransitions":-0}"#, r#"{"leaseTransitions":0}"#);
}

#[test]
fn decodes_recursive_schemas() {
    check(
        "apiextensions/v1.JSONSchemaProps",
        r#"{"properties":{"a":{"items":{"type":"object"},"additionalProperties":true,"enum":[null,1.0]}},"x":1}"#,
        r#"{"properties":{"a":{"additionalProperties":true,"enum":[null,1.0],"items":{"type":"object"}}}} unknown: x"#,
    );
}

#[test]
fn skips_only_top_level_metadata() {
    check("core/v1.ConfigMap", r#"{"metadata":{"nope":1}}"#, r#"{"metadata":{"nope":1}}"#);
    check(
        "apps/v1.DaemonSet",
        r#"{"spec":{"template":{"metadata":{"nope":1,"creationTimestamp":null}}}}"#,
        r#"{"spec":{"selector":null,"template":{"metadata":{},"spec":{"containers":null}},"updateStrategy":{}},"status":{"currentNumberScheduled":0,"desiredNumberScheduled":0,"numberMisscheduled":0,"numberReady":0}} unknown: spec.template.metadata.nope"#,
    );
    let mut metadata = Map::from_iter([("name".to_owned(), Value::from(""))]);
    let message = types::message("meta/v1.ObjectMeta").expect("exists");
    assert_eq!(decode_with_metadata(message, &mut metadata), Ok(Decoded::default()));
    assert!(metadata.is_empty());
}

fn any_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        "[a-zA-Z0-9=:.-]{0,8}".prop_map(Value::from),
        Just(Value::from("2020-01-01T00:00:00Z")),
    ];
    let names = ["spec", "data", "type", "rules", "template", "metadata", "names", "versions", "schema", "items"];
    leaf.prop_recursive(6, 40, 5, move |inner| {
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..4).prop_map(Value::Array),
            proptest::collection::btree_map(proptest::sample::select(names.to_vec()), inner, 0..5).prop_map(|map| {
                Value::Object(map.into_iter().map(|(key, value)| (key.to_owned(), value)).collect())
            }),
        ]
    })
}

proptest! {
    #[test]
    fn decoding_is_idempotent(value in any_json(), index in 0usize..500) {
        let names = types::names();
        let message = types::message(names[index % names.len()]).expect("exists");
        if let Value::Object(mut object) = value
            && decode(message, Minor::NEWEST, &mut object).is_ok()
        {
            let once = object.clone();
            prop_assert_eq!(decode(message, Minor::NEWEST, &mut object), Ok(Decoded::default()));
            prop_assert_eq!(object, once);
        }
    }
}
