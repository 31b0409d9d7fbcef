//! Enforces the quotas of teams and of single clusters, and reports what each team uses
//! (docs/adr/projects-and-shoots.md#quotas).
//!
//! A check measures the stored Pods and claims under a lock of the store, so concurrent writes never exceed a limit.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::catalog::Amount;
use allotment_api::requests::{Cluster, Extensions as _};
use allotment_api::tenancy::{ExtendedProject, ProjectStatusExtensions, Quota, TeamQuota};
use allotment_apiserver::server::{AdmissionGuard, AdmissionRequest};
use allotment_apiserver::status::{ApiError, ErrorSubject};
use allotment_controllers::cluster_id;
use allotment_controllers::framework::ObjectKey;
use allotment_core::requests::Snapshot;
use allotment_machinery::json;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_store::{LockMode, StoreError, Tenant};
use allotment_workloads::{Fields as _, Kind};
use kube::api::{Patch, PatchParams};
use kube::{Client, ResourceExt as _};
use tracing::debug;

use crate::replica::VirtualClusters;
use crate::settings::{FREE_DNS_PODS, Settings};
use crate::usage::{Amounts, Ledger, add, usage_of, zero};

const RELEASED_HINT: &str =
    ". A cluster that was deleted without --now counts until its idle grace ends, or an operator deletes its Cluster";
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// The quotas that apply to one cluster.
struct Limits {
    namespace: String,
    /// The subject for messages, its quota, and its clusters.
    all: Vec<(String, Quota, Vec<Tenant>)>,
}

