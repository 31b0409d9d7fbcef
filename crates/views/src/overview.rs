//! Summaries of Clusters, Purposes, requests and providers, with only the fields that are displayed.

use std::collections::BTreeMap;

use allotment_api::names;
use allotment_api::reasons::{ConditionType, Verdict};
use allotment_api::requests::{Cluster, ClusterProvider, ClusterRequest, Purpose};
use allotment_core::conditions;
use allotment_core::providers::gardener::ShootFault;
use allotment_core::quota::UsageReport;
use allotment_core::requests::{MAX_TENANT_RECORDS, counts_against};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;

use crate::host::{HostSummary, HostUsage};

/// Maximum number of prefixes to keep per Cluster.
const MAX_PREFIXES: usize = 32;

/// The displayed fields of a Cluster.
#[derive(Clone, Debug)]
pub struct ClusterSummary {
    pub name: String,
    pub uid: String,
    pub purposes: Vec<String>,
    pub provider: String,
    pub profile: String,
    pub version: String,
    pub dedicated: bool,
    pub spare: bool,
    /// Whether a user, rather than the scheduler, created the Cluster.
    pub manual: bool,
    /// The namespace and the name of a dedicated Cluster's request, by which its users know it.
    pub request: Option<Box<(String, String)>>,
    pub tenants: usize,
    pub released: usize,
    pub prefixes: Vec<String>,
    /// The most important problem, or `Ready`.
    pub health: &'static str,
    pub created: Option<Timestamp>,
    pub idle_since: Option<Timestamp>,
    pub host_usage: Option<Box<HostUsage>>,
    pub urls: Box<[String]>,
}

/// The displayed fields of a Purpose.
#[derive(Clone, Debug)]
pub struct PurposeSummary {
    pub name: String,
    pub dedicated: bool,
    pub max_tenants: Option<usize>,
    pub max_clusters: Option<usize>,
    pub warm: usize,
    /// The Clusters that count against `max_clusters`. Taken from the status if the user cannot list them all.
    pub clusters: Option<usize>,
    /// The available spares. Counted from the Clusters if the status has no value.
    pub spares: Option<usize>,
    pub created: Option<Timestamp>,
}

/// The displayed fields of a pending or denied ClusterRequest.
#[derive(Clone, Debug)]
pub struct RequestSummary {
    pub name: String,
    pub status: &'static str,
    pub reason: String,
    pub message: String,
    pub purposes: Vec<String>,
    pub created: Option<Timestamp>,
}

/// The displayed fields of a ClusterProvider.
#[derive(Clone, Debug)]
pub struct ProviderSummary {
    pub name: String,
    pub ready: bool,
    pub reason: String,
    pub message: String,
    pub package: String,
    pub profiles: Vec<String>,
    /// Whether the provider has profiles, and all of them are opt-in.
    pub opt_in: bool,
    pub created: Option<Timestamp>,
}

/// The data for one refresh. `None` means that the user cannot list a resource, which differs from an empty list.
#[derive(Debug, Default)]
pub struct Overview {
    pub clusters: Option<Vec<ClusterSummary>>,
    pub purposes: Option<Vec<PurposeSummary>>,
    pub requests: Option<Requests>,
    pub providers: Option<Vec<ProviderSummary>>,
    pub hosts: Option<Vec<HostSummary>>,
    pub storage: Option<UsageReport>,
    pub shares: Option<Vec<ShareUsage>>,
    /// The number of active AccessRequests, by Cluster UID.
    pub access: Option<BTreeMap<String, usize>>,
    /// The number of Clusters per provider, if the user can list all Clusters.
    pub clusters_by_provider: Option<BTreeMap<String, usize>>,
    /// Whether the Clusters and requests are only a subset.
    pub partial: bool,
    /// Messages about forbidden lists. They are values in the JSON output, so their wording is fixed.
    pub omissions: Vec<String>,
}

