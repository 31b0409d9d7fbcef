//! The `placement` benchmark: the time of one decision, and the rate at which Shoots are created and bound.
//!
//! It uses 300 Seeds, 3,000 projects, 500 SeedBindings and 20,000 Shoots.

use std::fmt::Debug;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use allotment_api::catalog::{API_VERSION, SeedSelector, Shoot};
use allotment_api::placement::Seed;
use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_core::placement::{Scheduler, ShootEntry, Snapshot, Strategy};
use allotment_core::write::ObjectKey;
use anyhow::{Context, Result, ensure};
use futures::{AsyncBufReadExt, StreamExt, TryStreamExt};
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tempfile::tempdir;

use super::platform::{MAX_CONCURRENCY, start_platform};
use super::rest::http_get;
use crate::figure::{Figure, grouped, kibibytes, megabytes, millis, p50, per_second, rate};
use crate::procfs::peak_resident;
use crate::row::{Ratio, Row};
use crate::scale::scaled;

/// The number of units. Each has one region, and the following numbers of objects.
const SCALE: usize = 50;
const SEEDS: usize = 6;
const PROJECTS: usize = 60;
const SHOOTS: usize = 400;
/// Each group has one binding. The first group of a unit reserves a Seed, and the others are confined to the region.
const GROUPS: usize = 10;
const PROJECTS_PER_GROUP: usize = 4;
const DECISIONS: usize = 2_000;
const TIMEOUT: Duration = Duration::from_secs(300);

#[tokio::main]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let scale = scaled(SCALE);
    let dir = tempdir()?;
    let (server, client) = start_platform(binary, dir.path()).await?;
    tokio::time::timeout(TIMEOUT, prepare(&client, scale)).await??;
    let [tenth, all] = tokio::time::timeout(TIMEOUT, throughput(&client, scale)).await??;
    let total = scale * SHOOTS;
    Row::new(format!("Creating and binding {} Shoots", grouped(total)), rate(total, all))
        .at_least(per_second(1000.0))
        .report()?;
    Row::new("The time for all of them", all)
        .versus("the first tenth", Figure::from(tenth), Ratio::Linear(10.0))
        .report()?;
    Row::new("Peak RSS", kibibytes(peak_resident(server.child.id())?)).under(megabytes(1000)).report()?;
    decisions(&client, scale).await
}

