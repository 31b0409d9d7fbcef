//! Measures the kubernetes runtime from request to ready, and a script that applies the same objects in order.
//!
//! It also measures the control plane's first API call and idle usage, for comparison with a virtual cluster.
//!
//! The script reuses the runtime's certificates, so only the runtime pays for issuing them. Run this benchmark under
//! `cargo xtask node`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use allotment_api::controlplanes::ComponentKind;
use allotment_api::controlplanes::names::{API_VERSION, CLUSTER_NAME_LABEL};
use allotment_core::controlplanes::Channels;
use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::Client;
use kube::config::Kubeconfig;
use serde_json::{Value, json};

use super::pod_usage::report_usage;
use super::rest::{get, wait_until};
use super::server::{Server, client};
use crate::figure::p50;
use crate::row::{Ratio, Row};
use crate::scale::{scaled, shortened};

const ROUNDS: usize = 3;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const QUIET_PERIOD: Duration = Duration::from_secs(10);

#[tokio::main]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    ensure!(std::env::var_os("ALLOTMENT_NODE").is_some(), "run this benchmark under `cargo xtask node`");
    import_images()?;
    let dir = tempfile::tempdir()?;
    let pid_file = dir.path().join("pid");
    let kubeconfig = PathBuf::from(std::env::var("KUBECONFIG")?);
    let mut command = Command::new(binary);
    command.arg("controllers").arg("--pid-file").arg(&pid_file).arg("--data-dir").arg(dir.path().join("data"));
    let mut server = Server { child: command.arg("--kubeconfig").arg(&kubeconfig).spawn()?, kubeconfig };
    while !pid_file.exists() {
        ensure!(server.child.try_wait()?.is_none(), "allot controllers exited");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let host = server.client().await?;
    let mut first_call = Vec::new();
    let mut runtime = Vec::new();
    let mut script = Vec::new();
    for round in 0..scaled(ROUNDS) {
        let started = request()?;
        first_call.push(call(&host).await.map(|()| started.elapsed())?);
        kubectl("wait ncp/c --for=condition=Ready --timeout=5m")?;
        runtime.push(started.elapsed());
        if round == 0 {
            tokio::time::sleep(QUIET_PERIOD / 2).await;
            let containers = ComponentKind::REFERENCED.map(ComponentKind::program);
            report_usage("an upstream control plane in Pods", &host, &containers, shortened(QUIET_PERIOD)).await?;
        }
        let objects = export()?;
        kubectl("delete ncp c")?;
        script.push(replay(&objects)?);
    }
    Row::new(format!("Kubernetes runtime, request to first call, p50 of {}", first_call.len()), p50(&first_call))
        .report()?;
    Row::new(format!("Kubernetes runtime, request to ready, p50 of {}", runtime.len()), p50(&runtime))
        .versus("a script", p50(&script), Ratio::AtMost(1.25))
        .report()
}

fn import_images() -> Result<()> {
    let programs = PathBuf::from(std::env::var("ALLOTMENT_KUBERNETES")?);
    for kind in ComponentKind::REFERENCED {
        let version = Channels::embedded().head(kind, "stable")?;
        let tag = if kind == ComponentKind::Etcd { format!("{version}-0") } else { format!("v{version}") };
        import_image(&format!("registry.k8s.io/{}:{tag}", kind.program()), &programs.join(kind.program()))?;
    }
    Ok(())
}

pub(super) fn import_image(name: &str, program: &Path) -> Result<()> {
    let mut import = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/node/image.sh"));
    output(import.arg(name).arg(program)).map(drop)
}

/// Requests a control plane, and returns the time of the request.
fn request() -> Result<Instant> {
    let object = |kind: &str, spec: Value| json!({"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": "c"}, "spec": spec});
    let mut objects = ComponentKind::REFERENCED.map(|kind| object(kind.kind(), json!({}))).to_vec();
    let references = json!({"etcd": {"name": "c"}, "apiserver": {"name": "c"}, "controllerManager": {"name": "c"}});
    objects.push(object("NestedControlPlane", references));
    let started = Instant::now();
    create(objects.iter())?;
    Ok(started)
}

/// Makes the first call to the control plane, which does not need its controller manager.
async fn call(host: &Client) -> Result<()> {
    let path = "/apis/apps/v1/namespaces/default/statefulsets/c-apiserver";
    let is_ready = async || Ok(get(host, path).await.is_ok_and(|set| set["status"]["readyReplicas"] == 1));
    wait_until(path, POLL_INTERVAL, is_ready).await?;
    let secret = get(host, "/api/v1/namespaces/default/secrets/c-kubeconfig").await?;
    let text = STANDARD.decode(secret["data"]["value"].as_str().context("the Secret has no kubeconfig")?)?;
    let cluster = client(Kubeconfig::from_yaml(std::str::from_utf8(&text)?)?).await?;
    wait_until("the first call", POLL_INTERVAL, async || Ok(get(&cluster, "/api/v1/namespaces").await.is_ok())).await
}

/// Returns the control plane's objects as they were before its first start.
fn export() -> Result<Vec<Value>> {
    let list = kubectl(&format!("get secrets,configmaps,services,statefulsets -l {CLUSTER_NAME_LABEL}=c -o json"))?;
    let mut objects: Vec<Value> = serde_json::from_value(serde_json::from_slice::<Value>(&list)?["items"].take())?;
    for object in &mut objects {
        object["metadata"] = json!({"name": object["metadata"]["name"], "labels": {CLUSTER_NAME_LABEL: "c"}});
        if object["kind"] == "ConfigMap" {
            object["data"]["ETCD_INITIAL_CLUSTER_STATE"] = json!("new");
        }
    }
    Ok(objects)
}

fn replay(objects: &[Value]) -> Result<Duration> {
    let (sets, others): (Vec<_>, Vec<_>) = objects.iter().partition(|object| object["kind"] == "StatefulSet");
    let started = Instant::now();
    create(others.into_iter())?;
    for name in ComponentKind::REFERENCED.map(|kind| format!("c-{}", kind.suffix())) {
        create(sets.iter().copied().filter(|set| set["metadata"]["name"] == name))?;
        kubectl(&format!("wait statefulset/{name} --for=jsonpath={{.status.readyReplicas}}=1 --timeout=5m"))?;
    }
    let elapsed = started.elapsed();
    // The API server needs etcd to shut down promptly.
    kubectl("delete statefulsets c-controller-manager c-apiserver --cascade=foreground")?;
    kubectl(&format!("delete statefulsets,pvc,services,configmaps,secrets -l {CLUSTER_NAME_LABEL}=c"))?;
    Ok(elapsed)
}

fn create<'a>(objects: impl Iterator<Item = &'a Value>) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": objects.collect::<Vec<_>>()}).to_string())?;
    output(Command::new("kubectl").args(["create", "--validate=false", "-f"]).arg(file.path())).map(drop)
}

fn kubectl(arguments: &str) -> Result<Vec<u8>> {
    output(Command::new("kubectl").args(arguments.split(' ')))
}

pub(super) fn output(command: &mut Command) -> Result<Vec<u8>> {
    let output = command.output().with_context(|| format!("cannot run {command:?}"))?;
    ensure!(output.status.success(), "{command:?} failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(output.stdout)
}