/// The use of one shared resource by the whole server or by one holder.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct ShareUsage {
    pub resource: String,
    /// `server`, `owner`, `cluster`, `tenant` or `identity`.
    pub level: String,
    pub name: Option<String>,
    pub cluster: Option<String>,
    pub used: u64,
    pub limit: Option<u64>,
}

/// The visible ClusterRequests.
#[derive(Debug, Default)]
pub struct Requests {
    pub granted: usize,
    /// The pending and denied requests.
    pub not_granted: Vec<RequestSummary>,
}

impl Overview {
    /// Returns whether every section is forbidden. All users can read Purposes, so they do not count.
    pub fn is_all_forbidden(&self) -> bool {
        let none = self.clusters.is_none() && self.requests.is_none();
        none && self.providers.is_none() && !self.omissions.is_empty()
    }
}

/// The labels of each namespace.
pub type NamespaceLabels = BTreeMap<String, BTreeMap<String, String>>;

/// Cluster counts by provider and by Purpose.
#[derive(Default)]
pub struct ClusterCounts {
    pub clusters_by_provider: BTreeMap<String, usize>,
    pub purposes: BTreeMap<String, PurposeCounts>,
}

/// Counts of the Clusters that have one Purpose.
#[derive(Default)]
pub struct PurposeCounts {
    scheduled: usize,
    spares: usize,
    /// The manually created Clusters, by namespace.
    manual: BTreeMap<String, usize>,
}

impl ClusterCounts {
    pub fn new<'a>(clusters: impl Iterator<Item = &'a ClusterSummary>) -> Self {
        let mut counted = ClusterCounts::default();
        for cluster in clusters {
            *counted.clusters_by_provider.entry(cluster.provider.clone()).or_default() += 1;
            for purpose in &cluster.purposes {
                let totals = counted.purposes.entry(purpose.clone()).or_default();
                totals.spares += usize::from(cluster.spare);
                match cluster.manual {
                    false => totals.scheduled += 1,
                    true => *totals.manual.entry(cluster.namespace().to_owned()).or_default() += 1,
                }
            }
        }
        counted
    }

    /// Returns whether the labels of namespaces affect [`ClusterCounts::by_purpose`].
    pub fn needs_labels(&self, purposes: &[Purpose]) -> bool {
        let mut selective = purposes.iter().filter(|purpose| purpose.spec.allowed_namespaces.is_some());
        selective.any(|purpose| self.purposes.get(&purpose.name_any()).is_some_and(|counts| !counts.manual.is_empty()))
    }

    /// Counts the Clusters that count against each Purpose's `maxClusters`, and its spares.
    pub fn by_purpose(&self, purposes: &[Purpose], labels: &NamespaceLabels) -> BTreeMap<String, (usize, usize)> {
        let none = PurposeCounts::default();
        let unlabelled = BTreeMap::new();
        let count = |purpose: &Purpose| {
            let totals = self.purposes.get(&purpose.name_any()).unwrap_or(&none);
            let counts = |namespace: &str| {
                counts_against(&purpose.spec, namespace, true, labels.get(namespace).unwrap_or(&unlabelled))
            };
            let manual: usize =
                totals.manual.iter().filter(|(namespace, _)| counts(namespace)).map(|(_, count)| count).sum();
            (purpose.name_any(), (totals.scheduled + manual, totals.spares))
        };
        purposes.iter().map(count).collect()
    }
}

impl ClusterSummary {
    /// Returns `NAMESPACE/NAME` of the request if the Cluster is dedicated to one, and otherwise its own.
    pub fn display_name(&self) -> String {
        self.request.as_deref().map_or_else(|| self.name.clone(), |(namespace, name)| format!("{namespace}/{name}"))
    }

    pub fn namespace(&self) -> &str {
        self.name.split_once('/').map_or("", |(namespace, _)| namespace)
    }

