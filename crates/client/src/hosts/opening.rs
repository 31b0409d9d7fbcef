//! Lists what opening an owner's host to tenants would expose, and records what the owner keeps.
//!
//! The platform opens the host itself once another person has access, so a command that fails withdraws nothing.

use std::net::Ipv4Addr;
use std::time::Duration;

use allotment_api::hosts::{Freedom, HostConfig, OwnerSettings, STOP_PODS};
use allotment_api::requests::{Cluster, ClusterRequest, ObjectRef};
use allotment_controllers::providers::host_name;
use allotment_core::requests::is_closed_to_others;
use allotment_views::host::HostSummary;
use allotment_views::host_features;
use allotment_views::host_freedoms::{Exposure, InUse};
use anyhow::ensure;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};

use super::add::new_spec;
use super::failed;
use super::traffic::ensure_publishes_nothing;
use crate::calls::errors;
use crate::calls::listing::PAGE_SIZE;
use crate::calls::reader::Reader;
use crate::calls::scope::post_params;
use crate::calls::wait::{WaitStatus, until};
use crate::connection::PlatformClient;

/// The time in which the platform notices that another person has access.
const OPENING_TIMEOUT: Duration = Duration::from_secs(5);
const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(60);
/// The time that a command which has already failed spends on finding the cause.
const EXPLANATION_TIMEOUT: Duration = Duration::from_secs(2);

/// The hosts that a command is about to open to tenants.
pub struct Opening {
    hosts: Vec<String>,
}

impl Opening {
    /// Prints what the hosts would expose, and stores the freedoms to keep. Call it before [`Self::give_access`].
    ///
    /// Unless `stops_pods` is set, the platform rejects that access if the withdrawal would stop a Pod.
    pub async fn announce(
        platform: &PlatformClient,
        keep: Option<&[Freedom]>,
        stops_pods: bool,
    ) -> anyhow::Result<Self> {
        let mut hosts = owners_hosts(platform).await;
        ensure!(
            keep.is_none() || !hosts.is_empty(),
            "--keep needs an owner's host, and `allot get hosts` shows you none; remove the flag"
        );
        if let Some(keep) = keep {
            for host in &hosts {
                check_kept(platform, host, keep).await?;

                // A command that the platform will reject must not leave its freedoms behind.
                let mut opened = render_patch(host, Some(keep), stops_pods);
                opened["spec"]["owner"]["servesTenants"] = json!(true);
                patch(platform, host, &opened, true).await?;
            }
        } else {
            hosts.retain(|host| host.spec.serves_only_owner());
        }

        let opening = Opening { hosts: hosts.iter().map(HostConfig::name_any).collect() };
        for host in &mut hosts {
            // A command that was killed can have left the annotation.
            let has_accepted = host.annotations().contains_key(STOP_PODS);
            if keep.is_some() || stops_pods != has_accepted {
                match patch(platform, host, &render_patch(host, keep, stops_pods), false).await {
                    Ok(patched) => *host = patched,
                    Err(error) => {
                        opening.take_back_consent(platform).await;
                        return Err(error);
                    }
                }
            }
            platform.note(&format!("{}\n", exposure(platform, host).await.render()));
        }
        Ok(opening)
    }

    /// Runs the writes that give the other person access. The consent to stop Pods ends with them, also if they fail,
    /// so that a later write must list the Pods that it would stop.
    pub async fn give_access<T>(&self, platform: &PlatformClient, writes: impl Future<Output = T>) -> T {
        let result = writes.await;
        self.take_back_consent(platform).await;
        result
    }

    async fn take_back_consent(&self, platform: &PlatformClient) {
        for name in &self.hosts {
            if let Err(error) = remove_consent(platform, name).await {
                let cause = errors::describe(&error);
                platform.note(&format!("warning: remove the annotation {STOP_PODS} from host {name}: {cause}"));
            }
        }
    }

    /// Waits until the withdrawal has taken effect. The platform holds the access back until then, so a delay only
    /// causes a warning.
    pub async fn finish(self, platform: &PlatformClient) {
        let api = Api::<HostConfig>::all(platform.client.clone());
        for name in &self.hosts {
            let is_open = |host: &HostConfig| {
                if host.spec.serves_only_owner() {
                    return WaitStatus::Pending(format!("waiting for host {name} to open"));
                }
                WaitStatus::Done
            };
            // The access can also have been for the owner.
            if until(api.clone(), name, OPENING_TIMEOUT, is_open).await.is_err() {
                platform.note(&format!("Host {name} still serves only the machine's owner."));
                continue;
            }
            match until(api.clone(), name, WITHDRAWAL_TIMEOUT, withdrawal_status).await {
                Ok(host) => HostSummary::new(&host).describe_freedoms().iter().for_each(|line| platform.note(line)),
                Err(failure) => platform.note(&format!(
                    "warning: the clusters on host {name} stay closed to other people for now: {}",
                    errors::describe(&failure.error)
                )),
            }
        }
    }
}

async fn remove_consent(platform: &PlatformClient, name: &str) -> anyhow::Result<()> {
    let host = Api::<HostConfig>::all(platform.client.clone()).get_opt(name).await;
    let host = host.map_err(|error| failed(name, &error))?;
    if let Some(host) = host.filter(|host| host.annotations().contains_key(STOP_PODS)) {
        patch(platform, &host, &render_patch(&host, None, false), false).await?;
    }
    Ok(())
}

