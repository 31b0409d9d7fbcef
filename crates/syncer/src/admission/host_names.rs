//! Tells the owner at once that another of their clusters holds a host name. The syncer's Event repeats that.

use allotment_api::hosts::URLS;
use allotment_api::requests::Cluster;
use allotment_controllers::has_cluster_id;
use allotment_machinery::json::Value;
use allotment_workloads::Kind;
use kube::api::ListParams;
use kube::{Client, ResourceExt as _};

use crate::connections::within_timeout;
use crate::names::VirtualCluster;
use crate::replica::request_of;
use crate::translate::traffic::{describe_holder, host_names};

/// Returns a warning for each name of `copy` that is in the URLs of another cluster on the same host.
pub(super) async fn taken_warnings(platform: Client, own: &VirtualCluster, kind: Kind, copy: &Value) -> Vec<String> {
    let api = kube::Api::<Cluster>::all(platform);
    let Ok(clusters) = within_timeout(api.list(&ListParams::default())).await else { return Vec::new() };
    let mut warnings = Vec::new();
    for cluster in &clusters {
        if cluster.spec.cluster_provider_ref.profile != own.host || has_cluster_id(cluster, &own.uid) {
            continue;
        }
        let urls = cluster.annotations().get(URLS).map_or("", String::as_str);
        let held: Vec<&str> = urls.split(' ').filter_map(host_of).collect();
        for name in host_names(kind, copy).into_iter().filter(|name| held.contains(name)) {
            let cause = describe_holder(request_of(cluster).as_ref());
            warnings.push(format!("spec: the host name {name} is not published, because {cause}"));
        }
    }
    warnings
}

fn host_of(url: &str) -> Option<&str> {
    let (_, authority) = url.split_once("://")?;
    authority.split(':').next()
}
