//! Tests for placing requests on Clusters.

use serde_json::{Value, json};

use crate::store::{Names, Scheduler, Store, converge, landscape, provider, purpose, request};

fn status_of<'a>(store: &'a Store, namespace: &str, name: &str) -> &'a Value {
    &store.get("ClusterRequest", namespace, name).expect("the request")["status"]
}

fn converged(store: &mut Store) -> Scheduler {
    let mut scheduler = Scheduler::default();
    converge(store, &mut scheduler, &mut Names::default());
    scheduler
}

fn condition<'a>(status: &'a Value, kind: &str) -> Option<&'a Value> {
    status["conditions"].as_array()?.iter().find(|condition| condition["type"] == kind)
}

/// Returns the sample ClusterRequest from the API design proposal.
fn sample() -> Value {
    request(
        "bar",
        "foo",
        json!({"kubernetes": {"version": "1.30"}, "dedicated": false,
        "purposes": ["platform", "onboarding"], "traits": [{"trait": "foo/bar/baz", "optional": true, "negated": false}],
        "prefix": "foo-"}),
    )
}

#[test]
fn grants_sample_request_with_its_prefix() {
    let mut store = landscape();
    store.put(sample());
    let mut scheduler = converged(&mut store);
    let grant = store.get("ClusterRequestGrant", "bar", "foo").expect("granted");
    assert_eq!(grant["spec"]["prefix"], "foo-");
    assert_eq!(grant["spec"]["resolved"]["dedicated"], false);
    let request = store.get("ClusterRequest", "bar", "foo").expect("exists");
    assert_eq!(grant["metadata"]["ownerReferences"][0]["uid"], request["metadata"]["uid"]);
    assert_eq!(grant["spec"]["requestUID"], request["metadata"]["uid"]);
    assert_eq!(grant["status"]["phase"], "Bound");
    assert_eq!(grant["status"]["request"]["spec"]["purposes"], json!(["platform", "onboarding"]));

    let clusters: Vec<_> = store.all("Cluster").collect();
    assert_eq!(clusters.len(), 1);
    let (key, cluster) = clusters[0];
    assert_eq!(key.namespace, "allot-clusters");
    assert_eq!(cluster["spec"]["purposes"], json!(["platform", "onboarding"]));
    assert_eq!(cluster["spec"]["kubernetes"]["version"], "1.30.4");
    assert_eq!(cluster["spec"]["dedicated"], false);
    assert_eq!(cluster["spec"]["clusterProviderRef"], json!({"name": "local", "profile": "local"}));

    let status = status_of(&store, "bar", "foo");
    assert_eq!((&status["status"], &status["reason"]), (&json!("Granted"), &json!("Success")));
    assert_eq!(status["message"], json!(format!("bound to {key}, being created")));
    assert_eq!(condition(status, "Ready").expect("Ready")["reason"], "ClusterCreating");
    assert_eq!(condition(status, "PrefixHonored").expect("PrefixHonored")["status"], "True");

    store.provision();
    converge(&mut store, &mut scheduler, &mut Names::default());
    let status = status_of(&store, "bar", "foo");
    assert_eq!(status["message"], "Cluster is ready");
    assert_eq!(condition(status, "Ready").expect("Ready")["reason"], "ClusterReady");
    assert_eq!(converge(&mut store, &mut scheduler, &mut Names::default()), 0, "reconciling again must not write");
}

#[test]
fn shared_requests_fill_existing_clusters() {
    let mut store = landscape();
    store.put(purpose("workload", json!({"dedicated": false, "maxTenants": 2})));
    for index in 0..5 {
        store.put(request("team", &format!("r{index}"), json!({"purposes": ["workload"]})));
    }
    converged(&mut store);
    let mut tenants: Vec<usize> = store
        .all("Cluster")
        .map(|(_, cluster)| cluster["spec"]["tenants"].as_array().expect("tenants").len())
        .collect();
    tenants.sort_unstable();
    assert_eq!(tenants, [1, 2, 2]);
}

