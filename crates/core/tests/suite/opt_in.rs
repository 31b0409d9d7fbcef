//! Tests for profiles that serve only the requests that ask for them.

use serde_json::json;

use crate::store::{Names, Scheduler, converge, landscape, provider, purpose, request};

#[test]
fn opt_in_profile_needs_its_trait_or_a_listing() {
    let asks = json!([{"trait": "x/real"}]);
    for (preferred, traits, version, expected) in [
        (json!([]), json!([]), "1.36", "local"),
        (
            json!([]),
            json!([]),
            "1.36.9",
            "use 1.36 for its newest patch, or one of the available versions: 1.36.3, 1.35.1, 1.30.4",
        ),
        (json!([]), json!([{"trait": "x/real", "optional": true}]), "1.36", "real"),
        (json!(["real"]), json!([]), "1.36", "real"),
        (json!([]), asks.clone(), "1.36", "real"),
        (json!([]), asks, "1.35", "available versions: 1.36.9; install it"),
    ] {
        let mut store = landscape();
        let profile = json!({"name": "real", "optInTrait": "x/real", "versionHint": "install it",
            "supportedVersions": [{"version": "1.36.9"}], "supportedTraits": [{"trait": "x/real"}]});
        store.put(provider("real", json!([profile])));
        store.put(purpose("p", json!({"dedicated": true, "profiles": preferred})));
        store.put(request(
            "team",
            "r",
            json!({"purposes": ["p"], "traits": traits, "kubernetes": {"version": version}}),
        ));
        converge(&mut store, &mut Scheduler::default(), &mut Names::default());
        let outcome = match store.all("Cluster").next() {
            Some((_, cluster)) => &cluster["spec"]["clusterProviderRef"]["name"],
            None => &store.get("ClusterRequest", "team", "r").expect("the request")["status"]["message"],
        };
        assert!(outcome.as_str().is_some_and(|text| text.ends_with(expected)), "{traits} {version}: {outcome}");
    }
}

#[test]
fn existing_clusters_of_an_opt_in_profile_serve_only_requests_that_opt_in() {
    let mut store = landscape();
    let profile = json!({"name": "real", "optInTrait": "x/real",
        "supportedVersions": [{"version": "1.36.9"}], "supportedTraits": [{"trait": "x/real"}]});
    store.put(provider("real", json!([profile])));
    store.put(json!({"kind": "Cluster", "metadata": {"name": "unused", "namespace": "team"},
        "spec": {"clusterProviderRef": {"name": "real", "profile": "real"}, "purposes": ["mcp"], "dedicated": true}}));
    let (mut scheduler, mut names) = (Scheduler::default(), Names::default());
    for (name, purpose, traits, expected) in [
        ("first", "workload", json!([{"trait": "x/real"}]), "real"),
        ("shared", "workload", json!([]), "local"),
        ("dedicated", "mcp", json!([]), "local"),
    ] {
        store.put(request("team", name, json!({"purposes": [purpose], "traits": traits})));
        converge(&mut store, &mut scheduler, &mut names);
        let host = store.all("Cluster").find(|(_, cluster)| cluster["spec"]["tenants"][0]["name"] == name);
        assert_eq!(host.expect(name).1["spec"]["clusterProviderRef"]["name"], expected, "{name}");
    }
}
