//! Tests mutation, validation and warnings in the requests area.

mod ownership;

use std::sync::Arc;

use allotment_admission::{Caller, Config, Denial, Operation, Request, Reviewed, review};
use allotment_api::requests::Purpose;
use allotment_core::requests::{Object, RequestIndex};
use allotment_core::write::ObjectKey;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

fn config() -> Config {
    Config { platform_users: ["allotment".to_owned()].into() }
}

fn caller(name: &str) -> Caller {
    Caller { username: name.to_owned(), uid: "u1".to_owned(), groups: vec!["team".to_owned()] }
}

struct Write<'a> {
    username: &'a str,
    kind: &'a str,
    subresource: &'a str,
    new: Value,
    old: Value,
    dry_run: bool,
}

impl<'a> Write<'a> {
    fn create(kind: &'a str, spec: Value) -> Self {
        let new = json!({"metadata": {"name": "x", "namespace": "ns"}, "spec": spec});
        Write { username: "alice", kind, subresource: "", new, old: Value::Null, dry_run: false }
    }

    fn review(&self, snapshot: Option<&RequestIndex>) -> Result<Reviewed, Denial> {
        let operation = if self.old.is_null() { Operation::Create } else { Operation::Update };
        review(
            &config(),
            snapshot,
            &Request {
                operation,
                group: "cluster.openmcp.cloud",
                kind: self.kind,
                resource: "",
                subresource: self.subresource,
                namespace: "ns",
                name: "x",
                object: &self.new,
                old_object: &self.old,
                caller: &caller(self.username),
                dry_run: self.dry_run,
                now: Timestamp::UNIX_EPOCH,
            },
        )
    }
}

#[track_caller]
fn invalid(kind: &str, spec: Value, expect: &[&str]) {
    match Write::create(kind, spec.clone()).review(None) {
        Err(Denial::Invalid(errors)) => {
            let texts: Vec<String> = errors.iter().map(ToString::to_string).collect();
            assert_eq!(texts, expect, "{spec}");
        }
        other => panic!("{spec}: {other:?}"),
    }
}

fn snapshot() -> RequestIndex {
    let mut snapshot = RequestIndex::new();
    let provider = json!({"metadata": {"name": "p"}, "spec": {"package": "builtin:p"}, "status": {"ready": true,
        "profiles": [{"name": "q", "supportedVersions": [{"version": "1.30.1", "deprecated": true}, {"version": "1.31.0"}],
            "supportedTraits": [{"trait": "a"}]}]}});
    snapshot.apply(Object::Provider(Arc::new(
        serde_json::from_value(with_type(provider, "ClusterProvider")).expect("decodes"),
    )));
    let purpose = json!({"metadata": {"name": "w"}, "spec": {"traits": [{"trait": "a", "optional": true}]}});
    snapshot.apply(Object::Purpose(Arc::new(serde_json::from_value(with_type(purpose, "Purpose")).expect("decodes"))));
    let same = json!({"metadata": {"name": "e"}, "spec": {"traits": ["a", "b"]}});
    snapshot.apply(Object::Equivalence(Arc::new(
        serde_json::from_value(with_type(same, "TraitEquivalence")).expect("decodes"),
    )));
    snapshot
}

fn with_type(mut object: Value, kind: &str) -> Value {
    object["apiVersion"] = json!("cluster.openmcp.cloud/v1alpha1");
    object["kind"] = json!(kind);
    object
}

