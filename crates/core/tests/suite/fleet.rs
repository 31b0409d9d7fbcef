//! Rollouts of a fleet, together with the scheduler that hands out its Clusters.

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_api::names::SKIP_ROLLOUT;
use allotment_api::requests::{Cluster, FleetRelease, Tenant};
use allotment_core::fleet::{
    Attempt, Desired, FleetObserved, Member, Revision, RolloutState, check_prefixes, decide_fleet, decide_leave,
    fleet_views, is_member, mark_new_cluster, validate_release,
};
use allotment_core::releases::ObjectId;
use allotment_core::write::ObjectKey;
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::store::{Names, Scheduler, Store, converge, landscape, purpose, request};

/// A fleet whose jobs finish only when a test says so.
struct Fleet {
    store: Store,
    scheduler: Scheduler,
    names: Names,
    desired: Desired,
    load_error: Option<&'static str>,
    max_unavailable: i32,
    jobs: BTreeMap<ObjectKey, (Revision, Attempt)>,
}

impl Fleet {
    /// Returns a fleet whose healthy Clusters are installing version 1.
    fn installing(requests: usize, warm: usize) -> Self {
        let mut store = landscape();
        store.put(purpose("fleet", json!({"dedicated": true, "warm": warm, "idleGrace": "0s"})));
        (0..requests).for_each(|index| store.put(request("a", &format!("r{index}"), json!({"purposes": ["fleet"]}))));
        let desired = Desired { revision: revision("1"), profile: "hosted".to_owned() };
        let mut fleet = Fleet {
            store,
            scheduler: Scheduler::default(),
            names: Names(0),
            desired,
            load_error: None,
            max_unavailable: 2,
            jobs: BTreeMap::new(),
        };
        fleet.schedule();
        for cluster in fleet.clusters() {
            fleet.store.apply(&mark_new_cluster(&cluster).expect("a mark")).expect("no conflict");
        }
        fleet.store.provision();
        fleet.settle();
        fleet
    }

    fn installed(requests: usize, warm: usize) -> Self {
        let mut fleet = Fleet::installing(requests, warm);
        fleet.succeed(usize::MAX);
        fleet
    }

    fn clusters(&self) -> Vec<Arc<Cluster>> {
        self.store
            .all("Cluster")
            .map(|(_, value)| Arc::new(serde_json::from_value(value.clone()).expect("a Cluster")))
            .collect()
    }

    fn schedule(&mut self) -> usize {
        converge(&mut self.store, &mut self.scheduler, &mut self.names)
    }

    /// Decides once and applies at most `max_writes` of the writes. Returns the number that was planned.
    fn reconcile(&mut self, max_writes: usize) -> usize {
        let member = |cluster: Arc<Cluster>| Member {
            attempt: self.jobs.get(&ObjectKey::of(&cluster.metadata)).cloned(),
            profile: self.jobs.contains_key(&ObjectKey::of(&cluster.metadata)).then(|| "hosted".to_owned()),
            cluster,
        };
        let members: Vec<_> = self.clusters().into_iter().map(member).collect();
        let plan = decide_fleet(&FleetObserved {
            config: "local",
            desired: self.load_error.map_or(Ok(&self.desired), Err),
            max_unavailable: Some(self.max_unavailable),
            members: &members,
            now: self.store.time(),
        });
        let mut previous = std::mem::take(&mut self.jobs);
        for key in plan.apply_to.iter().map(|cluster| ObjectKey::of(&cluster.metadata)) {
            let job = previous.remove(&key).filter(|(revision, _)| *revision == self.desired.revision);
            self.jobs
                .insert(key, job.unwrap_or_else(|| (self.desired.revision.clone(), Attempt::Running(String::new()))));
        }
        plan.steps.iter().take(max_writes).for_each(|step| self.store.apply(&step.write).expect("no conflict"));
        plan.steps.len()
    }

    fn settle(&mut self) {
        assert!((0..20).any(|_| self.reconcile(usize::MAX) + self.schedule() == 0), "the fleet converges");
    }

    fn roll_out(&mut self, version: &str) {
        self.desired.revision = revision(version);
        self.settle();
    }

    /// Sets the state of the first `count` jobs.
    fn report(&mut self, count: usize, attempt: &Attempt) {
        self.jobs.values_mut().take(count).for_each(|job| job.1 = attempt.clone());
        self.settle();
    }

    fn succeed(&mut self, count: usize) {
        self.report(count, &succeeded());
    }

    fn edit(&mut self, key: &ObjectKey, patch: &Value) {
        self.store.edit("Cluster", &key.namespace, &key.name, patch);
    }

    fn restart_with_wiped_status(&mut self) {
        self.jobs.clear();
        for cluster in self.clusters() {
            self.edit(&ObjectKey::of(&cluster.metadata), &json!({"status": null}));
        }
        self.store.provision();
    }

