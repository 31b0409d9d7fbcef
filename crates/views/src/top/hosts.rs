//! The sections of `allot top` about virtual clusters: their hosts, and their Pods and quotas.

use allotment_machinery::printable::counted;
use serde_json::json;

use super::options::{Options, SortBy};
use super::table::{Row, Table, sort_and_limit};
use crate::host::{self, HostSummary};
use crate::overview::ClusterSummary;

const RESOURCES: [&str; 4] = ["pods", "requests.cpu", "requests.memory", "requests.storage"];

/// Builds the section of hosts. Sort orders that do not apply to hosts put those with problems first.
pub(super) fn hosts(hosts: &[HostSummary], options: &Options) -> Table {
    let (sorted, omitted) = sort_and_limit(hosts, options.limit, |host| {
        let first = match options.sort {
            SortBy::Name => (None, None),
            SortBy::Age => (host.created, None),
            SortBy::Tenants => (None, host.clusters.map(|count| usize::MAX - count)),
            SortBy::Health | SortBy::Access | SortBy::Idle => (None, host.problem().is_none().then_some(0)),
        };
        (first, host.name.clone())
    });
    let ready = hosts.iter().filter(|host| host.ready.passed == Some(true)).count();
    Table {
        field: "hosts",
        title: format!("{}, {ready} ready", counted(hosts.len(), "host")),
        visible: true,
        heading: &host::HEADING,
        wide: 0,
        rows: sorted.into_iter().map(|host| Row { cells: host::cells(host), value: json!(host) }).collect(),
        omitted,
        totals: json!({"total": hosts.len(), "ready": ready}),
    }
}

/// Builds the section of virtual clusters that have had Pods, with the most Pods first unless sorted by name.
pub(super) fn pods(clusters: &[ClusterSummary], options: &Options) -> Table {
    let all: Vec<_> = clusters.iter().filter_map(|cluster| Some((cluster, cluster.host_usage.as_deref()?))).collect();
    let (sorted, omitted) = sort_and_limit(&all, options.limit, |(cluster, usage)| {
        (std::cmp::Reverse((options.sort != SortBy::Name).then(|| usage.pods())), cluster.name.clone())
    });
    let rows = sorted.into_iter().map(|(cluster, usage)| Row {
        cells: [cluster.display_name(), cluster.profile.clone()]
            .into_iter()
            .chain(RESOURCES.map(|it| usage.ratio(it)))
            .collect(),
        value: json!({"cluster": cluster.name, "request": cluster.request.as_ref().map(|_| cluster.display_name()), "host": cluster.profile, "hard": usage.hard, "used": usage.used}),
    });
    let pods: usize = all.iter().map(|(_, usage)| usage.pods()).sum();
    Table {
        field: "pods",
        title: format!("{} in {}", counted(pods, "Pod"), counted(all.len(), "virtual cluster")),
        visible: true,
        heading: &["CLUSTER", "HOST", "PODS", "CPU", "MEMORY", "STORAGE"],
        wide: 0,
        rows: rows.collect(),
        omitted,
        totals: json!({"total": all.len(), "pods": pods}),
    }
}
