//! Collects the data for `allot top`, keeping only the fields that it displays.

use std::collections::BTreeMap;

use allotment_api::names;
use allotment_api::reasons::{ConditionType, Verdict};
use allotment_api::requests::{AccessRequest, Cluster, ClusterProvider, ClusterRequest, Purpose};
use allotment_core::quota::UsageReport;
use allotment_core::requests::counts_against;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::jiff::Timestamp;
use kube::core::PartialObjectMeta;
use kube::{Resource, ResourceExt};

use crate::cli::{Section, Top};
use crate::client::Platform;
use crate::commands::listing::{self, ListError, ListItem, ListScope};

/// Maximum number of prefixes to keep per Cluster.
const MAX_PREFIXES: usize = 32;

/// The displayed fields of a Cluster.
#[derive(Clone, Debug)]
pub(crate) struct ClusterSummary {
    pub(crate) name: String,
    pub(crate) uid: String,
    pub(crate) purposes: Vec<String>,
    pub(crate) provider: String,
    pub(crate) profile: String,
    pub(crate) version: String,
    pub(crate) dedicated: bool,
    pub(crate) spare: bool,
    /// Whether a user, rather than the scheduler, created the Cluster.
    pub(crate) manual: bool,
    pub(crate) tenants: usize,
    pub(crate) released: usize,
    pub(crate) prefixes: Vec<String>,
    /// The most important problem, or `Ready`.
    pub(crate) health: &'static str,
    pub(crate) created: Option<Timestamp>,
    pub(crate) idle_since: Option<Timestamp>,
}

/// The displayed fields of a Purpose.
#[derive(Clone, Debug)]
pub(crate) struct PurposeSummary {
    pub(crate) name: String,
    pub(crate) dedicated: bool,
    pub(crate) max_tenants: Option<usize>,
    pub(crate) max_clusters: Option<usize>,
    pub(crate) warm: usize,
    /// The Clusters that count against `max_clusters`. Taken from the status if the user cannot list them all.
    pub(crate) clusters: Option<usize>,
    /// The available spares. Counted from the Clusters if the status has no value.
    pub(crate) spares: Option<usize>,
    pub(crate) created: Option<Timestamp>,
}

/// The displayed fields of a pending or denied ClusterRequest.
#[derive(Clone, Debug)]
pub(crate) struct RequestSummary {
    pub(crate) name: String,
    pub(crate) status: &'static str,
    pub(crate) reason: String,
    pub(crate) message: String,
    pub(crate) purposes: Vec<String>,
    pub(crate) created: Option<Timestamp>,
}

/// The displayed fields of a ClusterProvider.
#[derive(Clone, Debug)]
pub(super) struct ProviderSummary {
    pub(super) name: String,
    pub(super) ready: bool,
    pub(super) reason: String,
    pub(super) message: String,
    pub(super) package: String,
    pub(super) profiles: Vec<String>,
    /// Whether the provider has profiles, and all of them are opt-in.
    pub(super) opt_in: bool,
    pub(super) created: Option<Timestamp>,
}

/// The data for one refresh. `None` means that the user cannot list a resource, which differs from an empty list.
#[derive(Debug, Default)]
pub(super) struct Snapshot {
    pub(super) clusters: Option<Vec<ClusterSummary>>,
    pub(super) purposes: Option<Vec<PurposeSummary>>,
    pub(super) requests: Option<Requests>,
    pub(super) providers: Option<Vec<ProviderSummary>>,
    pub(super) storage: Option<UsageReport>,
    /// The number of active AccessRequests, by Cluster UID.
    pub(super) access: Option<BTreeMap<String, usize>>,
    /// The number of Clusters per provider, if the user can list all Clusters.
    pub(super) clusters_by_provider: Option<BTreeMap<String, usize>>,
    /// Whether the Clusters and requests are only a subset.
    pub(super) partial: bool,
    /// Messages about forbidden lists. They are values in the JSON output, so their wording is fixed.
    pub(super) omissions: Vec<String>,
}

/// The visible ClusterRequests.
#[derive(Debug, Default)]
pub(super) struct Requests {
    pub(super) granted: usize,
    /// The pending and denied requests.
    pub(super) not_granted: Vec<RequestSummary>,
}