#[test]
fn dedicated_request_gets_own_cluster_without_prefix() {
    let mut store = landscape();
    for name in ["a", "b"] {
        store.put(request("team", name, json!({"purposes": ["mcp"], "prefix": "mine-"})));
    }
    converged(&mut store);
    assert_eq!(store.all("Cluster").count(), 2);
    for (key, cluster) in store.all("Cluster") {
        assert_eq!(key.namespace, "team");
        assert_eq!(cluster["spec"]["tenants"][0]["prefix"], "");
    }
    let status = status_of(&store, "team", "a");
    assert_eq!(condition(status, "PrefixHonored").expect("proposed")["reason"], "Dedicated");
}

#[track_caller]
fn assert_refused(store: &mut Store, spec: Value, expect: (&str, &str), message: &str) {
    store.put(request("team", "r", spec));
    converged(store);
    let status = status_of(store, "team", "r");
    assert_eq!((status["status"].as_str(), status["reason"].as_str()), (Some(expect.0), Some(expect.1)), "{status}");
    assert!(status["message"].as_str().expect("a message").contains(message), "{status}");
    assert_eq!(store.all("ClusterRequestGrant").count(), 0);
}

#[test]
fn denial_names_the_cause() {
    assert_refused(&mut landscape(), json!({"purposes": ["nope"]}), ("Denied", "UnknownPurpose"), "\"nope\"");
    assert_refused(
        &mut landscape(),
        json!({"purposes": ["workload"], "traits": [{"trait": "kubernetes.io/apis/compute"}]}),
        ("Denied", "NoProfileWithTrait"),
        "kubernetes.io/apis/compute",
    );
    assert_refused(
        &mut landscape(),
        json!({"purposes": ["workload"], "kubernetes": {"version": "1.3"}}),
        ("Denied", "VersionNotOffered"),
        "\"1.3\"",
    );
    let mut store = landscape();
    store.put(purpose("workload", json!({"allowedNamespaces": {"matchLabels": {"a": "b"}}})));
    assert_refused(&mut store, json!({"purposes": ["workload"]}), ("Denied", "NamespaceNotAllowed"), "\"team\"");
    let mut store = landscape();
    store.edit("ClusterProvider", "", "local", &json!({"status": {"ready": false}}));
    assert_refused(&mut store, json!({"purposes": ["workload"]}), ("Denied", "NoReadyProvider"), "ready");
    let mut store = landscape();
    store.put(provider(
        "local",
        json!([{"name": "local", "supportedVersions": [{"version": "1.19.9", "deprecated": true}]}]),
    ));
    assert_refused(&mut store, json!({"purposes": ["workload"]}), ("Denied", "OnlyDeprecatedVersions"), "deprecated");
}

#[test]
fn denial_lists_alternatives() {
    let findings = |store: &Store| status_of(store, "team", "r")["findings"].clone();
    let mut store = landscape();
    assert_refused(
        &mut store,
        json!({"purposes": ["nope", "workload", "nada"]}),
        ("Denied", "UnknownPurpose"),
        "unknown Purpose \"nope\", \"nada\"; use one of the available Purposes: \"mcp\", \"onboarding\", \"platform\", \"workload\"",
    );
    let unknown = |name: &str| json!({"reason": "UnknownPurpose", "detail": name});
    assert_eq!(findings(&store), json!([unknown("nada"), unknown("nope")]));

    let mut store = landscape();
    store.put(purpose("workload", json!({"allowedNamespaces": {"matchLabels": {"a": "b"}}})));
    assert_refused(&mut store, json!({"purposes": ["workload"]}), ("Denied", "NamespaceNotAllowed"), "\"workload\"");
    assert_eq!(findings(&store), json!([{"reason": "NamespaceNotAllowed", "detail": "workload"}]));

    let mut store = landscape();
    let version = |text: &str, deprecated: bool| json!({"version": text, "deprecated": deprecated});
    let versions = json!([version("1.9.0", false), version("1.31.0", true), version("1.30.2", false)]);
    store.put(provider("local", json!([{"name": "local", "supportedVersions": versions}])));
    assert_refused(
        &mut store,
        json!({"purposes": ["workload"], "kubernetes": {"version": "1.99"}}),
        ("Denied", "VersionNotOffered"),
        "offers version \"1.99\"; use one of the available versions: 1.30.2, 1.9.0",
    );
}

