//! Passes a new [`Instance`] from a restore to the first server that uses the store.
//!
//! The restore cannot write the instance's ConfigMap, which may be in an external API server. It leaves a copy in a storage
//! tenant that is never served.

use std::sync::Arc;

use allotment_controllers::instance::{parse_instance, read_instance, render_instance, replace_instance};
use allotment_core::instance::{ACCESS_SUSPENDED, Instance};
use allotment_landscape::LogicalClusters;
use allotment_machinery::json::{self, Value};
use allotment_machinery::object::Encoded;
use allotment_store::{Expect, Key, Resource, Store, Template, Tenant, Write};
use anyhow::{Context as _, Result};
use kube::Client;
use tracing::warn;

use crate::env::system_env;

pub(super) const TENANT: &str = "_restored";

/// Moves the instance of a restored store to the platform API. Call it before the controllers start.
pub(crate) async fn publish(store: &dyn Store, platform: &Client) -> Result<()> {
    let Some(instance) = pending(store).await? else { return Ok(()) };
    replace_instance(platform, &instance).await.context("cannot record that the platform was restored")?;
    store.commit(Write::DropTenant { tenant: key().tenant }).await?;
    if instance.taken_over_at.is_none() {
        warn!("{}", allotment_core::instance::NotHolder::Restored);
    }
    Ok(())
}

/// Makes a server enforce the suspension that a restore has begun, if there is one. Call it after [`publish`], and before
/// accepting connections.
pub(crate) async fn suspend_access(clusters: &LogicalClusters, platform: &Client) -> Result<()> {
    let instance = read_instance(platform).await.context("cannot check whether the platform was restored")?;
    enforce_suspension(clusters, &instance);
    Ok(())
}

/// Works like [`suspend_access`] for a replica on a shared store, which serves before a leader has called [`publish`].
pub(crate) async fn adopt(clusters: &LogicalClusters, platform: &Client) -> Result<()> {
    let Some(instance) = pending(clusters.server().store().as_ref()).await? else {
        return suspend_access(clusters, platform).await;
    };
    enforce_suspension(clusters, &instance);
    clusters.instance().set_restored(instance);
    Ok(())
}

fn enforce_suspension(clusters: &LogicalClusters, instance: &Instance) {
    if instance.is_access_suspended {
        warn!("{ACCESS_SUSPENDED}");
    }
    clusters.suspend_restored_access(instance);
}

/// Returns the instance that no server has published yet.
async fn pending(store: &dyn Store) -> Result<Option<Instance>> {
    let entry = store.get(&key()).await.context("cannot check whether the store was restored")?;
    entry.map(|entry| Ok(parse_instance(&serde_json::from_slice(&entry.body())?))).transpose()
}

/// Gives a new instance to a store that another program has restored.
pub(super) async fn mark(store: &dyn Store, instance: &Instance) -> Result<()> {
    let (key, body) = render_pending(instance)?;
    let template = Arc::new(Template { id: "empty".to_owned(), entries: Vec::new() });
    store.commit(Write::Instantiate { tenant: key.tenant.clone(), template }).await?;
    let expect = store.get(&key).await?.map_or(Expect::Absent, |entry| Expect::Revision(entry.revision));
    store.commit(Write::Put { key, expect, body }).await?;
    Ok(())
}

/// Returns the stored object from which a server publishes the instance.
pub(super) fn render_pending(instance: &Instance) -> Result<(Key, Encoded)> {
    let mut map = render_instance(instance);
    map.metadata.uid = Some(system_env().entropy.uid());
    let object = json::parse(&serde_json::to_vec(&map)?).ok();
    Ok((key(), object.as_ref().and_then(Value::as_object).and_then(Encoded::of).context("cannot encode the instance")?))
}

fn key() -> Key {
    let resource = Resource::new("instances", "");
    Key { tenant: Tenant::logical(TENANT), resource, namespace: "".into(), name: "allot-instance".into() }
}