    /// Returns the `Ready` condition of the first request.
    fn ready(&self) -> &Value {
        &self.store.get("ClusterRequest", "a", "r0").expect("a request")["status"]["conditions"][0]
    }

    #[track_caller]
    fn check(&self, state: RolloutState, reasons: &[&str]) {
        let view = fleet_views(self.clusters().iter().map(Arc::as_ref)).remove(0);
        let actual: Vec<_> = view.clusters.iter().map(|cluster| cluster.reason.as_str()).collect();
        assert_eq!((view.state, actual.as_slice()), (state, reasons));
    }
}

fn revision(version: &str) -> Revision {
    Revision { version: version.to_owned(), digest: version.to_owned(), filters: String::new() }
}

fn succeeded() -> Attempt {
    Attempt::Succeeded { profile: "hosted".to_owned() }
}

#[test]
fn request_waits_for_the_first_release() {
    let mut fleet = Fleet::installing(3, 1);
    fleet.check(RolloutState::Progressing, &["Installing"; 4]);
    fleet.report(1, &Attempt::Failed("denied".to_owned()));
    fleet.restart_with_wiped_status();
    fleet.settle();
    assert_eq!(fleet.ready()["reason"], "WaitingForRelease");
    fleet.roll_out("2");
    fleet.report(4, &Attempt::Running("waiting on etcd".to_owned()));
    assert!(fleet.ready()["message"].to_string().contains("installing release 2: waiting on etcd"));
    fleet.succeed(4);
    assert_eq!(fleet.ready()["status"], "True");
}

#[test]
fn waves_begin_with_spares_and_do_not_overlap() {
    let mut fleet = Fleet::installed(3, 1);
    fleet.roll_out("2");
    fleet.check(RolloutState::Progressing, &["Updating", "WaitingForWave", "WaitingForWave", "Updating"]);
    fleet.succeed(1);
    fleet.check(RolloutState::Progressing, &["UpToDate", "WaitingForWave", "WaitingForWave", "Updating"]);
    fleet.max_unavailable = 0;
    fleet.succeed(1);
    assert!(fleet.jobs.is_empty());
    fleet.max_unavailable = 2;
    fleet.settle();
    fleet.succeed(2);
    fleet.check(RolloutState::Complete, &["UpToDate"; 4]);
}

#[test]
fn failure_stops_the_rollout_until_it_is_reverted_or_skipped() {
    let mut fleet = Fleet::installed(3, 0);
    let fail = |fleet: &mut Fleet| {
        fleet.roll_out("2");
        fleet.succeed(1);
        fleet.report(1, &Attempt::Failed("denied".to_owned()));
        fleet.restart_with_wiped_status();
        fleet.settle();
        fleet.check(RolloutState::Stopped, &["UpToDate", "ReleaseFailed", "RolloutStopped"]);
    };
    fail(&mut fleet);
    fleet.roll_out("1");
    fleet.check(RolloutState::Progressing, &["WaitingForWave", "Updating", "UpToDate"]);
    (0..2).for_each(|_| fleet.succeed(1));
    fail(&mut fleet);
    let failed = fleet.jobs.keys().next().cloned().expect("a retry");
    fleet.edit(&failed, &json!({"metadata": {"annotations": {SKIP_ROLLOUT: "true"}}}));
    fleet.settle();
    fleet.succeed(1);
    fleet.check(RolloutState::Partial, &["UpToDate", "Skipped", "UpToDate"]);
}

#[test]
fn update_of_an_unhealthy_cluster_can_time_out_after_a_restart() {
    let mut fleet = Fleet::installed(1, 0);
    fleet.roll_out("2");
    fleet.jobs.clear();
    fleet.edit(&ObjectKey::of(&fleet.clusters()[0].metadata), &json!({"status": {"conditions": null}}));
    fleet.settle();
    fleet.check(RolloutState::Progressing, &["WaitingForCluster"]);
    assert!(json!(fleet.clusters()[0].status).to_string().contains(SKIP_ROLLOUT));
    fleet.report(1, &Attempt::Failed("timed out".to_owned()));
    fleet.check(RolloutState::Stopped, &["ReleaseFailed"]);
}

#[test]
fn pause_allows_only_a_rollback() {
    let mut fleet = Fleet::installed(1, 0);
    fleet.roll_out("2");
    fleet.report(1, &Attempt::Failed("denied".to_owned()));
    fleet.max_unavailable = 0;
    fleet.roll_out("3");
    fleet.check(RolloutState::Progressing, &["WaitingForWave"]);
    assert!(fleet.jobs.is_empty());
    fleet.roll_out("1");
    fleet.check(RolloutState::Progressing, &["Updating"]);
}

#[test]
fn failed_spare_is_kept_but_not_handed_out() {
    let mut fleet = Fleet::installed(0, 1);
    let spare = ObjectKey::of(&fleet.clusters()[0].metadata);
    fleet.roll_out("2");
    fleet.report(1, &Attempt::Failed("denied".to_owned()));
    fleet.store.put(request("a", "r0", json!({"purposes": ["fleet"]})));
    fleet.settle();
    let stored = fleet.store.get("Cluster", &spare.namespace, &spare.name).expect("the spare is kept");
    assert!(stored["spec"]["tenants"].is_null(), "{stored}");
}

