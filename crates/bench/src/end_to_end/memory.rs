//! The memory of an idle platform, of logical clusters and of CRDs.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Client;
use kube::api::{Api, ApiResource, DynamicObject, PostParams};
use kube::core::GroupVersionKind;
use serde_json::json;
use tempfile::tempdir;

use super::ROUNDS;
use super::platform::{
    NAMESPACE, api, object, remove, request_once, sample_latency, start_platform, wait_for_clusters, watch_secrets,
};
use super::rest::http_get;

const TENANTS: usize = 1000;
const CRDS: usize = 1000;
const CLUSTERS_WITH_CRD: usize = 200;
const OBJECTS: usize = 100;
const AGGREGATED: &str = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

pub(super) async fn tenants(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let (server, client) = start_platform(binary, dir.path()).await?;
    let mut events = watch_secrets(&client).await?;
    sample_latency(&client, &mut events, "first").await?;
    wait_for_clusters(&client, NAMESPACE, 0).await?;
    let before = server.resident()?;
    for round in 1..=ROUNDS {
        let requests = api(&client, "v1alpha1", "ClusterRequest");
        let started = Instant::now();
        for index in 0..TENANTS {
            let request = object("v1alpha1", "ClusterRequest", &format!("t{index}"), json!({"purposes": ["figures"]}))?;
            requests.create(&PostParams::default(), &request).await?;
        }
        wait_for_clusters(&client, NAMESPACE, TENANTS).await?;
        let loaded = server.resident()?;
        println!(
            "round {round}: {TENANTS} clusters in {:.1?}, resident {before} -> {loaded} KiB, {} KiB each",
            started.elapsed(),
            loaded.saturating_sub(before) / TENANTS as u64
        );
        if round == 1 {
            sample_latency(&client, &mut events, "later").await?;
        }
        for index in 0..TENANTS {
            remove(&client, &format!("t{index}")).await?;
        }
        wait_for_clusters(&client, NAMESPACE, 0).await?;
        println!("round {round}: all deleted after {:.1?}, resident {} KiB", started.elapsed(), server.resident()?);
    }
    tokio::time::sleep(Duration::from_secs(60)).await;
    let after = server.resident()?;
    println!("60 s later: resident {after} KiB, {:+.1} % of before", (after as f64 / before as f64 - 1.0) * 100.0);
    Ok(())
}

/// Measures memory after typical client activity: discovery, `kubectl explain`, one CRD and some custom resources.
pub(super) async fn memory(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let (server, client) = start_platform(binary, dir.path()).await?;
    println!("at the start: {} KiB anonymous, {} KiB resident", server.anonymous()?, server.resident()?);
    for path in ["/api", "/apis"] {
        let request = http::Request::get(path).header(http::header::ACCEPT, AGGREGATED);
        client.request_text(request.body(Vec::new())?).await?;
    }
    explain(&client, "api/v1").await?;
    client.request_text(http_get("/openapi/v2")?).await?;
    create_crd(&client, &small_crd(0)?).await?;
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("figures.example", "v1", "Thing0"));
    let things: Api<DynamicObject> = Api::namespaced_with(client, NAMESPACE, &resource);
    for index in 0..OBJECTS {
        let thing = json!({
            "apiVersion": "figures.example/v1", "kind": "Thing0", "metadata": {"name": format!("t{index}")},
            "spec": {"size": index, "name": "x".repeat(60)}
        });
        things.create(&PostParams::default(), &serde_json::from_value(thing)?).await?;
    }
    tokio::time::sleep(Duration::from_secs(60)).await;
    println!("60 s after the exercise: {} KiB anonymous, {} KiB resident", server.anonymous()?, server.resident()?);
    Ok(())
}

