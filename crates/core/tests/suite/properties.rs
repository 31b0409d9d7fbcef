//! Property tests for scheduling with concurrent schedulers, stale caches, crashes, wiped statuses and forged Grants.

use std::collections::{BTreeMap, BTreeSet};

use allotment_core::requests::{Plan, RequestIndex, decide_purpose, decide_request};
use allotment_core::write::{ObjectKey, Write};
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::store::{Names, Scheduler, Store, converge, is_done, landscape, purpose, request};

/// An event in a generated scenario. Schedulers decide from their own, possibly stale, snapshots.
#[derive(Clone, Debug)]
enum Step {
    /// A scheduler receives some pending watch events.
    Observe { scheduler: usize, events: usize },
    /// A scheduler makes one write for a request.
    Request { scheduler: usize, request: usize },
    /// A scheduler schedules all requests as a batch.
    Batch { scheduler: usize },
    /// A scheduler makes one write for a Cluster.
    Cluster { scheduler: usize, cluster: usize },
    /// A scheduler makes one write for a Purpose.
    Spare { scheduler: usize, purpose: usize },
    /// A Purpose's `spec.warm` changes.
    Warm { purpose: usize, warm: usize },
    /// A scheduler restarts.
    Crash { scheduler: usize },
    /// A user creates a request.
    Create { request: usize, purpose: usize },
    /// A user deletes a request.
    Delete { request: usize },
    /// Clusters become healthy.
    Provision,
    /// Time passes.
    Wait { seconds: i64 },
    /// Every status is lost.
    Wipe,
}

const SCHEDULERS: usize = 3;
const REQUESTS: usize = 6;
const PURPOSES: [&str; 3] = ["pair", "own", "both"];
const MAX_TENANTS: usize = 2;

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        6 => (0..SCHEDULERS, 1usize..12).prop_map(|(scheduler, events)| Step::Observe { scheduler, events }),
        8 => (0..SCHEDULERS, 0..REQUESTS).prop_map(|(scheduler, request)| Step::Request { scheduler, request }),
        3 => (0..SCHEDULERS).prop_map(|scheduler| Step::Batch { scheduler }),
        3 => (0..SCHEDULERS, 0usize..8).prop_map(|(scheduler, cluster)| Step::Cluster { scheduler, cluster }),
        2 => (0..SCHEDULERS, 0..PURPOSES.len()).prop_map(|(scheduler, purpose)| Step::Spare { scheduler, purpose }),
        1 => (0..PURPOSES.len(), 0usize..3).prop_map(|(purpose, warm)| Step::Warm { purpose, warm }),
        1 => (0..SCHEDULERS).prop_map(|scheduler| Step::Crash { scheduler }),
        3 => (0..REQUESTS, 0..PURPOSES.len()).prop_map(|(request, purpose)| Step::Create { request, purpose }),
        1 => (0..REQUESTS).prop_map(|request| Step::Delete { request }),
        1 => Just(Step::Provision),
        1 => (0i64..400).prop_map(|seconds| Step::Wait { seconds }),
        1 => Just(Step::Wipe),
    ];
    prop::collection::vec(step, 1..160)
}

fn start() -> Store {
    let mut store = landscape();
    store.put(purpose("pair", json!({"maxTenants": MAX_TENANTS})));
    store.put(purpose("own", json!({"dedicated": true})));
    store.put(purpose("both", json!({"maxTenants": MAX_TENANTS})));
    store
}

fn new_request(index: usize, purpose: usize) -> Value {
    let purposes = match PURPOSES[purpose] {
        "both" => json!(["both", "pair"]),
        name => json!([name]),
    };
    let prefix = ["foo-", "bar-"][index % 2];
    request("team", &format!("r{index}"), json!({"purposes": purposes, "prefix": prefix}))
}

fn wipe(store: &mut Store) {
    let ids: Vec<_> = store.objects.keys().filter(|id| id.0 != "ClusterProvider").cloned().collect();
    for id in ids {
        let status = store.objects[&id].get("status").cloned();
        if status.is_some() {
            // This also wipes the provider's fields, which it reports again later.
            store.edit(&id.0, &id.1.namespace, &id.1.name, &json!({"status": null}));
        }
    }
}