/// Returns the merge patch that records the owner's choices for the withdrawal.
fn render_patch(host: &HostConfig, keep: Option<&[Freedom]>, stops_pods: bool) -> Value {
    let annotations = json!({STOP_PODS: stops_pods.then_some("true")});
    let mut patch = json!({"metadata": {"uid": host.uid(), "annotations": annotations}});
    if let Some(keep) = keep {
        patch["spec"]["owner"]["keep"] = json!(keep);
    }
    patch
}

async fn patch(
    platform: &PlatformClient,
    host: &HostConfig,
    patch: &Value,
    dry_run: bool,
) -> anyhow::Result<HostConfig> {
    let name = host.name_any();
    let params = PatchParams { dry_run, field_manager: post_params().field_manager, ..PatchParams::default() };
    let patched = Api::all(platform.client.clone()).patch(&name, &params, &Patch::Merge(patch)).await;
    patched.map_err(|error| failed(&name, &error))
}

/// Fails if `keep` gives a freedom back to a host that serves tenants, and so publishes inactive objects.
async fn check_kept(platform: &PlatformClient, host: &HostConfig, keep: &[Freedom]) -> anyhow::Result<()> {
    let mut changed = host.clone();
    changed.spec.owner.get_or_insert_default().keep = keep.to_vec();
    let names: Vec<&str> = keep.iter().map(|freedom| freedom.as_str()).collect();
    let fix = format!("first run `allot create host {} --keep {} --yes`", host.name_any(), names.join(","));
    ensure_publishes_nothing(platform, host, &changed, &fix).await
}

/// Returns whether a host's clusters have lost the freedoms that its spec withdraws.
pub(super) fn withdrawal_status(host: &HostConfig) -> WaitStatus {
    if host.spec.serves_only_owner() || !is_closed_to_others(host) {
        return WaitStatus::Done;
    }
    let cause = HostSummary::new(host).withdrawing.map(|check| format!("; {}", check.message)).unwrap_or_default();
    WaitStatus::Pending(format!("waiting for host {} to withdraw its owner's freedoms{cause}", host.name_any()))
}

/// Prints what each withdrawal waits for. An AccessRequest does not say that, because other teams can read its status.
pub(crate) async fn note_withdrawals(platform: &PlatformClient) {
    let hosts = tokio::time::timeout(EXPLANATION_TIMEOUT, owners_hosts(platform)).await.unwrap_or_default();
    for host in &hosts {
        if let Some(check) = HostSummary::new(host).withdrawing {
            platform.note(&format!("On host {}, {}.", host.name_any(), check.message));
        }
    }
}

/// Returns what access for another person would expose. It is empty unless a host serves only its owner.
pub async fn exposures(reader: &impl Reader) -> Vec<Exposure> {
    let mut exposures = Vec::new();
    for host in owners_hosts(reader).await {
        if host.spec.serves_only_owner() {
            exposures.push(exposure(reader, &host).await);
        }
    }
    exposures
}

/// Lists the hosts with `spec.owner`. The platform opens them even if the user cannot list them.
async fn owners_hosts(reader: &impl Reader) -> Vec<HostConfig> {
    let mut hosts = reader.list::<HostConfig>(None, PAGE_SIZE).await.unwrap_or_default();
    hosts.retain(|host| host.spec.owner.is_some());
    hosts
}

async fn exposure(reader: &impl Reader, host: &HostConfig) -> Exposure {
    let name = host.name_any();
    let mut in_use = InUse::default();
    // Without these lists, the user still learns which freedoms are at stake.
    let mut clusters = reader.list::<Cluster>(None, PAGE_SIZE).await.unwrap_or_default();
    clusters.retain(|cluster| cluster.spec.cluster_provider_ref.profile == name);
    let domain = host.spec.ingress.as_ref().map_or("", |ingress| &ingress.domain);
    for url in clusters.iter().flat_map(host_features::urls) {
        add_url(&mut in_use, &url, domain);
    }
    for request in reader.list::<ClusterRequest>(None, PAGE_SIZE).await.unwrap_or_default() {
        let mut tenants = clusters.iter().flat_map(|cluster| &cluster.spec.tenants);
        if tenants.any(|tenant| request.metadata.uid.as_ref() == Some(&tenant.request_uid)) {
            in_use.directories.extend(request.spec.mounts.into_iter().map(|mount| mount.directory));
        }
    }
    Exposure { host: name, owner: host.spec.owner.clone().unwrap_or_default(), in_use }
}

/// Records a cluster's URL under the freedom that it needs, if any.
fn add_url(in_use: &mut InUse, url: &str, domain: &str) {
    let Some((_, authority)) = url.split_once("://") else { return };
    let name = authority.split(':').next().unwrap_or_default();
    match name.parse::<Ipv4Addr>() {
        Ok(address) if address == Ipv4Addr::LOCALHOST => _ = in_use.node_ports.insert(authority.to_owned()),
        // A load balancer has an address of its own, which tenants get too.
        Ok(_) => {}
        Err(_) if host_name::is_generated(name, domain) => {}
        Err(_) => _ = in_use.host_names.insert(name.to_owned()),
    }
}

/// Asks the platform whether a new host can serve only its owner. Returns the reason if it cannot.
pub async fn owner_only_obstacle(platform: &PlatformClient, name: &str, cluster: &ObjectRef) -> Option<String> {
    let mut spec = new_spec();
    spec.host.cluster_ref = Some(cluster.clone());
    spec.owner = Some(OwnerSettings::default());
    let params = PostParams { dry_run: true, ..post_params() };
    match Api::all(platform.client.clone()).create(&params, &HostConfig::new(name, spec)).await {
        Err(kube::Error::Api(status)) if status.code == 403 => Some(status.message),
        // The real write reports any other failure.
        Ok(_) | Err(_) => None,
    }
}