impl Snapshot {
    /// Returns whether every section is forbidden. All users can read Purposes, so they count only if selected.
    pub(super) fn is_all_forbidden(&self, arguments: &Top) -> bool {
        let shows_purposes = self.purposes.is_some() && arguments.section == Some(Section::Purposes);
        let none = self.clusters.is_none() && !shows_purposes && self.requests.is_none();
        none && self.providers.is_none() && !self.omissions.is_empty()
    }

    /// Lists each kind once. If a cluster-wide list is forbidden, falls back to `namespace` or the context's namespace.
    pub(super) async fn read(platform: &Platform, namespace: Option<&str>) -> anyhow::Result<Self> {
        let fallback = namespace.unwrap_or(&platform.namespace);
        let mut lister = Lister { platform, omissions: Vec::new() };
        let live_in = |access: PartialObjectMeta<AccessRequest>| access.annotations().get(names::LIVE_IN).cloned();
        let access = lister.list::<AccessRequest, _, _>(namespace, fallback, live_in).await?;
        let access = access.map(|(uids, _)| {
            let mut count: BTreeMap<String, usize> = BTreeMap::new();
            uids.into_iter().flatten().for_each(|uid| *count.entry(uid).or_default() += 1);
            count
        });
        let is_relevant = |cluster: &Cluster| {
            let is_used_by = |namespace: &str| {
                let mut tenants = cluster.spec.tenants.iter().filter(|tenant| !tenant.released);
                let uid = cluster.metadata.uid.as_ref();
                cluster.metadata.namespace.as_deref() == Some(namespace)
                    || tenants.any(|tenant| tenant.namespace == namespace)
                    || uid.zip(access.as_ref()).is_some_and(|(uid, access)| access.contains_key(uid))
            };
            namespace.is_none_or(is_used_by)
        };
        let row = |cluster: Cluster| (is_relevant(&cluster), ClusterSummary::new(&cluster));
        let clusters = lister.list::<Cluster, _, _>(None, fallback, row).await?;
        let all = clusters.as_ref().filter(|(_, coverage)| *coverage == Coverage::Requested);
        let counted = all.map(|(rows, _)| ClusterCounts::new(rows.iter().map(|(_, cluster)| cluster)));
        let purposes = lister.list::<Purpose, _, _>(None, "", |purpose: Purpose| purpose).await?;
        let purposes = match purposes {
            Some((purposes, _)) => {
                let counts = match &counted {
                    Some(counted) => lister.count(&purposes, counted).await?,
                    None => None,
                };
                Some(purposes.into_iter().map(|purpose| PurposeSummary::new(&purpose, counts.as_ref())).collect())
            }
            None => None,
        };
        let providers = lister.list::<ClusterProvider, _, _>(None, "", ProviderSummary::new).await?;
        let requests = lister.list::<ClusterRequest, _, _>(namespace, fallback, RequestSummary::new).await?;
        let partial = [&clusters.as_ref().map(|listed| listed.1), &requests.as_ref().map(|listed| listed.1)]
            .into_iter()
            .any(|coverage| *coverage == Some(Coverage::Fallback));
        Ok(Snapshot {
            partial: partial || namespace.is_some(),
            clusters: clusters.map(|(rows, _)| {
                rows.into_iter().filter(|(is_relevant, _)| *is_relevant).map(|(_, cluster)| cluster).collect()
            }),
            purposes,
            requests: requests.map(|(rows, _)| Requests {
                granted: rows.iter().filter(|row| row.is_none()).count(),
                not_granted: rows.into_iter().flatten().collect(),
            }),
            providers: providers.map(|(rows, _)| rows),
            storage: super::storage::read(&platform.client).await?,
            access,
            clusters_by_provider: counted.map(|counted| counted.clusters_by_provider),
            omissions: lister.omissions,
        })
    }
}

/// The labels of each namespace.
pub(crate) type NamespaceLabels = BTreeMap<String, BTreeMap<String, String>>;

/// Cluster counts by provider and by Purpose.
#[derive(Default)]
pub(crate) struct ClusterCounts {
    clusters_by_provider: BTreeMap<String, usize>,
    purposes: BTreeMap<String, PurposeCounts>,
}

