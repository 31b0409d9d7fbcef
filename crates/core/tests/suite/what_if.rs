//! Tests that forecasts and what-if simulations match the real scheduler.

use std::sync::Arc;

use std::collections::BTreeMap;

use allotment_api::requests::ClusterRequest;
use allotment_core::requests::{Forecast, Object, WhatIf, WhatIfOutcome, forecast};
use allotment_core::write::ObjectKey;
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::store::{Names, Scheduler, Store, converge, landscape, provider, purpose, request};

/// The parameters of a generated request.
#[derive(Clone, Debug)]
struct RequestParams {
    purposes: Vec<usize>,
    dedicated: Option<bool>,
    version: Option<&'static str>,
    trait_entry: Option<(&'static str, bool, bool)>,
    prefix: Option<&'static str>,
    namespace: &'static str,
    priority: i32,
}

/// A generated landscape and its request history.
#[derive(Clone, Debug)]
struct Scenario {
    max_tenants: Vec<Option<u32>>,
    max_clusters: Vec<Option<u32>>,
    dedicated: Vec<bool>,
    warm: Vec<u32>,
    namespace: Option<&'static str>,
    restricted: bool,
    ready: Vec<bool>,
    manual_clusters: Vec<Option<bool>>,
    healthy: bool,
    waited: i64,
    requests: Vec<RequestParams>,
    deleted: Vec<usize>,
}

const PURPOSES: [&str; 3] = ["a", "b", "c"];

fn params() -> impl Strategy<Value = RequestParams> {
    let trait_entry = prop_oneof![
        3 => Just(None),
        1 => (prop::sample::select(vec!["fast", "near", "nowhere"]), any::<bool>(), any::<bool>()).prop_map(Some)
    ];
    (
        prop::sample::subsequence(vec![0, 1, 2], 1..3).prop_shuffle(),
        prop::option::weighted(0.2, any::<bool>()),
        prop::option::weighted(0.3, prop::sample::select(vec!["1.30", "1.31.0", "1.29", "1.99"])),
        trait_entry,
        prop::option::of(prop::sample::select(vec!["foo-", "bar-", "a-", "kube-"])),
        prop::sample::select(vec!["team", "other"]),
        0..3i32,
    )
        .prop_map(|(purposes, dedicated, version, trait_entry, prefix, namespace, priority)| RequestParams {
            purposes,
            dedicated,
            version,
            trait_entry,
            prefix,
            namespace,
            priority,
        })
}

fn scenario() -> impl Strategy<Value = Scenario> {
    let count = PURPOSES.len();
    let limits = (
        prop::collection::vec(prop::option::of(1u32..4), count),
        prop::collection::vec(prop::option::weighted(0.4, 1u32..4), count),
        prop::collection::vec(prop::bool::weighted(0.3), count),
        prop::collection::vec(prop_oneof![3 => Just(0u32), 1 => 1u32..3], count),
    );
    let environment = (
        prop::option::weighted(0.2, prop::sample::select(vec!["allot-clusters", "elsewhere"])),
        prop::bool::weighted(0.2),
        prop::collection::vec(prop::bool::weighted(0.8), 2),
        prop::collection::vec(prop::option::of(any::<bool>()), 0..3),
        any::<bool>(),
        prop_oneof![3 => Just(0i64), 1 => Just(3600i64)],
    );
    (limits, environment, prop::collection::vec(params(), 0..8), prop::collection::vec(0usize..8, 0..3)).prop_map(
        |(
            (max_tenants, max_clusters, dedicated, warm),
            (namespace, restricted, ready, manual_clusters, healthy, waited),
            requests,
            deleted,
        )| Scenario {
            max_tenants,
            max_clusters,
            dedicated,
            warm,
            namespace,
            restricted,
            ready,
            manual_clusters,
            healthy,
            waited,
            requests,
            deleted,
        },
    )
}

fn manifest(name: &str, params: &RequestParams) -> Value {
    let purposes: Vec<&str> = params.purposes.iter().map(|index| PURPOSES[*index]).collect();
    let mut spec = json!({"purposes": purposes, "priority": params.priority});
    if let Some(dedicated) = params.dedicated {
        spec["dedicated"] = json!(dedicated);
    }
    if let Some(version) = params.version {
        spec["kubernetes"] = json!({"version": version});
    }
    if let Some((name, optional, negated)) = params.trait_entry {
        spec["traits"] = json!([{"trait": name, "optional": optional, "negated": negated}]);
    }
    if let Some(prefix) = params.prefix {
        spec["prefix"] = json!(prefix);
    }
    request(params.namespace, name, spec)
}

/// Runs a scenario to convergence and returns the resulting state.
fn run_scenario(scenario: &Scenario) -> (Store, Scheduler, Names) {
    let mut store = Store::new();
    for (index, ready) in scenario.ready.iter().enumerate() {
        let traits: Vec<Value> = ["fast", "near"].iter().skip(index).map(|name| json!({"trait": name})).collect();
        let name = format!("p{index}");
        store.put(provider(
            &name,
            json!([{"name": "small", "supportedVersions": [{"version": "1.30.1"}, {"version": "1.29.0", "deprecated": true}],
                "supportedTraits": traits},
                {"name": "big", "supportedVersions": [{"version": "1.31.0"}], "supportedTraits": []}]),
        ));
        store.edit("ClusterProvider", "", &name, &json!({"status": {"ready": true}}));
        let _ = ready;
    }
    for name in ["team", "other", "allot-clusters"] {
        let labels = json!({"kubernetes.io/metadata.name": name});
        store.put(json!({"kind": "Namespace", "metadata": {"name": name, "labels": labels}}));
    }
    for (index, name) in PURPOSES.iter().enumerate() {
        let mut spec = json!({"dedicated": scenario.dedicated[index], "warm": scenario.warm[index]});
        if let Some(limit) = scenario.max_tenants[index] {
            spec["maxTenants"] = json!(limit);
        }
        if let Some(max_clusters) = scenario.max_clusters[index] {
            spec["maxClusters"] = json!(max_clusters);
        }
        if let Some(namespace) = scenario.namespace.filter(|_| index == 0) {
            spec["namespace"] = json!(namespace);
        }
        if scenario.restricted && index == 1 {
            spec["allowedNamespaces"] = json!({"matchLabels": {"kubernetes.io/metadata.name": "team"}});
        }
        store.put(purpose(name, spec));
    }
    for (index, dedicated) in scenario.manual_clusters.iter().enumerate() {
        let mut spec = json!({"clusterProviderRef": {"name": "p0", "profile": "small"}, "purposes": [PURPOSES[index]],
            "kubernetes": {"version": "1.30.1"}});
        if let Some(dedicated) = dedicated {
            spec["dedicated"] = json!(dedicated);
        }
        store.put(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Cluster",
            "metadata": {"name": format!("hand-{index}"), "namespace": "team"}, "spec": spec}));
    }
    let (mut scheduler, mut names) = (Scheduler::default(), Names::default());
    for (index, params) in scenario.requests.iter().enumerate() {
        store.put(manifest(&format!("r{index}"), params));
        converge(&mut store, &mut scheduler, &mut names);
    }
    if scenario.healthy {
        store.provision();
    }
    for index in &scenario.deleted {
        if let Some(params) = scenario.requests.get(*index) {
            let key = ObjectKey::new(params.namespace, format!("r{index}"));
            store.delete(&("ClusterRequest".to_owned(), key));
        }
    }
    for (index, ready) in scenario.ready.iter().enumerate() {
        store.edit("ClusterProvider", "", &format!("p{index}"), &json!({"status": {"ready": ready}}));
    }
    // A long wait passes the provisioning deadline and the idle grace period.
    store.now += scenario.waited;
    // There are no requeue timers here, so restart the scheduler to reconcile everything.
    scheduler = Scheduler::default();
    converge(&mut store, &mut scheduler, &mut names);
    (store, scheduler, names)
}