fn run(store: &mut Store, schedulers: &mut [Scheduler], names: &mut Names, step: &Step) {
    match *step {
        Step::Observe { scheduler, events } => schedulers[scheduler].observe(store, events),
        Step::Request { scheduler, request } => {
            let key = ObjectKey::new("team", format!("r{request}"));
            let _ = schedulers[scheduler].step(store, &key, names);
        }
        Step::Batch { scheduler } => {
            let keys: Vec<_> = (0..REQUESTS).map(|request| ObjectKey::new("team", format!("r{request}"))).collect();
            let _ = schedulers[scheduler].step_batch(store, &keys, names);
        }
        Step::Cluster { scheduler, cluster } => {
            let key = store.all("Cluster").nth(cluster).map(|(key, _)| key.clone());
            if let Some(key) = key {
                let _ = schedulers[scheduler].step_cluster(store, &key);
            }
        }
        Step::Spare { scheduler, purpose } => {
            let _ = schedulers[scheduler].step_purpose(store, PURPOSES[purpose], names);
        }
        Step::Warm { purpose, warm } => {
            store.edit("Purpose", "", PURPOSES[purpose], &json!({"spec": {"warm": warm}}));
        }
        Step::Crash { scheduler } => {
            // A new scheduler syncs its cache before it decides.
            schedulers[scheduler] = Scheduler::default();
            schedulers[scheduler].observe(store, usize::MAX);
        }
        Step::Create { request, purpose } => {
            let object = new_request(request, purpose);
            if store.get("ClusterRequest", "team", &format!("r{request}")).is_none() {
                store.put(object);
            }
        }
        Step::Delete { request } => {
            store.delete(&("ClusterRequest".to_owned(), ObjectKey::new("team", format!("r{request}"))));
        }
        Step::Provision => store.provision(),
        Step::Wait { seconds } => store.now += seconds,
        Step::Wipe => wipe(store),
    }
}

/// Checks the invariants that hold after every write.
fn check_invariants(store: &Store, bound: &mut BTreeMap<String, String>) -> Result<(), TestCaseError> {
    let mut ever: BTreeMap<&str, usize> = BTreeMap::new();
    for (key, cluster) in store.all("Cluster") {
        let tenants = cluster["spec"]["tenants"].as_array().cloned().unwrap_or_default();
        let live = tenants.iter().filter(|tenant| tenant["released"] != json!(true)).count();
        let dedicated = cluster["spec"]["dedicated"] == json!(true);
        prop_assert!(live <= MAX_TENANTS, "{key} has {live} tenants");
        prop_assert!(!dedicated || tenants.len() <= 1, "{key} is dedicated and had {} tenants", tenants.len());
        let prefixes: BTreeSet<&str> = tenants.iter().filter_map(|tenant| tenant["prefix"].as_str()).collect();
        prop_assert!(prefixes.len() == tenants.len(), "prefixes of {key} repeat: {tenants:?}");
        for prefix in &prefixes {
            let overlaps = prefixes.iter().any(|other| other != prefix && other.starts_with(prefix));
            prop_assert!(dedicated || !overlaps, "prefix {prefix} overlaps another on {key}");
        }
        let spare = cluster["metadata"]["annotations"].get("cluster.openmcp.cloud/spare").is_some();
        prop_assert!(!spare || tenants.is_empty(), "{key} is a spare and has tenants");
        *ever.entry(key.name.as_str()).or_default() += 1;
    }
    for (key, grant) in store.all("ClusterRequestGrant") {
        let (request, cluster) =
            (grant["spec"]["requestUID"].to_string(), grant["spec"]["clusterRef"]["uid"].to_string());
        let first = bound.entry(request).or_insert_with(|| cluster.clone());
        prop_assert_eq!(&*first, &cluster, "the grant of {} moved", key);
        let uid = &grant["spec"]["requestUID"];
        let request = store.get("ClusterRequest", &key.namespace, &key.name);
        let is_active = request.is_some_and(|request| {
            request["metadata"]["uid"] == *uid && request["metadata"].get("deletionTimestamp").is_none()
        });
        let bound =
            store.all("Cluster").find(|(_, cluster)| cluster["metadata"]["uid"] == grant["spec"]["clusterRef"]["uid"]);
        if let (true, Some((cluster_key, cluster))) = (is_active, bound) {
            let mut tenants = cluster["spec"]["tenants"].as_array().into_iter().flatten();
            let recorded = tenants.any(|tenant| tenant["requestUID"] == *uid && tenant["released"] != json!(true));
            prop_assert!(recorded, "{cluster_key} lost its record of {key}");
        }
    }
    Ok(())
}