#[test]
fn waits_for_the_purpose_namespace() {
    let mut store = landscape();
    store.put(purpose("workload", json!({"dedicated": false, "namespace": "elsewhere"})));
    store.put(request("team", "r", json!({"purposes": ["workload"]})));
    let mut scheduler = converged(&mut store);
    let status = status_of(&store, "team", "r");
    assert_eq!((&status["status"], &status["reason"]), (&json!("Pending"), &json!("Scheduling")));
    assert!(status["message"].as_str().expect("a message").contains("\"elsewhere\""), "{status}");
    assert_eq!(store.all("Cluster").count(), 0);
    store.put(json!({"kind": "Namespace", "metadata": {"name": "elsewhere"}}));
    converge(&mut store, &mut scheduler, &mut Names(1000));
    assert_eq!(status_of(&store, "team", "r")["status"], "Granted");
    assert!(store.all("Cluster").all(|(key, _)| key.namespace == "elsewhere"));
}

#[test]
fn formerly_dedicated_cluster_is_never_shared() {
    let mut store = landscape();
    store.put(request("team", "own", json!({"purposes": ["mcp"]})));
    let mut scheduler = converged(&mut store);
    let dedicated = store.all("Cluster").next().expect("a Cluster").0.clone();
    let opened = json!({"spec": {"dedicated": false, "purposes": ["workload"]}});
    store.edit("Cluster", &dedicated.namespace, &dedicated.name, &opened);
    store.put(request("other", "shared", json!({"purposes": ["workload"]})));
    converge(&mut store, &mut scheduler, &mut Names(1000));
    assert_eq!(status_of(&store, "other", "shared")["status"], "Granted");
    let tenants =
        store.get("Cluster", &dedicated.namespace, &dedicated.name).expect("exists")["spec"]["tenants"].clone();
    assert_eq!(tenants.as_array().expect("tenants").len(), 1, "{tenants}");
}

#[test]
fn denial_lists_findings_until_granted() {
    let mut store = landscape();
    store.put(request(
        "team",
        "r",
        json!({"purposes": ["workload"],
        "traits": [{"or": [{"trait": "x"}, {"trait": "y", "negated": true}]}, {"trait": "z", "negated": false}]}),
    ));
    let mut scheduler = converged(&mut store);
    let findings = status_of(&store, "team", "r")["findings"].clone();
    assert_eq!(
        findings,
        json!([{"provider": "local", "profile": "local", "reason": "NoProfileWithTrait", "detail": "z"}])
    );
    store.put(provider(
        "other",
        json!([{"name": "p", "supportedVersions": [{"version": "1.36.0"}],
        "supportedTraits": [{"name": "z"}]}]),
    ));
    converge(&mut store, &mut scheduler, &mut Names(1000));
    assert_eq!(status_of(&store, "team", "r")["status"], "Granted");
    assert!(status_of(&store, "team", "r").get("findings").is_none(), "findings are cleared");
}

#[test]
fn waits_while_purpose_is_at_max_clusters() {
    let mut store = landscape();
    store.put(purpose("one", json!({"dedicated": true, "maxClusters": 1})));
    store.put(request("team", "a", json!({"purposes": ["one"]})));
    let mut scheduler = converged(&mut store);
    store.put(request("team", "b", json!({"purposes": ["one"]})));
    let mut names = Names(1000);
    converge(&mut store, &mut scheduler, &mut names);
    let status = status_of(&store, "team", "b");
    assert_eq!((&status["status"], &status["reason"]), (&json!("Pending"), &json!("MaxClustersReached")));
    store.edit("Purpose", "", "one", &json!({"spec": {"maxClusters": 2}}));
    converge(&mut store, &mut scheduler, &mut names);
    assert_eq!(status_of(&store, "team", "b")["status"], "Granted");
}

