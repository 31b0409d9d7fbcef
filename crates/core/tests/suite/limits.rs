//! Tests for what a Purpose allows tenants, and for what a refusal tells them.

use allotment_api::names::{MAX_REQUESTS_PER_NAMESPACE, OPERATOR_CREATED, REQUESTED_BY_TENANT};
use allotment_api::requests::{Cluster, Tenant};
use allotment_core::requests::{DELETE_RELEASED, SKIP_IDLE_GRACE};
use allotment_core::write::ObjectKey;
use serde_json::{Value, json};

use crate::store::{Names, Scheduler, Store, all_findings, converge, landscape, provider, request};

struct Fixture {
    store: Store,
    scheduler: Scheduler,
    names: Names,
}

impl Fixture {
    fn new() -> Self {
        Fixture { store: landscape(), scheduler: Scheduler::default(), names: Names::default() }
    }

    fn converge(&mut self) {
        converge(&mut self.store, &mut self.scheduler, &mut self.names);
    }

    fn create(&mut self, request: Value) {
        self.store.put(request);
        self.converge();
    }

    fn annotate(&mut self, purpose: &str, key: &str, value: &str) {
        self.store.edit("Purpose", "", purpose, &json!({"metadata": {"annotations": {key: value}}}));
        self.converge();
    }

    fn status(&self, name: &str) -> &Value {
        &self.store.get("ClusterRequest", "team", name).expect("the request")["status"]
    }

    fn is_blocked(&self, name: &str) -> bool {
        let request = self.scheduler.index.request(&ObjectKey::new("team", name)).expect("the request");
        request.status.as_ref().is_some_and(|status| status.is_blocked())
    }
}

fn from_tenant(name: &str, spec: Value) -> Value {
    let mut request = request("team", name, spec);
    request["metadata"]["annotations"] = json!({REQUESTED_BY_TENANT: "true"});
    request
}

#[test]
fn denial_lists_the_nearest_candidates_and_counts_the_rest() {
    let mut fixture = Fixture::new();
    let mut broken = provider("broken", json!([{"name": "b", "supportedVersions": [{"version": "1.36.0"}]}]));
    broken["status"]["ready"] = json!(false);
    fixture.store.put(broken);
    for (namespace, purpose) in [("other", "mcp"), ("team-b", "mcp"), ("team", "mcp"), ("other", "workload")] {
        fixture.create(request(namespace, purpose, json!({"purposes": [purpose]})));
    }
    fixture.create(request("team", "r", json!({"purposes": ["mcp"], "kubernetes": {"version": "1.12"}})));
    let nearest = json!([{"provider": "local", "profile": "local", "reason": "VersionNotOffered", "detail": "1.12"}]);
    assert_eq!((&fixture.status("r")["findings"], &fixture.status("r")["findingsOmitted"]), (&nearest, &json!(11)));
    assert_eq!(all_findings(&fixture.scheduler, &fixture.store, "team", "r").len(), 12);
}

#[test]
fn waiting_request_names_only_the_clusters_of_its_namespace() {
    let mut fixture = Fixture::new();
    fixture.store.edit("Purpose", "", "mcp", &json!({"spec": {"maxClusters": 3}}));
    for (namespace, name) in [("other", "a"), ("team-b", "b"), ("team", "c"), ("team", "r")] {
        fixture.create(request(namespace, name, json!({"purposes": ["mcp"]})));
    }
    let findings = fixture.status("r")["findings"].as_array().expect("findings");
    let namespaces = findings.iter().filter_map(|finding| finding["cluster"].as_str()?.split('/').next());
    assert_eq!(namespaces.collect::<Vec<_>>(), ["team"]);
    assert!(!fixture.is_blocked("r"), "a released Cluster makes room");
}

#[test]
fn refusal_names_the_mismatch_with_the_only_cluster() {
    for (spec, cause) in [
        (json!({"purposes": ["platform", "onboarding"]}), "does not serve Purpose \"onboarding\";"),
        (json!({"purposes": ["platform"], "kubernetes": {"version": "1.30"}}), "runs version 1.36.3 instead of 1.30;"),
        (json!({"purposes": ["platform"], "dedicated": true}), "is shared;"),
    ] {
        let mut fixture = Fixture::new();
        fixture.create(request("other", "first", json!({"purposes": ["platform"]})));
        fixture.create(request("team", "r", spec));
        let status = fixture.status("r");
        assert!(status["message"].as_str().is_some_and(|it| it.contains(&format!("only Cluster {cause}"))), "{status}");
        assert!(fixture.is_blocked("r") && !status.to_string().contains("allot-clusters"), "{status}");
    }
    let mut fixture = Fixture::new();
    fixture.store.edit("Purpose", "", "platform", &json!({"spec": {"maxTenants": 1}}));
    for name in ["first", "r"] {
        fixture.create(request("team", name, json!({"purposes": ["platform"]})));
    }
    assert!(fixture.status("r")["reason"] == "MaxClustersReached" && !fixture.is_blocked("r"), "it waits for capacity");
}

