//! Tests for the upgrade of a granted cluster.

use allotment_api::names::UPGRADE_TO;
use serde_json::{Value, json};

use crate::store::{Names, Scheduler, Store, converge, landscape, request};

/// Grants a cluster of version 1.35, and changes the request to 1.36. Returns the Cluster's version and the request.
fn edit(mut store: Store, annotations: &Value) -> (Value, String) {
    let (mut scheduler, mut names) = (Scheduler::default(), Names::default());
    store.put(request("team", "dev", json!({"purposes": ["mcp"], "kubernetes": {"version": "1.35"}})));
    converge(&mut store, &mut scheduler, &mut names);
    store.provision();
    converge(&mut store, &mut scheduler, &mut names);
    let patch = json!({"metadata": {"annotations": annotations}, "spec": {"kubernetes": {"version": "1.36"}}});
    store.edit("ClusterRequest", "team", "dev", &patch);
    converge(&mut store, &mut scheduler, &mut names);
    let [(_, cluster)] = store.all("Cluster").collect::<Vec<_>>()[..] else { panic!("not one Cluster") };
    let status = &store.get("ClusterRequest", "team", "dev").expect("the request")["status"];
    assert_eq!(status["status"], "Granted");
    (cluster["spec"]["kubernetes"]["version"].clone(), status.to_string())
}

#[test]
fn only_an_edit_that_this_release_has_admitted_upgrades() {
    for (annotations, expected, reason) in [
        (json!({}), "1.35.1", "UpgradeNotConfirmed"),
        (json!({UPGRADE_TO: "1.35"}), "1.35.1", "UpgradeNotConfirmed"),
        (json!({UPGRADE_TO: "1.36"}), "1.36.3", "upgrading from 1.35.1 to 1.36.3"),
    ] {
        let (version, status) = edit(landscape(), &annotations);
        assert!(version == expected && status.contains(reason), "{annotations}: {version}: {status}");
    }
}

#[test]
fn provider_that_cannot_upgrade_is_named() {
    let mut store = landscape();
    store.edit("ClusterProvider", "", "local", &json!({"spec": {"package": "builtin:kind"}}));
    let (version, status) = edit(store, &json!({UPGRADE_TO: "1.36"}));
    assert!(version == "1.35.1" && status.contains("the provider local cannot upgrade"), "{status}");
}

#[test]
fn request_withdraws_only_its_own_rejected_upgrade() {
    for (is_from_request, expected) in [(true, "1.35.1"), (false, "1.36.3")] {
        let mut store = landscape();
        let (mut scheduler, mut names) = (Scheduler::default(), Names::default());
        store.put(request("team", "dev", json!({"purposes": ["mcp"], "kubernetes": {"version": "1.35"}})));
        converge(&mut store, &mut scheduler, &mut names);
        store.provision();
        let name =
            store.all("Cluster").next().expect("a Cluster").1["metadata"]["name"].as_str().expect("text").to_owned();

        let report = json!({"name": "s", "problem": "no", "rejectedVersion": "1.36.3"});
        let rejected =
            json!({"spec": {"kubernetes": {"version": "1.36.3"}}, "status": {"providerStatus": {"shoot": report}}});
        store.edit("Cluster", "team", &name, &rejected);
        for version in [if is_from_request { "1.36" } else { "1.35" }, "1.35"] {
            let patch = json!({"metadata": {"annotations": {UPGRADE_TO: version}}, "spec": {"kubernetes": {"version": version}}});
            store.edit("ClusterRequest", "team", "dev", &patch);
            converge(&mut store, &mut scheduler, &mut names);
        }
        assert_eq!(store.get("Cluster", "team", &name).expect("a Cluster")["spec"]["kubernetes"]["version"], expected);
    }
}