/// Returns the request as a dry run sees it, without a UID.
fn dry_run_request(params: &RequestParams) -> ClusterRequest {
    serde_json::from_value(manifest("candidate", params)).expect("a request")
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 384, ..ProptestConfig::default() })]

    #[test]
    fn forecast_matches_scheduler(scenario in scenario(), params in params()) {
        let (mut store, mut scheduler, mut names) = run_scenario(&scenario);
        let clusters: Vec<ObjectKey> = store.all("Cluster").map(|(key, _)| key.clone()).collect();
        let predicted = forecast(&scheduler.index, &dry_run_request(&params), store.time());
        store.put(manifest("candidate", &params));
        converge(&mut store, &mut scheduler, &mut names);

        let status = &store.get("ClusterRequest", params.namespace, "candidate").expect("exists")["status"];
        let grant = store.get("ClusterRequestGrant", params.namespace, "candidate");
        let bound = grant.map(|grant| {
            let text = |field: &str| grant["spec"]["clusterRef"][field].as_str().expect("a string");
            ObjectKey::new(text("namespace"), text("name"))
        });
        let honored = status["conditions"].as_array().into_iter().flatten().find(|condition| condition["type"] == "PrefixHonored");
        let missed = honored.filter(|condition| condition["status"] == "False").and_then(|condition| condition["reason"].as_str());
        match predicted {
            Forecast::Kept { .. } | Forecast::Lost { .. } => prop_assert!(false, "a new request cannot be bound"),
            Forecast::Granted { cluster, prefix } => {
                prop_assert!(clusters.contains(&cluster));
                prop_assert_eq!(bound, Some(cluster));
                prop_assert_eq!(prefix.map(|reason| reason.as_str()), missed);
            }
            Forecast::NewCluster { provider, profile, version, prefix } => {
                let bound = bound.expect("granted");
                prop_assert!(!clusters.contains(&bound));
                let spec = &store.get("Cluster", &bound.namespace, &bound.name).expect("exists")["spec"];
                prop_assert_eq!(&spec["clusterProviderRef"], &json!({"name": provider, "profile": profile}));
                prop_assert_eq!(&spec["kubernetes"]["version"], &json!(version));
                prop_assert_eq!(prefix.map(|reason| reason.as_str()), missed);
            }
            Forecast::Refused(refusal) => {
                prop_assert_eq!(bound, None);
                prop_assert_eq!(&status["status"], &json!(refusal.reason.verdict()));
                prop_assert_eq!(&status["reason"], &json!(refusal.reason.as_str()));
                prop_assert_eq!(&status["message"], &json!(refusal.message));
                let findings = if refusal.findings.is_empty() { Value::Null } else { json!(refusal.findings.listed()) };
                prop_assert_eq!(&status["findings"], &findings);
            }
            Forecast::Waiting { message } => {
                prop_assert_eq!(bound, None);
                prop_assert_eq!(&status["status"], &json!("Pending"));
                prop_assert_eq!(&status["message"], &json!(message));
            }
        }
        // The forecast for a bound request keeps its Cluster.
        let stored: ClusterRequest = serde_json::from_value(
            store.get("ClusterRequest", params.namespace, "candidate").expect("exists").clone(),
        ).expect("a request");
        let again = forecast(&scheduler.index, &stored, store.time());
        prop_assert_eq!(matches!(again, Forecast::Kept { .. }), has_grant(&store, &params));
    }

    #[test]
    fn simulation_matches_scheduler(scenario in scenario(), params in params(), count in 1usize..6) {
        let (mut store, mut scheduler, mut names) = run_scenario(&scenario);
        let mut what_if = WhatIf::new(scheduler.index.clone(), store.time());
        let spec = dry_run_request(&params).spec;
        let keys = what_if.add_requests(params.namespace, "new", &spec, count);
        what_if.run().expect("the simulation converges");

        for key in &keys {
            store.put(manifest(&key.name, &params));
        }
        let initial: Vec<ObjectKey> = store.all("Cluster").map(|(key, _)| key.clone()).collect();
        converge(&mut store, &mut scheduler, &mut names);
        let mut granted: BTreeMap<bool, usize> = BTreeMap::new();
        for key in &keys {
            let status = &store.get("ClusterRequest", &key.namespace, &key.name).expect("exists")["status"];
            match what_if.outcome(key) {
                WhatIfOutcome::Granted { cluster } => {
                    prop_assert_eq!(&status["status"], &json!("Granted"));
                    *granted.entry(what_if.created_clusters().contains(&cluster)).or_default() += 1;
                }
                WhatIfOutcome::Refused { reason, .. } => prop_assert_eq!(&status["reason"], &json!(reason)),
                WhatIfOutcome::Undecided => prop_assert!(false, "{key} was not decided"),
            }
        }
        // A spare can give way, and a new Cluster can get its name.
        let created = what_if.created_clusters();
        let remaining = initial.iter().filter(|key| what_if.index().cluster(key).is_some() && !created.contains(key));
        prop_assert_eq!(store.all("Cluster").count(), remaining.count() + created.len());
        prop_assert_eq!(what_if.run().expect("the simulation converges"), 0, "reconciling again must not write");
    }
}