#[test]
fn spare_without_a_payload_is_neither_ready_nor_replaced() {
    let mut fleet = Fleet::installing(0, 1);
    for (load_error, expected) in [(Some("missing"), "False"), (None, "True")] {
        fleet.load_error = load_error;
        fleet.settle();
        let purpose = fleet.store.get("Purpose", "", "fleet").expect("a Purpose");
        assert_eq!(purpose["status"]["conditions"][0]["status"], expected);
        assert_eq!(fleet.clusters().len(), 1);
    }
}

#[test]
fn changed_profile_blocks_updates() {
    let mut fleet = Fleet::installed(1, 0);
    fleet.desired.profile = "other".to_owned();
    fleet.roll_out("2");
    fleet.check(RolloutState::Partial, &["ProfileMismatch"]);
    assert!(fleet.jobs.is_empty());
}

#[test]
fn failed_installation_reports_a_corrected_profile() {
    let mut fleet = Fleet::installing(1, 0);
    fleet.report(1, &Attempt::Failed("denied".to_owned()));
    fleet.desired.profile = "other".to_owned();
    fleet.settle();
    fleet.check(RolloutState::Partial, &["ProfileMismatch"]);
    let message = fleet.ready()["message"].to_string();
    assert!(["hosted", "replace the Cluster", "denied"].iter().all(|text| message.contains(text)), "{message}");
}

#[test]
fn removing_the_release_frees_waiting_clusters() {
    let mut fleet = Fleet::installing(1, 0);
    while let Some(step) = decide_leave(&fleet.clusters()[0]) {
        fleet.store.apply(&step.write).expect("no conflict");
    }
    fleet.schedule();
    assert!(!is_member(&fleet.clusters()[0]));
    assert_eq!(fleet.ready()["status"], "True");
}

#[test]
fn release_stays_out_of_tenant_prefixes() {
    let objects = [
        ObjectId::new("", "ServiceAccount", "cert-manager", "web-hook"),
        ObjectId::new("", "Namespace", "", "dns-system"),
    ];
    for (prefix, unseen, allowed) in [
        ("", false, true),
        ("web-", false, true),
        ("cert-", true, true),
        ("cert-", false, false),
        ("dns-", false, false),
        ("openshift-", false, false),
    ] {
        let mut cluster = Cluster::new("shared", Default::default());
        cluster.spec.tenants.push(Tenant { prefix: prefix.to_owned(), unseen, ..Tenant::default() });
        assert_eq!(check_prefixes(&cluster, &objects).is_ok(), allowed, "{prefix}");
    }
}

#[test]
fn validates_the_spec() {
    let errors = |spec: Value| validate_release(Some(&serde_json::from_value::<FleetRelease>(spec).expect("a spec")));
    for payload in ["/srv/a b", "oci:/srv/a:1", "oci://example.com/a", "example.com/a:1", "http://localhost:5000/a"] {
        assert_eq!(errors(json!({"payload": payload})), [], "{payload}");
    }
    for (name, prune, count) in [("console", true, 1), ("console", false, 0), ("Console", true, 0), ("Own", true, 0)] {
        assert_eq!(errors(json!({"payload": "/srv", "capabilities": [name], "prune": prune})).len(), count, "{name}");
    }
    let payloads = ["a", "a/b", "./a", "../a", "oci:a.b/c", "/a\n"].map(|payload| ("payload", payload));
    let others = [("clusterProfile", "a b"), ("featureSet", "default"), ("timeout", "0s"), ("timeout", "5")];
    for (field, value) in payloads.into_iter().chain(others) {
        let found = errors(json!({"payload": "/srv", field: value}));
        assert!(found.len() == 1 && found[0].path.to_string() == format!("spec.release.{field}"), "{value}: {found:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn crashes_never_widen_a_wave_or_cut_off_a_tenant(actions in prop::collection::vec((0..6, 0..4_usize), 0..30)) {
        let mut fleet = Fleet::installed(5, 0);
        for (action, number) in actions {
            match action {
                0 => fleet.desired.revision = revision(&number.to_string()),
                1 => fleet.restart_with_wiped_status(),
                2 => fleet.jobs.values_mut().take(1).for_each(|job| job.1 = Attempt::Failed("denied".to_owned())),
                3 => fleet.jobs.values_mut().take(number).for_each(|job| job.1 = succeeded()),
                _ => {}
            }
            fleet.reconcile(number);
            fleet.schedule();
            prop_assert!(fleet.jobs.len() <= 2);
            prop_assert_eq!(&fleet.ready()["status"], "True");
        }
        (0..5).for_each(|_| fleet.succeed(2));
        fleet.check(RolloutState::Complete, &["UpToDate"; 5]);
    }
}
