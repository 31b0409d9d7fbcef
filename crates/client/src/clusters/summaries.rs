//! Lists ClusterRequests with their Clusters and access.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names::CREATED_BY;
use allotment_api::reasons::Verdict;
use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, ClusterRequestGrant, Purpose};
use allotment_api::tenancy::Project;
use allotment_api::tenancy::login::PersonalAccess;
use allotment_core::nodes::mounts;
use allotment_core::providers::node_pool::{NodesSummary, node_problem};
use allotment_core::requests::DeletedCluster;
use allotment_system::terminal::note;
use allotment_views::cluster::Row;
use allotment_views::host::HostUsage;
use allotment_views::host_features;
use allotment_views::lifetimes::deadline;
use allotment_views::overview::request_state;
use allotment_views::request::{granted, has_virtual_cluster, wakes_on_visit};
use anyhow::anyhow;
use kube::ResourceExt;

use crate::access::own_access;
use crate::access::person;
use crate::access::role_access::refers_to;
use crate::access::roles;
use crate::calls::listing::{self, ListError};
use crate::calls::scope::Object;
use crate::clusters::request_status::is_virtual;
use crate::connection::PlatformClient;
use crate::login::Login;
use crate::teams::team_list;
use crate::teams::team_list::suggest_namespaces;

/// Objects by `NAMESPACE/NAME`.
type Index<K> = BTreeMap<String, K>;

/// The objects that add details to a row.
struct Related {
    grants: Index<ClusterRequestGrant>,
    clusters: Index<Cluster>,
    access: Index<AccessRequest>,
    purposes: Vec<Purpose>,
}

/// The clusters of one namespace or all.
pub struct Summaries {
    pub rows: Vec<Row>,
    /// Those that can be brought back.
    pub deleted: Vec<DeletedCluster>,
}

/// Lists the clusters of one namespace or all, and warns about nodes that are not ready. Fails if none has `name`.
pub async fn list(platform: &PlatformClient, namespace: Option<&str>, name: Option<&str>) -> anyhow::Result<Summaries> {
    let mut login = Login::of(platform);
    let mut personal = match &mut login {
        Some(login) => own_access::personal(login).await?,
        None => Vec::new(),
    };
    // The default namespace stands for all clusters of the user.
    personal.retain(|it| {
        namespace.is_none_or(|namespace| namespace == platform.namespace || namespace == it.cluster.namespace)
    });
    let is_wanted = |access: &PersonalAccess| name.is_none_or(|name| access.cluster.name == name);
    let mut requests = match listing::all::<ClusterRequest>(platform, namespace).await {
        Err(ListError::Forbidden(_)) if login.is_some() && namespace.is_none() => requests_of_teams(platform).await?,
        Err(ListError::Forbidden(_)) if personal.iter().any(is_wanted) => Vec::new(),
        Err(error @ ListError::Forbidden(_)) => return Err(suggest_namespaces(platform, namespace, error.into()).await),
        listed => listed?,
    };
    let location = namespace.map(|namespace| format!(" in namespace {namespace}")).unwrap_or_default();
    if let Some(name) = name {
        requests.retain(|request| request.name_any() == name);
        personal.retain(|access| access.cluster.name == name);
        if requests.is_empty() && personal.is_empty() {
            return Err(anyhow!("cluster {name} does not exist{location}; run `allot get clusters -A` to list all"));
        }
    }
    let related = Related::fetch(platform, namespace, &requests).await?;
    let user = login.as_ref().map(Login::user);
    let mut rows: Vec<Row> = requests.iter().map(|request| related.row(request, user)).collect();
    for PersonalAccess { cluster, shared_by, prefix, permissions, .. } in personal {
        let access = Some(roles::name_of(&permissions, &prefix).to_owned());
        match rows.iter_mut().find(|row| row.namespace == cluster.namespace && row.name == cluster.name) {
            Some(row) => row.access = access,
            None => {
                let status = "Shared".to_owned();
                let message = format!("shared by {shared_by}");
                let prefix = Some(prefix).filter(|prefix| !prefix.is_empty());
                rows.push(Row {
                    name: cluster.name,
                    namespace: cluster.namespace,
                    status,
                    message,
                    access,
                    prefix,
                    ..Row::default()
                });
            }
        }
    }
    if namespace.is_none() && name.is_none() {
        related.clusters.values().filter_map(describe_released).for_each(|line| note(&line));
    }
    let mut hosts = BTreeSet::new();
    for row in &rows {
        let Some(cluster) = row.cluster.as_ref().and_then(|key| related.clusters.get(key)) else { continue };
        if let Some(problem) = node_problem(cluster) {
            note(&format!("warning: the nodes of cluster {} are not ready: {problem}", row.name));
        }
        for problem in NodesSummary::of(cluster).map(NodesSummary::degradations).unwrap_or_default() {
            note(&format!("warning: cluster {}: {problem}", row.name));
        }
        if let Some(problem) = mounts::problem(cluster) {
            note(&format!("warning: cluster {} cannot use its mounts: {problem}", row.name));
        }
        hosts.extend(is_virtual(cluster).then_some(&cluster.spec.cluster_provider_ref.profile));
    }
    // The list of all namespaces has the hosts' own clusters.
    if namespace.is_some() && !hosts.is_empty() {
        let all = crate::hosts::if_allowed(platform).await.ok().flatten().unwrap_or_default();
        for host in all.iter().filter(|host| hosts.contains(&host.name)) {
            host.degraded.iter().for_each(|check| note(&format!("warning: host {}: {}", host.name, check.message)));
        }
    }

    let mut deleted: Vec<DeletedCluster> = related.clusters.values().filter_map(DeletedCluster::of).collect();
    deleted.retain(|it| name.is_none() && namespace.is_none_or(|namespace| namespace == it.request.namespace));
    deleted.sort();
    Ok(Summaries { rows, deleted })
}

