//! Measures what teams and single clusters use of their quotas (docs/adr/projects-and-shoots.md#quotas).
//!
//! A Pod or a claim must fit up to two quotas: that of its own cluster, and that of its team, which covers all of the
//! team's clusters on any host. [`VirtualClusters::find_excess`] is the check:
//!
//! 1. [`crate::usage`] computes what the host would reserve for the object.
//! 2. The first [`FREE_DNS_PODS`] small Pods of CoreDNS pass, because a full quota must not break DNS.
//! 3. For each quota, the check sums the stored objects of the clusters that the quota covers. Objects that sleep or
//!    wait for room do not count ([`crate::translate::room`]).
//!    A team's sum also has the storage of its snapshots, and the Pods that outlast their stored objects ([`stopping`]).
//! 4. [`crate::budget`] compares that sum, plus the object, with the limit of each resource.
//!
//! Admission runs the check when an object is created or grows, and rejects the write. The syncer runs it again before
//! it creates the copy on a host, because snapshots, restores and wakes bypass admission. The object then waits.
//!
//! # Guarantees
//! Admission and the syncer's requests for room hold a lock of the store from the check until the write is stored, so
//! together they never exceed a limit. A restore, or a record of what the host adds to a Pod, can exceed it. So can a
//! new Pod of a cluster that awaits a visit, until the syncer marks it as sleeping. `sync::gate` then keeps the excess
//! off the host.
//!
//! The usage is derived from the stored objects and the hosts' Pods, so no crash can leave a counter wrong.

mod report;
mod snapshots;
mod stopping;
mod unstarted;

use std::borrow::Cow;

use allotment_api::hosts::Freedom;
use allotment_api::requests::Cluster;
use allotment_api::tenancy::Quota;
use allotment_apiserver::server::{AdmissionGuard, AdmissionRequest};
use allotment_apiserver::status::{ApiError, ErrorSubject};
use allotment_controllers::cluster_id;
use allotment_core::requests::may_have_volumes;
use allotment_core::requests::{RequestIndex, is_provisioned};
use allotment_framework::ObjectKey;
use allotment_machinery::json::Value;
use allotment_store::{LockMode, Revision, StoreError, Tenant};
use allotment_workloads::Kind;
use kube::ResourceExt as _;

use self::unstarted::UnstartedCluster;
use crate::budget::{Budget, Excess};
use crate::replica::VirtualClusters;
use crate::replica::ledger::{Account, Balance};
use crate::settings::{Audience, FREE_DNS_PODS, Settings};
use crate::usage::{Amounts, Usage};
use crate::views::Metadata;

/// The quotas that apply to one cluster.
struct Limits {
    /// The namespace of the cluster's request.
    namespace: String,
    /// The cluster itself.
    own: Account,
    /// The cluster's quota and then its team's, where they are set. Never empty.
    all: Vec<Limit>,
}

/// One quota.
struct Limit {
    /// The owner of the quota, for messages.
    subject: String,
    hard: Quota,
    /// The clusters whose objects count against the quota.
    accounts: Vec<Account>,
    /// The clusters that count too, but whose accounts are not known yet.
    unstarted: Vec<UnstartedCluster>,
    /// The storage that the data of snapshots reserves.
    snapshots: Amounts,
    /// The namespace of the team, if the quota is a team's.
    team: Option<String>,
}

/// An object that asks for room.
#[derive(Clone, Copy)]
pub(crate) struct Demand<'a> {
    pub(crate) kind: Kind,
    pub(crate) namespace: &'a str,
    pub(crate) object: &'a Value,
    pub(crate) standing: Standing<'a>,
}

/// The part of an object that the stored usage already includes.
#[derive(Clone, Copy)]
pub(crate) enum Standing<'a> {
    /// It is new, or waits for room.
    Uncounted,
    /// It holds room already, and must fit as a whole.
    Counted,
    /// It replaces this stored version, so only its growth must fit.
    Replaces(&'a Value),
}

impl Standing<'_> {
    /// Returns whether a small Pod of CoreDNS is free, in a cluster that already counts `stored` such Pods.
    fn is_free_dns_pod(self, stored: usize) -> bool {
        match self {
            Standing::Uncounted => stored < FREE_DNS_PODS,
            // The Pod is one of the stored ones.
            Standing::Counted => stored <= FREE_DNS_PODS,
            Standing::Replaces(_) => false,
        }
    }
}

