//! The observations of the cluster and its hosts on which a decision depends.
//!
//! Most facts cost a read of the store or of a host, and a sleeping cluster must cost none. So a decision starts without
//! facts, and stops with a [`Need`] at the first one that it lacks. Its caller observes that fact, and decides again.

use std::time::Duration;

use allotment_api::hosts::HostDrain;
use allotment_api::requests::ClusterProviderRef;
use jiff::Timestamp;

use crate::intent::MoveOrder;
use crate::questions::StoppedPods;
use crate::visits::Backend;

/// The facts that have been observed for one decision. Each field answers the [`Need`] with its name.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    pub answers: Known<Question, bool>,
    pub findings: Known<Search, Option<String>>,
    pub outcomes: Known<Task, Outcome>,
    pub host_health: Known<String, HostHealth>,
    pub selected_hosts: Known<HostSearch, Selection>,
    pub synced_since: Option<Option<Timestamp>>,
    pub backends: Option<Backends>,
    pub hold_id: Option<String>,
    pub content_id: Option<String>,
    pub custody: Option<Custody>,
    pub takeover: Option<Option<String>>,
    pub other_hosts: Option<OtherHosts>,
}

/// The facts of one kind.
#[derive(Clone, Debug)]
pub struct Known<K, V>(Vec<(K, V)>);

/// A fact without which a decision cannot go on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Need {
    Answer(Question),
    Finding(Search),
    Outcome(Task),
    HostHealth(String),
    SelectedHost(HostSearch),
    /// The time since which one syncer has had the cluster. Visits before it may have got an error. There is none
    /// while the platform is about to stop.
    SyncedSince,
    /// The state of the Pods behind the cluster's routes.
    Backends {
        since_wake: Duration,
    },
    /// A random ID for a new hold.
    HoldId,
    /// The identity of the volumes' content during this hold. It changes with a restore, because the original platform
    /// may have ended the hold.
    ContentId {
        hold: String,
    },
    Custody,
    /// The restore or takeover through which this platform has inherited the cluster, if any.
    Takeover,
    /// Whether the original platform has left the cluster's Pods on another host.
    OtherHosts,
}

/// A fact that is true or false.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Question {
    /// The Cluster has published routes.
    HasUrls,
    /// The claims of a copy are getting the data of its snapshot.
    IsFilling,
    /// A controller has yet to replace Pods, which a wake would otherwise start.
    IsRollingOut,
    /// A Pod is still stopped. With `awaits_readiness`, one that can become ready counts too.
    HasStartingPods { awaits_readiness: bool },
    /// The host has a copy of each route.
    HasCopiedRoutes,
    /// The host has yet to list a ready Pod behind a route, which would therefore give an error.
    LacksEndpoints,
    /// A Pod behind a route refuses connections, and is ready only because it has no readiness probe.
    HasClosedPort,
    /// The host has none of these Pods, and will get none. Unless they keep their room, they have given it up.
    HasStopped { pods: StoppedPods, keeps_room: bool },
    /// The host's cache has none of the cluster's Pods.
    IsHostEmpty,
    /// The drain of the cluster's host copies as many clusters as it may.
    IsDrainBusy,
}

/// A search for an obstacle. Its finding names the obstacle for the cluster's users.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Search {
    /// Data that a stop of the Pods would erase.
    Loss,
    /// An outage of the cluster's host.
    Outage,
    /// A Job or a Pod that would fail if these Pods stopped.
    RunningWork(StoppedPods),
    /// A Job or a Pod that has not finished, and still has time to start.
    UnfinishedWork,
    ActiveCronJob,
    /// A Service with a node port or a load balancer, whose traffic the platform cannot see.
    PublishedService,
    /// An object whose traffic the listener cannot take.
    RouteObstacle,
    /// The reason why no visit reaches the listener of the cluster's host.
    ListenerObstacle,
    /// A route whose copy still leads to the Pods.
    RouteToPods,
    /// A stopped Pod for which a quota has no room.
    PodWithoutRoom,
}

/// Work whose outcome decides the next state. Each task can be repeated, so a crash may follow it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// Asks for the cluster's turn among the transfers. It is `Running` while the cluster waits.
    TakeTurn,
    /// Checks that a host can take part in a transfer.
    CheckHost { host: String },
    /// Checks that both hosts can take part in a transfer, and that the old one has the cluster.
    CheckHosts { to: String },
    /// Checks that the new host can hold the cluster's volumes.
    CheckTransfer { to: String },
    /// Tries a transfer Pod on both hosts.
    Trial { to: String, order: MoveOrder },
    /// Gives each claim the administrator's consent to the volume that it gets without a transfer.
    AcceptVolumes { to: String, drain: HostDrain },
    /// Copies the volumes, and verifies the copies.
    Copy { to: String, attempt: String },
    /// Gives the copies to a cluster that names their host.
    Receive { attempt: String },
    /// Stops the cluster's Pods on its old host. Without `asks_host`, it only marks them as stopped.
    Vacate { from: String, asks_host: bool },
    /// Removes the addresses and the volumes that the old host has assigned.
    Forget { from: String },
}

