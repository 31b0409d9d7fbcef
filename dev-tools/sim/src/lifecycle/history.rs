//! The past of one run: what ran where, what each volume holds, and who has agreed to what. A restore does not change it.

use std::collections::{BTreeMap, BTreeSet};

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use jiff::Timestamp;

use super::deleted_claims::ClaimHistory;
use super::disks::DiskFaults;
use super::images::Images;
use super::owner::Owner;
use super::script::Consent;
use super::visits::Visits;
use super::volumes::{Content, DatabaseWrite, Handover};
use crate::invariants::MAX_STALENESS;

/// The syncer's mark on a volume that its cluster has left.
pub(super) const LEFT_AT: &str = "virtual.allotment.dev/left-at";

#[derive(Debug, Default)]
pub(crate) struct History {
    /// By storage tenant.
    pub(super) clusters: BTreeMap<String, ClusterHistory>,
    /// Each version of `spec.quota`, by the team's namespace.
    pub(super) quotas: BTreeMap<String, Versions>,
    /// Each version of the zones that a team's SeedBinding permits, by its namespace.
    pub(super) zones: BTreeMap<String, Versions>,
    /// Each version of `spec.drain`, by the host's ProviderConfig.
    pub(super) drains: BTreeMap<String, Versions>,
    /// The files on each volume of both hosts, by its name.
    pub(super) volumes: BTreeMap<String, Content>,
    /// The last write before each version of a snapshot with volumes was requested, by the ID of its data.
    pub(super) snapshots: BTreeMap<String, DatabaseWrite>,
    /// The data that teams have got through a file.
    pub(super) handovers: BTreeSet<Handover>,
    pub(super) disk_faults: DiskFaults,
    pub(super) images: Images,
    pub(super) visits: Visits,
    pub(super) owner: Option<Owner>,
    pub(super) restored_at: Option<Timestamp>,
    pub(super) awaits_takeover: bool,
}

#[derive(Debug, Default)]
pub(super) struct ClusterHistory {
    /// The number of writes that the database has made.
    pub(super) counter: u64,
    pub(super) claims: ClaimHistory,
    /// The volumes that the database has left for an older one.
    pub(super) newer_volumes: BTreeSet<String>,
    /// What has been agreed to since the database last changed its volume.
    pub(super) consent: Consent,
    pub(super) has_had_consent: bool,
    /// Whether the claim has had a Warning since the database last started.
    pub(super) is_warned: bool,
    /// The Jobs that have succeeded.
    pub(super) finished_jobs: BTreeSet<String>,
    /// The UIDs of the Pods that restart in place, and so keep their room.
    pub(super) restarting_pods: BTreeSet<String>,
    pub(super) has_moved: bool,
    pub(super) released_at: Option<Timestamp>,
}

/// The values that a field has had, each with the time of its write.
#[derive(Debug, Default)]
pub(super) struct Versions(Vec<(Timestamp, Value)>);

impl History {
    pub(super) fn cluster(&mut self, tenant: &str) -> &mut ClusterHistory {
        self.clusters.entry(tenant.to_owned()).or_default()
    }

    pub(super) fn add_consent(&mut self, tenant: &str, consent: Consent) {
        let cluster = self.cluster(tenant);
        cluster.consent = cluster.consent.or(consent);
        cluster.has_had_consent |= consent != Consent::default();
    }

    pub(super) fn record_restore(&mut self, now: Timestamp) {
        self.restored_at = Some(now);
        self.awaits_takeover = true;
        self.visits.record_restore();
        if let Some(owner) = &mut self.owner {
            owner.record_restore();
        }
        for cluster in self.clusters.values_mut() {
            // The backup cannot know these.
            cluster.finished_jobs.clear();
            cluster.released_at = None;
        }
    }

    /// Returns what the drains of a host have agreed to, as far as the platform can still act on them.
    pub(super) fn consent_of_drain(&self, host: &str, now: Timestamp) -> Consent {
        let drains = self.drains.get(host).into_iter().flat_map(|versions| versions.recent(now));
        let consents =
            drains.map(|it| Consent { empty: it.flag("acceptEmptyVolumes"), older: it.flag("acceptOlderVolumes") });
        consents.fold(Consent::default(), Consent::or)
    }

    /// Returns whether a team's SeedBinding has permitted all these zones recently.
    pub(super) fn permits(&self, team: &str, wanted: &[&str], now: Timestamp) -> bool {
        let has_all = |zones: &Value| wanted.iter().all(|zone| zones.list("values").contains(&Value::from(*zone)));
        self.zones.get(team).is_none_or(|versions| versions.recent(now).any(has_all))
    }

    /// Returns whether the data of a snapshot can be gone although a copy needs it.
    pub(super) fn may_have_lost_snapshots(&self) -> bool {
        let mut drains = self.drains.values().flat_map(|versions| &versions.0);
        self.restored_at.is_some() || drains.any(|(_, drain)| drain.flag("hostIsLost"))
    }

    /// Returns whether an operator has declared a host lost at some time after `start`.
    pub(super) fn was_lost_since(&self, host: &str, start: Timestamp) -> bool {
        self.drains.get(host).is_some_and(|versions| versions.recent(start).any(|drain| drain.flag("hostIsLost")))
    }
}

impl Versions {
    pub(super) fn record(&mut self, now: Timestamp, value: &Value) {
        if self.0.last().is_none_or(|(_, last)| last != value) {
            self.0.push((now, value.clone()));
        }
    }

    pub(super) fn latest(&self) -> Option<&Value> {
        self.0.last().map(|(_, value)| value)
    }

    /// Returns the values that a cache can have had at `time`, and all later ones.
    pub(super) fn recent(&self, time: Timestamp) -> impl Iterator<Item = &Value> {
        let first = self.0.iter().rposition(|(written, _)| *written <= time - MAX_STALENESS);
        self.0[first.unwrap_or(0)..].iter().map(|(_, value)| value)
    }
}
