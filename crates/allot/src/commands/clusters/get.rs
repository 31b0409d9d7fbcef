//! `allot get clusters`: lists ClusterRequests with their Clusters and access.

use std::collections::BTreeMap;

use allotment_api::reasons::Verdict;
use allotment_api::requests::{
    AccessRequest, Cluster, ClusterRequest, ClusterRequestGrant, ExtendedClusterRequest, Extensions as _,
    RequestStatusExtensions,
};
use allotment_client::connection::{self, PlatformClient, Target};
use allotment_client::listing::{self, ListError};
use allotment_client::person;
use allotment_client::role_access::refers_to;
use allotment_client::roles;
use allotment_client::scope::Object;
use allotment_core::lifetime::deadline;
use allotment_core::providers::node_pool::node_problem;
use allotment_system::exit::Outcome;
use allotment_views::format::age;
use allotment_views::host::HostUsage;
use allotment_views::lifetime::remaining;
use allotment_views::overview::request_state;
use anyhow::anyhow;
use jiff::Timestamp;
use kube::ResourceExt;
use serde::Serialize;

use crate::cli::{Format, GetClusters};
use crate::output::{self, note};

/// Objects by `NAMESPACE/NAME`.
type Index<K> = BTreeMap<String, K>;

/// One cluster in the output.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Row {
    name: String,
    namespace: String,
    status: String,
    message: String,
    purposes: Vec<String>,
    version: Option<String>,
    traits: Vec<String>,
    runs_pods: Option<bool>,
    /// The role of the AccessRequest with the same name, or the reason why it is not granted.
    access: Option<String>,
    /// The names passed to `allot share cluster --with` whose access is granted.
    shared_with: Vec<String>,
    prefix: Option<String>,
    cluster: Option<String>,
    created: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    host_usage: Option<HostUsage>,
}

/// The objects that add details to a row.
struct Related {
    grants: Index<ClusterRequestGrant>,
    clusters: Index<Cluster>,
    access: Index<AccessRequest>,
}

/// Prints the clusters.
pub(crate) async fn run(target: &Target, arguments: GetClusters) -> Outcome {
    let platform = connection::discover(target).await?.connect().await?;
    let namespace = (!arguments.all_namespaces).then(|| arguments.namespace.as_deref().unwrap_or(&platform.namespace));
    let requests = listing::all::<ExtendedClusterRequest>(&platform, namespace).await?;
    let mut requests: Vec<ClusterRequest> = requests.into_iter().map(ExtendedClusterRequest::fold).collect();
    let location = namespace.map(|namespace| format!(" in namespace {namespace}")).unwrap_or_default();
    if let Some(name) = &arguments.name {
        requests.retain(|request| request.name_any() == *name);
        if requests.is_empty() {
            return Err(
                anyhow!("cluster {name} does not exist{location}; run `allot get clusters -A` to list all").into()
            );
        }
    }
    let related = Related::fetch(&platform, namespace).await?;
    let rows: Vec<Row> = requests.iter().map(|request| related.row(request)).collect();
    for row in &rows {
        if let Some(problem) = row.cluster.as_ref().and_then(|key| node_problem(related.clusters.get(key)?)) {
            note(&format!("warning: the nodes of cluster {} are not ready: {problem}", row.name));
        }
    }
    match arguments.output {
        Some(Format::Json) => output::data(&output::json(&rows)?),
        Some(Format::Yaml) => output::data(&output::yaml(&rows)?),
        _ if rows.is_empty() => {
            note(&format!("No clusters found{location}. To create one, run `allot create cluster NAME`."));
            Ok(())
        }
        Some(Format::Name) => output::data(&output::lines(rows.iter().map(|row| &row.name))),
        Some(Format::Wide) | None => output::data(&table(&rows, arguments.all_namespaces, arguments.output.is_some())),
    }
}

