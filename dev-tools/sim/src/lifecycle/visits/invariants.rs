//! The invariants of previews. Some are checked on every write, and the deadlines every second of a wait.

use allotment_api::requests::Cluster;
use allotment_fields::Fields as _;
use allotment_lifecycle::{Phase, Record};
use allotment_machinery::json;
use allotment_store::Event;
use allotment_workloads::Kind;
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt as _;

use super::site::{Route, Site, request_of};
use super::{ClusterVisits, IDLE_TIME, Visits};
use crate::lifecycle::HOSTS;
use crate::lifecycle::images::build_of;
use crate::lifecycle::script::NAMES;
use crate::lifecycle::steps::{Actors, key};
use crate::model::Model;
use crate::virtual_clusters::model::{Write, describe};

/// The time in which the routes of an awake cluster must return to its Pods.
const ROUTE_TIMEOUT: SignedDuration = SignedDuration::from_secs(10);
/// The time beyond two idle times in which the routes change and the Pods stop.
const SLEEP_SLACK: SignedDuration = SignedDuration::from_secs(30);
/// The time for which a fault has effects. The syncer retries a rejected object after a minute.
const RECOVERY_TIME: SignedDuration = SignedDuration::from_secs(70);

/// The first rule that is broken.
type Checked = Result<(), String>;

impl Visits {
    /// Checks a write to the platform API, before the model applies it.
    pub(in crate::lifecycle) fn check_platform_write(
        &mut self,
        model: &Model,
        event: &Event,
        now: Timestamp,
    ) -> Checked {
        match event.entry.resource.as_str() {
            "clusterrequests.cluster.openmcp.cloud" => {
                let request = json::parse(&event.entry.body()).expect("a stored object is JSON");
                let versions = self.settings.entry(request.text("metadata.uid").to_owned()).or_default();
                versions.record(now, request.field("spec.sleep"));
                Ok(())
            }
            "clusters.cluster.openmcp.cloud" => {
                let cluster: Cluster = serde_json::from_slice(&event.entry.body()).expect("the object is a Cluster");
                self.check_record(model, &cluster, now)
            }
            _ => Ok(()),
        }
    }

    /// Checks that a new web server on a host has the version that was deployed during the last sleep.
    pub(in crate::lifecycle) fn check_cluster_write(&self, model: &Model, write: &Write<'_>) -> Checked {
        let objects = &model.virtual_clusters;
        if write.kind != Kind::Pod || !write.is_on_host() || objects.before(write).is_some() {
            return Ok(());
        }
        let Some(pod) = write.after.as_ref().filter(|pod| build_of(pod).is_some()) else { return Ok(()) };
        let cluster = objects.tenant_on(write.tenant, pod).and_then(|tenant| self.clusters.get(tenant));
        let Some(required) = cluster.and_then(|cluster| cluster.required_version.as_deref()) else { return Ok(()) };
        if pod.list("spec.containers")[0].texts("args") == [required] {
            return Ok(());
        }
        Err(format!("{} is outdated, because {required} was deployed before the wake", describe(Kind::Pod, pod)))
    }

    /// Returns whether every cache has known since `start` that a request asks for a sleep.
    pub(super) fn must_sleep(&self, request_uid: &str, start: Timestamp) -> bool {
        let Some(versions) = self.settings.get(request_uid) else { return false };
        versions.recent(start).all(|settings| settings.flag("requested"))
    }

    /// Checks that no cluster wakes from a requested sleep, and that no preview stops soon after a visit.
    fn check_record(&mut self, model: &Model, after: &Cluster, now: Timestamp) -> Checked {
        let uid = after.uid().unwrap_or_default();
        let Some((key, before)) = model.cluster(&uid) else { return Ok(()) };
        let Some(tenant) = model.storage_tenant(&uid) else { return Ok(()) };
        if before.spec.cluster_provider_ref.profile != after.spec.cluster_provider_ref.profile {
            self.cluster(&tenant).moved_at = Some(now);
        }
        let Some(request) = request_of(model, after) else { return Ok(()) };
        let request_uid = request.uid().unwrap_or_default();
        if !self.settings_of(&request_uid).is_some_and(|settings| settings.flag("onVisit")) {
            return Ok(());
        }
        let was_asleep = Record::of(before).expect("the record is intact").is_stopped();
        let record = Record::of(after).expect("the record is intact");
        if was_asleep && !record.is_stopped() && self.must_sleep(&request_uid, now) {
            return Err(format!("Cluster {key} wakes although its request asks for a sleep"));
        }
        let stops_for_idleness =
            !was_asleep && record.is_stopped() && !record.is_sleep_requested() && record.holder().is_none();
        match self.cluster(&tenant).visited_at {
            Some(visit) if stops_for_idleness && now < visit + IDLE_TIME => {
                Err(format!("Cluster {key} stops for idleness {:#} after a visit", now.duration_since(visit)))
            }
            _ => Ok(()),
        }
    }
}