#[test]
fn errors_name_field_and_reason() {
    let request = |more: Value| {
        let mut spec = json!({"purposes": ["w"]});
        for (key, value) in more.as_object().expect("fields") {
            spec[key] = value.clone();
        }
        spec
    };
    invalid("ClusterRequest", json!({"purposes": []}), &["spec.purposes: Required value: at least one"]);
    invalid("ClusterRequest", json!({"purposes": ["a", "a"]}), &["spec.purposes[1]: Duplicate value: \"a\""]);
    let prefix = "must be a lowercase letter, then at most 18 lowercase letters and digits, then one hyphen";
    for (bad, valid) in [("foo", "foo-"), ("Foo-", "foo-"), ("fo-o-", "foo-"), ("-", "abc-"), ("0ab-", "abc-")] {
        invalid(
            "ClusterRequest",
            request(json!({"prefix": bad})),
            &[&format!("spec.prefix: Invalid value: \"{bad}\": {prefix}, such as {valid:?}")],
        );
    }
    let version = "must be up to three numbers separated by dots, such as 1, 1.30 or 1.30.2";
    for bad in ["1.30.x", "latest", "1.2.3.4"] {
        invalid(
            "ClusterRequest",
            request(json!({"kubernetes": {"version": bad}})),
            &[&format!("spec.kubernetes.version: Invalid value: \"{bad}\": {version}")],
        );
    }
    let a = || json!({"trait": "a"});
    for (entries, expect) in [
        (json!([{"xor": [a(), a()]}]), "spec.traits[0].xor: Forbidden: can never hold"),
        (json!([{"and": [a(), {"not": a()}]}]), "spec.traits[0].and: Forbidden: can never hold"),
        (json!([{"or": [a(), {"trait": "a", "negated": true}]}]), "spec.traits[0].or: Forbidden: always holds"),
        (json!([a(), {"name": "a"}]), "spec.traits[1].trait: Duplicate value: \"a\""),
        (json!([{"or": []}]), "spec.traits[0].or: Required value: at least one entry"),
        (
            json!([{"trait": "a", "or": [a()]}]),
            "spec.traits[0]: Required value: exactly one of trait, or, and, xor, not",
        ),
        (json!([{}]), "spec.traits[0]: Required value: exactly one of trait, or, and, xor, not"),
        (
            json!([{"trait": "a", "weight": 101}]),
            "spec.traits[0].weight: Invalid value: 101: must be between 1 and 100, inclusive",
        ),
        (
            json!([{"or": [a()], "negated": true}]),
            "spec.traits[0].negated: Forbidden: only a trait may be negated; use not",
        ),
    ] {
        invalid("ClusterRequest", request(json!({"traits": entries})), &[expect]);
    }
    let deep = (0..9).fold(a(), |inner, _| json!({"not": inner}));
    invalid(
        "ClusterRequest",
        request(json!({"traits": [deep]})),
        &["spec.traits[0]: Invalid value: expression: nested 9 deep, at most 6"],
    );
    let wide: Vec<Value> = (0..40).map(|index| json!({"trait": format!("t{index}")})).collect();
    invalid(
        "ClusterRequest",
        request(json!({"traits": [{"or": wide}]})),
        &["spec.traits[0]: Invalid value: expression: 40 leaves, at most 32"],
    );
    invalid(
        "Purpose",
        json!({"traits": [{"or": [a()]}]}),
        &["spec.traits[0]: Forbidden: or, and, xor and not are only allowed in ClusterRequests"],
    );
    invalid(
        "Purpose",
        json!({"idleGrace": "5"}),
        &["spec.idleGrace: Invalid value: \"5\": time: missing unit in duration \"5\""],
    );
    invalid(
        "AccessRequest",
        json!({"permissions": []}),
        &["spec: Required value: exactly one of clusterRef and requestRef"],
    );
    invalid(
        "AccessRequest",
        json!({"clusterRef": {"name": "c"}, "requestRef": {"name": "r"}}),
        &["spec.requestRef: Forbidden: may not be set together with clusterRef"],
    );
    invalid(
        "AccessRequest",
        json!({"clusterRef": {"name": "c"}, "ttl": "0s"}),
        &["spec.ttl: Invalid value: \"0s\": must be greater than 0"],
    );
    invalid(
        "AccessRequest",
        json!({"clusterRef": {"name": "c"}, "permissions": [{"rules": [{"verbs": []}]}]}),
        &[
            "spec.permissions[0].rules[0].verbs: Required value: verbs must contain at least one value",
            "spec.permissions[0].rules[0].apiGroups: Required value: resource rules must supply at least one api group",
            "spec.permissions[0].rules[0].resources: Required value: resource rules must supply at least one resource",
        ],
    );
}

#[test]
fn rejects_incomplete_permission_rules() {
    let at = |field: &str, rest: &str| format!("spec.permissionCeiling[0].{field}: {rest}");
    for (rule, expect) in [
        (
            json!({"verbs": ["get"]}),
            vec![
                at("apiGroups", "Required value: resource rules must supply at least one api group"),
                at("resources", "Required value: resource rules must supply at least one resource"),
            ],
        ),
        (
            json!({"verbs": ["get"], "nonResourceURLs": ["/x"], "scope": "PrefixedNamespaces"}),
            vec![at("nonResourceURLs", "Forbidden: namespaced rules cannot apply to non-resource URLs")],
        ),
        (
            json!({"verbs": ["get"], "nonResourceURLs": ["/x"], "resources": ["pods"]}),
            vec![at(
                "nonResourceURLs",
                "Forbidden: rules cannot apply to both regular resources and non-resource URLs",
            )],
        ),
    ] {
        let expect: Vec<&str> = expect.iter().map(String::as_str).collect();
        invalid("Purpose", json!({"permissionCeiling": [rule]}), &expect);
    }
    let empty = "spec.permissions[0].rules: Required value: at least one rule";
    for permission in [json!({}), json!({"namespace": "a"}), json!({"rules": []})] {
        invalid("AccessRequest", json!({"clusterRef": {"name": "c"}, "permissions": [permission]}), &[empty]);
        invalid("AccessPolicy", json!({"from": [{"namespace": "a"}], "permissions": [permission]}), &[empty]);
    }
}