/// Counts of the Clusters that have one Purpose.
#[derive(Default)]
struct PurposeCounts {
    scheduled: usize,
    spares: usize,
    /// The manually created Clusters, by namespace.
    manual: BTreeMap<String, usize>,
}

impl ClusterCounts {
    pub(crate) fn new<'a>(clusters: impl Iterator<Item = &'a ClusterSummary>) -> Self {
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
    pub(crate) fn needs_labels(&self, purposes: &[Purpose]) -> bool {
        let mut selective = purposes.iter().filter(|purpose| purpose.spec.allowed_namespaces.is_some());
        selective.any(|purpose| self.purposes.get(&purpose.name_any()).is_some_and(|counts| !counts.manual.is_empty()))
    }

    /// Counts the Clusters that count against each Purpose's `maxClusters`, and its spares.
    pub(crate) fn by_purpose(
        &self,
        purposes: &[Purpose],
        labels: &NamespaceLabels,
    ) -> BTreeMap<String, (usize, usize)> {
        let (none, unlabelled) = (PurposeCounts::default(), BTreeMap::new());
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

/// The scope that a list call covered: the requested one, or only the fallback namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Coverage {
    Requested,
    Fallback,
}

/// A helper that lists resources and records which lists were forbidden.
struct Lister<'a> {
    platform: &'a Platform,
    omissions: Vec<String>,
}

impl Lister<'_> {
    /// Lists a kind in one namespace or all. If a cluster-wide list is forbidden, tries `fallback` unless it is empty.
    /// Returns `None` if every attempt is forbidden.
    async fn list<K, T, R>(
        &mut self,
        namespace: Option<&str>,
        fallback: &str,
        mut row: impl FnMut(T) -> R,
    ) -> anyhow::Result<Option<(Vec<R>, Coverage)>>
    where
        K: Resource<DynamicType = ()>,
        K::Scope: ListScope<K>,
        T: ListItem<K>,
    {
        let cause = match listing::list_with::<K, T, R>(self.platform, namespace, &mut row, |_| {}).await {
            Ok(rows) => return Ok(Some((rows, Coverage::Requested))),
            Err(ListError::Failed(error)) => return Err(error),
            Err(ListError::Forbidden(cause)) => cause,
        };
        if namespace.is_some() || fallback.is_empty() {
            self.omissions.push(cause);
            return Ok(None);
        }
        match listing::list_with::<K, T, R>(self.platform, Some(fallback), &mut row, |_| {}).await {
            Ok(rows) => {
                self.omissions.push(format!("{cause}; showing only namespace {fallback}; select another with -n"));
                Ok(Some((rows, Coverage::Fallback)))
            }
            Err(ListError::Failed(error)) => Err(error),
            Err(ListError::Forbidden(_)) => {
                self.omissions.push(format!("{cause}; namespace {fallback} is forbidden too; select another with -n"));
                Ok(None)
            }
        }
    }

    /// Counts each Purpose's Clusters and spares.
    ///
    /// Lists namespace labels only if they affect the count, and returns `None` if that list is forbidden.
    async fn count(
        &mut self,
        purposes: &[Purpose],
        counted: &ClusterCounts,
    ) -> anyhow::Result<Option<BTreeMap<String, (usize, usize)>>> {
        let mut labels = NamespaceLabels::new();
        if counted.needs_labels(purposes) {
            let row = |namespace: PartialObjectMeta<Namespace>| (namespace.name_any(), namespace.labels().clone());
            let Some((rows, _)) = self.list::<Namespace, _, _>(None, "", row).await? else { return Ok(None) };
            labels.extend(rows);
        }
        Ok(Some(counted.by_purpose(purposes, &labels)))
    }
}

impl ClusterSummary {
    fn namespace(&self) -> &str {
        self.name.split_once('/').map_or("", |(namespace, _)| namespace)
    }

    pub(crate) fn new(cluster: &Cluster) -> Self {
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
        () if ConditionType::Provisioned.is_true(conditions) => "Unhealthy",
        () => "Creating",
    }
}

impl PurposeSummary {
    pub(crate) fn new(purpose: &Purpose, counts: Option<&BTreeMap<String, (usize, usize)>>) -> Self {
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
    pub(crate) fn new(request: ClusterRequest) -> Option<Self> {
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
    fn new(provider: ClusterProvider) -> Self {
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