#[test]
fn respects_profile_max_clusters() {
    let limited_profile = |name: &str, max_clusters: Value| {
        json!({"name": name, "supportedVersions": [{"version": "1.36.3"}], "maxClusters": max_clusters,
            "supportedTraits": [{"trait": "x"}]})
    };
    let mut store = landscape();
    store.put(provider("existing", json!([limited_profile("one", json!(1)), limited_profile("none", json!(0))])));
    store.put(purpose("own", json!({"dedicated": true, "traits": [{"trait": "x"}]})));
    for name in ["a", "b"] {
        store.put(request("team", name, json!({"purposes": ["own"]})));
    }
    let mut scheduler = converged(&mut store);
    assert_eq!(status_of(&store, "team", "a")["status"], "Granted");
    let status = status_of(&store, "team", "b");
    assert_eq!((&status["status"], &status["reason"]), (&json!("Pending"), &json!("MaxClustersReached")), "{status}");
    let finding = |profile: &str| {
        json!({"provider": "existing", "profile": profile, "reason": "MaxClustersReached",
        "detail": format!("existing/{profile}")})
    };
    let findings = status["findings"].as_array().expect("findings");
    assert!(findings.contains(&finding("one")) && findings.contains(&finding("none")), "{findings:?}");
    assert_eq!(store.all("Cluster").count(), 1);
    // A request that fails for more than capacity is denied instead of waiting.
    store.put(request("team", "old", json!({"purposes": ["own"], "kubernetes": {"version": "1.20"}})));
    store.put(provider("existing", json!([limited_profile("one", json!(1)), limited_profile("many", Value::Null)])));
    converge(&mut store, &mut scheduler, &mut Names(1000));
    assert_eq!(status_of(&store, "team", "old")["reason"], "VersionNotOffered");
    assert_eq!(status_of(&store, "team", "b")["status"], "Granted", "a new profile has capacity");
}

#[test]
fn replaces_taken_and_quarantined_prefixes() {
    let mut store = landscape();
    for name in ["a", "b"] {
        store.put(request("team", name, json!({"purposes": ["workload"], "prefix": "foo-"})));
    }
    let mut scheduler = converged(&mut store);
    let prefix = |store: &Store, name: &str| {
        let grant = store.get("ClusterRequestGrant", "team", name).expect("granted");
        grant["spec"]["prefix"].as_str().expect("a prefix").to_owned()
    };
    let (a, b) = (prefix(&store, "a"), prefix(&store, "b"));
    assert_eq!(a, "foo-");
    assert!(b != "foo-" && b.len() == 11, "{b}");
    let reason = |store: &Store, name: &str| {
        condition(status_of(store, "team", name), "PrefixHonored").expect("proposed")["reason"].clone()
    };
    assert_eq!(reason(&store, "b"), "Taken");
    store.delete(&("ClusterRequest".into(), allotment_core::write::ObjectKey::new("team", "a")));
    let mut names = Names(1000);
    converge(&mut store, &mut scheduler, &mut names);
    assert!(store.get("ClusterRequest", "team", "a").is_none(), "deletion ends");
    store.put(request("team", "c", json!({"purposes": ["workload"], "prefix": "foo-"})));
    converge(&mut store, &mut scheduler, &mut names);
    assert_ne!(prefix(&store, "c"), "foo-");
    assert_eq!(reason(&store, "c"), "Quarantined");
}