#[test]
fn validates_types_in_trait_expressions() {
    for (entry, expect) in [
        (json!("a"), "spec.traits[0]: Invalid value: string: must be an object"),
        (json!(["a"]), "spec.traits[0]: Invalid value: array: must be an object"),
        (json!({"or": {"trait": "a"}}), "spec.traits[0].or: Invalid value: object: must be a list of entries"),
        (json!({"or": [["a", "b"]]}), "spec.traits[0].or[0]: Invalid value: array: must be an object"),
        (json!({"or": [null]}), "spec.traits[0].or[0]: Invalid value: null: must be an object"),
        (json!({"not": {"trait": 5}}), "spec.traits[0].not.trait: Invalid value: number: must be a string"),
        (
            json!({"and": [{"trait": "a", "optional": "yes"}]}),
            "spec.traits[0].and[0].optional: Invalid value: string: must be true or false",
        ),
        (
            json!({"trait": "a", "weight": 1.5}),
            "spec.traits[0].weight: Invalid value: number: must be a number from 1 to 100",
        ),
        (json!({"or": [{"trait": "a", "optionl": true}]}), "spec.traits[0].or[0].optionl: Forbidden: unknown field"),
        (
            json!({"or": [{"trait": " a"}, {"trait": "b"}]}),
            "spec.traits[0].or[0].trait: Invalid value: \" a\": must not begin or end with white space, nor contain \
             control characters",
        ),
    ] {
        invalid("ClusterRequest", json!({"purposes": ["w"], "traits": [entry]}), &[expect]);
    }
}

#[test]
fn rejects_invalid_names_in_references() {
    for (kind, spec, field) in [
        ("ClusterRequest", json!({"purposes": ["Mcp"]}), "spec.purposes[0]"),
        (
            "Cluster",
            json!({"clusterProviderRef": {"name": "a/b", "profile": "q"}, "kubernetes": {}, "purposes": []}),
            "spec.clusterProviderRef.name",
        ),
        ("AccessRequest", json!({"requestRef": {"name": "a b"}}), "spec.requestRef.name"),
        ("AccessPolicy", json!({"names": ["A"]}), "spec.names[0]"),
        ("ClusterProvider", json!({"package": "a b"}), "spec.package"),
        (
            "ClusterProvider",
            json!({"package": "x", "packagePullSecret": [{"name": "X"}]}),
            "spec.packagePullSecret[0].name",
        ),
        ("Purpose", json!({"profiles": ["a/b/c"]}), "spec.profiles[0]"),
        ("TraitEquivalence", json!({"traits": ["a", "\u{7}"]}), "spec.traits[1]"),
    ] {
        match Write::create(kind, spec.clone()).review(None) {
            Err(Denial::Invalid(errors)) => {
                assert!(errors.iter().all(|error| error.to_string().starts_with(field)), "{spec}: {errors:?}");
            }
            other => panic!("{spec}: {other:?}"),
        }
    }
}

#[test]
fn validates_namespace_selectors() {
    for (requirement, field) in [
        (json!({"key": "a", "operator": "Is", "values": ["b"]}), "operator"),
        (json!({"key": "a", "operator": "In"}), "values"),
        (json!({"key": "a", "operator": "Exists", "values": ["b"]}), "values"),
        (json!({"key": "", "operator": "Exists"}), "key"),
        (json!({"key": "a", "operator": "NotIn", "values": ["b c"]}), "values[0]"),
    ] {
        let selector = json!({"matchExpressions": [requirement]});
        let policy = json!({"from": [{"namespaceSelector": selector}]});
        for (kind, spec, at) in [
            ("Purpose", json!({"allowedNamespaces": selector}), "spec.allowedNamespaces"),
            ("AccessPolicy", policy, "spec.from[0].namespaceSelector"),
        ] {
            match Write::create(kind, spec.clone()).review(None) {
                Err(Denial::Invalid(errors)) => {
                    let expect = format!("{at}.matchExpressions[0].{field}: ");
                    assert!(errors.iter().all(|error| error.to_string().starts_with(&expect)), "{spec}: {errors:?}");
                }
                other => panic!("{spec}: {other:?}"),
            }
        }
    }
}

