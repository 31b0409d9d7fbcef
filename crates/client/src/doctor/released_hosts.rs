//! Lists the hosts whose Cluster has lost its request, and stays only for the clusters on it.

use allotment_api::hosts::HostConfig;
use allotment_api::requests::{Cluster, DeletionPolicy};
use allotment_core::agent::hosting_cluster;
use allotment_views::doctor::{Finding, Status};
use kube::{Api, ResourceExt as _};

use crate::calls::listing;
use crate::connection::PlatformClient;

/// The check of the hosts' health reports those that cannot be read.
pub(super) async fn check(platform: &PlatformClient) -> Vec<Finding> {
    let mut findings = Vec::new();
    for host in listing::all::<HostConfig>(platform, None).await.unwrap_or_default() {
        let Some(key) = host.spec.host.cluster_ref.as_ref().map(hosting_cluster) else { continue };
        let cluster = Api::<Cluster>::namespaced(platform.client.clone(), &key.namespace).get(&key.name).await;
        if cluster.is_ok_and(|cluster| is_released(&cluster)) {
            let name = host.name_any();
            let message =
                format!("{name} runs on Cluster {key}, which has no request and is deleted once it is unused");
            let fix = format!("add another host, and set spec.maxClusters to 0 in ProviderConfig {name}");
            findings.push(Status::Warning.of("hosts", message).with_fix(fix));
        }
    }
    findings
}

fn is_released(cluster: &Cluster) -> bool {
    cluster.spec.deletion_policy == Some(DeletionPolicy::WhenIdle)
        && cluster.spec.tenants.iter().all(|tenant| tenant.released)
}