#[test]
fn tenants_join_the_cluster_that_only_operators_create() {
    let mut fixture = Fixture::new();
    for purpose in ["platform", "onboarding"] {
        fixture.annotate(purpose, OPERATOR_CREATED, "true");
    }
    for (name, purposes) in
        [("r", json!(["platform"])), ("mixed", json!(["workload", "platform"])), ("o", json!(["onboarding"]))]
    {
        fixture.create(from_tenant(name, json!({"purposes": purposes})));
        assert!(fixture.is_blocked(name), "{}", fixture.status(name));
    }
    assert_eq!(fixture.store.all("Cluster").count(), 0);
    fixture.create(request("team", "operator", json!({"purposes": ["platform"]})));
    fixture.annotate("onboarding", OPERATOR_CREATED, "false");
    let verdicts = ["r", "mixed", "o"].map(|name| fixture.status(name)["status"].clone());
    assert_eq!(verdicts, ["Granted", "Pending", "Granted"]);
}

#[test]
fn usage_counts_edited_requests_and_released_clusters() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.scheduler.index.namespace_usage("team", "mcp"), None);
    fixture.annotate("mcp", MAX_REQUESTS_PER_NAMESPACE, "3");
    for (namespace, name) in [("team", "kept"), ("team", "edited"), ("team", "deleted"), ("team-b", "other")] {
        fixture.create(request(namespace, name, json!({"purposes": ["mcp"]})));
    }
    fixture.store.edit("ClusterRequest", "team", "edited", &json!({"spec": {"purposes": ["workload"]}}));
    fixture.store.delete(&("ClusterRequest".to_owned(), ObjectKey::new("team", "deleted")));
    fixture.converge();
    let usage = fixture.scheduler.index.namespace_usage("team", "mcp").expect("a limit");
    assert_eq!((usage.limit, usage.idle_clusters), (3, 1));
    assert_eq!(Vec::from_iter(usage.requests), ["edited", "kept"]);
}

#[test]
fn annotated_request_deletes_only_what_its_namespace_has_released() {
    let mut fixture = Fixture::new();
    for (namespace, name) in [("team", "old"), ("team", "kept"), ("team-b", "other")] {
        fixture.create(request(namespace, name, json!({"purposes": ["workload"], "prefix": format!("{name}-")})));
        fixture.create(request(namespace, &format!("{name}-own"), json!({"purposes": ["mcp"]})));
    }
    for (namespace, name) in [("team", "old"), ("team", "old-own"), ("team-b", "other"), ("team-b", "other-own")] {
        fixture.store.delete(&("ClusterRequest".to_owned(), ObjectKey::new(namespace, name)));
    }
    fixture.converge();
    let dedicated = |fixture: &Fixture| {
        let clusters = fixture.store.all("Cluster").map(|(_, cluster)| &cluster["spec"]);
        let names =
            clusters.filter(|spec| spec["dedicated"] == true).map(|spec| spec["tenants"][0]["name"].to_string());
        names.collect::<std::collections::BTreeSet<_>>()
    };
    let prefixes = |fixture: &Fixture, is_verified: bool| {
        let tenant = |namespace: &str, prefix: &str, released: bool| Tenant {
            namespace: namespace.to_owned(),
            prefix: prefix.to_owned(),
            released,
            unseen: !is_verified,
            ..Tenant::default()
        };
        let mut shared = Cluster::new("c", Default::default());
        shared.spec.dedicated = Some(false);
        shared.spec.tenants =
            vec![tenant("team", "old-", true), tenant("team", "kept-", false), tenant("team-b", "other-", true)];
        Vec::from_iter(fixture.scheduler.index.prefixes_to_delete(&shared))
    };
    assert_eq!((dedicated(&fixture).len(), prefixes(&fixture, true).len()), (3, 0));

    fixture.store.edit(
        "ClusterRequest",
        "team",
        "kept",
        &json!({"metadata": {"annotations": {DELETE_RELEASED: "true"}}}),
    );
    fixture.converge();
    assert_eq!(Vec::from_iter(dedicated(&fixture)), ["\"kept-own\"", "\"other-own\""]);
    assert_eq!(prefixes(&fixture, true), ["old-"]);
    assert!(prefixes(&fixture, false).is_empty(), "the objects of an unverified prefix may be another user's");

    fixture.store.edit("ClusterRequest", "team", "kept", &json!({"metadata": {"annotations": null}}));
    fixture.converge();
    assert!(prefixes(&fixture, true).is_empty());
}

#[test]
fn request_skips_the_idle_grace_only_of_its_own_cluster() {
    for (policy, expected) in [("WhenIdle", [true, false]), ("Retain", [true, true])] {
        let mut fixture = Fixture::new();
        fixture.store.edit("Purpose", "", "mcp", &json!({"spec": {"deletionPolicy": policy}}));
        for (name, value) in [("old", "false"), ("run", "true")] {
            let mut request = request("team", name, json!({"purposes": ["mcp"]}));
            request["metadata"]["annotations"] = json!({SKIP_IDLE_GRACE: value});
            fixture.create(request);
            fixture.store.delete(&("ClusterRequest".to_owned(), ObjectKey::new("team", name)));
            fixture.converge();
        }
        let exists = |name: &str| fixture.store.all("Cluster").any(|(_, it)| it["spec"]["tenants"][0]["name"] == name);
        assert_eq!(["old", "run"].map(exists), expected, "{policy}");
    }
}