fn has_grant(store: &Store, params: &RequestParams) -> bool {
    store.get("ClusterRequestGrant", params.namespace, "candidate").is_some()
}

fn what_if_of(store: &Store) -> WhatIf {
    let mut scheduler = Scheduler::default();
    scheduler.observe(store, usize::MAX);
    WhatIf::new(scheduler.index, store.time())
}

#[test]
fn drained_cluster_and_stopped_provider_accept_no_requests() {
    let mut store = landscape();
    store.put(request("team", "first", json!({"purposes": ["workload"]})));
    converge(&mut store, &mut Scheduler::default(), &mut Names::default());
    let cluster = store.all("Cluster").next().expect("a Cluster").0.clone();
    let spec = dry_run_request(&RequestParams {
        purposes: vec![0],
        dedicated: None,
        version: None,
        trait_entry: None,
        prefix: None,
        namespace: "team",
        priority: 0,
    })
    .spec;
    let spec = allotment_api::requests::ClusterRequestSpec { purposes: vec!["workload".to_owned()], ..spec };

    let mut what_if = what_if_of(&store);
    let keys = what_if.add_requests("team", "new", &spec, 1);
    what_if.run().expect("the simulation converges");
    assert_eq!(what_if.outcome(&keys[0]), WhatIfOutcome::Granted { cluster: cluster.clone() });

    let mut what_if = what_if_of(&store);
    assert!(what_if.drain(&cluster) && !what_if.drain(&ObjectKey::new("no", "where")));
    let keys = what_if.add_requests("team", "new", &spec, 1);
    what_if.run().expect("the simulation converges");
    assert_eq!(what_if.outcome(&keys[0]), WhatIfOutcome::Granted { cluster: what_if.created_clusters()[0].clone() });

    let mut what_if = what_if_of(&store);
    assert!(what_if.stop_provider("local") && !what_if.stop_provider("other"));
    let keys = what_if.add_requests("team", "new", &spec, 2);
    what_if.run().expect("the simulation converges");
    assert!(matches!(what_if.outcome(&keys[1]), WhatIfOutcome::Refused { reason, .. } if reason == "NoReadyProvider"));
    let first = ObjectKey::new("team", "first");
    assert_eq!(what_if.outcome(&first), WhatIfOutcome::Granted { cluster }, "existing tenants stay");
}

#[test]
fn raising_max_clusters_grants_waiting_requests() {
    let mut store = landscape();
    for name in ["one", "two"] {
        let spec = json!({"purposes": ["platform"], "dedicated": true});
        store.put(request("team", name, spec));
    }
    converge(&mut store, &mut Scheduler::default(), &mut Names::default());
    let mut what_if = what_if_of(&store);
    let waiting: Vec<ObjectKey> = what_if.index().waiting().cloned().collect();
    assert_eq!(waiting, [ObjectKey::new("team", "two")]);
    what_if.run().expect("the simulation converges");
    assert!(
        matches!(what_if.outcome(&waiting[0]), WhatIfOutcome::Refused { reason, .. } if reason == "MaxClustersReached")
    );
    let raised = purpose("platform", json!({"dedicated": false, "maxClusters": 2}));
    what_if.put(Object::Purpose(Arc::new(serde_json::from_value(raised).expect("a Purpose"))));
    what_if.run().expect("the simulation converges");
    assert_eq!(what_if.outcome(&waiting[0]), WhatIfOutcome::Granted { cluster: what_if.created_clusters()[0].clone() });
}