async fn requests_of_teams(platform: &PlatformClient) -> anyhow::Result<Vec<ClusterRequest>> {
    let mut requests = Vec::new();
    for team in team_list::list_own::<Project>(platform).await? {
        requests.extend(index(platform, Some(&team.namespace)).await?.into_values());
    }
    Ok(requests)
}

/// Describes a virtual Cluster that has no request, but still has Pods.
fn describe_released(cluster: &Cluster) -> Option<String> {
    let tenant = cluster.spec.tenants.last().filter(|_| cluster.spec.tenants.iter().all(|tenant| tenant.released))?;
    let usage = HostUsage::of(cluster).filter(|usage| usage.pods() > 0)?;
    let name = cluster.name_any();
    let namespace = cluster.namespace().unwrap_or_default();
    Some(format!(
        "warning: the deleted cluster {}/{} still runs {} Pods; to end them now, run `kubectl delete cluster {name} -n {namespace}`",
        tenant.namespace,
        tenant.name,
        usage.pods()
    ))
}

impl Related {
    async fn fetch(
        platform: &PlatformClient,
        namespace: Option<&str>,
        requests: &[ClusterRequest],
    ) -> Result<Self, ListError> {
        let grants: Index<ClusterRequestGrant> = index(platform, namespace).await?;
        let mut namespaces: Vec<Option<&str>> =
            grants.values().map(|grant| namespace.and(Some(grant.spec.cluster_ref.namespace.as_str()))).collect();
        // A deleted cluster has no Grant.
        namespaces.push(namespace);
        namespaces.sort_unstable();
        namespaces.dedup();
        let mut clusters = Index::new();
        for namespace in namespaces {
            clusters.extend(index::<Cluster>(platform, namespace).await?);
        }
        let access = index(platform, namespace).await?;
        let purposes = list_sleep_defaults(platform, requests).await?;
        Ok(Related { grants, clusters, access, purposes })
    }

