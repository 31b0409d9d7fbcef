//! Nested control planes on the logical runtime.

use std::path::Path;
use std::time::{Duration, Instant};

use allotment_api::controlplanes::{ComponentKind, NestedControlPlane, names};
use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt};
use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind, PostParams};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};
use tempfile::tempdir;

use super::platform::{NAMESPACE, start_platform};
use crate::figure::{grouped, growth, kilobytes, millis, p50};
use crate::row::Row;
use crate::scale::{scaled, shortened};

const QUIET_PERIOD: Duration = Duration::from_secs(5);

/// Measures the time from the first create to a ready control plane, and the memory of each.
#[tokio::main]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let (server, client) = start_platform(binary, dir.path()).await?;
    let planes = Api::<NestedControlPlane>::namespaced(client.clone(), NAMESPACE);
    let mut events = watcher(planes, watcher::Config::default()).applied_objects().boxed();
    let mut create_ready = async |name: &str| -> Result<Duration> {
        let started = Instant::now();
        let components = ComponentKind::REFERENCED.map(|kind| create(&client, kind.kind(), name, json!({})));
        futures::future::try_join_all(components).await?;
        let references = ComponentKind::REFERENCED.iter().map(|kind| (kind.field(), json!({"name": name})));
        create(&client, "NestedControlPlane", name, references.collect()).await?;
        loop {
            let plane = events.try_next().await?.context("the watch ended")?;
            if plane.is_ready() && plane.name_any() == name {
                return Ok(started.elapsed());
            }
        }
    };
    create_ready("first").await?;
    let before = server.resident()?;
    let mut times = Vec::new();
    for count in [100, 1000].map(scaled) {
        while times.len() < count {
            times.push(create_ready(&format!("cp{}", times.len())).await?);
        }
        let name = format!("Logical runtime with {} control planes", grouped(count));
        let last = scaled(100);
        Row::new(format!("{name}, time to ready, p50 of the last {last}"), p50(&times[count - last..]))
            .under(millis(50))
            .report()?;
        tokio::time::sleep(shortened(QUIET_PERIOD)).await;
        Row::new(
            format!("RSS per control plane, at {}", grouped(count)),
            growth(before, server.resident()?).per(count),
        )
        .growth_under(kilobytes(300))
        .report()?;
    }
    Ok(())
}

async fn create(client: &Client, kind: &str, name: &str, spec: Value) -> Result<()> {
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(names::GROUP, "v1alpha4", kind));
    let object = DynamicObject::new(name, &resource).data(json!({"spec": spec}));
    Api::namespaced_with(client.clone(), NAMESPACE, &resource).create(&PostParams::default(), &object).await?;
    Ok(())
}