/// Checks the invariants that hold after convergence.
fn check_converged(store: &Store) -> Result<(), TestCaseError> {
    for (key, request) in store.all("ClusterRequest") {
        let uid = &request["metadata"]["uid"];
        let holders: Vec<&Value> = store
            .all("Cluster")
            .map(|(_, cluster)| cluster)
            .filter(|cluster| {
                let mut tenants = cluster["spec"]["tenants"].as_array().into_iter().flatten();
                tenants.any(|tenant| tenant["requestUID"] == *uid && tenant["released"] != json!(true))
            })
            .collect();
        let status = &request["status"]["status"];
        prop_assert_eq!(
            holders.len(),
            usize::from(*status == json!("Granted")),
            "{} is {} on {:?}",
            key,
            status,
            holders
        );
        if let Some(cluster) = holders.first() {
            let grant = store.get("ClusterRequestGrant", &key.namespace, &key.name);
            prop_assert!(grant.is_some_and(|grant| grant["spec"]["clusterRef"]["uid"] == cluster["metadata"]["uid"]));
        }
    }
    let uids: BTreeSet<String> =
        store.all("ClusterRequest").map(|(_, request)| request["metadata"]["uid"].to_string()).collect();
    for (key, cluster) in store.all("Cluster") {
        for tenant in cluster["spec"]["tenants"].as_array().into_iter().flatten() {
            let live = tenant["released"] != json!(true);
            prop_assert!(!live || uids.contains(&tenant["requestUID"].to_string()), "{key} has an orphaned tenant");
        }
    }
    for (key, purpose) in store.all("Purpose") {
        let warm = purpose["spec"]["warm"].as_u64().unwrap_or(0);
        let kept = spares(store).filter(|cluster| {
            cluster["spec"]["purposes"] == json!([key.name])
                && cluster["metadata"]["annotations"].get("cluster.openmcp.cloud/idle-since").is_none()
        });
        prop_assert_eq!(kept.count() as u64, warm, "spares of {} that are not idle", key);
    }
    Ok(())
}

/// Returns the unused spares that are neither draining nor terminating.
fn spares(store: &Store) -> impl Iterator<Item = &Value> {
    let is_leaving = |cluster: &&Value| {
        cluster["metadata"].get("deletionTimestamp").is_some()
            || cluster["metadata"]["annotations"].get("cluster.openmcp.cloud/draining").is_some()
    };
    store
        .all("Cluster")
        .map(|(_, cluster)| cluster)
        .filter(|cluster| cluster["metadata"]["annotations"]["cluster.openmcp.cloud/spare"] == json!("true"))
        .filter(move |cluster| !is_leaving(cluster))
}

fn bindings(store: &Store) -> BTreeMap<ObjectKey, Value> {
    store.all("ClusterRequestGrant").map(|(key, grant)| (key.clone(), grant["spec"].clone())).collect()
}

/// Returns each Cluster's tenants and honored prefixes. Omits Cluster names, which are random.
fn placements(store: &Store) -> BTreeSet<BTreeMap<String, String>> {
    let proposed =
        |prefix: &Value| prefix.as_str().filter(|prefix| ["foo-", "bar-"].contains(prefix)).map(str::to_owned);
    let tenants = |cluster: &Value| {
        let tenants = cluster["spec"]["tenants"].as_array().cloned().unwrap_or_default();
        let placement = |tenant: Value| {
            (tenant["name"].as_str().unwrap_or_default().to_owned(), proposed(&tenant["prefix"]).unwrap_or_default())
        };
        tenants.into_iter().map(placement).collect()
    };
    store.all("Cluster").map(|(_, cluster)| tenants(cluster)).collect()
}

