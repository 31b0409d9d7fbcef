//! Converts the objects that an earlier release has stored, once.
//!
//! The leader migrates before it starts the controllers. By then the store has a format that earlier releases refuse, so
//! none of them can write an old form again. A crash repeats the migration, so each step must be safe to repeat.

mod api_groups;
mod blocks;
mod bootstrap_tokens;
mod patch;
mod purposes;
mod shared_files;

use allotment_api::names::{INITIALIZED_MARKER, SYSTEM_NAMESPACE};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;

use crate::error::{LandscapeError, call_failed};

/// The key in [`INITIALIZED_MARKER`] that has the number of the last migration. Release 0.5 and earlier did not set it.
pub(crate) const MIGRATION: &str = "migration";
/// The number that a new platform starts with.
pub(crate) const LATEST: u32 = 1;

/// Runs the migrations that the platform lacks.
pub(crate) async fn run(client: &Client, manager: &str) -> Result<(), LandscapeError> {
    // This step precedes the marker, because it must wait for a start at which the controllers have another token.
    bootstrap_tokens::end(client).await?;

    let markers = Api::<ConfigMap>::namespaced(client.clone(), SYSTEM_NAMESPACE);
    let marker = markers.get_opt(INITIALIZED_MARKER).await;
    let marker = marker.map_err(|error| call_failed(format!("read ConfigMap {INITIALIZED_MARKER}"), error))?;
    if marker.is_none_or(|marker| last_migration(&marker) >= Some(LATEST)) {
        return Ok(());
    }

    purposes::add_limits(client, manager).await?;
    api_groups::narrow(client, manager).await?;
    shared_files::mark(client, manager).await?;
    blocks::cover_all_groups(client, manager).await?;

    let params = PatchParams { field_manager: Some(manager.to_owned()), ..PatchParams::default() };
    let record = Patch::Merge(json!({"data": {MIGRATION: LATEST.to_string()}}));
    let recorded = markers.patch(INITIALIZED_MARKER, &params, &record).await;
    recorded.map(drop).map_err(|error| call_failed(format!("update ConfigMap {INITIALIZED_MARKER}"), error))
}

fn last_migration(marker: &ConfigMap) -> Option<u32> {
    marker.data.as_ref()?.get(MIGRATION)?.parse().ok()
}
