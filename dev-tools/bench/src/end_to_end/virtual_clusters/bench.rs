//! A platform whose host is the test node, and the requests that the benchmarks of virtual clusters share.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result};
use http::Method;
use kube::Client;
use kube::config::Kubeconfig;
use serde_json::json;
use tempfile::TempDir;

use crate::end_to_end::platform::{NAMESPACE, start_platform};
use crate::end_to_end::pods::{import_image, output};
use crate::end_to_end::rest::{get, http_get, send, wait_until};
use crate::end_to_end::server::{Server, client};

pub(super) const HOST: &str = "lab";
pub(super) const IMAGE: &str = "busybox:1.37.0";
pub(super) const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Bench<'a> {
    binary: &'a Path,
    pub(super) server: Server,
    pub(super) platform: Client,
    pub(super) host: Client,
    pub(super) host_kubeconfig: String,
    pub(super) dir: TempDir,
}

impl<'a> Bench<'a> {
    /// Starts a platform, adds the host, and waits until its probe has been removed.
    pub(super) async fn start(binary: &'a Path) -> Result<Self> {
        let assets = std::env::var("NODE_ASSETS").context("run this benchmark under `cargo xtask node`")?;
        let assets = PathBuf::from(assets);
        import_image(IMAGE, &assets.join("debian/bin/busybox"))?;
        import_image("registry.k8s.io/coredns/coredns:v1.13.1", &assets.join("conda/bin/coredns"))?;
        let dir = tempfile::tempdir()?;
        let host_kubeconfig = std::env::var("KUBECONFIG")?;
        let (server, platform) = start_platform(binary, dir.path()).await?;
        let host = client(Kubeconfig::read_from(&host_kubeconfig)?).await?;
        let bench = Bench { binary, server, platform, host, host_kubeconfig, dir };
        bench.allot(&format!("create host {HOST} --host-kubeconfig {}", bench.host_kubeconfig))?;
        bench.wait_until_host_is_empty().await?;
        Ok(bench)
    }

    pub(super) fn allot(&self, arguments: &str) -> Result<Vec<u8>> {
        let mut command = Command::new(self.binary);
        command.env("HOME", self.dir.path()).env("KUBECONFIG", &self.server.kubeconfig);
        output(command.args(arguments.split(' ')))
    }

    pub(super) async fn create_cluster(&self, name: &str, flags: &str) -> Result<Client> {
        let file = self.dir.path().join(name);
        let output = format!("--write-kubeconfig {}", file.display());
        self.allot(&format!("create cluster {name} -n {NAMESPACE} --purpose figures {output}{flags}"))?;
        client(Kubeconfig::read_from(file)?).await
    }

    pub(super) fn delete_cluster(&self, name: &str) -> Result<()> {
        self.allot(&format!("delete cluster {name} -n {NAMESPACE} --now")).map(drop)
    }

    /// Makes every later request for the benchmarks' Purpose get a virtual cluster.
    pub(super) async fn require_compute(&self) -> Result<()> {
        let traits = json!({"spec": {"traits": [{"trait": allotment_api::traits::COMPUTE}]}});
        let path = "/apis/cluster.openmcp.cloud/v1alpha1/purposes/figures";
        send(&self.platform, Method::PATCH, path, &traits).await.map(drop)
    }

    /// Returns the sum of the matching series of a metric of the host's API server.
    pub(super) async fn host_metric(&self, name: &str, matches: impl Fn(&str) -> bool) -> Result<u64> {
        let metrics = self.host.request_text(http_get("/metrics")?).await?;
        let series = metrics.lines().filter(|line| line.starts_with(name) && matches(line));
        Ok(series.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum())
    }

    /// Waits until the host has no Pods but Traefik's, and has finished deleting namespaces.
    pub(super) async fn wait_until_host_is_empty(&self) -> Result<()> {
        wait_until("the host to be empty", POLL_INTERVAL, async || {
            let namespaces = "/api/v1/namespaces?fieldSelector=status.phase=Terminating";
            let pods = "/api/v1/pods?fieldSelector=metadata.namespace!=traefik";
            Ok(get(&self.host, pods).await?["items"] == json!([])
                && get(&self.host, namespaces).await?["items"] == json!([]))
        })
        .await
    }
}

async fn create_deployment(cluster: &Client, name: &str, replicas: usize) -> Result<()> {
    let container = json!({"name": "web", "image": IMAGE, "args": ["sleep", "1d"]});
    let spec = json!({"containers": [container], "terminationGracePeriodSeconds": 1});
    let template = json!({"metadata": {"labels": {"app": name}}, "spec": spec});
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
        "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template},
    });
    send(cluster, Method::POST, DEPLOYMENTS, &deployment).await.map(drop)
}

/// Creates a Deployment, and polls it until all of its Pods are ready.
pub(super) async fn run_deployment(cluster: &Client, name: &str, replicas: usize, interval: Duration) -> Result<()> {
    create_deployment(cluster, name, replicas).await?;
    let path = format!("{DEPLOYMENTS}/{name}");
    wait_until(&path, interval, async || Ok(get(cluster, &path).await?["status"]["readyReplicas"] == replicas)).await
}