/// Runs the steps, and checks the invariants after each one, after convergence, and after all statuses are wiped.
fn check_stale_schedulers(steps: &[Step]) -> Result<(), TestCaseError> {
    let mut store = start();
    let mut names = Names::default();
    let mut schedulers: Vec<Scheduler> = (0..SCHEDULERS).map(|_| Scheduler::default()).collect();
    let mut bound = BTreeMap::new();
    for step in steps {
        run(&mut store, &mut schedulers, &mut names, step);
        check_invariants(&store, &mut bound)?;
    }
    store.collect_garbage();
    let mut last = Scheduler::default();
    converge(&mut store, &mut last, &mut names);
    check_invariants(&store, &mut bound)?;
    check_converged(&store)?;
    // Reconciling is idempotent.
    for name in PURPOSES {
        prop_assert!(decide_purpose(&last.index, name, store.time(), &mut names).write().is_none());
    }
    for (key, _) in store.all("ClusterRequest") {
        prop_assert!(is_done(&decide_request(&last.index, key, store.time(), &mut names)));
    }
    // The Grants survive a restart with all statuses wiped.
    let before = bindings(&store);
    wipe(&mut store);
    converge(&mut store, &mut Scheduler::default(), &mut names);
    prop_assert_eq!(bindings(&store), before);
    check_converged(&store)
}

