//! Tests the protection of platform-owned objects and fields.

use super::*;

#[test]
fn only_platform_may_write_platform_fields() {
    let with = |patch: Value| {
        let mut object = json!({"metadata": {"name": "x", "namespace": "ns", "annotations": {}, "finalizers": []}, "spec": {
            "clusterProviderRef": {"name": "p", "profile": "q"}, "purposes": ["w"]}});
        for (pointer, value) in patch.as_object().expect("an object") {
            *object.pointer_mut(pointer).expect(pointer) = value.clone();
        }
        object
    };
    let tenant = || {
        json!({"clusterProviderRef": {"name": "p", "profile": "q"}, "purposes": ["w"],
        "tenants": [{"requestUID": "u", "namespace": "n", "name": "r", "prefix": ""}]})
    };
    let cases = [
        ("Cluster", "", with(json!({"/spec": tenant()})), false),
        ("Cluster", "", with(json!({"/metadata/annotations": {"cluster.openmcp.cloud/draining": "x"}})), false),
        ("Cluster", "", with(json!({"/metadata/annotations": {"cluster.openmcp.cloud/force-delete": "true"}})), true),
        ("Cluster", "", with(json!({"/metadata/annotations": {"mine": "x"}})), true),
        ("Cluster", "", with(json!({"/metadata/finalizers": ["cluster.openmcp.cloud/cluster"]})), false),
        ("Cluster", "", with(json!({"/metadata/finalizers": ["mine.example/hold"]})), true),
        ("Cluster", "status", with(json!({})), false),
        ("ClusterRequestGrant", "", with(json!({})), false),
    ];
    for (kind, subresource, new, expect) in cases {
        for (username, allowed) in [("alice", expect), ("allotment", true)] {
            let write = Write { username, subresource, new: new.clone(), ..Write::create(kind, json!({})) };
            let result = write.review(None);
            assert_eq!(
                !matches!(result, Err(Denial::Forbidden(_))),
                allowed,
                "{username} {kind} {subresource} {new}: {result:?}"
            );
        }
    }
    let masters = Caller { groups: vec!["system:masters".to_owned()], ..caller("root") };
    let write = Write::create("ClusterRequestGrant", json!({}));
    let repaired = review(
        &config(),
        None,
        &Request {
            operation: Operation::Create,
            group: "cluster.openmcp.cloud",
            kind: "ClusterRequestGrant",
            resource: "",
            subresource: "",
            namespace: "ns",
            name: "x",
            object: &write.new,
            old_object: &Value::Null,
            caller: &masters,
            dry_run: false,
            now: Timestamp::UNIX_EPOCH,
        },
    );
    assert!(repaired.is_ok(), "system:masters may repair");
}

#[test]
fn users_may_not_change_reserved_finalizers() {
    for (finalizer, kind, unreserved) in [
        ("cluster.openmcp.cloud/cluster", "Cluster", false),
        ("local.cluster.openmcp.cloud/plane", "Cluster", false),
        ("existing.cluster.openmcp.cloud/cluster", "Cluster", false),
        ("kind.cluster.openmcp.cloud/cluster", "Cluster", false),
        ("provider.cluster.openmcp.cloud/planes", "Cluster", false),
        ("provider.cluster.openmcp.cloud/planes", "ClusterRequest", false),
        ("access.cluster.openmcp.cloud/planes", "AccessRequest", false),
        ("planes.cluster.openmcp.cloud/anything", "Cluster", false),
        ("example.com/cluster.openmcp.cloud", "Cluster", true),
        ("notcluster.openmcp.cloud/x", "Cluster", true),
        ("cluster.openmcp.cloud.example.com/x", "Cluster", true),
        ("foregroundDeletion", "Cluster", true),
    ] {
        let with_finalizers = |list: Value| {
            json!({"metadata": {"name": "x", "namespace": "ns", "finalizers": list,
            "deletionTimestamp": "2027-01-01T00:00:00Z"}, "spec": {}})
        };
        let (without, with) =
            (with_finalizers(json!(["example.com/a"])), with_finalizers(json!(["example.com/a", finalizer])));
        for (username, new, old, allowed) in [
            ("alice", &without, &with, unreserved),
            ("alice", &with, &without, unreserved),
            ("alice", &with, &with, true),
            ("allotment", &without, &with, true),
        ] {
            let write = Write { username, new: new.clone(), old: old.clone(), ..Write::create(kind, json!({})) };
            match write.review(None) {
                Ok(_) => assert!(allowed, "{username} {kind} {finalizer}"),
                Err(Denial::Forbidden(message)) => {
                    assert!(
                        !allowed && message.contains(finalizer) && message.contains("force-delete"),
                        "{username}: {message}"
                    );
                }
                Err(other) => panic!("{username} {kind} {finalizer}: {other}"),
            }
        }
    }
}

