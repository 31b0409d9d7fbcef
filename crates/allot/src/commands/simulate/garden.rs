//! Reads the objects that decide which requests can use a reserved Seed.

use std::sync::Arc;

use allotment_api::catalog::{Shoot, Stored};
use allotment_api::gardener::{GardenerConfig, PACKAGE};
use allotment_api::placement::Seed;
use allotment_api::requests::ClusterProvider;
use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_client::connection::PlatformClient;
use allotment_client::listing::{self, ListError, NotServed};
use allotment_core::placement::ShootEntry;
use allotment_core::requests::Snapshot;
use allotment_core::write::ObjectKey;
use kube::ResourceExt;

use crate::output;

/// Adds the garden to the snapshot, if a provider creates Shoots in it. Warns if the user cannot read it.
pub(super) async fn load(platform: &PlatformClient, snapshot: &mut Snapshot) -> anyhow::Result<()> {
    match read(platform, snapshot).await {
        Err(ListError::Forbidden(message)) => output::note(&format!("warning: ignoring reserved Seeds: {message}")),
        Err(ListError::Failed(error)) if !error.is::<NotServed>() => return Err(error),
        Ok(()) | Err(ListError::Failed(_)) => {}
    }
    Ok(())
}

async fn read(platform: &PlatformClient, snapshot: &mut Snapshot) -> Result<(), ListError> {
    if listing::all::<ClusterProvider>(platform, None).await?.iter().all(|provider| provider.spec.package != PACKAGE) {
        return Ok(());
    }
    for config in listing::all::<GardenerConfig>(platform, None).await? {
        snapshot.set_gardener_config(&config.name_any(), Some(&config.spec));
    }
    for seed in listing::all::<Seed>(platform, None).await? {
        snapshot.update_placement(|policy| policy.set_seed(&seed.name_any(), Some(Arc::new(seed))));
    }
    for project in listing::all::<Project>(platform, None).await? {
        snapshot.update_placement(|policy| policy.set_project(&project.name_any(), Some(&project)));
    }
    for group in listing::all::<ProjectGroup>(platform, None).await? {
        snapshot.update_placement(|policy| policy.set_group(&group.name_any(), Some(&group)));
    }
    for binding in listing::all::<SeedBinding>(platform, None).await? {
        snapshot.update_placement(|policy| policy.set_binding(&ObjectKey::of(&binding.metadata), Some(&binding)));
    }
    for shoot in listing::list_with::<Stored<Shoot>, Stored<Shoot>, _>(platform, None, ShootEntry::from, |_| {}).await?
    {
        snapshot.set_shoot(&shoot.key, Some(shoot.occupied_seeds().map(str::to_owned).collect()));
    }
    Ok(())
}