/// A stale scheduler creates the Grant of a deleted request, while its successor already has capacity.
#[test]
fn late_grant_of_a_deleted_request_does_not_block_its_successor() {
    let observe = |scheduler, events| Step::Observe { scheduler, events };
    let write = |scheduler| Step::Request { scheduler, request: 0 };
    let create = Step::Create { request: 0, purpose: 0 };
    let first = [create.clone(), observe(0, 9), observe(2, 1), Step::Batch { scheduler: 0 }, observe(2, 9)];
    let deletion = [Step::Batch { scheduler: 2 }, Step::Warm { purpose: 0, warm: 0 }, Step::Delete { request: 0 }];
    let release = [observe(0, 4), write(0), observe(0, 1), write(0), observe(2, 4), observe(1, 6)];
    let second = [create, observe(1, 3), observe(2, 2), write(2), observe(1, 2), observe(2, 1), write(2), write(1)];
    check_stale_schedulers(&[&first[..], &deletion, &release, &second].concat()).expect("the invariants hold");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 192, ..ProptestConfig::default() })]

    #[test]
    fn stale_schedulers_never_exceed_capacity_or_move_grants(steps in steps()) {
        check_stale_schedulers(&steps)?;
    }

    #[test]
    fn requests_that_need_a_write_are_enqueued(steps in steps()) {
        let mut store = start();
        let mut names = Names::default();
        let mut schedulers: Vec<Scheduler> = (0..SCHEDULERS).map(|_| Scheduler::default()).collect();
        let mut observer = Scheduler::default();
        let mut idle = BTreeSet::new();
        for step in &steps {
            run(&mut store, &mut schedulers, &mut names, step);
            observer.observe(&store, usize::MAX);
            let dirty = observer.index.take_dirty();
            let mut still_idle = BTreeSet::new();
            for (key, _) in store.all("ClusterRequest") {
                let plan = decide_request(&observer.index, key, store.time(), &mut names.clone());
                let done = is_done(&plan);
                let missed = !done && idle.contains(key) && !dirty.requests.contains(key);
                prop_assert!(!missed || matches!(step, Step::Wait { .. }), "{key} was not enqueued after {step:?}: {plan:?}");
                if done {
                    still_idle.insert(key.clone());
                }
            }
            idle = still_idle;
        }
    }

    #[test]
    fn representatives_cover_all_waiting_requests(
        specs in prop::collection::vec((0usize..2, 0i64..2, prop::bool::ANY), 1..14), changes in prop::collection::vec(0usize..7, 0..12), representatives in 1usize..3,
        rejected in prop::collection::btree_set(0usize..14, 0..4),
    ) {
        let mut store = landscape();
        store.put(purpose("few", json!({"maxTenants": 2, "maxClusters": 1})));
        let (mut names, mut scheduler) = (Names::default(), Scheduler::default());
        scheduler.index = RequestIndex::new().with_representatives(representatives);
        let rejected_keys = ["team", "far"].iter().flat_map(|namespace| rejected.iter().map(move |position| (namespace, position)));
        scheduler.rejected = rejected_keys.map(|(namespace, position)| ObjectKey::new(*namespace, format!("r{position}"))).collect();
        for (position, (namespace, priority, unsatisfiable)) in specs.iter().enumerate() {
            let traits = if *unsatisfiable { json!([{"trait": "none/has/it"}]) } else { json!([]) };
            let spec = json!({"purposes": ["few"], "priority": priority, "traits": traits});
            store.put(request(["team", "far"][*namespace], &format!("r{position}"), spec));
            store.now += 1;
        }
        let mut max_tenants = 2;
        for change in [7].iter().chain(&changes) {
            let few = store.get("Purpose", "", "few").is_some();
            match change {
                0 | 1 if !few => {}
                0 => {
                    max_tenants += 3;
                    store.edit("Purpose", "", "few", &json!({"spec": {"maxTenants": max_tenants}}));
                }
                1 => store.edit("Purpose", "", "few", &json!({"spec": {"maxClusters": 2}})),
                2 => store.edit("ClusterProvider", "", "local", &json!({"status": {"ready": false}})),
                3 => store.edit("ClusterProvider", "", "local", &json!({"status": {"ready": true}})),
                4 => {
                    let traits = json!([{"trait": "cluster.openmcp.cloud/workerless"}, {"trait": "none/has/it"}]);
                    store.edit("ClusterProvider", "", "local", &json!({"status": {"profiles": [{"name": "local",
                        "supportedVersions": [{"version": "1.36.3"}], "supportedTraits": traits}]}}));
                }
                5 => {
                    let granted = store.all("ClusterRequest").find(|(_, request)| request["status"]["status"] == json!("Granted"));
                    if let Some(key) = granted.map(|(key, _)| key.clone()) {
                        store.delete(&("ClusterRequest".to_owned(), key));
                    }
                }
                6 => store.delete(&("Purpose".to_owned(), ObjectKey::cluster_wide("few"))),
                _ => {}
            }
            // This reconciles only the enqueued requests.
            converge(&mut store, &mut scheduler, &mut names);
            for (key, request) in store.all("ClusterRequest").filter(|(key, _)| !scheduler.rejected.contains(*key)) {
                let plan = decide_request(&scheduler.index, key, store.time(), &mut names);
                // Requests that are not representatives refresh their findings on a timer.
                let verdict = |object: &Value| ["status", "reason", "message"].map(|field| object["status"][field].clone());
                let same = matches!(&plan, Plan::WriteStatus(Write::ApplyStatus { object, .. })
                    if verdict(&object.to_value()) == verdict(request));
                prop_assert!(is_done(&plan) || same, "{} after {}: {:?}", key, change, plan);
            }
        }
    }

    #[test]
    fn removing_purpose_or_profile_keeps_grants(purposes in prop::collection::vec(0..PURPOSES.len(), 1..REQUESTS), removed in 0usize..4) {
        let mut store = start();
        for (index, purpose) in purposes.iter().enumerate() {
            store.put(new_request(index, *purpose));
        }
        let (mut scheduler, mut names) = (Scheduler::default(), Names::default());
        converge(&mut store, &mut scheduler, &mut names);
        let before = bindings(&store);
        prop_assert_eq!(before.len(), purposes.len());
        match PURPOSES.get(removed) {
            Some(name) => store.delete(&("Purpose".to_owned(), ObjectKey::cluster_wide(*name))),
            None => store.edit("ClusterProvider", "", "local", &json!({"status": {"profiles": []}})),
        }
        converge(&mut store, &mut scheduler, &mut names);
        prop_assert_eq!(bindings(&store), before);
        for (key, request) in store.all("ClusterRequest") {
            prop_assert_eq!(&request["status"]["status"], &json!("Granted"), "{}", key);
        }
    }

    #[test]
    fn batch_matches_sequential_scheduling(
        specs in prop::collection::vec((0..PURPOSES.len(), 0i64..3, 0usize..3), 1..12), scheduled in 0usize..12, max_tenants in 1usize..5,
        max_clusters in prop::option::of(1usize..4),
    ) {
        let mut store = start();
        store.edit("Purpose", "", "own", &json!({"spec": {"maxClusters": max_clusters}}));
        for name in ["pair", "both"] {
            store.edit("Purpose", "", name, &json!({"spec": {"maxTenants": max_tenants}}));
        }
        let (mut scheduler, mut names) = (Scheduler::default(), Names::default());
        let mut keys = Vec::new();
        for (position, (purpose, priority, prefix)) in specs.iter().enumerate() {
            let mut object = new_request(position, *purpose);
            object["spec"]["priority"] = json!(priority);
            object["spec"]["prefix"] = json!(["foo-", "bar-", ""][*prefix]);
            store.put(object);
            // Schedule some requests in advance, so that the batch finds Clusters with tenants.
            if position < scheduled {
                converge(&mut store, &mut scheduler, &mut names);
            } else {
                keys.push(ObjectKey::new("team", format!("r{position}")));
            }
        }
        scheduler.observe(&store, usize::MAX);
        let (mut serial_store, mut batch_store) = (store.clone(), store);
        let (mut serial, mut batched) = (scheduler.clone(), scheduler);
        let dirty = serial.index.take_dirty().requests;
        for key in dirty.iter().filter(|key| keys.contains(key)) {
            while decide_request(&serial.index, key, serial_store.time(), &mut names).is_scheduling() {
                serial.step(&mut serial_store, key, &mut names).transpose().expect("no concurrent writes");
                serial.observe(&serial_store, usize::MAX);
            }
        }
        for round in 0.. {
            let written = batched.step_batch(&mut batch_store, &keys, &mut names);
            if written.is_empty() {
                break;
            }
            prop_assert!(written.iter().all(Result::is_ok), "{:?}", written);
            prop_assert!(round < 100, "batch scheduling did not converge");
            batched.observe(&batch_store, usize::MAX);
        }
        prop_assert_eq!(placements(&batch_store), placements(&serial_store));
    }

    #[test]
    fn findings_are_sorted_and_bounded(profiles in prop::collection::vec(prop::collection::btree_set("[a-d]", 0..3), 0..60)) {
        let mut store = Store::new();
        let list: Vec<Value> = profiles.iter().enumerate().map(|(index, traits)| {
            let traits: Vec<Value> = traits.iter().map(|name| json!({"trait": name})).collect();
            json!({"name": format!("p{index:02}"), "supportedVersions": [{"version": "1.30.0"}], "supportedTraits": traits})
        }).collect();
        store.put(crate::store::provider("p", json!(list)));
        store.put(purpose("x", json!({})));
        store.put(request("team", "r", json!({"purposes": ["x"], "kubernetes": {"version": "1.31"},
            "traits": [{"trait": "a"}, {"trait": "b"}, {"trait": "c", "negated": true}]})));
        converge(&mut store, &mut Scheduler::default(), &mut Names::default());
        let status = &store.get("ClusterRequest", "team", "r").expect("exists")["status"];
        prop_assert_eq!(&status["status"], &json!("Denied"));
        let findings = status["findings"].as_array().cloned().unwrap_or_default();
        let omitted = usize::try_from(status["findingsOmitted"].as_i64().unwrap_or(0)).expect("a count");
        let unmet = |traits: &BTreeSet<String>| {
            1 + usize::from(!traits.contains("a")) + usize::from(!traits.contains("b")) + usize::from(traits.contains("c"))
        };
        let total: usize = profiles.iter().map(unmet).sum();
        prop_assert!(findings.len() <= 32);
        prop_assert_eq!(findings.len() + omitted, total);
        let order: Vec<(usize, String)> = findings.iter().map(|finding| {
            let name = finding["profile"].as_str().expect("a profile").to_owned();
            let index: usize = name[1..].parse().expect("a number");
            (unmet(&profiles[index]), name)
        }).collect();
        prop_assert!(order.is_sorted(), "{:?}", order);
    }
}

