//! Compares the API of each minor version with that of its kube-apiserver.
//!
//! Allotment must serve nothing more, and `docs/reference/kubernetes-versions.md` must list what it lacks.

mod gates;

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use allotment_apiserver::server::ServerOptions;
use allotment_fields::Fields as _;
use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::client::Client;
use crate::embedded::EmbeddedServer;
use crate::kubernetes::{Kubernetes, Options};

/// The APIs that Allotment lacks. Each has the versions that serve it, and a part of its lines in [`describe_api`].
const MISSING: &[(&[&str], &str)] = &[
    (&["30", "31"], "v1beta3"),
    (&["30"], "core.v1.PodResourceClaim source"),
    (&["30"], "core.v1.ClaimSource "),
    (&["30"], " /logs/"),
];
/// Parts of the lines that Allotment lacks in every version.
const ALWAYS_MISSING: &[&str] = &[
    "/bindings",
    "/componentstatuses",
    "core.v1.Component",
    "/proxy",
    "/watch/",
    "/pods/{name}/attach",
    "/pods/{name}/exec",
    "/pods/{name}/log",
    "/pods/{name}/portforward",
];

#[tokio::test]
#[ignore = "release(versions): needs kube-apiserver in several versions"]
async fn discovery_and_openapi_match_each_kube_apiserver() -> Result<()> {
    let Some(earlier) = std::env::var_os("ALLOTMENT_EARLIER_KUBERNETES") else {
        allotment_skip::skip("the packaged Kubernetes releases need micromamba on x86-64 Linux");
        return Ok(());
    };
    let newest = PathBuf::from(std::env::var_os("ALLOTMENT_KUBERNETES").context("ALLOTMENT_KUBERNETES is not set")?);
    let mut differences = Vec::new();
    for programs in std::env::split_paths(&earlier).chain([newest.clone()]) {
        let dir = std::env::temp_dir().join(format!("allotment-versions-{}", std::process::id()));
        std::fs::create_dir(&dir)?;
        symlink(newest.join("etcd"), dir.join("etcd"))?;
        symlink(programs.join("kube-apiserver"), dir.join("kube-apiserver"))?;
        let found = compare(&dir).await;
        std::fs::remove_dir_all(&dir)?;
        differences.extend(found?);
    }
    ensure!(differences.is_empty(), "{}", differences.join("\n"));
    Ok(())
}

async fn compare(programs: &Path) -> Result<Vec<String>> {
    let dir = programs.join("kubernetes");
    let flags = Vec::new();
    let options = Options { programs: programs.into(), dir, controllers: false, quotas: false, durable: false, flags };
    let kubernetes = Kubernetes::start(&options).await?;
    let mut reference = Client::new(kubernetes.target().clone());
    let version = get(&mut reference, "/version").await?;
    let minor = version.text("gitVersion").split('.').nth(1).context("kube-apiserver reports no version")?;
    let server =
        EmbeddedServer::start_as(&programs.join("store"), ServerOptions::default(), &format!("1.{minor}.0")).await?;
    let ours = describe_api(&mut Client::new(server.target().clone())).await?;
    let theirs = describe_api(&mut reference).await?;
    let our_gates = gates::try_cases(&mut Client::new(server.target().clone())).await?;
    let their_gates = gates::try_cases(&mut reference).await?;
    server.stop().await;

    let mut differences: Vec<_> =
        ours.difference(&theirs).map(|it| format!("1.{minor}: only in Allotment: {it}")).collect();
    let mut missing: Vec<_> = theirs.difference(&ours).collect();
    let parts = MISSING.iter().filter(|(minors, _)| minors.contains(&minor)).map(|(_, part)| part);
    for part in parts.chain(ALWAYS_MISSING) {
        if missing.extract_if(.., |line| line.contains(part)).count() == 0 {
            differences.push(format!("1.{minor}: no longer missing: {part}"));
        }
    }
    differences.extend(missing.iter().map(|line| format!("1.{minor}: only in Kubernetes: {line}")));
    let gates = our_gates.iter().zip(&their_gates).filter(|(ours, theirs)| ours != theirs);
    differences.extend(gates.map(|(ours, theirs)| format!("1.{minor}: {ours:?}, but in Kubernetes {theirs:?}")));
    Ok(differences)
}

/// Returns a line for each resource in discovery, and for each operation and field in the OpenAPI documents.
async fn describe_api(client: &mut Client) -> Result<BTreeSet<String>> {
    let groups = get(client, "/apis").await?;
    let versions = groups.list("groups").iter().flat_map(|group| group.list("versions"));
    let paths = versions.map(|version| format!("/apis/{}", version.text("groupVersion")));
    let mut lines = BTreeSet::new();
    let mut documents = vec!["/openapi/v2".to_owned()];
    for path in paths.chain(["/api/v1".to_owned()]) {
        for resource in get(client, &path).await?.list("resources") {
            let verbs: BTreeSet<_> = resource.texts("verbs").into_iter().collect();
            lines.insert(format!("{path}/{} {} {verbs:?}", resource.text("name"), resource["kind"]));
        }
        documents.push(format!("/openapi/v3{path}"));
    }
    for url in documents {
        let document = get(client, &url).await?;
        for (path, item) in entries(&document["paths"]) {
            let operations = entries(item).filter(|(method, _)| *method != "parameters");
            lines.extend(operations.map(|(method, _)| format!("{url}: {method} {path}")));
        }
        for (name, schema) in entries(&document["definitions"]).chain(entries(&document["components"]["schemas"])) {
            lines.extend(
                entries(&schema["properties"]).map(|(field, it)| format!("{url}: {name} {field} {}", it["type"])),
            );
        }
    }
    Ok(lines)
}

async fn get(client: &mut Client, path: &str) -> Result<Value> {
    let response = client.get(path).await?;
    ensure!(response.status == 200, "{}: {path} returned {}", client.target().name, response.status);
    Ok(serde_json::from_slice(&response.body)?)
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}