async fn prepare(client: &Client, scale: usize) -> Result<()> {
    let regions: Vec<Value> = (0..scale).map(|unit| json!({"name": region(unit)})).collect();
    let profile = json!({"type": "example", "kubernetes": {"versions": [{"version": "1.36.2"}]}, "regions": regions,
        "machineImages": [{"name": "linux", "versions": [{"version": "1.0.0"}]}],
        "machineTypes": [{"name": "small", "cpu": "2", "gpu": "0", "memory": "4Gi"}]});
    create_all(client, "CloudProfile", 0..1, |_| (None, profile.clone())).await?;
    let seed = |index: usize| (None, json!({"provider": {"type": "example", "region": region(index / SEEDS)}}));
    create_all(client, "Seed", 0..scale * SEEDS, seed).await?;
    let status = json!({"conditions": [{"type": "Ready", "status": "True"}], "allocatable": {"shoots": 250}});
    let seeds = Api::<Seed>::all(client.clone());
    let ready = Patch::Merge(json!({"status": status}));
    for index in 0..scale * SEEDS {
        seeds.patch_status(&format!("seed-{index}"), &PatchParams::default(), &ready).await?;
    }
    create_all(client, "Project", 0..scale * PROJECTS, |_| (None, json!({}))).await?;
    let group = |index: usize| {
        let first = index * PROJECTS / GROUPS;
        let projects: Vec<_> = (first..first + PROJECTS_PER_GROUP).map(|index| format!("project-{index}")).collect();
        (None, json!({"projects": projects}))
    };
    create_all(client, "ProjectGroup", 0..scale * GROUPS, group).await?;
    wait_for(client, "projects", r#""phase":"Ready""#, scale * PROJECTS).await?;
    wait_for(client, "projectgroups", r#""phase":"Ready""#, scale * GROUPS).await?;
    let binding = |index: usize| {
        let unit = index / GROUPS;
        let taints = index.is_multiple_of(GROUPS);
        let labels = match taints {
            true => json!({format!("name.seed.gardener.cloud/seed-{}", unit * SEEDS): "true"}),
            false => json!({"seed.gardener.cloud/region": region(unit)}),
        };
        let spec = json!({"taintSeed": taints, "seedSelector": {"matchLabels": labels}});
        (Some(format!("gardenprojectgroup-projectgroup-{index}")), spec)
    };
    create_all(client, "SeedBinding", 0..scale * GROUPS, binding).await?;
    wait_for(client, "seedbindings", r#""copiedFrom":"#, scale * GROUPS * PROJECTS_PER_GROUP).await
}

/// Creates the Shoots, and returns the time until a watch has seen a tenth and all of them bound.
async fn throughput(client: &Client, scale: usize) -> Result<[Duration; 2]> {
    let path = format!("/apis/{API_VERSION}/shoots?watch=true&fieldSelector=status.seedName!%3D");
    let mut events = std::pin::pin!(client.request_stream(http_get(&path)?).await?.lines());
    let total = scale * SHOOTS;
    let started = Instant::now();
    let mut times = Vec::new();
    for range in [0..total / 10, total / 10..total] {
        let mut bound = range.start;
        let watch = async {
            while bound < range.end {
                let event = events.try_next().await?.context("the watch ended")?;
                bound += usize::from(event.contains(r#""type":"ADDED""#));
            }
            anyhow::Ok(())
        };
        tokio::try_join!(create_all(client, "Shoot", range.clone(), |index| shoot(index, scale)), watch)?;
        times.push(started.elapsed());
    }
    Ok([times[0], times[1]])
}

/// Times single decisions on the final state, each with the preparation that a batch would share.
async fn decisions(client: &Client, scale: usize) -> Result<()> {
    let mut snapshot = Snapshot::default();
    snapshot.set_profile("cloudprofile-0", Some(SeedSelector::default()));
    for seed in list::<Seed>(client).await? {
        snapshot.set_seed(&seed.name_any(), Some(Arc::new(seed)));
    }
    for project in list::<Project>(client).await? {
        snapshot.policy.set_project(&project.name_any(), Some(&project));
    }
    for group in list::<ProjectGroup>(client).await? {
        snapshot.policy.set_group(&group.name_any(), Some(&group));
    }
    for binding in list::<SeedBinding>(client).await? {
        snapshot.policy.set_binding(&ObjectKey::of(&binding.metadata), Some(&binding));
    }
    for shoot in list::<Shoot>(client).await? {
        snapshot.set_shoot(&ObjectKey::of(&shoot.metadata), Some(Arc::new(shoot.into())));
    }
    for strategy in [Strategy::SameRegion, Strategy::MinimalDistance] {
        snapshot.config.strategy = strategy;
        let mut times = Vec::new();
        for (namespace, spec) in (0..DECISIONS).map(|index| shoot(index, scale)) {
            let shoot: Shoot = serde_json::from_value(json!({"metadata": {"namespace": namespace}, "spec": spec}))?;
            let shoot = ShootEntry::from(shoot);
            let started = Instant::now();
            ensure!(Scheduler::new(&snapshot, jiff::Timestamp::now()).place(&shoot).is_ok(), "no Seed is feasible");
            times.push(started.elapsed());
        }
        Row::new(format!("One decision with `{strategy}`, p50"), p50(&times)).under(millis(1)).report()?;
    }
    Ok(())
}

fn region(unit: usize) -> String {
    format!("europe-west-{unit}")
}

/// Returns a Shoot's namespace and spec. Consecutive Shoots are in different regions, which hinders batching most.
fn shoot(index: usize, scale: usize) -> (Option<String>, Value) {
    let unit = index % scale;
    let project = index / scale % PROJECTS;
    let worker = json!({"name": "pool", "machine": {"type": "small", "image": {"name": "linux", "version": "1.0.0"}}});
    let spec = json!({"cloudProfile": {"name": "cloudprofile-0"}, "region": region(unit),
        "kubernetes": {"version": "1.36.2"}, "provider": {"type": "example", "workers": [worker]}});
    (Some(format!("garden-project-{}", unit * PROJECTS + project)), spec)
}

/// Creates the objects `<kind>-<index>`. `describe` returns the namespace and the spec of each.
async fn create_all(
    client: &Client,
    kind: &str,
    indexes: Range<usize>,
    describe: impl Fn(usize) -> (Option<String>, Value),
) -> Result<()> {
    let singular = kind.to_lowercase();
    let create = async |index: usize| {
        let (namespace, spec) = describe(index);
        let name = format!("{singular}-{index}");
        let scope = namespace.map(|namespace| format!("namespaces/{namespace}/")).unwrap_or_default();
        let object = json!({"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec});
        let request = http::Request::post(format!("/apis/{API_VERSION}/{scope}{singular}s"));
        client
            .request_text(request.header("content-type", "application/json").body(object.to_string().into_bytes())?)
            .await?;
        anyhow::Ok(())
    };
    futures::stream::iter(indexes).map(create).buffer_unordered(MAX_CONCURRENCY).try_collect().await
}

/// Polls until the list of a resource contains `text` at least `count` times.
async fn wait_for(client: &Client, resource: &str, text: &str, count: usize) -> Result<()> {
    let path = format!("/apis/{API_VERSION}/{resource}");
    while client.request_text(http_get(&path)?).await?.matches(text).count() < count {
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    Ok(())
}

async fn list<K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned>(client: &Client) -> Result<Vec<K>> {
    Ok(Api::<K>::all(client.clone()).list(&ListParams::default()).await?.items)
}