    pub fn new(cluster: &Cluster) -> Self {
        let live = cluster.spec.tenants.iter().filter(|tenant| !tenant.released);
        let status = cluster.status.clone().unwrap_or_default();
        let running = status.kubernetes.as_ref().and_then(|kubernetes| kubernetes.version.clone());
        let idle = cluster.annotations().get(names::IDLE_SINCE).and_then(|text| text.parse().ok());
        ClusterSummary {
            name: key(cluster),
            uid: cluster.uid().unwrap_or_default(),
            purposes: cluster.spec.purposes.clone(),
            provider: cluster.spec.cluster_provider_ref.name.clone(),
            profile: cluster.spec.cluster_provider_ref.profile.clone(),
            version: running.or_else(|| cluster.spec.kubernetes.version.clone()).unwrap_or_default(),
            dedicated: cluster.spec.dedicated == Some(true),
            spare: cluster.annotations().contains_key(names::SPARE),
            manual: cluster.spec.deletion_policy.is_none(),
            request: (live.clone().next().filter(|_| cluster.spec.dedicated == Some(true)))
                .map(|it| Box::new((it.namespace.clone(), it.name.clone()))),
            tenants: live.clone().count(),
            released: cluster.spec.tenants.iter().filter(|tenant| tenant.released).count(),
            prefixes: live
                .filter(|tenant| !tenant.prefix.is_empty())
                .take(MAX_PREFIXES)
                .map(|tenant| tenant.prefix.clone())
                .collect(),
            health: health(cluster),
            created: created(cluster),
            idle_since: idle,
            host_usage: HostUsage::of(cluster).map(Box::new),
            urls: crate::host_features::urls(cluster).into(),
        }
    }
}

/// Returns the Cluster's most important state.
fn health(cluster: &Cluster) -> &'static str {
    let conditions = cluster.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let deleting = cluster.metadata.deletion_timestamp.is_some();
    match () {
        () if deleting && ConditionType::DeletionBlocked.is_true(conditions) => "DeletionBlocked",
        () if deleting => "Deleting",
        () if cluster.annotations().contains_key(names::DRAINING) => "Draining",
        () if ConditionType::Withdrawn.is_true(conditions) => "Withdrawn",
        () if ConditionType::Ready.is_true(conditions) => "Ready",
        () if allotment_core::providers::is_starting(cluster) => "Starting",
        () if ConditionType::Provisioned.is_true(conditions) => "Unhealthy",
        () if ShootFault::of(cluster).is_some_and(|fault| fault.is_lasting) => "Failed",
        () => "Creating",
    }
}

impl PurposeSummary {
    pub fn new(purpose: &Purpose, counts: Option<&BTreeMap<String, (usize, usize)>>) -> Self {
        let number = |value: Option<i32>| value.and_then(|value| usize::try_from(value).ok());
        let status = purpose.status.clone().unwrap_or_default();
        let reported = |value: Option<i64>| value.and_then(|value| usize::try_from(value).ok());
        let counted = counts.and_then(|counts| counts.get(&purpose.name_any()));
        PurposeSummary {
            name: purpose.name_any(),
            dedicated: purpose.spec.dedicated == Some(true),
            max_tenants: number(purpose.spec.max_tenants),
            max_clusters: number(purpose.spec.max_clusters),
            warm: number(purpose.spec.warm).unwrap_or(0),
            clusters: counted.map(|(clusters, _)| *clusters).or_else(|| reported(status.clusters)),
            spares: reported(status.spares).or_else(|| counted.map(|(_, spares)| *spares)),
            created: created(purpose),
        }
    }
}

impl RequestSummary {
    /// Returns `None` for granted requests, which are only counted.
    pub fn new(request: ClusterRequest) -> Option<Self> {
        let status = request.status.clone().unwrap_or_default();
        if status.status == Some(Verdict::Granted) {
            return None;
        }
        Some(RequestSummary {
            name: key(&request),
            status: status.status.map_or("Pending", |verdict| verdict.as_str()),
            reason: if status.reason.is_empty() { "NotDecidedYet".to_owned() } else { status.reason },
            message: status.message,
            created: created(&request),
            purposes: request.spec.purposes,
        })
    }
}