/// The outcome of a [`Task`]. The texts are for the cluster's users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Done,
    /// The task makes progress.
    Running(String),
    /// The task makes no progress, for a cause that should pass by itself.
    Stalled(String),
    /// The task needs someone to act.
    Failed(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostHealth {
    /// An administrator has declared the host lost, or has forced its deletion.
    Lost,
    Down,
    /// The platform has yet to list the host's objects.
    Connecting,
    Ready,
}

/// A selection of the cluster's next host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostSearch {
    /// The only host to consider, if any.
    pub to: Option<String>,
    /// Whether the plan will take a place on the host. No other selection may then happen until the plan is written.
    pub takes_place: bool,
}

/// The result of a [`HostSearch`]. The texts name each host's obstacle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    Host(ClusterProviderRef),
    /// The only host to consider has no profile, as after a restart of the platform or a brief fault of the host.
    Unpublished(String),
    Refused(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backends {
    /// The state of each Service behind a route.
    pub states: Vec<Backend>,
    /// Whether no server of the cluster is still starting.
    pub are_all_ready: bool,
    /// Whether a server that should become ready, such as a database, is among the starting ones.
    pub awaits_dependency: bool,
    /// Says why the best of those Services has no ready Pod.
    pub cause: Option<String>,
}

/// Whether this platform runs the cluster's Pods on its host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Custody {
    /// The host's syncer does not have the cluster yet, as after a start or a move. Its Pods may still run.
    AwaitingHandover,
    /// The host's syncer in this platform has the cluster.
    Synced,
    /// Another instance of the platform holds the host.
    Taken,
}

/// The result of searching the hosts for a cluster after a takeover. The texts are names of hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OtherHosts {
    /// No other host runs its Pods.
    Clear,
    /// A host has yet to be listed.
    Checking,
    /// The cluster's own host is down.
    OwnHostDown,
    /// The cluster's Pods have left its own host, and this one is down.
    Unavailable(String),
    /// This host still runs its Pods.
    Running(String),
    /// Another instance of the platform holds this host.
    Taken(String),
}

impl<K, V> Default for Known<K, V> {
    fn default() -> Self {
        Known(Vec::new())
    }
}

impl<K: PartialEq, V: Clone> Known<K, V> {
    pub fn insert(&mut self, key: K, value: V) {
        self.0.push((key, value));
    }

    fn require(&self, key: K, need: fn(K) -> Need) -> Result<V, Need> {
        let known = self.0.iter().find(|(known, _)| *known == key);
        known.map(|(_, value)| value.clone()).ok_or_else(|| need(key))
    }
}

impl Facts {
    pub(crate) fn ask(&self, question: Question) -> Result<bool, Need> {
        self.answers.require(question, Need::Answer)
    }

    pub(crate) fn find(&self, search: Search) -> Result<Option<String>, Need> {
        self.findings.require(search, Need::Finding)
    }

    /// Returns the first finding. The later searches do not run.
    pub(crate) fn find_first(&self, searches: &[Search]) -> Result<Option<String>, Need> {
        for search in searches {
            if let Some(finding) = self.find(*search)? {
                return Ok(Some(finding));
            }
        }
        Ok(None)
    }

    pub(crate) fn outcome(&self, task: Task) -> Result<Outcome, Need> {
        self.outcomes.require(task, Need::Outcome)
    }

    pub(crate) fn health_of(&self, host: &str) -> Result<HostHealth, Need> {
        self.host_health.require(host.to_owned(), Need::HostHealth)
    }

    /// Returns the host `to`, or else the best one, without taking a place there.
    pub(crate) fn preview_host(&self, to: Option<&str>) -> Result<Selection, Need> {
        let search = HostSearch { to: to.map(str::to_owned), takes_place: false };
        self.selected_hosts.require(search, Need::SelectedHost)
    }

    /// Returns the host `to`, or else the best one, for a plan that takes a place there.
    pub(crate) fn select_host(&self, to: Option<&str>) -> Result<Selection, Need> {
        let search = HostSearch { to: to.map(str::to_owned), takes_place: true };
        self.selected_hosts.require(search, Need::SelectedHost)
    }

    pub(crate) fn synced_since(&self) -> Result<Option<Timestamp>, Need> {
        self.synced_since.ok_or(Need::SyncedSince)
    }
}
