//! Lists, reattaches and deletes the logical clusters whose owner lost its finalizers.

use allotment_api::hosts;
use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::reasons::ConditionType;
use allotment_api::requests::{AccessRequest, Cluster, ClusterProvider, ClusterProviderRef};
use allotment_controllers::providers::LOCAL;
use allotment_controllers::runtimes::logical::orphans::{self, Orphan};
use allotment_pki::{KeySource as _, RandomKeys};
use allotment_system::exit::Failure;
use anyhow::{Context as _, anyhow, bail};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};

use crate::calls::scope::{Scope, post_params};
use crate::calls::wait::{self, WaitStatus};
use crate::calls::{errors, listing};
use crate::clusters::request_status;

pub async fn list(platform: &Client) -> anyhow::Result<Vec<Orphan>> {
    orphans::list(platform).await.map_err(|error| anyhow!("cannot list orphans: {}", errors::explain(&error)))
}

pub fn is_virtual(orphan: &Orphan) -> bool {
    orphan.tenant.starts_with(hosts::ID_PREFIX)
}

/// Gives an orphan a Cluster, and waits until it is ready. `profile` has the form `PROVIDER/PROFILE`.
pub async fn reattach(scope: &Scope, id: &str, profile: Option<&str>) -> Result<Cluster, Failure> {
    let (scope, name) = create_cluster(scope, find(scope, id).await?, profile).await?;
    let is_ready = |cluster: &Cluster| {
        let conditions = cluster.status.as_ref().map_or(&[][..], |status| &status.conditions);
        match conditions.iter().find(|condition| condition.type_ == ConditionType::Ready.as_str()) {
            Some(ready) if ready.status == "True" => WaitStatus::Done,
            Some(ready) => WaitStatus::Pending(ready.message.clone()),
            None => WaitStatus::Pending(format!("waiting for the provider of Cluster {name}")),
        }
    };
    wait::until(scope.api(), &name, scope.deadline(), is_ready).await
}

/// Deletes an orphan, and waits until its data is gone.
pub async fn delete(scope: &Scope, id: &str, profile: Option<&str>) -> Result<Orphan, Failure> {
    let orphan = find(scope, id).await?;
    if orphan.nested {
        let record = orphan.request_deletion(&scope.platform.client).await;
        let record = record.map_err(|error| anyhow!("cannot delete orphan {id}: {}", errors::explain(&error)))?;
        scope.with_namespace(PLANES_NAMESPACE).wait_for_deletion(&record).await?;
        return Ok(orphan);
    }
    // The orphan gets a Cluster to delete, so that its provider cleans up as usual.
    check_unreferenced(scope, &orphan).await?;
    let (scope, name) = create_cluster(scope, orphan.clone(), profile).await?;
    let has_finalizer = |cluster: &Cluster| match request_status::is_logical(cluster) {
        true => WaitStatus::Done,
        false => WaitStatus::Pending(format!("waiting for the provider of Cluster {name}")),
    };
    let cluster = wait::until(scope.api(), &name, scope.deadline(), has_finalizer).await?;
    scope.delete(&cluster).await?;
    Ok(orphan)
}

async fn find(scope: &Scope, id: &str) -> anyhow::Result<Orphan> {
    let orphan = list(&scope.platform.client).await?.into_iter().find(|orphan| orphan.id == id);
    orphan.with_context(|| format!("orphan {id} does not exist; run `allot get orphans`"))
}

/// Fails if an AccessRequest waits for the orphan's Cluster. It could be granted, and would then block the deletion.
async fn check_unreferenced(scope: &Scope, orphan: &Orphan) -> anyhow::Result<()> {
    for access in listing::all::<AccessRequest>(&scope.platform, None).await? {
        let namespace = access.namespace().unwrap_or_default();
        let name = access.name_any();
        if let Some(target) = &access.spec.cluster_ref
            && (target.namespace.as_ref().unwrap_or(&namespace), &target.name) == (&orphan.namespace, &orphan.name)
        {
            bail!("AccessRequest {namespace}/{name} refers to the Cluster of orphan {}; delete it first", orphan.id);
        }
    }
    Ok(())
}

/// Returns the scope and the name of the new Cluster.
async fn create_cluster(scope: &Scope, orphan: Orphan, profile: Option<&str>) -> anyhow::Result<(Scope, String)> {
    let platform = &scope.platform.client;
    let id = &orphan.id;
    if orphan.nested {
        bail!("cannot reattach orphan {id}: a new NestedControlPlane cannot take over the data of a deleted one");
    }
    let scope = scope.with_namespace(&orphan.namespace);
    let name = &orphan.name;
    if scope.get::<Cluster>(name).await?.is_some() {
        bail!("orphan {id} needs the name of Cluster {}/{name}; delete that Cluster first", orphan.namespace);
    }
    let cluster = orphan.cluster(select_profile(platform, &orphan, profile).await?);
    let replaced = orphan.replace_token_key(platform, &RandomKeys.generate()?).await;
    replaced.map_err(|error| anyhow!("cannot end the tokens of orphan {id}: {}", errors::explain(&error)))?;
    scope.api().create(&post_params(), &cluster).await.map_err(|error| scope.error::<Cluster>(name, &error))?;
    Ok((scope, orphan.name))
}

/// Returns the requested profile, or the only one that can serve the orphan.
async fn select_profile(
    platform: &Client,
    orphan: &Orphan,
    wanted: Option<&str>,
) -> anyhow::Result<ClusterProviderRef> {
    let package = if is_virtual(orphan) { hosts::PACKAGE } else { LOCAL };
    let providers = Api::<ClusterProvider>::all(platform.clone()).list(&ListParams::default()).await;
    let providers = providers.map_err(|error| anyhow!("cannot list ClusterProviders: {}", errors::explain(&error)))?;
    let mut offered = Vec::new();
    for provider in providers.iter().filter(|provider| provider.spec.package == package) {
        let profiles = provider.status.iter().flat_map(|status| &status.profiles);
        offered.extend(profiles.map(|profile| format!("{}/{}", provider.name_any(), profile.name)));
    }
    let matching: Vec<_> = offered.iter().filter(|name| wanted.is_none_or(|wanted| wanted == *name)).collect();
    match matching.first().filter(|_| matching.len() == 1).and_then(|name| name.split_once('/')) {
        Some((name, profile)) => Ok(ClusterProviderRef { name: name.to_owned(), profile: profile.to_owned() }),
        None if offered.is_empty() => {
            bail!("no provider with the package {package} is ready; see `allot top providers`")
        }
        None => bail!("pass the former profile of orphan {} with --profile, one of {}", orphan.id, offered.join(", ")),
    }
}