impl ProviderSummary {
    pub fn new(provider: ClusterProvider) -> Self {
        let status = provider.status.clone().unwrap_or_default();
        ProviderSummary {
            name: provider.name_any(),
            ready: status.ready,
            reason: status.reason,
            message: status.message,
            opt_in: !status.profiles.is_empty() && status.profiles.iter().all(|profile| profile.opt_in_trait.is_some()),
            profiles: status.profiles.into_iter().map(|profile| profile.name).collect(),
            created: created(&provider),
            package: provider.spec.package,
        }
    }
}

fn key(object: &impl ResourceExt) -> String {
    format!("{}/{}", object.namespace().unwrap_or_default(), object.name_any())
}

fn created(object: &impl ResourceExt) -> Option<Timestamp> {
    object.meta().creation_timestamp.as_ref().map(|time| time.0)
}

/// Returns the maximum number of tenants per Cluster for each Purpose.
pub fn tenant_limits(purposes: &[PurposeSummary]) -> BTreeMap<&str, usize> {
    purposes.iter().map(|purpose| (purpose.name.as_str(), purpose.max_tenants.unwrap_or(MAX_TENANT_RECORDS))).collect()
}

/// Returns a Cluster's tenant capacity, which is the lowest limit among its Purposes.
pub fn capacity(cluster: &ClusterSummary, limits: &BTreeMap<&str, usize>) -> Option<usize> {
    match cluster.dedicated {
        true => Some(1),
        false => cluster.purposes.iter().filter_map(|purpose| limits.get(purpose.as_str()).copied()).min(),
    }
}

/// Ranks Clusters by health, worst first.
pub fn health_rank(cluster: &ClusterSummary) -> i64 {
    match cluster.health {
        "Unhealthy" | "Failed" => 0,
        "DeletionBlocked" => 1,
        "Withdrawn" => 2,
        "Creating" | "Starting" => 3,
        "Deleting" => 4,
        "Draining" => 5,
        _ => 6,
    }
}

/// A Purpose's usage, counted over the visible Clusters and requests.
#[derive(Default)]
pub struct Usage {
    pub tenants: usize,
    pub pending: usize,
    pub denied: usize,
}

/// Counts the tenants and the pending and denied requests of each Purpose.
pub fn usage<'a>(
    clusters: impl Iterator<Item = &'a ClusterSummary>,
    not_granted: impl Iterator<Item = &'a RequestSummary>,
) -> BTreeMap<&'a str, Usage> {
    let mut uses: BTreeMap<&str, Usage> = BTreeMap::new();
    for cluster in clusters {
        for purpose in &cluster.purposes {
            uses.entry(purpose).or_default().tenants += cluster.tenants;
        }
    }
    for request in not_granted {
        for purpose in &request.purposes {
            let used = uses.entry(purpose).or_default();
            match request.status == Verdict::Denied.as_str() {
                true => used.denied += 1,
                false => used.pending += 1,
            }
        }
    }
    uses
}

/// Returns the request's state in one word, such as `Ready`, `Creating` or `Denied`.
pub fn request_state(request: &ClusterRequest) -> &str {
    let status = request.status.as_ref();
    match status.and_then(|status| conditions::find(&status.conditions, ConditionType::Ready)) {
        _ if request.metadata.deletion_timestamp.is_some() => "Deleting",
        Some(ready) if ready.status == "True" => crate::request::lifecycle_state(request).map_or("Ready", |it| it.0),
        Some(ready) => ready.reason.trim_start_matches("Cluster"),
        None => status.and_then(|status| status.status).unwrap_or(Verdict::Pending).as_str(),
    }
}
