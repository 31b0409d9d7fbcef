//! A cluster as its user sees it: a ClusterRequest with its Cluster and its access.

use allotment_core::requests::DeletedCluster;
use allotment_core::write::ObjectKey;
use jiff::Timestamp;
use serde::Serialize;

use crate::format::{self, age};
use crate::host::HostUsage;
use crate::lifetimes::remaining;

/// The user of the kubeconfig that `allot up` writes.
pub(crate) const LOCAL_ADMINISTRATOR: &str = "allotment-admin";

/// One cluster in the output.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    pub name: String,
    pub namespace: String,
    pub status: String,
    pub message: String,
    pub purposes: Vec<String>,
    pub version: Option<String>,
    pub traits: Vec<String>,
    pub runs_pods: Option<bool>,
    /// The role of the AccessRequest with the same name, or the reason why it is not granted.
    pub access: Option<String>,
    /// The names passed to `allot share cluster --with` whose access is granted.
    pub shared_with: Vec<String>,
    pub prefix: Option<String>,
    pub cluster: Option<String>,
    pub created: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host_usage: Option<HostUsage>,
    /// The addresses of the published Ingresses, routes and load balancers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub urls: Vec<String>,
    /// Whether a visit wakes the cluster, because of `spec.sleep.onVisit` or the `wakeOnVisit` of a Purpose.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub wakes_on_visit: bool,
}

pub fn table(rows: &[Row], with_namespace: bool, wide: bool, now: Timestamp) -> String {
    let heading = [
        "NAMESPACE",
        "NAME",
        "STATUS",
        "PURPOSE",
        "VERSION",
        "ACCESS",
        "PREFIX",
        "PODS",
        "CREATOR",
        "AGE",
        "EXPIRES",
        "WAKES-ON",
        "URL",
        "SHARED-WITH",
        "CLUSTER",
        "MESSAGE",
    ];
    let columns = usize::from(!with_namespace)..heading.len() - if wide { 0 } else { 3 };
    let has_pods = wide || rows.iter().any(|row| row.host_usage.is_some());
    let has_deadline = rows.iter().any(|row| row.expires_at.is_some());
    let has_urls = rows.iter().any(|row| !row.urls.is_empty());
    let has_visits = rows.iter().any(|row| row.wakes_on_visit);
    // The administrator of a laptop has no need for the column.
    let has_creators =
        wide || rows.iter().any(|row| row.created_by.as_ref().is_some_and(|name| name != LOCAL_ADMINISTRATOR));
    let optional = [
        ("CREATOR", has_creators),
        ("PODS", has_pods),
        ("EXPIRES", has_deadline),
        ("WAKES-ON", has_visits),
        ("URL", has_urls),
    ];
    let is_shown = |title: &str| !optional.contains(&(title, false));
    let columns: Vec<usize> = columns.filter(|column| is_shown(heading[*column])).collect();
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
            row.host_usage.as_ref().map(|usage| usage.summary()).or(runs_pods).unwrap_or_default(),
            row.created_by.clone().unwrap_or_default(),
            age(row.created, now),
            row.expires_at.map(|time| remaining(time, now)).unwrap_or_default(),
            if row.wakes_on_visit { "visit".to_owned() } else { String::new() },
            match &row.urls[..] {
                [first, rest @ ..] if !wide && !rest.is_empty() => format!("{first},+{}", rest.len()),
                all => all.join(","),
            },
            row.shared_with.join(","),
            row.cluster.clone().unwrap_or_default(),
            row.message.clone(),
        ];
        let cells = cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell });
        columns.iter().map(|column| cells[*column].clone()).collect()
    };
    let heading: Vec<&str> = columns.iter().map(|column| heading[*column]).collect();
    format::table(&heading, &rows.iter().map(cells).collect::<Vec<_>>())
}

/// Renders the clusters that can be brought back.
pub fn deleted_table(deleted: &[DeletedCluster], with_namespace: bool, now: Timestamp) -> String {
    let first = usize::from(!with_namespace);
    let cells = |it: &DeletedCluster| {
        let erased = it.deadline.map_or("retained".to_owned(), |time| format!("{}, at {time}", remaining(time, now)));
        let creator = it.creator.clone().unwrap_or_default();
        let ObjectKey { namespace, name } = it.request.clone();
        [namespace, name, it.cluster.name.clone(), creator, age(Some(it.deleted_at), now), erased][first..].to_vec()
    };
    let heading = ["NAMESPACE", "NAME", "CLUSTER", "CREATOR", "DELETED", "ERASED"];
    format::table(&heading[first..], &deleted.iter().map(cells).collect::<Vec<_>>())
}
