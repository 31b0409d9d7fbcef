//! Server-side apply scenarios. Each checks an object and its managers after a sequence of writes.

use proptest::prelude::*;

use super::set::Node;
use super::*;
use crate::field::Path;
use crate::json;
use crate::json::{Map, Value};
use crate::schema::{Schema, parse_structural};

const VERSION: &str = "example.com/v1";

/// A test kind with every list and map type.
struct Kind {
    schema: Schema,
    other: Option<Schema>,
    reset: FieldSet,
}

fn schema(spec: &str) -> Schema {
    let text = format!(
        r#"{{"type":"object","properties":{{"spec":{spec},"status":{{"type":"object","x-kubernetes-preserve-unknown-fields":true}}}}}}"#
    );
    parse_structural(&json::parse(text.as_bytes()).expect(&text), &Path::new("s")).expect("structural")
}

const SPEC: &str = r#"{"type":"object","properties":{
    "a":{"type":"string"},"b":{"type":"string"},"n":{"type":"integer"},
    "m":{"type":"object","additionalProperties":{"type":"string"}},
    "inner":{"type":"object","properties":{"x":{"type":"string"},"y":{"type":"string"}}},
    "atomic":{"type":"object","x-kubernetes-map-type":"atomic","properties":{"x":{"type":"string"},"y":{"type":"string"}}},
    "list":{"type":"array","items":{"type":"string"}},
    "set":{"type":"array","items":{"type":"string"},"x-kubernetes-list-type":"set"},
    "map":{"type":"array","x-kubernetes-list-type":"map","x-kubernetes-list-map-keys":["k"],
        "items":{"type":"object","required":["k"],"properties":{"k":{"type":"string"},"v":{"type":"string"},"w":{"type":"string"}}}},
    "two":{"type":"array","x-kubernetes-list-type":"map","x-kubernetes-list-map-keys":["p","q"],
        "items":{"type":"object","required":["p"],"properties":{"p":{"type":"integer"},"q":{"type":"string","default":"TCP"},"v":{"type":"string"}}}},
    "free":{"type":"object","x-kubernetes-preserve-unknown-fields":true}}}"#;

impl Kind {
    fn new() -> Self {
        Kind { schema: schema(SPEC), other: None, reset: FieldSet::from_dotted_paths(["status"]) }
    }
}

impl Versions for Kind {
    fn type_of(&self, api_version: &str) -> Option<TypeRef<'_>> {
        match api_version {
            VERSION => Some(TypeRef::of_resource(&self.schema)),
            "example.com/v2" => self.other.as_ref().map(TypeRef::of_resource),
            _ => None,
        }
    }

    fn convert(&self, object: &Map, _from: &str, to: &str) -> Result<Map, String> {
        let mut object = object.clone();
        object.insert("apiVersion", to);
        Ok(object)
    }

    fn reset_fields(&self, _api_version: &str) -> Option<&FieldSet> {
        Some(&self.reset)
    }
}

/// An object that several managers write to.
struct Fixture {
    kind: Kind,
    object: Map,
    managers: Managers,
}

fn map(text: &str) -> Map {
    match json::parse(text.as_bytes()).expect(text) {
        Value::Object(map) => map,
        other => panic!("not an object: {other}"),
    }
}

