//! Previews, which are clusters that wake on a visit: their visitors, their deployments and their invariants.

mod invariants;
mod site;
mod steps;

use std::collections::BTreeMap;

use allotment_machinery::json::Value;
use jiff::{SignedDuration, Timestamp};

use super::history::Versions;

/// The idle time of every preview. It is short, so that many waits of a script let a preview fall asleep.
const IDLE_TIME: SignedDuration = SignedDuration::from_secs(30);

/// The past of the visits.
#[derive(Debug, Default)]
pub(super) struct Visits {
    /// By storage tenant.
    clusters: BTreeMap<String, ClusterVisits>,
    /// Each version of `spec.sleep`, by the UID of the ClusterRequest. The model's type for requests lacks the field.
    settings: BTreeMap<String, Versions>,
    /// The time until which the platform may still repeat a request that a fault has cost it.
    disturbed_until: Option<Timestamp>,
}

#[derive(Debug, Default)]
struct ClusterVisits {
    /// The start of the last request that the Pods have answered, or that the listener has redirected.
    visited_at: Option<Timestamp>,
    moved_at: Option<Timestamp>,
    /// The version that was deployed during a sleep. Every later web server must have it.
    required_version: Option<String>,
    /// The time since which nothing has had a reason to keep the cluster awake.
    quiet_since: Option<Timestamp>,
    /// The time since which the cluster is awake, while its route does not lead to its Pods.
    misrouted_since: Option<Timestamp>,
}

impl Visits {
    /// Forgets the visits and the deployments, which a backup cannot know.
    pub(super) fn record_restore(&mut self) {
        self.clusters.clear();
    }

    fn cluster(&mut self, tenant: &str) -> &mut ClusterVisits {
        self.clusters.entry(tenant.to_owned()).or_default()
    }

    fn settings_of(&self, request_uid: &str) -> Option<&Value> {
        self.settings.get(request_uid)?.latest()
    }

    /// Returns whether the platform must keep its deadlines.
    fn is_calm(&self, now: Timestamp) -> bool {
        self.disturbed_until.is_none_or(|end| end <= now)
    }
}
