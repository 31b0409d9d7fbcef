//! The one check that every Pod and every claim passes before it is created on a host
//! (docs/adr/virtual-clusters.md#one-check-before-the-host).
//!
//! Admission gives a tenant an early answer, but copies, restores, wakes and moves do not pass it.
//!
//! # Guarantees
//! The check writes nothing to the host.

use std::time::Duration;

use allotment_controllers::instance::read_instance;
use allotment_fields::Fields as _;
use allotment_framework::{Next, ReconcileError};
use allotment_workloads::{Kind, Object, is_finished};

use super::rejections::RAISE_QUOTA;
use super::state::UnknownWork;
use super::{Result, Scope};
use crate::budget::Excess;
use crate::names::{SOURCE_UID, Source};
use crate::quotas::{Demand, Standing};
use crate::settings::quantity;
use crate::translate::namespace::GUARD;
use crate::translate::room::{self, Surplus};
use crate::translate::stop::runs_to_completion;
use crate::translate::{dns, status};
use crate::usage::{entries_on_host, surplus_on_host};

/// The interval at which a waiting object asks for room, which another cluster of its team can free.
const ROOM_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The reason why an object must not be created on the host now.
pub(super) enum Refusal {
    /// It waits for the cause in this message.
    Waits(String),
    /// Its next reconcile is already certain, and says more.
    Pending,
}