impl Related {
    async fn fetch(platform: &PlatformClient, namespace: Option<&str>) -> Result<Self, ListError> {
        let grants: Index<ClusterRequestGrant> = index(platform, namespace).await?;
        let mut namespaces: Vec<Option<&str>> =
            grants.values().map(|grant| namespace.and(Some(grant.spec.cluster_ref.namespace.as_str()))).collect();
        namespaces.sort_unstable();
        namespaces.dedup();
        let mut clusters = Index::new();
        for namespace in namespaces {
            clusters.extend(index::<Cluster>(platform, namespace).await?);
        }
        Ok(Related { grants, clusters, access: index(platform, namespace).await? })
    }

    fn row(&self, request: &ClusterRequest) -> Row {
        let key = key(request);
        let grant = self.grants.get(&key).map(|grant| &grant.spec);
        let prefix = grant.map(|grant| grant.prefix.clone()).unwrap_or_default();
        let cluster = grant.map(|grant| format!("{}/{}", grant.cluster_ref.namespace, grant.cluster_ref.name));
        let version = cluster.as_ref().and_then(|key| self.clusters.get(key)?.status.as_ref()?.kubernetes.clone());
        let granted = RequestStatusExtensions::of(request).granted.unwrap_or_default();
        let is_granted =
            |access: &AccessRequest| access.status.as_ref().and_then(|s| s.status) == Some(Verdict::Granted);
        let access = self.access.get(&key).filter(|access| refers_to(access, request)).and_then(|access| {
            match is_granted(access) {
                true => Some(roles::name_of(&access.spec.permissions, &prefix).to_owned()),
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
            shared_with: shares.map(|(encoded, _)| person::decode(encoded)).collect(),
            prefix: (!prefix.is_empty()).then_some(prefix),
            host_usage: cluster.as_ref().and_then(|key| HostUsage::of(self.clusters.get(key)?)),
            cluster,
            expires_at: deadline(request),
            created: request.creation_timestamp().map(|time| time.0),
        }
    }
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

fn table(rows: &[Row], with_namespace: bool, wide: bool) -> String {
    let heading = [
        "NAMESPACE",
        "NAME",
        "STATUS",
        "PURPOSE",
        "VERSION",
        "ACCESS",
        "PREFIX",
        "PODS",
        "AGE",
        "EXPIRES",
        "SHARED-WITH",
        "CLUSTER",
        "MESSAGE",
    ];
    let columns = usize::from(!with_namespace)..heading.len() - if wide { 0 } else { 3 };
    let has_pods = wide || rows.iter().any(|row| row.host_usage.is_some());
    let has_deadline = rows.iter().any(|row| row.expires_at.is_some());
    let is_shown = |title: &str| (has_pods || title != "PODS") && (has_deadline || title != "EXPIRES");
    let columns: Vec<usize> = columns.filter(|column| is_shown(heading[*column])).collect();
    let now = Timestamp::now();
    let cells = |row: &Row| {
        let runs_pods = row.runs_pods.map(|runs| if runs { "yes" } else { "no" }.to_owned());
        let access = match row.access.as_deref() {
            // On a shared cluster, this role applies only in the tenant's namespaces.
            Some("cluster-admin") if row.prefix.is_some() => "own-namespaces",
            access => access.unwrap_or_default(),
        };
        let cells = [
            row.namespace.clone(),
            row.name.clone(),
            row.status.clone(),
            row.purposes.join(","),
            row.version.clone().unwrap_or_default(),
            access.to_owned(),
            row.prefix.clone().unwrap_or_default(),
            row.host_usage.as_ref().map(|usage| usage.ratio("pods")).or(runs_pods).unwrap_or_default(),
            age(row.created, now),
            row.expires_at.map(|time| remaining(time, now)).unwrap_or_default(),
            row.shared_with.join(","),
            row.cluster.clone().unwrap_or_default(),
            row.message.clone(),
        ];
        let cells = cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell });
        columns.iter().map(|column| cells[*column].clone()).collect()
    };
    let heading: Vec<&str> = columns.iter().map(|column| heading[*column]).collect();
    output::table(&heading, &rows.iter().map(cells).collect::<Vec<_>>())
}