/// Measures the memory cost of CRDs: many small ones, the same one in many logical clusters, and one large one.
pub(super) async fn crds(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let (server, client) = start_platform(binary, dir.path()).await?;
    tokio::time::sleep(Duration::from_secs(15)).await;
    let report_memory = |name: &str, count: usize, before: u64, after: u64| {
        println!("{name}: {:.1} KiB each, n={count}", after.saturating_sub(before) as f64 / count as f64);
    };
    let before = server.resident()?;
    for index in 0..CRDS {
        create_crd(&client, &small_crd(index)?).await?;
    }
    tokio::time::sleep(Duration::from_secs(15)).await;
    report_memory("small CRDs", CRDS, before, server.resident()?);

    let mut events = watch_secrets(&client).await?;
    let mut clients = Vec::new();
    for index in 0..CLUSTERS_WITH_CRD {
        let (_, granted) = request_once(&client, &mut events, &format!("d{index}")).await?;
        clients.push(granted);
    }
    tokio::time::sleep(Duration::from_secs(15)).await;
    let before = server.resident()?;
    for granted in &clients {
        create_crd(granted, &small_crd(0)?).await?;
    }
    tokio::time::sleep(Duration::from_secs(15)).await;
    report_memory("the same CRD in separate logical clusters", CLUSTERS_WITH_CRD, before, server.resident()?);

    let large = large_crd()?;
    let bytes = serde_json::to_vec(&large)?.len();
    let before = server.resident()?;
    let started = Instant::now();
    create_crd(&client, &large).await?;
    let created = started.elapsed();
    let started = Instant::now();
    let document = explain(&client, "apis/large.example/v1").await?;
    println!(
        "a CRD of {bytes} bytes: created in {created:.1?}, OpenAPI fetched in {:.1?} ({document} bytes)",
        started.elapsed()
    );
    tokio::time::sleep(Duration::from_secs(15)).await;
    println!("the large CRD uses {} KiB", server.resident()?.saturating_sub(before));
    Ok(())
}

/// Fetches the OpenAPI index and one document, as `kubectl explain` does. Returns the document's size in bytes.
async fn explain(client: &Client, document: &str) -> Result<usize> {
    let index: serde_json::Value = serde_json::from_str(&client.request_text(http_get("/openapi/v3")?).await?)?;
    let url = index["paths"][document]["serverRelativeURL"].as_str().context("no such document")?;
    Ok(client.request_text(http_get(url)?).await?.len())
}

/// Creates a CRD and checks that its resource is served.
async fn create_crd(client: &Client, crd: &CustomResourceDefinition) -> Result<()> {
    Api::all(client.clone()).create(&PostParams::default(), crd).await?;
    let (group, plural) = (&crd.spec.group, &crd.spec.names.plural);
    client.request_text(http_get(&format!("/apis/{group}/v1/{plural}"))?).await?;
    Ok(())
}

fn small_crd(index: usize) -> Result<CustomResourceDefinition> {
    let spec = json!({"type": "object", "properties": {
        "size": {"type": "integer", "minimum": 0},
        "name": {"type": "string", "maxLength": 63},
        format!("own{index}"): {"type": "string"}
    }});
    crd("figures.example", &format!("Thing{index}"), spec)
}

/// Builds a CRD as large as cert-manager's: about 300 KB, with thousands of documented fields.
fn large_crd() -> Result<CustomResourceDefinition> {
    fn level(depth: usize, path: &str) -> serde_json::Value {
        let mut properties = serde_json::Map::new();
        for index in 0..7 {
            let name = format!("field{index}");
            let description = format!("What {path}.{name} is for, in a sentence as long as they are in practice.");
            let property = if depth == 0 {
                json!({"type": "string", "description": description})
            } else {
                level(depth - 1, &format!("{path}.{name}"))
            };
            properties.insert(name, property);
        }
        json!({"type": "object", "description": format!("All of {path}."), "properties": properties})
    }
    crd("large.example", "Large", level(3, "spec"))
}

fn crd(group: &str, kind: &str, spec: serde_json::Value) -> Result<CustomResourceDefinition> {
    let plural = format!("{}s", kind.to_lowercase());
    Ok(serde_json::from_value(json!({
        "metadata": {"name": format!("{plural}.{group}")},
        "spec": {
            "group": group,
            "names": {"plural": plural, "kind": kind},
            "scope": "Namespaced",
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {
                "type": "object", "properties": {"spec": spec}
            }}}]
        }
    }))?)
}