impl Scope<'_> {
    /// Checks the isolation policy, whether the cluster may run, and the quotas.
    pub(super) async fn check_before_host(&self, kind: Kind, object: &Object) -> Result<Option<Refusal>> {
        if let Some(violations) = self.violations(kind, object) {
            return Ok(Some(Refusal::Waits(violations)));
        }
        // Pods without claims wait too, so that they leave room for the transfer Pods, and do not miss their database.
        if kind == Kind::Pod
            && !dns::is_pod(object.namespace(), object.name())
            && let Some(cause) = self.describe_filling()
        {
            return Ok(Some(Refusal::Waits(cause)));
        }
        if kind == Kind::Pod && runs_to_completion(object) && self.has_unknown_work().await? {
            let message =
                "the host still stops Pods that the platform's backup does not know, which may do the same work";
            return Ok(Some(Refusal::Waits(message.to_owned())));
        }
        if kind == Kind::Pod && self.record_surplus(object).await? {
            return Ok(Some(Refusal::Pending));
        }
        // An object that has been on a host keeps its room, even if the quota has been lowered since.
        let needs_room = !room::keeps_its_room(kind, object);
        if needs_room && self.find_excess(kind, object, Standing::Counted).await?.is_some() {
            // The response to an earlier create may have been lost.
            if self.host.fetch(kind, &Source::of(kind, object).copy_name()).await?.is_none() {
                // The object stops counting, or else objects that together exceed the quota would block each other.
                // `request_room` admits those that fit again.
                self.rewrite(kind, object, |object| room::release(kind, object)).await?;
            }
            return Ok(Some(Refusal::Pending));
        }
        Ok(self.check_host_quota(kind, object).map(Refusal::Waits))
    }

    /// Gives room to an object that holds none, or tells the tenant why it waits.
    pub(super) async fn request_room(&self, kind: Kind, object: &Object) -> Result<Next> {
        if kind == Kind::Pod && self.record_surplus(object).await? {
            return Ok(Next::Change);
        }
        let replica = &self.syncer.leader.replica;
        // The lock is shared by the whole team, so an object that still does not fit must not take it.
        let mut excess = self.find_excess(kind, object, Standing::Uncounted).await?;
        if excess.is_none() {
            let lock = replica.lock_quotas(&self.cluster.tenant).await;
            let _lock = lock.map_err(|error| ReconcileError::other(error.message))?;
            // Another write may have taken the room before this one got the lock.
            excess = self.find_excess(kind, object, Standing::Uncounted).await?;
            if excess.is_none() {
                self.rewrite(kind, object, |object| room::take(kind, object)).await?;
            }
        }
        let Some(excess) = excess else { return Ok(Next::Change) };
        let message = format!("{}; {}", excess.without_usage(), replica.advise(&self.cluster.tenant, kind));
        if object.condition("PodScheduled").is_none_or(|reported| reported.text("message") != message) {
            self.warn(kind, object, "ExceededQuota", &message).await;
        }
        if kind == Kind::Pod {
            self.tenant.set_status(kind, object, status::of_waiting(object, &message, self.now())).await?;
        }
        Ok(Next::After(ROOM_RETRY_INTERVAL))
    }

    /// Returns whether an object waits because a quota is full. A new one is uncounted for a moment in any case.
    pub(super) async fn lacks_room(&self, kind: Kind, object: &Object) -> bool {
        if room::counts_against_quota(kind, object) {
            return false;
        }
        matches!(self.find_excess(kind, object, Standing::Uncounted).await, Ok(Some(_)))
    }

    /// Records what the host adds to a Pod's requests. Returns whether that has changed, which causes the next reconcile.
    async fn record_surplus(&self, pod: &Object) -> Result<bool> {
        let rules = self.host_rules(None);
        let overhead = &self.syncer.wiring.pod_setup.overhead;
        let surplus = surplus_on_host(pod, self.settings, &rules, overhead);
        if surplus == Surplus::of(pod) {
            return Ok(false);
        }
        self.rewrite(Kind::Pod, pod, |pod| surplus.record_on(pod)).await?;
        Ok(true)
    }

    async fn find_excess(&self, kind: Kind, object: &Object, standing: Standing<'_>) -> Result<Option<Excess>> {
        let replica = &self.syncer.leader.replica;
        if !replica.knows_quotas() {
            return Err(ReconcileError::other("the quotas are not known yet"));
        }
        let demand = Demand { kind, namespace: object.namespace(), object, standing };
        replica.find_excess(&self.cluster.tenant, demand).await.map_err(ReconcileError::other)
    }

    /// Predicts a rejection by the cluster's ResourceQuota on the host. A Pod's Secret would precede that rejection.
    fn check_host_quota(&self, kind: Kind, object: &Object) -> Option<String> {
        let quota = self.host.cached(Kind::ResourceQuota, GUARD)?;
        let read = |path, entry: &str| quantity(quota.entry(path, entry)?);
        let rules = self.host_rules(None);
        let overhead = &self.syncer.wiring.pod_setup.overhead;
        for (entry, requested) in entries_on_host(kind, object, self.settings, &rules, overhead) {
            let Some(used) = read("status.used", &entry) else { continue };
            let Some(hard) = read("status.hard", &entry) else { continue };
            let Some(excess) = Excess::find("the cluster on its host", &entry, requested, used, hard) else { continue };
            let audience = self.settings.audience();
            return Some(match entry.as_str() {
                "pods" | "count/pods" => {
                    let fix = audience.ask("raise it");
                    format!("the cluster has reached its quota of {entry}={hard}; delete Pods, or {fix}")
                }
                _ => format!("{}; {}", excess.without_usage(), audience.can(RAISE_QUOTA)),
            });
        }
        None
    }

    /// Returns whether the host has a Pod that another instance of the platform has started for work of its own.
    async fn has_unknown_work(&self) -> Result<bool> {
        if self.state.memory().unknown_work == UnknownWork::Gone {
            return Ok(false);
        }
        let instance = read_instance(&self.syncer.leader.platform).await?;
        let is_earlier_work = |copy: &Object| {
            let is_earlier =
                copy.time("metadata.creationTimestamp").is_some_and(|it| instance.predates_takeover(it, self.now()));
            is_earlier && runs_to_completion(copy) && !is_finished(copy)
        };
        let earlier = self
            .map_copies(Kind::Pod, |copy| {
                if !is_earlier_work(copy) {
                    return None;
                }
                Some((Source::of_copy(copy)?, copy.annotation(SOURCE_UID)?.to_owned()))
            })
            .await;
        for (source, uid) in earlier {
            if self.read(&source).await?.is_none_or(|pod| pod.uid() != uid) {
                self.state.memory().unknown_work = UnknownWork::Remains;
                return Ok(true);
            }
        }
        self.state.memory().unknown_work = UnknownWork::Gone;
        Ok(false)
    }
}