#[test]
fn ranks_by_optional_traits_then_profile_preference() {
    let profile = |name: &str, traits: Value| json!({"name": name, "supportedVersions": [{"version": "1.36.0"}], "supportedTraits": traits});
    let profiles = json!([
        profile("a", json!([])),
        profile("b", json!([{"trait": "x"}])),
        profile("c", json!([{"trait": "x"}])),
        profile("d", json!([{"trait": "y"}]))
    ]);
    for (traits, preferred, expect) in [
        (json!([]), json!([]), "a"),
        (json!([{"trait": "x", "optional": true}]), json!([]), "b"),
        (json!([{"trait": "x", "optional": true}]), json!(["p/c"]), "c"),
        (json!([{"trait": "x", "optional": true}, {"trait": "y", "optional": true, "weight": 5}]), json!(["c"]), "d"),
        (json!([{"trait": "x", "optional": true, "negated": true}]), json!(["d", "b"]), "d"),
        (json!([{"trait": "x"}]), json!(["a"]), "b"),
    ] {
        let mut store = Store::new();
        store.put(provider("p", profiles.clone()));
        store.put(purpose("x", json!({"profiles": preferred})));
        store.put(request("team", "r", json!({"purposes": ["x"], "traits": traits})));
        converged(&mut store);
        let (_, cluster) = store.all("Cluster").next().expect("a Cluster");
        assert_eq!(cluster["spec"]["clusterProviderRef"]["profile"], expect, "{traits} {preferred}");
    }
}

#[test]
fn reports_overridden_traits() {
    let mut store = landscape();
    store.put(purpose("nodes", json!({"traits": [{"trait": "kubernetes.io/apis/compute"}]})));
    store.put(request(
        "team",
        "r",
        json!({"purposes": ["nodes"],
        "traits": [{"trait": "kubernetes.io/apis/compute", "negated": true}]}),
    ));
    converged(&mut store);
    let overridden = condition(status_of(&store, "team", "r"), "TraitsOverridden").expect("the condition");
    assert_eq!(overridden["message"], "kubernetes.io/apis/compute: purpose nodes requires it");
}

#[test]
fn pack_fills_and_balanced_spreads() {
    for (strategy, expect) in [("Pack", vec![1, 4]), ("Balanced", vec![2, 3])] {
        let mut store = landscape();
        store.put(purpose("w", json!({"strategy": strategy, "maxTenants": 1})));
        store.put(request("team", "r0", json!({"purposes": ["w"]})));
        store.put(request("team", "r1", json!({"purposes": ["w"]})));
        let mut scheduler = converged(&mut store);
        store.edit("Purpose", "", "w", &json!({"spec": {"maxTenants": 9}}));
        let mut names = Names(1000);
        for index in 2..5 {
            store.put(request("team", &format!("r{index}"), json!({"purposes": ["w"]})));
            converge(&mut store, &mut scheduler, &mut names);
        }
        let mut tenants: Vec<usize> = store
            .all("Cluster")
            .map(|(_, cluster)| cluster["spec"]["tenants"].as_array().expect("list").len())
            .collect();
        tenants.sort_unstable();
        assert_eq!(tenants, expect, "{strategy}");
    }
}

#[test]
fn queue_orders_by_priority_with_aging() {
    let mut store = landscape();
    let mut scheduler = Scheduler::default();
    store.put(request("team", "old", json!({"purposes": ["workload"]})));
    store.now += 90;
    store.put(request("team", "urgent", json!({"purposes": ["workload"], "priority": 2})));
    store.put(request("team", "eager", json!({"purposes": ["workload"], "priority": 1})));
    scheduler.observe(&store, usize::MAX);
    let queue: Vec<String> = scheduler.index.take_dirty().requests.into_iter().map(|key| key.name).collect();
    assert_eq!(queue, ["urgent", "old", "eager"]);
}

#[test]
fn dedicated_finding_explains_the_mismatch() {
    for (existing, requested, detail) in [
        (false, true, "the request needs a dedicated cluster"),
        (true, false, "the request needs a shared cluster"),
        (true, true, "the cluster is dedicated to another request"),
    ] {
        let mut store = landscape();
        store.put(request("team", "first", json!({"purposes": ["platform"], "dedicated": existing})));
        converged(&mut store);
        store.put(request("team", "second", json!({"purposes": ["platform"], "dedicated": requested})));
        converged(&mut store);
        let findings = status_of(&store, "team", "second")["findings"].as_array().expect("findings");
        let finding = findings.iter().find(|finding| finding["reason"] == "Dedicated").expect("a Dedicated finding");
        assert_eq!(finding["detail"], detail);
    }
}