    fn row(&self, request: &ClusterRequest, user: Option<&str>) -> Row {
        let key = key(request);
        let grant = self.grants.get(&key).map(|grant| &grant.spec);
        let prefix = grant.map(|grant| grant.prefix.clone()).unwrap_or_default();
        let cluster = grant.map(|grant| format!("{}/{}", grant.cluster_ref.namespace, grant.cluster_ref.name));
        let version = cluster.as_ref().and_then(|key| self.clusters.get(key)?.status.as_ref()?.kubernetes.clone());
        let granted = granted(request).cloned().unwrap_or_default();
        let is_granted =
            |access: &AccessRequest| access.status.as_ref().and_then(|s| s.status) == Some(Verdict::Granted);
        // A login's personal access comes from the platform's own list.
        let own = user.map_or(key.clone(), |user| own_access::token_name(&key, user));
        let access = self.access.get(&own).filter(|access| refers_to(access, request)).and_then(|access| {
            match is_granted(access) {
                true => Some(roles::name_of_access(access, &prefix).to_owned()),
                false => access.status.as_ref().map(|status| status.reason.clone()),
            }
        });
        let start = format!("{key}.");
        let shares =
            self.access.range(start.clone()..).map_while(|(key, access)| Some((key.strip_prefix(&start)?, access)));
        let shares = shares.filter(|(_, access)| refers_to(access, request) && is_granted(access));
        Row {
            name: request.name_any(),
            namespace: request.namespace().unwrap_or_default(),
            status: request_state(request).to_owned(),
            message: request.status.as_ref().map(|status| status.message.clone()).unwrap_or_default(),
            purposes: request.spec.purposes.clone(),
            version: version
                .and_then(|kubernetes| kubernetes.version)
                .or(Some(granted.version).filter(|it| !it.is_empty())),
            traits: granted.traits,
            runs_pods: granted.runs_pods,
            access,
            shared_with: shares
                .map(|(encoded, access)| holder(encoded, access))
                .filter(|name| Some(name.as_str()) != user)
                .collect(),
            created_by: request.annotations().get(CREATED_BY).cloned(),
            prefix: (!prefix.is_empty()).then_some(prefix),
            host_usage: cluster.as_ref().and_then(|key| HostUsage::of(self.clusters.get(key)?)),
            urls: cluster.as_ref().and_then(|key| self.clusters.get(key)).map(host_features::urls).unwrap_or_default(),
            cluster,
            wakes_on_visit: wakes_on_visit(request, &self.purposes),
            expires_at: deadline(request),
            created: request.creation_timestamp().map(|time| time.0),
        }
    }
}

/// Lists the Purposes if they can set the sleep of one of `requests`, and if the user may list them.
pub async fn list_sleep_defaults(
    platform: &PlatformClient,
    requests: &[ClusterRequest],
) -> Result<Vec<Purpose>, ListError> {
    if !requests.iter().any(has_virtual_cluster) {
        return Ok(Vec::new());
    }
    match listing::all(platform, None).await {
        Err(ListError::Forbidden(_)) => Ok(Vec::new()),
        listed => listed,
    }
}

/// Returns who has an AccessRequest. `encoded` is the part of its name that follows the cluster's.
fn holder(encoded: &str, access: &AccessRequest) -> String {
    let author = access.spec.requested_by.as_ref().map(|author| &author.username);
    let is_own_token = |author: &&String| own_access::token_name("", author).strip_prefix('.') == Some(encoded);
    let named = access.spec.subject.as_ref().map(|subject| &subject.name).or(author.filter(is_own_token));
    named.cloned().unwrap_or_else(|| person::decode(encoded))
}

/// Lists the objects of a kind. The result is empty if the user may not list them.
async fn index<K: Object>(platform: &PlatformClient, namespace: Option<&str>) -> Result<Index<K>, ListError> {
    match listing::all::<K>(platform, namespace).await {
        Err(ListError::Forbidden(_)) => Ok(Index::new()),
        listed => Ok(listed?.into_iter().map(|object| (key(&object), object)).collect()),
    }
}

fn key(object: &impl Object) -> String {
    format!("{}/{}", object.namespace().unwrap_or_default(), object.name_any())
}