#[test]
fn placement_fields_are_locked_once_cluster_is_used() {
    let spec = json!({"clusterProviderRef": {"name": "p", "profile": "q"}, "purposes": ["w"], "dedicated": true,
        "kubernetes": {"version": "1.30"}});
    let manual = json!({"metadata": {"name": "x", "namespace": "ns"}, "spec": spec});
    let mut managed = manual.clone();
    managed["spec"]["deletionPolicy"] = json!("WhenIdle");
    let mut occupied = manual.clone();
    occupied["spec"]["tenants"] = json!([{"requestUID": "u", "namespace": "n", "name": "r", "prefix": ""}]);
    for (field, value) in [
        ("dedicated", json!(false)),
        ("purposes", json!(["w", "v"])),
        ("purposes", json!([])),
        ("kubernetes", json!({"version": "1.31"})),
        ("clusterConfigRef", json!({"apiGroup": "a.b", "kind": "C", "name": "d"})),
        ("clusterProviderRef", json!({"name": "p", "profile": "other"})),
    ] {
        for (old, username, allowed) in [
            (&managed, "alice", false),
            (&occupied, "alice", false),
            (&occupied, "allotment", field != "clusterProviderRef"),
        ] {
            let mut new = old.clone();
            new["spec"][field] = value.clone();
            let write = Write { username, new, old: old.clone(), ..Write::create("Cluster", json!({})) };
            let rejected = write.review(None).is_err();
            assert_eq!(rejected, !allowed, "{username} changes {field} of {old}");
        }
        let mut new = manual.clone();
        new["spec"][field] = value;
        let write = Write { new, old: manual.clone(), ..Write::create("Cluster", json!({})) };
        let rejected = match write.review(None) {
            Ok(_) => None,
            Err(Denial::Invalid(errors)) => Some(errors.iter().map(ToString::to_string).collect::<Vec<_>>()),
            Err(other) => panic!("{field}: {other:?}"),
        };
        let expect = (field == "clusterProviderRef").then(|| {
            vec!["spec.clusterProviderRef: Forbidden: field is immutable; create a new Cluster instead".to_owned()]
        });
        assert_eq!(rejected, expect, "{field}");
    }
}

#[test]
fn only_platform_and_gc_may_delete_grants() {
    for (username, kind, expect) in [
        ("alice", "ClusterRequestGrant", false),
        ("allotment", "ClusterRequestGrant", true),
        ("system:serviceaccount:kube-system:generic-garbage-collector", "ClusterRequestGrant", true),
        ("system:serviceaccount:kube-system:namespace-controller", "ClusterRequestGrant", true),
        ("system:kube-controller-manager", "ClusterRequestGrant", true),
        ("system:serviceaccount:team:namespace-controller", "ClusterRequestGrant", false),
        ("alice", "ClusterRequest", true),
        ("alice", "Cluster", true),
    ] {
        let request = Request {
            operation: Operation::Delete,
            group: "cluster.openmcp.cloud",
            kind,
            resource: "",
            subresource: "",
            namespace: "ns",
            name: "x",
            object: &Value::Null,
            old_object: &json!({"metadata": {"name": "x", "namespace": "ns"}}),
            caller: &caller(username),
            dry_run: false,
            now: Timestamp::UNIX_EPOCH,
        };
        let result = review(&config(), None, &request);
        assert_eq!(result.is_ok(), expect, "{username} deletes a {kind}: {result:?}");
    }
}

#[test]
fn grant_spec_is_immutable() {
    let grant = |prefix: &str| json!({"metadata": {"name": "x"}, "spec": {"prefix": prefix}});
    let write = Write {
        username: "allotment",
        old: grant("a"),
        new: grant("b"),
        ..Write::create("ClusterRequestGrant", json!({}))
    };
    assert!(matches!(write.review(None), Err(Denial::Invalid(_))));
    let same = Write { new: grant("a"), ..write };
    assert_eq!(same.review(None), Ok(Reviewed::default()));
}

#[test]
fn gc_may_orphan_grant_but_not_change_spec() {
    let grant = |prefix: &str, owners: Value| json!({"metadata": {"name": "x", "ownerReferences": owners}, "spec": {"prefix": prefix}});
    let owned = || json!([{"kind": "ClusterRequest", "name": "x", "uid": "u"}]);
    let collector = "system:serviceaccount:kube-system:generic-garbage-collector";
    for (username, new, expect) in [
        (collector, grant("a", json!([])), true),
        (collector, grant("b", json!([])), false),
        ("alice", grant("a", json!([])), false),
    ] {
        let old = grant("a", owned());
        let write = Write { username, old, new, ..Write::create("ClusterRequestGrant", json!({})) };
        let result = write.review(None);
        assert_eq!(result.is_ok(), expect, "{username}: {result:?}");
    }
}