impl VirtualClusters {
    /// Returns the settings of a cluster's host, with the cluster's own quota and mounts.
    pub(crate) fn settings_of<'a>(&self, cluster: &ObjectKey, host: &'a Settings) -> Cow<'a, Settings> {
        let quota = self.read(|index| index.cluster_quota(cluster));
        let mut settings = quota.map_or(Cow::Borrowed(host), |quota| Cow::Owned(host.with_quota(&quota)));
        // A cache that is still loading must not pass for a request without mounts, which would stop Pods.
        let controllers = self.directory.controllers().filter(|controllers| controllers.has_snapshot());
        let mounts = controllers.and_then(|it| it.try_with_index(|index| index.mounts_of(cluster)));
        if mounts != settings.requested_mounts && (mounts.is_some() || host.allows(Freedom::Mounts)) {
            settings.to_mut().requested_mounts = mounts;
        }
        settings
    }

    /// Takes the lock under which the Pods and claims of a cluster are measured, if a quota applies to it.
    pub(crate) async fn lock_quotas(&self, tenant: &Tenant) -> Result<Option<AdmissionGuard>, ApiError> {
        if !self.knows_quotas() {
            return Err(ApiError::unavailable("the quotas are unknown while the controllers restart; retry"));
        }
        let Some(limits) = self.limits(tenant) else { return Ok(None) };
        self.lock_namespace(&limits.namespace).await.map(Some).map_err(unavailable)
    }

    /// Takes the lock of a team's namespace. All of its clusters and snapshots share one quota.
    async fn lock_namespace(&self, namespace: &str) -> Result<AdmissionGuard, StoreError> {
        Ok(Box::new(self.sources.0.lock(&format!("quota/{namespace}"), LockMode::Exclusive).await?))
    }

    /// Rejects a write that would take an amount beyond a quota. The caller holds the lock.
    pub(crate) async fn check_quotas(&self, kind: Kind, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
        let standing = if request.old.is_null() { Standing::Uncounted } else { Standing::Replaces(request.old) };
        let demand = Demand { kind, namespace: request.namespace, object: request.object, standing };
        let excess = self.find_excess(request.tenant, demand).await.map_err(unavailable)?;
        let Some(excess) = excess else { return Ok(()) };
        let subject =
            ErrorSubject { group: request.group, resource: request.resource, name: Metadata(request.object).name() };
        Err(ApiError::forbidden(subject, &format!("{excess}; {}", self.advise(request.tenant, kind))))
    }

    /// Returns the first limit that an object does not fit, or `None` if it fits all quotas of its cluster.
    pub(crate) async fn find_excess(&self, tenant: &Tenant, demand: Demand<'_>) -> Result<Option<Excess>, StoreError> {
        let Some(limits) = self.limits(tenant) else { return Ok(None) };
        let Demand { kind, namespace, object, standing } = demand;
        let host = Settings::new(&limits.own.host);
        let needed = Usage::needed_by(kind, namespace, object, &host);
        // Each sum catches up to this revision, so it includes every write that has finished.
        let revision = self.sources.0.revision().await?;

        if needed.is_dns {
            let balance = self.measure(&limits.own, kind, revision).await?;
            if standing.is_free_dns_pod(balance.dns_pods) {
                return Ok(None);
            }
        }

        let mut requested = needed.amounts;
        if let Standing::Replaces(old) = standing {
            // The sums include the stored version.
            let stored = Usage::needed_by(kind, namespace, old, &host);
            requested = requested.minus(&stored.amounts);
        }
        for limit in &limits.all {
            let mut used = self.sum_for(limit, kind, revision).await?.plus(&limit.snapshots);
            if matches!(standing, Standing::Counted) {
                // The sum includes the object, which must not count twice.
                used = used.minus(&requested);
            }
            let budget = Budget { subject: &limit.subject, hard: &limit.hard, used };
            if let Some(excess) = budget.find_excess(&requested) {
                return Ok(Some(excess));
            }

            if kind == Kind::Pod
                && let Some(team) = &limit.team
                && let Some(excess) = self.find_excess_with_stopping_pods(team, &budget, &requested).await?
            {
                return Ok(Some(excess));
            }
        }
        Ok(None)
    }

    /// Tells the user of a cluster how to make room.
    pub(crate) fn advise(&self, tenant: &Tenant, kind: Kind) -> String {
        let limits = self.limits(tenant);
        let audience = Audience::of(limits.as_ref().and_then(|limits| limits.own.host.owner.as_ref()));
        let advice = format!("see `allot top teams`, and delete some or {}", audience.ask("run `allot quota`"));
        let is_storage = kind == Kind::PersistentVolumeClaim;
        let Some(limits) = limits else { return advice };
        if is_storage && let Some(deleted) = self.describe_deleted(&limits.namespace) {
            return format!("{advice}; {deleted}");
        }
        if is_storage && limits.all.iter().any(|limit| !limit.snapshots.is_zero()) {
            return format!("{advice}. The data of snapshots counts too; see `allot get snapshots`");
        }
        advice
    }

    /// Returns whether the quotas are known. Until the caches are full, every cluster seems to have none.
    pub(crate) fn knows_quotas(&self) -> bool {
        self.directory.is_synced()
    }

    /// Names the deleted clusters of a namespace that still have volumes.
    fn describe_deleted(&self, namespace: &str) -> Option<String> {
        self.read(|index| index.describe_deleted_clusters(namespace, may_have_volumes))
    }

    fn read<T>(&self, read: impl FnOnce(&RequestIndex) -> Option<T>) -> Option<T> {
        self.directory.controllers()?.try_with_index(read)?
    }

    fn account_of(&self, index: &RequestIndex, key: &ObjectKey, cluster: &Cluster) -> Option<Account> {
        let tenant = self.directory.tenant(key, &cluster_id(cluster))?;
        let host = index.host_spec(&cluster.spec.cluster_provider_ref.profile).unwrap_or_default();
        Some(Account { tenant, host })
    }

    /// Returns the quotas that apply to a cluster, or `None` if it has none.
    fn limits(&self, tenant: &Tenant) -> Option<Limits> {
        let context = self.directory.cluster(tenant)?;
        let key = ObjectKey::new(context.namespace, context.name);
        self.read(|index| {
            let cluster = index.cluster(&key)?;
            let request = cluster.spec.tenants.last()?;
            let own = self.account_of(index, &key, cluster)?;
            let mut all = Vec::new();
            if let Some(hard) = index.cluster_quota(&key) {
                let subject = format!("cluster {}", request.name);
                let accounts = vec![own.clone()];
                let snapshots = Amounts::default();
                all.push(Limit { subject, hard, accounts, unstarted: Vec::new(), snapshots, team: None });
            }
            all.extend(self.team_limit(index, &request.namespace));
            // A quota without amounts limits nothing, so it needs no lock and no sums.
            all.retain(|limit| limit.hard != Quota::default());
            if all.is_empty() {
                return None;
            }
            Some(Limits { namespace: request.namespace.clone(), own, all })
        })
    }

    /// Returns the quota of the team that owns a namespace. It covers every cluster that was last requested there.
    fn team_limit(&self, index: &RequestIndex, namespace: &str) -> Option<Limit> {
        let team = index.team_in(namespace)?;
        let quota = team.project.spec.quota.as_ref()?;
        let mut accounts = Vec::new();
        let mut unstarted = Vec::new();
        for (key, cluster, owner) in index.virtual_clusters() {
            if owner != namespace {
                continue;
            }
            if let Some(account) = self.account_of(index, key, cluster) {
                accounts.push(account);
            } else if is_provisioned(cluster) {
                unstarted.push(UnstartedCluster::new(index, key, cluster));
            }
        }
        let subject = format!("team {}", team.project.name_any());
        let snapshots = snapshots::storage(index.snapshot_storage(namespace));
        let team = Some(namespace.to_owned());
        Some(Limit { subject, hard: quota.resources.clone(), accounts, unstarted, snapshots, team })
    }

    /// Sums what the stored objects of one kind use in all clusters that a quota covers.
    async fn sum_for(&self, limit: &Limit, kind: Kind, revision: Revision) -> Result<Amounts, StoreError> {
        let mut total = self.sum(&limit.accounts, kind, revision).await?;
        for cluster in &limit.unstarted {
            let Some(account) = cluster.read_account(self.directory.platform()).await? else { continue };
            total = total.plus(&self.measure(&account, kind, revision).await?.amounts);
        }
        Ok(total)
    }

    /// Sums what the stored objects of one kind use in several clusters.
    async fn sum(&self, accounts: &[Account], kind: Kind, revision: Revision) -> Result<Amounts, StoreError> {
        let mut total = Amounts::default();
        for account in accounts {
            total = total.plus(&self.measure(account, kind, revision).await?.amounts);
        }
        Ok(total)
    }

    async fn measure(&self, account: &Account, kind: Kind, revision: Revision) -> Result<Balance, StoreError> {
        // A new ledger is the occasion to drop those of clusters that are no longer served.
        if !self.ledgers.contains(&account.tenant, kind) {
            self.ledgers.prune(|tenant| self.directory.cluster(tenant).is_some());
        }
        self.ledgers.measure(&self.sources, account, kind, revision).await
    }
}

fn unavailable(error: StoreError) -> ApiError {
    ApiError::unavailable(error.to_string())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use allotment_controllers::providers::ClusterContext;
    use allotment_store::Memory;

    use super::*;
    use crate::replica::Directory;

    struct Unsynced;

    impl Directory for Unsynced {
        fn platform(&self) -> Option<kube::Client> {
            None
        }

        fn is_synced(&self) -> bool {
            false
        }

        fn cluster(&self, _: &Tenant) -> Option<ClusterContext> {
            None
        }

        fn tenant(&self, _: &ObjectKey, _: &str) -> Option<Tenant> {
            None
        }
    }

    #[tokio::test]
    async fn partial_cache_does_not_pass_for_a_cluster_without_quotas() {
        let replica = VirtualClusters::new("", Arc::new(Memory::default()), Arc::new(Unsynced));
        let locked = replica.lock_quotas(&Tenant::logical("v-1")).await;
        assert!(locked.is_err_and(|error| error.code == 503));
    }
}