#[test]
fn forged_grant_has_no_effect() {
    let mut store = start();
    store.put(new_request(0, 0));
    store.put(new_request(1, 1));
    let (mut scheduler, mut names) = (Scheduler::default(), Names::default());
    converge(&mut store, &mut scheduler, &mut names);
    let victim = store.get("ClusterRequestGrant", "team", "r1").expect("granted")["spec"]["clusterRef"].clone();
    store.put(new_request(2, 0));
    let uid = store.get("ClusterRequest", "team", "r2").expect("exists")["metadata"]["uid"].clone();
    store.put(json!({"apiVersion": "cluster.openmcp.cloud/v1", "kind": "ClusterRequestGrant",
        "metadata": {"name": "r2", "namespace": "team"},
        "spec": {"clusterRef": victim, "prefix": "", "requestUID": uid, "resolved": {"purposes": ["pair"], "dedicated": false}}}));
    converge(&mut store, &mut scheduler, &mut names);
    let status = &store.get("ClusterRequest", "team", "r2").expect("exists")["status"];
    assert_eq!(status["status"], "Pending");
    assert!(status["message"].as_str().expect("a message").contains("no record"), "{status}");
    let victim_cluster =
        store.all("Cluster").find(|(_, cluster)| cluster["metadata"]["uid"] == victim["uid"]).expect("exists").1;
    assert_eq!(victim_cluster["spec"]["tenants"].as_array().map(Vec::len), Some(1));
}