impl VirtualClusters {
    /// Returns the settings of a cluster's host, with the cluster's own quota.
    pub(crate) fn settings_of<'a>(&self, cluster: &ObjectKey, host: &'a Settings) -> Cow<'a, Settings> {
        let quota = self.read(|snapshot| snapshot.cluster_quota(cluster));
        quota.map_or(Cow::Borrowed(host), |quota| Cow::Owned(host.with_quota(&quota)))
    }

    /// Takes the lock under which the Pods and claims of a cluster are measured, if a quota applies to it.
    pub(crate) async fn lock_quotas(&self, tenant: &Tenant) -> Result<Option<AdmissionGuard>, ApiError> {
        let Some(limits) = self.limits(tenant) else { return Ok(None) };
        let lock = self.sources.0.lock(&format!("quota/{}", limits.namespace), LockMode::Exclusive).await;
        Ok(Some(Box::new(lock.map_err(unavailable)?)))
    }

    /// Rejects a write that would take an amount beyond a quota. The caller holds the lock.
    pub(crate) async fn check_quotas(&self, kind: Kind, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
        let exceeded =
            self.exceeded_quota(request.tenant, kind, request.namespace, [request.object, request.old]).await;
        let Some(message) = exceeded.map_err(unavailable)? else { return Ok(()) };
        let (group, resource, name) = (request.group, request.resource, request.object.text("metadata.name"));
        Err(ApiError::forbidden(ErrorSubject { group, resource, name }, &message))
    }

    /// Describes the quota that the new version of an object would exceed in place of the old one.
    pub(crate) async fn exceeded_quota(
        &self,
        tenant: &Tenant,
        kind: Kind,
        namespace: &str,
        new_and_old: [&json::Value; 2],
    ) -> Result<Option<String>, StoreError> {
        let Some(limits) = self.limits(tenant) else { return Ok(None) };
        let [new, old] = new_and_old.map(|object| usage_of(kind, namespace, object));
        if new.is_dns && old.amounts[0].nanos() == 0 && self.measure(tenant, kind).await?.1 < FREE_DNS_PODS {
            return Ok(None);
        }
        let added: Amounts = std::array::from_fn(|index| new.amounts[index].minus(&old.amounts[index]));
        for (subject, quota, tenants) in &limits.all {
            let used = self.sum(tenants, &[kind]).await?;
            for (((name, hard), added), used) in quota.entries().into_iter().zip(added).zip(used) {
                let Some(hard) =
                    hard.and_then(Amount::quantity).filter(|hard| added.nanos() > 0 && used.plus(&added) > *hard)
                else {
                    continue;
                };
                return Ok(Some(format!(
                    "exceeded quota: {subject}, requested: {name}={added}, used: {name}={used}, limited: {name}={hard}; \
                     see `allot top teams`, and delete some or ask an operator to run `allot quota`{}",
                    if self.has_released(&limits.namespace) { RELEASED_HINT } else { "" }
                )));
            }
        }
        Ok(None)
    }

    /// Returns whether a namespace has deleted a cluster that still exists.
    fn has_released(&self, namespace: &str) -> bool {
        let is_released = |cluster: &Cluster| cluster.spec.tenants.iter().all(|tenant| tenant.released);
        self.read(|it| Some(it.virtual_clusters().any(|(_, cluster, last)| last == namespace && is_released(cluster))))
            == Some(true)
    }

    /// Returns the subject of a quota that the stored claims exceed. The claims of a copy have not passed admission.
    pub(crate) async fn exceeded_storage(&self, tenant: &Tenant) -> Result<Option<String>, StoreError> {
        for (subject, quota, tenants) in self.limits(tenant).map(|limits| limits.all).unwrap_or_default() {
            let Some(hard) = quota.storage.as_ref().and_then(Amount::quantity) else { continue };
            if self.sum(&tenants, &[Kind::PersistentVolumeClaim]).await?[3] > hard {
                return Ok(Some(format!("the claims of {subject} exceed its quota of storage={hard}")));
            }
        }
        Ok(None)
    }

    /// Keeps `status.usage` of all Projects current. Never returns.
    pub(crate) async fn report_team_usage(self: Arc<Self>, platform: Client) {
        let projects = kube::Api::<ExtendedProject>::all(platform);
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            for (name, patch) in self.usage_patches().await {
                if let Err(error) = projects.patch_status(&name, &PatchParams::default(), &Patch::Merge(patch)).await {
                    debug!(project = name, %error, "failed to report the usage of a team, retrying");
                }
            }
        }
    }

    async fn usage_patches(&self) -> Vec<(String, serde_json::Value)> {
        let teams = self.read(|snapshot| {
            let mut clusters = BTreeMap::<&str, Vec<Tenant>>::new();
            for (key, cluster, namespace) in snapshot.virtual_clusters().filter(|it| snapshot.team_in(it.2).is_some()) {
                clusters.entry(namespace).or_default().extend(self.tenant_of(key, cluster));
            }
            let teams = snapshot.teams().filter_map(|team| {
                let (namespace, old) =
                    (team.project.namespace_name(), ProjectStatusExtensions::of(&team.project).usage);
                let (tenants, has_quota) = (clusters.remove(namespace.as_str()), team.extensions.quota.is_some());
                (tenants.is_some() || has_quota || old.is_some()).then(|| {
                    (
                        team.project.name_any(),
                        old,
                        has_quota,
                        snapshot.count_requests(&namespace),
                        tenants.unwrap_or_default(),
                    )
                })
            });
            Some(teams.collect::<Vec<_>>())
        });
        let mut patches = Vec::new();
        for (name, old, has_quota, requests, tenants) in teams.unwrap_or_default() {
            let Ok(used) = self.sum(&tenants, &[Kind::Pod, Kind::PersistentVolumeClaim]).await else { continue };
            let amounts = used.map(|amount| Some(Amount::new(amount.to_string())));
            let usage = TeamQuota::new(Some(Amount::new(requests.to_string())), amounts.into());
            let usage = Some(usage).filter(|_| has_quota || used.iter().any(|amount| amount.nanos() > 0));
            if usage != old {
                patches.push((name, serde_json::json!({"status": {"usage": usage}})));
            }
        }
        patches
    }

    fn read<T>(&self, read: impl FnOnce(&Snapshot) -> Option<T>) -> Option<T> {
        self.directory.controllers()?.try_with_snapshot(read)?
    }

    fn tenant_of(&self, key: &ObjectKey, cluster: &Cluster) -> Option<Tenant> {
        self.directory.tenant(key, &cluster_id(cluster))
    }

    fn limits(&self, tenant: &Tenant) -> Option<Limits> {
        let context = self.directory.cluster(tenant)?;
        let key = ObjectKey::new(context.namespace, context.name);
        self.read(|snapshot| {
            let request = snapshot.cluster(&key)?.spec.tenants.last()?;
            let own = snapshot
                .cluster_quota(&key)
                .map(|quota| (format!("cluster {}", request.name), quota, vec![tenant.clone()]));
            let team = snapshot.team_in(&request.namespace).and_then(|team| {
                let quota = team.extensions.quota.as_ref()?.resources.clone();
                let clusters = snapshot.virtual_clusters().filter(|(.., namespace)| *namespace == request.namespace);
                let tenants = clusters.filter_map(|(key, cluster, _)| self.tenant_of(key, cluster));
                Some((format!("team {}", team.project.name_any()), quota, tenants.collect()))
            });
            let all: Vec<_> = own.into_iter().chain(team).filter(|(_, quota, _)| *quota != Quota::default()).collect();
            (!all.is_empty()).then(|| Limits { namespace: request.namespace.clone(), all })
        })
    }

    async fn sum(&self, tenants: &[Tenant], kinds: &[Kind]) -> Result<Amounts, StoreError> {
        let mut total = zero();
        for tenant in tenants {
            for kind in kinds {
                add(&mut total, &self.measure(tenant, *kind).await?.0);
            }
        }
        Ok(total)
    }

    /// Returns what a cluster's objects of one kind use, and the number of CoreDNS Pods.
    async fn measure(&self, tenant: &Tenant, kind: Kind) -> Result<(Amounts, usize), StoreError> {
        let (entries, key) = (self.sources.entries(tenant, kind, None).await?, (tenant.clone(), kind));
        let mut known = self.ledgers.0.lock().ignore_poison().remove(&key).unwrap_or_default();
        let (mut ledger, mut total, mut dns_pods) = (Ledger::new(), zero(), 0);
        for entry in entries {
            let id = (entry.namespace.clone(), entry.name.clone(), entry.revision);
            let parse = || usage_of(kind, &entry.namespace, &json::parse(&entry.body()).unwrap_or_default());
            let usage = known.remove(&id).unwrap_or_else(parse);
            dns_pods += usize::from(usage.is_dns);
            if !usage.is_dns || dns_pods > FREE_DNS_PODS {
                add(&mut total, &usage.amounts);
            }
            ledger.insert(id, usage);
        }
        let mut ledgers = self.ledgers.0.lock().ignore_poison();
        // A deleted cluster leaves its ledger behind.
        if ledgers.len().is_power_of_two() && ledgers.len() >= 1024 {
            ledgers.retain(|(tenant, _), _| self.share(tenant).is_some());
        }
        ledgers.extend((!ledger.is_empty()).then_some((key, ledger)));
        Ok((total, dns_pods))
    }
}

fn unavailable(error: StoreError) -> ApiError {
    ApiError::unavailable(error.to_string())
}