#[test]
fn deletion_timestamp_on_create_does_not_bypass_admission() {
    let mut write = Write::create("AccessRequest", json!({"clusterRef": {"name": "c"}, "ttl": "x"}));
    write.new["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    assert!(matches!(write.review(None), Err(Denial::Invalid(_))));
    write.new["spec"] = json!({"clusterRef": {"name": "c"}, "requestedBy": {"username": "mallory"}});
    let stored = write.review(None).expect("admitted").object.expect("mutated");
    assert_eq!(stored["spec"]["requestedBy"]["username"], "alice");
}

#[test]
fn requested_by_is_set_on_create_and_immutable() {
    let spec = json!({"clusterRef": {"name": "c"}, "requestedBy": {"username": "root"}});
    let created = Write::create("AccessRequest", spec).review(None).expect("admitted").object.expect("mutated");
    let creator = json!({"username": "alice", "uid": "u1", "groups": ["team"]});
    assert_eq!(created["spec"]["requestedBy"], creator);
    let mut again = created.clone();
    again["spec"].as_object_mut().expect("a spec").remove("requestedBy");
    again["spec"]["ttl"] = json!("1h");
    let update =
        |new: Value| Write { new, old: created.clone(), username: "bob", ..Write::create("AccessRequest", json!({})) };
    let kept = update(again).review(None).expect("absence is no change").object.expect("restored");
    assert_eq!(kept["spec"]["requestedBy"], creator);
    let mut forged = created.clone();
    forged["spec"]["requestedBy"]["username"] = json!("bob");
    assert!(matches!(update(forged).review(None), Err(Denial::Invalid(_))));
}

#[test]
fn access_named_after_a_person_is_marked_as_shared_unless_its_author_decides() {
    let mark = "allotment.dev/shared-file";
    for (name, sent, expected) in
        [("dev.bob", None, Some("true")), ("dev.ci", Some("false"), Some("false")), ("dev-ci", None, None)]
    {
        let mut write = Write::create("AccessRequest", json!({"requestRef": {"name": "dev"}}));
        write.new["metadata"]["name"] = json!(name);
        if let Some(value) = sent {
            write.new["metadata"]["annotations"][mark] = json!(value);
        }
        let stored = write.review(None).unwrap().object.unwrap();
        assert_eq!(stored["metadata"]["annotations"][mark].as_str(), expected, "{name}");
    }
}

#[test]
fn warns_about_likely_mistakes() {
    let snapshot = snapshot();
    let warnings = |write: Write<'_>| write.review(Some(&snapshot)).expect("admitted").warnings;
    let request = |spec: Value| Write::create("ClusterRequest", spec);
    for (write, expect) in [
        (
            request(json!({"purposes": ["w"], "traits": [{"trait": "zzz", "optional": true}]})),
            vec!["spec.traits[0].trait: UnknownTrait: no profile publishes \"zzz\""],
        ),
        (request(json!({"purposes": ["w"], "traits": [{"trait": "b"}]})), vec![]),
        (
            request(json!({"purposes": ["w"], "traits": [{"or": [{"trait": "a", "optional": true}]}]})),
            vec!["spec.traits[0].or[0].optional is ignored"],
        ),
        (
            request(json!({"purposes": ["w"], "traits": [{"xor": [{"trait": "a"}, {"trait": "b"}]}]})),
            vec!["spec.traits[0].xor: can never hold, because some of its traits are equivalent"],
        ),
        (
            request(json!({"purposes": ["w"], "traits": [{"trait": "a", "negated": true}]})),
            vec!["spec.traits: an optional trait is overridden: a: purpose w prefers it"],
        ),
        (
            request(json!({"purposes": ["w"], "kubernetes": {"version": "1.30.1"}})),
            vec!["spec.kubernetes.version: 1.30.1 is deprecated"],
        ),
        (Write { dry_run: true, ..request(json!({"purposes": ["w"]})) }, vec!["would create a Cluster from p/q"]),
        (
            Write { dry_run: true, ..request(json!({"purposes": ["w"], "prefix": "a-"})) },
            vec!["would create a Cluster from p/q", "spec.prefix: would not be honored: TooShort"],
        ),
        (
            Write { dry_run: true, ..request(json!({"purposes": ["no"]})) },
            vec![
                "would be Denied: UnknownPurpose",
                "why: unknown Purpose \"no\"; use one of the available Purposes: \"w\"",
                "finding: UnknownPurpose: no",
            ],
        ),
        (
            Write { dry_run: true, ..request(json!({"purposes": ["w"], "kubernetes": {"version": "1.99"}})) },
            vec![
                "would be Denied: VersionNotOffered",
                "why: no profile with the required traits offers version \"1.99\"; use one of the available versions: 1.31.0",
                "finding: p/q VersionNotOffered: 1.99",
            ],
        ),
        (
            Write::create("Purpose", json!({"dedicated": false})),
            vec![
                "spec.permissionCeiling is unset: tenants of a shared Cluster can be granted any permission they request",
            ],
        ),
        (Write::create("Purpose", json!({"dedicated": true})), vec![]),
    ] {
        let object = write.new.clone();
        assert_eq!(warnings(write), expect, "{object}");
    }
    let waiting = json!({"metadata": {"name": "x", "uid": "u"}, "spec": {"purposes": ["no"]}});
    let again = Write { old: waiting, dry_run: true, ..request(json!({"purposes": ["w"]})) };
    assert_eq!(warnings(again), ["would create a Cluster from p/q"], "dry-run update");
    let granted = json!({"metadata": {"name": "x"}, "spec": {"purposes": ["w"]}, "status": {"status": "Granted"}});
    let edit = Write { old: granted, ..request(json!({"purposes": ["w"], "priority": 3})) };
    assert_eq!(
        warnings(edit),
        ["the request is already granted: changing its spec does not affect the Grant or the Cluster"]
    );
}

#[test]
fn admits_sample_request() {
    let sample = json!({"kubernetes": {"version": "1.30"}, "dedicated": false, "purposes": ["platform", "onboarding"],
        "traits": [{"trait": "foo/bar/baz", "optional": true, "negated": false}], "prefix": "foo-"});
    assert_eq!(Write::create("ClusterRequest", sample).review(None), Ok(Reviewed::default()));
}

#[test]
fn warns_about_a_pull_secret_without_an_image() {
    for (package, count) in [("builtin:local", 1), ("./provider", 1), ("example.com/provider:v1", 0)] {
        let write = Write::create("ClusterProvider", json!({"package": package, "packagePullSecret": [{"name": "a"}]}));
        assert_eq!(write.review(None).expect(package).warnings.len(), count, "{package}");
    }
}

#[test]
fn malformed_and_reserved_api_groups_are_invalid() {
    let request = |groups: Value| json!({"purposes": ["p"], "apiGroups": groups});
    let reserved = "is reserved for Kubernetes or the platform; use a group in your own domain";
    let malformed = "must be a lowercase domain name with at least one dot, such as widgets.example.com";
    for (group, detail) in [("apps", malformed), ("*.a.io", malformed), ("cluster.openmcp.cloud", reserved)] {
        invalid(
            "ClusterRequest",
            request(json!([group])),
            &[&format!("spec.apiGroups[0]: Invalid value: {group:?}: {detail}")],
        );
    }
    invalid("ClusterRequest", request(json!(["a.io", "a.io"])), &[r#"spec.apiGroups[1]: Duplicate value: "a.io""#]);
    for (pattern, is_valid) in [("*", true), ("*.io", true), ("a.io", true), ("a*.io", false), ("node.k8s.io", false)] {
        let purpose = Write::create("Purpose", json!({"tenantAPIGroups": [{"group": pattern}]}));
        assert_eq!(purpose.review(None).is_ok(), is_valid, "{pattern}");
    }
}

#[test]
fn request_is_warned_if_its_purpose_copies_claims_without_their_data() {
    let reference = json!({"namespace": "team", "name": "golden"});
    let spec = json!({"dedicated": true, "snapshotRef": reference, "allowedNamespaces": {}});
    let purpose = json!({"metadata": {"name": "ci"}, "spec": spec});
    let purpose: Purpose = serde_json::from_value(purpose).expect("a Purpose");
    let mut state = RequestIndex::new();
    state.apply(Object::Purpose(Arc::new(purpose)));
    for (claims, expected) in [(1, true), (0, false)] {
        let content = json!({"clusterProviderRef": {"name": "virtual", "profile": "lab"}, "virtual": true,
            "version": "1.35.1", "revision": "1", "objects": 1, "secrets": 0, "bytes": 1, "claims": claims});
        let golden = json!({"metadata": {"uid": "u"}, "spec": {"clusterRequestRef": {"name": "base"}},
            "status": {"content": content}});
        let golden = Arc::new(serde_json::from_value(golden).expect("a snapshot"));
        state.set_cluster_snapshot(ObjectKey::new("team", "golden"), Some(golden));
        let write = Write::create("ClusterRequest", json!({"purposes": ["ci"]}));
        let warnings = write.review(Some(&state)).expect("the request is admitted").warnings;
        assert_eq!(warnings.iter().any(|it| it.contains("--with-volumes")), expected, "{warnings:?}");
    }
}
