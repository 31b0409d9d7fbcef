//! Compares the process runtime's time from request to ready with starting the same three programs directly.
//!
//! The direct start reuses the runtime's flags and certificates, so it pays for neither. The programs must be installed
//! with `allot assets install` or be in `$KUBEBUILDER_ASSETS`.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use allotment_api::controlplanes::{ComponentKind, NestedControlPlane, RuntimeKind, names};
use anyhow::{Context, Result, ensure};
use kube::api::{Api, ApiResource, DynamicObject, PostParams};
use kube::core::GroupVersionKind;
use kube::runtime::wait::await_condition;
use kube::{Client, ResourceExt};
use serde_json::{Value, from_value, json};
use tokio::time::{sleep, timeout};

use super::platform::{NAMESPACE, start_platform};
use super::rest::http_get;
use crate::figure::p50;
use crate::row::{Ratio, Row};
use crate::scale::scaled;

const ROUNDS: usize = 3;
const READY_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

#[tokio::main]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let mut managed = Vec::new();
    let mut direct = Vec::new();
    for _ in 0..scaled(ROUNDS) {
        let dir = tempfile::tempdir()?;
        let data = dir.path().join("data");
        let (server, client) = start_platform(binary, dir.path()).await?;
        let started = Instant::now();
        let uid = timeout(READY_TIMEOUT, request(client, "real", RuntimeKind::Process)).await;
        managed.push(started.elapsed());
        drop(server);
        let down = Command::new(binary).args(["down", "--data-dir"]).arg(&data).output()?;
        ensure!(down.status.success(), "allot down failed: {down:?}");
        let uid = uid.context("the control plane is not ready; check `allot assets list`")??;
        direct.push(timeout(READY_TIMEOUT, start_directly(&data.join("control-planes").join(uid))).await??);
    }
    Row::new(format!("Process runtime, request to ready, p50 of {}", managed.len()), p50(&managed))
        .versus("a script", p50(&direct), Ratio::AtMost(1.25))
        .report()
}

/// Creates a control plane, waits until it is ready, and returns its UID.
pub(crate) async fn request(client: Client, name: &str, runtime: RuntimeKind) -> Result<String> {
    let params = PostParams::default();
    let metadata = json!({"name": name});
    let mut spec = json!({});
    for kind in ComponentKind::REFERENCED {
        let gvk = GroupVersionKind::gvk(names::GROUP, "v1alpha4", kind.kind());
        let resource = ApiResource::from_gvk_with_plural(&gvk, kind.plural());
        let component = DynamicObject::new(name, &resource).data(json!({"spec": {}}));
        Api::namespaced_with(client.clone(), NAMESPACE, &resource).create(&params, &component).await?;
        spec[kind.field()] = metadata.clone();
    }
    let api = Api::<NestedControlPlane>::namespaced(client, NAMESPACE);
    let ncp = json!({"metadata": {"name": name, "annotations": {names::RUNTIME: runtime}}, "spec": spec});
    let uid = api.create(&params, &from_value(ncp)?).await?.uid().context("no UID")?;
    await_condition(api, name, |ncp: Option<&NestedControlPlane>| ncp.is_some_and(|ncp| ncp.is_ready())).await?;
    Ok(uid)
}

/// Starts the programs of a stopped control plane with empty storage, each once the previous one is ready.
async fn start_directly(dir: &Path) -> Result<Duration> {
    std::fs::remove_dir_all(dir.join("data"))?;
    let started = Instant::now();
    let mut children = Vec::new();
    for kind in ComponentKind::REFERENCED {
        let record: Value = serde_json::from_slice(&std::fs::read(dir.join(format!("{}-0.json", kind.suffix())))?)?;
        let spec = &record["desired"]["spec"];
        let peer_args = &record["desired"]["peer_args"];
        let mut command = tokio::process::Command::new(spec["program"].as_str().context("no program")?);
        command
            .args(from_value::<Vec<String>>(spec["args"].clone())?)
            .args(from_value::<Vec<String>>(peer_args.clone())?);
        command.args((kind == ComponentKind::Etcd).then_some("--initial-cluster-state=new"));
        children.push(command.current_dir(dir).env_clear().stderr(Stdio::null()).kill_on_drop(true).spawn()?);

        let probe = &spec["probes"]["readiness"];
        let get = |field: &str| probe["spec"]["httpGet"][field].as_str().context("no HTTP probe");
        let url = format!("{}://127.0.0.1:{}", get("scheme")?.to_lowercase(), probe["port"]);
        let mut config = kube::Config::new(url.parse()?);
        (config.accept_invalid_certs, config.default_retry, config.root_cert) = (true, false, Some(Vec::new()));
        let client = Client::try_from(config)?;
        while client.request_text(http_get(get("path")?)?).await.is_err() {
            sleep(POLL_INTERVAL).await;
        }
    }
    let elapsed = started.elapsed();
    for mut child in children {
        child.kill().await?;
    }
    Ok(elapsed)
}