impl ClusterVisits {
    /// Checks that the route of an awake cluster leads to its Pods, unless the platform checks for visits.
    fn check_route(&mut self, site: &Site, started_at: Timestamp, now: Timestamp) -> Checked {
        // A new syncer cannot know whether its predecessor has missed a visit, so it must end the check.
        let recovered_at = self.moved_at.map_or(started_at, |moved_at| moved_at.max(started_at));
        let may_listen = site.record.listening_since().is_some_and(|since| since >= recovered_at);
        let must_serve =
            site.record.phase() == Phase::Awake && site.is_published && !site.is_in_transfer && !may_listen;
        if !must_serve || matches!(site.route, Route::Pods { .. }) {
            self.misrouted_since = None;
            return Ok(());
        }
        let since = (*self.misrouted_since.get_or_insert(now)).max(recovered_at);
        if now <= since + ROUTE_TIMEOUT {
            return Ok(());
        }
        Err(format!("is awake, but its route has been {:?} for ten seconds", site.route))
    }

    /// Checks that a preview without visitors falls asleep, and stays asleep.
    fn check_sleep(&mut self, site: &Site, started_at: Timestamp, now: Timestamp) -> Checked {
        if !site.is_preview || site.is_in_transfer || site.has_unfinished_job || site.record.pod_obstacle().is_some() {
            self.quiet_since = None;
            return Ok(());
        }
        let recovered_at = self.moved_at.map_or(started_at, |moved_at| moved_at.max(started_at));
        let since = (*self.quiet_since.get_or_insert(now)).max(recovered_at);
        if now > since + IDLE_TIME * 2 + SLEEP_SLACK && !site.sleeps_behind_listener() {
            return Err(format!("has no visitors, but is {:?} with the route {:?}", site.record.phase(), site.route));
        }
        // The idle time starts once the Pods run.
        if site.record.phase() == Phase::Waking {
            self.quiet_since = None;
        }
        Ok(())
    }
}

impl Actors<'_> {
    /// Checks the deadlines of the routes and of the sleeps. They do not run during faults, or before a takeover.
    pub(in crate::lifecycle) fn check_deadlines(&self) {
        if !self.is_calm() {
            self.restart_deadlines();
            return;
        }
        let now = self.platform.now();
        let started_at = self.platform.started_at();
        for name in NAMES {
            let Some(site) = self.site(name) else { continue };
            let checked = self.with_history(|history| {
                let cluster = history.visits.cluster(&site.tenant);
                cluster.check_route(&site, started_at, now)?;
                cluster.check_sleep(&site, started_at, now)
            });
            if let Err(problem) = checked {
                self.platform.checker.report().violations.push(format!("cluster {} {problem}", key(name)));
                // One report is enough.
                self.restart_deadlines();
            }
        }
    }

    /// Starts the deadlines again, after something that can count as activity.
    pub(in crate::lifecycle) fn restart_deadlines(&self) {
        self.with_history(|history| {
            for cluster in history.visits.clusters.values_mut() {
                cluster.quiet_since = None;
                cluster.misrouted_since = None;
            }
        });
    }

    /// Returns whether the platform acts, and has had no fault for some time.
    pub(super) fn is_calm(&self) -> bool {
        if self.has_faults || HOSTS.into_iter().any(|host| !self.platform.host(host).is_reachable()) {
            self.record_disturbance();
        }
        let now = self.platform.now();
        self.with_history(|history| history.visits.is_calm(now) && !history.awaits_takeover)
    }

    pub(super) fn record_disturbance(&self) {
        let end = self.platform.now() + RECOVERY_TIME;
        self.with_history(|history| history.visits.disturbed_until = Some(end));
    }
}