fn object_with_spec(spec: &str) -> Map {
    map(&format!(r#"{{"apiVersion":"{VERSION}","kind":"K","metadata":{{"name":"a","uid":"u"}},"spec":{spec}}}"#))
}

impl Fixture {
    fn new() -> Self {
        Fixture { kind: Kind::new(), object: empty(), managers: Managers::default() }
    }

    fn writer<'a>(&'a self, manager: &'a str) -> FieldManager<'a> {
        FieldManager {
            versions: &self.kind,
            api_version: VERSION,
            subresource: "",
            manager,
            now: "2026-01-02T03:04:05Z",
        }
    }

    fn try_apply(&mut self, manager: &str, spec: &str, force: bool) -> Result<bool, String> {
        let mut config = object_with_spec(spec);
        config.insert("metadata", json!({"name": "a"}));
        let applied = self
            .writer(manager)
            .apply(&self.object, &empty(), &config, self.managers.clone(), force)
            .map_err(|error| error.to_string())?;
        self.object = applied.object;
        if let Some(metadata) = crate::object::metadata_mut(&mut self.object) {
            metadata.insert("uid", "u");
        }
        self.managers = applied.managers;
        Ok(applied.changed)
    }

    #[track_caller]
    fn apply(mut self, manager: &str, spec: &str) -> Self {
        self.try_apply(manager, spec, false).expect("no conflict");
        self
    }

    #[track_caller]
    fn force(mut self, manager: &str, spec: &str) -> Self {
        self.try_apply(manager, spec, true).expect("by force");
        self
    }

    #[track_caller]
    fn update(mut self, manager: &str, spec: &str) -> Self {
        let new = object_with_spec(spec);
        self.managers = self.writer(manager).update(&self.object, &new, self.managers.clone()).expect("compares");
        self.object = new;
        self
    }

    #[track_caller]
    fn assert_rejected(mut self, manager: &str, spec: &str, expect: &str) -> Self {
        assert_eq!(self.try_apply(manager, spec, false), Err(expect.to_owned()));
        self
    }

    #[track_caller]
    fn assert_state(self, spec: &str, owners: &[(&str, &str)]) -> Self {
        assert_eq!(self.object.get("spec").map(ToString::to_string).unwrap_or_default(), spec);
        let actual: Vec<(String, String)> = self
            .managers
            .iter()
            .map(|(id, managed)| (id.name.clone(), managed.fields.to_json().replace(r#"\""#, "'")))
            .collect();
        let actual: Vec<(&str, &str)> = actual.iter().map(|(name, fields)| (name.as_str(), fields.as_str())).collect();
        assert_eq!(actual, owners);
        self
    }
}

fn empty() -> Map {
    map(&format!(r#"{{"apiVersion":"{VERSION}","kind":"K"}}"#))
}

#[test]
fn fields_are_owned_individually() {
    Fixture::new()
        .apply("one", r#"{"a":"1"}"#)
        .apply("two", r#"{"b":"1"}"#)
        .assert_state(
            r#"{"a":"1","b":"1"}"#,
            &[("one", r#"{"f:spec":{"f:a":{}}}"#), ("two", r#"{"f:spec":{"f:b":{}}}"#)],
        )
        .assert_rejected("two", r#"{"a":"2"}"#, "Apply failed with 1 conflict: conflict with \"one\": .spec.a")
        .force("two", r#"{"a":"2"}"#)
        .assert_state(r#"{"a":"2"}"#, &[("two", r#"{"f:spec":{"f:a":{}}}"#)]);
}

#[test]
fn shared_field_is_pruned_after_all_owners_drop_it() {
    Fixture::new()
        .apply("one", r#"{"a":"1"}"#)
        .apply("two", r#"{"a":"1"}"#)
        .apply("one", "{}")
        .assert_state(r#"{"a":"1"}"#, &[("one", r#"{"f:spec":{}}"#), ("two", r#"{"f:spec":{"f:a":{}}}"#)])
        .apply("two", "{}")
        .assert_state("null", &[("one", r#"{"f:spec":{}}"#), ("two", r#"{"f:spec":{}}"#)]);
}

#[test]
fn update_takes_ownership_of_changed_fields() {
    Fixture::new()
        .update("up", r#"{"a":"1","m":{"x":"1"}}"#)
        .assert_state(
            r#"{"a":"1","m":{"x":"1"}}"#,
            &[("up", r#"{"f:spec":{".":{},"f:a":{},"f:m":{".":{},"f:x":{}}}}"#)],
        )
        .assert_rejected(
            "one",
            r#"{"a":"2"}"#,
            "Apply failed with 1 conflict: conflict with \"up\" using example.com/v1: .spec.a",
        )
        .apply("one", r#"{"a":"1"}"#)
        .update("up", r#"{"a":"3","m":{"x":"1"}}"#)
        .assert_state(
            r#"{"a":"3","m":{"x":"1"}}"#,
            &[("up", r#"{"f:spec":{".":{},"f:a":{},"f:m":{".":{},"f:x":{}}}}"#)],
        );
}

#[test]
fn atomic_values_are_owned_as_a_unit() {
    Fixture::new()
        .apply("one", r#"{"atomic":{"x":"1"},"list":["a"]}"#)
        .assert_state(r#"{"atomic":{"x":"1"},"list":["a"]}"#, &[("one", r#"{"f:spec":{"f:atomic":{},"f:list":{}}}"#)])
        .assert_rejected(
            "two",
            r#"{"atomic":{"y":"1"},"list":["a","b"]}"#,
            "Apply failed with 2 conflicts: conflicts with \"one\":\n- .spec.atomic\n- .spec.list",
        )
        .force("two", r#"{"atomic":{"y":"1"}}"#)
        .assert_state(
            r#"{"atomic":{"y":"1"},"list":["a"]}"#,
            &[("one", r#"{"f:spec":{"f:list":{}}}"#), ("two", r#"{"f:spec":{"f:atomic":{}}}"#)],
        );
}

#[test]
fn sets_merge_in_applied_order() {
    Fixture::new()
        .apply("one", r#"{"set":["a","b"]}"#)
        .apply("two", r#"{"set":["c","b"]}"#)
        .assert_state(
            r#"{"set":["a","c","b"]}"#,
            &[
                ("one", r#"{"f:spec":{"f:set":{"v:'a'":{},"v:'b'":{}}}}"#),
                ("two", r#"{"f:spec":{"f:set":{"v:'b'":{},"v:'c'":{}}}}"#),
            ],
        )
        .apply("one", r#"{"set":["b"]}"#)
        .assert_state(
            r#"{"set":["c","b"]}"#,
            &[
                ("one", r#"{"f:spec":{"f:set":{"v:'b'":{}}}}"#),
                ("two", r#"{"f:spec":{"f:set":{"v:'b'":{},"v:'c'":{}}}}"#),
            ],
        )
        .assert_rejected(
            "one",
            r#"{"set":["b","b"]}"#,
            "failed to create typed patch object (/a; example.com/v1, Kind=K): .spec.set: duplicate entries for key \
             [=\"b\"]",
        );
}

#[test]
fn associative_list_items_have_granular_ownership() {
    Fixture::new()
        .apply("one", r#"{"map":[{"k":"a","v":"1"},{"k":"b"}]}"#)
        .apply("two", r#"{"map":[{"k":"c"},{"k":"a","w":"2"}]}"#)
        .assert_state(
            r#"{"map":[{"k":"c"},{"k":"a","v":"1","w":"2"},{"k":"b"}]}"#,
            &[
                ("one", r#"{"f:spec":{"f:map":{"k:{'k':'a'}":{".":{},"f:k":{},"f:v":{}},"k:{'k':'b'}":{".":{},"f:k":{}}}}}"#),
                ("two", r#"{"f:spec":{"f:map":{"k:{'k':'a'}":{".":{},"f:k":{},"f:w":{}},"k:{'k':'c'}":{".":{},"f:k":{}}}}}"#),
            ],
        )
        .apply("one", r#"{"map":[]}"#)
        .assert_state(
            r#"{"map":[{"k":"c"},{"k":"a","w":"2"}]}"#,
            &[("two", r#"{"f:spec":{"f:map":{"k:{'k':'a'}":{".":{},"f:k":{},"f:w":{}},"k:{'k':'c'}":{".":{},"f:k":{}}}}}"#)],
        );
}

#[test]
fn list_keys_use_defaults_and_sort_numerically() {
    Fixture::new().apply("one", r#"{"two":[{"p":443},{"p":80,"q":"UDP"}]}"#).assert_state(
        r#"{"two":[{"p":443},{"p":80,"q":"UDP"}]}"#,
        &[(
            "one",
            r#"{"f:spec":{"f:two":{"k:{'p':80,'q':'UDP'}":{".":{},"f:p":{},"f:q":{}},"k:{'p':443,'q':'TCP'}":{".":{},"f:p":{}}}}}"#,
        )],
    );
}

#[test]
fn deduces_types_of_preserved_unknown_fields() {
    Fixture::new()
        .apply("one", r#"{"free":{"o":{"x":1},"l":[1]}}"#)
        .apply("two", r#"{"free":{"o":{"y":2}}}"#)
        .assert_state(
            r#"{"free":{"l":[1],"o":{"x":1,"y":2}}}"#,
            &[
                ("one", r#"{"f:spec":{"f:free":{"f:l":{},"f:o":{".":{},"f:x":{}}}}}"#),
                ("two", r#"{"f:spec":{"f:free":{"f:o":{".":{},"f:y":{}}}}}"#),
            ],
        );
    Fixture::new().assert_rejected(
        "one",
        r#"{"nope":1}"#,
        "failed to create typed patch object (/a; example.com/v1, Kind=K): .spec.nope: field not declared in schema",
    );
}

#[test]
fn untracked_fields_go_to_before_first_apply() {
    let mut fixture = Fixture::new();
    fixture.object = object_with_spec(r#"{"a":"1"}"#);
    fixture.apply("one", r#"{"a":"1","b":"2"}"#).assert_state(
        r#"{"a":"1","b":"2"}"#,
        &[("before-first-apply", r#"{"f:spec":{".":{},"f:a":{}}}"#), ("one", r#"{"f:spec":{"f:a":{},"f:b":{}}}"#)],
    );
}

#[test]
fn kubectl_upgrades_from_client_side_apply() {
    let last = r#"{"apiVersion":"example.com/v1","kind":"K","metadata":{"name":"a"},"spec":{"a":"1","b":"1"}}"#;
    let mut fixture = Fixture::new().update("old", r#"{"a":"1","b":"2"}"#);
    let annotations = json!({"kubectl.kubernetes.io/last-applied-configuration": last});
    let metadata = crate::object::metadata_mut(&mut fixture.object).expect("metadata");
    metadata.insert("annotations", annotations);
    fixture = fixture.assert_rejected(
        "kubectl",
        r#"{"a":"9","b":"9"}"#,
        "Apply failed with 1 conflict: conflict with \"old\" using example.com/v1: .spec.b",
    );
    fixture = fixture.apply("kubectl", r#"{"a":"9"}"#);
    let annotation =
        fixture.object.get("metadata").and_then(|m| m.get("annotations")).and_then(Value::as_object).expect("kept");
    let annotation = annotation.iter().next().and_then(|(_, value)| value.as_str()).expect("a string");
    assert_eq!(
        annotation,
        concat!(r#"{"apiVersion":"example.com/v1","kind":"K","metadata":{"name":"a"},"spec":{"a":"9"}}"#, "\n")
    );
    assert_eq!(fixture.object.get("spec").map(ToString::to_string).as_deref(), Some(r#"{"a":"9","b":"2"}"#));
}

#[test]
fn noop_write_keeps_ownership() {
    let mut fixture = Fixture::new().apply("one", r#"{"a":"1","set":["a"]}"#);
    let before = (fixture.object.clone(), fixture.managers.clone());
    assert_eq!(fixture.try_apply("one", r#"{"a":"1","set":["a"]}"#, false), Ok(false));
    assert_eq!((fixture.object.clone(), fixture.managers.clone()), before);
    fixture = fixture.update("up", r#"{"a":"1","set":["a"]}"#);
    assert_eq!(fixture.managers, before.1);
}

#[test]
fn reset_fields_are_not_owned() {
    let mut fixture = Fixture::new();
    let new = map(r#"{"apiVersion":"example.com/v1","kind":"K","spec":{},"status":{"x":1}}"#);
    fixture.managers = fixture.writer("up").update(&empty(), &new, Managers::default()).expect("compares");
    fixture.object = new;
    fixture.assert_state("{}", &[("up", r#"{"f:spec":{}}"#)]);
}

#[test]
fn drops_managers_only_for_removed_versions() {
    let entry = |version: &str| {
        json!({"manager": "old", "operation": "Update", "apiVersion": version, "fieldsType": "FieldsV1",
            "fieldsV1": {"f:spec": {"f:a": {}, "f:b": {}}}})
    };
    let decode = |version: &str| Managers::decode(Some(&json!([(entry(version))]))).expect("decodes");
    let mut fixture = Fixture::new().update("up", r#"{"a":"1","b":"1"}"#);
    fixture.managers = decode("example.com/v0");
    let updated = fixture.update("up", r#"{"a":"2","b":"1"}"#);
    assert!(updated.managers.iter().all(|(id, _)| id.name == "up"));
    let mut fixture = Fixture::new().update("up", r#"{"a":"1","b":"1"}"#);
    fixture.kind.other = Some(schema(SPEC));
    fixture.managers = decode("example.com/v2");
    fixture.update("up", r#"{"a":"2","b":"1"}"#).assert_state(
        r#"{"a":"2","b":"1"}"#,
        &[("old", r#"{"f:spec":{"f:b":{}}}"#), ("up", r#"{"f:spec":{"f:a":{}}}"#)],
    );
}

#[test]
fn reconciles_granular_fields_to_atomic() {
    let granular = json!({"f:spec": {"f:atomic": {".": {}, "f:x": {}}, "f:list": {"v:\"a\"": {}}, "f:m": {"f:x": {}}}});
    let set = FieldSet::from_fields(&granular).expect("a set");
    let kind = Kind::new();
    let reconciled = reconcile(&set, TypeRef::of_resource(&kind.schema)).expect("changes");
    assert_eq!(reconciled.to_json(), r#"{"f:spec":{"f:atomic":{},"f:list":{},"f:m":{"f:x":{}}}}"#);
    assert_eq!(reconcile(&reconciled, TypeRef::of_resource(&kind.schema)), None);
}

#[test]
fn merges_oldest_updaters() {
    let entry = |number: usize| {
        let name = format!("u{number:02}");
        json!({"manager": (name.as_str()), "operation": "Update", "apiVersion": "v1", "fieldsType": "FieldsV1",
            "time": (format!("2026-01-01T00:00:{:02}Z", 30 - number)), "fieldsV1": {(format!("f:{name}")): {}}})
    };
    let entries = Value::Array((0..12).map(entry).collect());
    let mut managers = Managers::decode(Some(&entries)).expect("decodes");
    managers.merge_old_updates();
    let names: Vec<&str> = managers.iter().map(|(id, _)| id.name.as_str()).collect();
    assert_eq!(names, ["ancient-changes", "u00", "u01", "u02", "u03", "u04", "u05", "u06", "u07", "u08"]);
    let old = managers.get(&ManagerId::updater("ancient-changes", "v1", "")).expect("merged entry exists");
    assert_eq!(
        (old.fields.to_json().as_str(), old.time.as_deref()),
        (r#"{"f:u09":{},"f:u10":{},"f:u11":{}}"#, Some("2026-01-01T00:00:21Z"))
    );
}

#[test]
fn sorts_entries_and_rejects_malformed_ones() {
    let decode = |entry: Value| Managers::decode(Some(&json!([entry]))).map_err(|error| error.to_string());
    let entry = |operation: &str, kind: &str, fields: Value| json!({"manager": "m", "operation": operation, "apiVersion": "v1", "fieldsType": kind, "fieldsV1": fields});
    assert!(decode(entry("Odd", "FieldsV1", json!({}))).expect_err("odd").contains("operation must be"));
    assert!(decode(entry("Apply", "", json!({}))).expect_err("no type").contains("missing fieldsType"));
    assert!(decode(entry("Apply", "V2", json!({}))).expect_err("odd type").contains("invalid fieldsType \"V2\""));
    assert!(decode(entry("Apply", "FieldsV1", json!({"odd": {}}))).expect_err("odd key").contains("missing colon"));
    assert!(decode(entry("Apply", "FieldsV1", json!({"f:a": 1}))).is_err());
    assert!(decode(json!({"operation": "Apply"})).expect_err("no version").contains("apiVersion must not be empty"));
    let timed_entry = |name: &str, operation: &str, time: &str| {
        json!({"manager": name, "operation": operation, "apiVersion": "v1", "fieldsType": "FieldsV1", "time": time,
            "fieldsV1": {"f:a": {}}})
    };
    let (early, late) = ("2026-01-01T00:00:00Z", "2026-01-01T00:00:01Z");
    let entries = json!([
        (timed_entry("d", "Update", early)),
        (timed_entry("b", "Apply", late)),
        (timed_entry("a", "Apply", late)),
        (timed_entry("c", "Apply", early))
    ]);
    let encoded = Managers::decode(Some(&entries)).expect("decodes").encode().expect("not empty");
    let names: Vec<&str> =
        encoded.as_array().expect("a list").iter().filter_map(|entry| entry.get("manager")?.as_str()).collect();
    assert_eq!(names, ["c", "a", "b", "d"]);
}

#[test]
fn scale_transfers_ownership_of_replicas() {
    let mut paths = ReplicasPaths::default();
    paths.add("v1", Some(vec![PathElement::field("spec"), PathElement::field("replicas")]));
    let decode = |entries: Value| Managers::decode(Some(&entries)).expect("decodes");
    let object = decode(json!([{"manager": "m", "operation": "Apply", "apiVersion": "v1", "fieldsType": "FieldsV1",
        "fieldsV1": {"f:spec": {"f:replicas": {}, "f:a": {}}}}]));
    let scale = paths.to_scale(&object);
    let encode = |managers: &Managers| managers.encode().map(|value| value.to_string()).unwrap_or_default();
    assert!(
        encode(&scale).contains(
            r#""apiVersion":"autoscaling/v1","fieldsType":"FieldsV1","fieldsV1":{"f:spec":{"f:replicas":{}}}"#
        )
    );
    assert_eq!(paths.to_object(&object, scale, "v1"), object);
    let other = decode(json!([{"manager": "s", "operation": "Update", "apiVersion": "autoscaling/v1",
        "subresource": "scale", "fieldsType": "FieldsV1", "fieldsV1": {"f:spec": {"f:replicas": {}}}}]));
    let after = encode(&paths.to_object(&object, other, "v1"));
    assert!(after.contains(r#""fieldsV1":{"f:spec":{"f:a":{}}},"manager":"m""#), "{after}");
    assert!(after.contains(r#""fieldsV1":{"f:spec":{"f:replicas":{}}},"manager":"s""#), "{after}");
}

#[test]
fn type_errors_name_their_path() {
    let kind = Kind::new();
    let object = object_with_spec(r#"{"list":["a",true],"map":[{"k":"a","v":true},{"k":"a"}],"n":"1","odd":1}"#);
    let errors = validate(&object, TypeRef::of_resource(&kind.schema), Duplicates::Refused).expect_err("invalid");
    let expected = [
        "errors:",
        ".spec.list[1]: expected string, got &value.valueUnstructured{Value:true}",
        r#".spec.map[k="a"].v: expected string, got &value.valueUnstructured{Value:true}"#,
        r#".spec.map: duplicate entries for key [k="a"]"#,
        ".spec.n: expected numeric (int or float), got string",
        ".spec.odd: field not declared in schema",
    ];
    assert_eq!(errors.to_string(), expected.join("\n  "));
}

#[test]
fn scalar_agrees_with_the_atom() {
    use crate::schema::Shape::{Any, Array, Boolean, IntOrString, Integer, Number, Object, String};
    for shape in [Any, Array, Boolean, IntOrString, Integer, Number, Object, String] {
        for format in ["", "byte", "date-time"] {
            let schema = Schema::of(shape).with_format(format);
            let ty = TypeRef::of(&schema);
            assert_eq!(ty.scalar(), ty.resolve().scalar, "{shape:?} {format}");
        }
    }
}

fn any_set() -> impl Strategy<Value = FieldSet> {
    let leaf = Just(FieldSet::new());
    let element = prop_oneof![
        "[ab]".prop_map(|name| PathElement::field(&name)),
        (0i64..3).prop_map(|number| PathElement::Value(Value::from(number))),
        (0i64..2).prop_map(|number| PathElement::key(vec![("k".into(), Value::from(number))])),
    ];
    leaf.prop_recursive(3, 24, 4, move |inner| {
        proptest::collection::vec((element.clone(), any::<bool>(), inner), 0..5).prop_map(|nodes| {
            let mut set = FieldSet::new();
            for (element, member, children) in nodes {
                set.push(Node { element, member, children });
            }
            set
        })
    })
}

proptest! {
    #[test]
    fn field_sets_round_trip(set in any_set()) {
        prop_assert_eq!(&FieldSet::from_fields(&set.to_fields()).expect("a set"), &set);
        let text = json::parse(set.to_json().as_bytes()).expect("JSON");
        prop_assert_eq!(&FieldSet::from_fields(&text).expect("a set"), &set);
    }

    #[test]
    fn set_operations_obey_set_laws(a in any_set(), b in any_set()) {
        let (union, intersection, difference) = (a.union(&b), a.intersection(&b), a.difference(&b));
        prop_assert_eq!(&union, &b.union(&a));
        prop_assert_eq!(&intersection, &b.intersection(&a));
        prop_assert_eq!(&difference.union(&intersection), &a);
        prop_assert!(difference.intersection(&b).is_empty());
        let paths = |set: &FieldSet| -> Vec<Vec<PathElement>> {
            set.paths().into_iter().map(|path| path.into_iter().cloned().collect()).collect()
        };
        for path in paths(&union) {
            prop_assert!(union.has(&path) && (a.has(&path) || b.has(&path)));
            prop_assert_eq!(intersection.has(&path), a.has(&path) && b.has(&path));
            prop_assert_eq!(difference.has(&path), a.has(&path) && !b.has(&path));
        }
        for path in paths(&a.recursive_difference(&b)) {
            let above = (1..=path.len()).any(|depth| b.has(&path[..depth]));
            prop_assert!(a.has(&path) && !above);
        }
    }
}
