//! Measures virtual clusters beside their host. Run this benchmark under `cargo xtask node`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kube::Client;
use kube::config::Kubeconfig;
use serde_json::{Value, json};

use super::pods::{import_image, output};
use super::{
    MAX_CONCURRENCY, NAMESPACE, Server, client, create_request_and_access, http_get, report, start_platform,
    status_field, wait_for_clusters,
};

const CREATIONS: usize = 30;
/// The kubelet polls once a second, so the rounds start at different fractions of a second.
const ROUNDS: u32 = 12;
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const QUIET_PERIOD: Duration = Duration::from_secs(30);
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
const HOST_PODS: &str = "/api/v1/pods";

struct Bench<'a> {
    binary: &'a Path,
    dir: &'a Path,
    server: Server,
    platform: Client,
    host: Client,
}

pub(super) async fn run(binary: &Path) -> Result<()> {
    let assets = PathBuf::from(std::env::var("NODE_ASSETS").context("run this benchmark under `cargo xtask node`")?);
    import_image("busybox:1.37.0", &assets.join("debian/bin/busybox"))?;
    import_image("registry.k8s.io/coredns/coredns:v1.13.1", &assets.join("conda/bin/coredns"))?;
    let (dir, host_kubeconfig) = (tempfile::tempdir()?, std::env::var("KUBECONFIG")?);
    let (server, platform) = start_platform(binary, dir.path()).await?;
    let host = client(Kubeconfig::read_from(&host_kubeconfig)?).await?;
    let bench = Bench { binary, dir: dir.path(), server, platform, host };
    bench.allot(&format!("host add lab --host-kubeconfig {host_kubeconfig}"))?;
    bench.wait_until_host_is_empty().await?;
    bench.first_call().await?;
    bench.first_pod().await?;
    bench.steady_state().await?;
    bench.idle_clusters().await
}

impl Bench<'_> {
    fn allot(&self, arguments: &str) -> Result<Vec<u8>> {
        let mut command = Command::new(self.binary);
        output(command.env("HOME", self.dir).env("KUBECONFIG", &self.server.kubeconfig).args(arguments.split(' ')))
    }

    async fn create_cluster(&self, name: &str, flags: &str) -> Result<Client> {
        let file = self.dir.join(name);
        let output = format!("--write-kubeconfig {}", file.display());
        self.allot(&format!("create cluster {name} -n {NAMESPACE} --purpose figures {output}{flags}"))?;
        client(Kubeconfig::read_from(file)?).await
    }

    async fn delete_cluster(&self, name: &str) -> Result<()> {
        self.allot(&format!("delete cluster {name} -n {NAMESPACE}"))?;
        self.wait_until_host_is_empty().await
    }

    async fn wait_until_host_is_empty(&self) -> Result<()> {
        while get(&self.host, HOST_PODS).await?["items"] != json!([]) {
            tokio::time::sleep(POLL_INTERVAL * 10).await;
        }
        Ok(())
    }

    async fn first_call(&self) -> Result<()> {
        let mut times = [Vec::new(), Vec::new()];
        for number in 0..CREATIONS {
            for (flags, times) in [" --pods", ""].into_iter().zip(&mut times) {
                let (name, started) = (format!("call-{number}-{}", flags.len()), Instant::now());
                get(&self.create_cluster(&name, flags).await?, "/api/v1/namespaces").await?;
                times.push(started.elapsed());
                self.delete_cluster(&name).await?;
            }
        }
        report("create cluster --pods to first call", &mut times[0]);
        report("create cluster to first call", &mut times[1]);
        Ok(())
    }

    async fn first_pod(&self) -> Result<()> {
        let (mut direct, mut virtual_) = (Vec::new(), Vec::new());
        for round in 0..ROUNDS {
            let (name, offset) = (format!("pod-{round}"), Duration::from_secs(1) * round / ROUNDS);
            tokio::time::sleep(offset).await;
            let started = Instant::now();
            run_deployment(&self.host).await?;
            direct.push(started.elapsed());
            self.host.request_text(http::Request::delete(format!("{DEPLOYMENTS}/web")).body(Vec::new())?).await?;
            self.wait_until_host_is_empty().await?;

            tokio::time::sleep(offset).await;
            let started = Instant::now();
            run_deployment(&self.create_cluster(&name, " --pods").await?).await?;
            virtual_.push(started.elapsed());
            self.delete_cluster(&name).await?;
        }
        let mean = |times: &[Duration]| times.iter().sum::<Duration>() / ROUNDS;
        println!(
            "mean time to a Ready Pod: {:.2?} from no cluster, {:.2?} on the host",
            mean(&virtual_),
            mean(&direct)
        );
        report("no cluster to a Ready Pod", &mut virtual_);
        report("Deployment on the host to a Ready Pod", &mut direct);
        Ok(())
    }

    async fn steady_state(&self) -> Result<()> {
        run_deployment(&self.create_cluster("steady", " --pods").await?).await?;
        tokio::time::sleep(QUIET_PERIOD / 2).await;
        let before = self.writes().await?;
        tokio::time::sleep(QUIET_PERIOD).await;
        let after = self.writes().await?;
        let [platform, host] = [0, 1].map(|side| after[side] - before[side]);
        println!("writes in {QUIET_PERIOD:?} with running Pods: {platform} on the platform, {host} on the host");
        println!("anonymous memory of a cluster's CoreDNS: {} KiB", status_field(coredns()?, "RssAnon:")?);
        self.delete_cluster("steady").await
    }

    /// Returns the platform's revision, and the host's count of writes to the kinds that the syncer can write.
    async fn writes(&self) -> Result<[u64; 2]> {
        let list = get(&self.platform, "/api/v1/namespaces").await?;
        let revision = list["metadata"]["resourceVersion"].as_str().context("no revision")?.parse()?;
        let is_write = |series: &str| {
            ["POST", "PUT", "PATCH", "APPLY", "DELETE"].iter().any(|verb| series.contains(&format!("verb=\"{verb}\"")))
                && !["leases", "nodes"].iter().any(|own| series.contains(&format!("resource=\"{own}\"")))
        };
        Ok([revision, self.host_metric("apiserver_request_total{", is_write).await?])
    }

    async fn host_metric(&self, name: &str, matches: impl Fn(&str) -> bool) -> Result<u64> {
        let metrics = self.host.request_text(http_get("/metrics")?).await?;
        let series = metrics.lines().filter(|line| line.starts_with(name) && matches(line));
        Ok(series.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum())
    }

    async fn idle_clusters(&self) -> Result<()> {
        let traits = json!({"spec": {"traits": [{"trait": allotment_api::traits::COMPUTE}]}});
        let patch = http::Request::patch("/apis/cluster.openmcp.cloud/v1alpha1/purposes/figures");
        let patch =
            patch.header("content-type", "application/merge-patch+json").body(traits.to_string().into_bytes())?;
        self.platform.request_text(patch).await?;
        wait_for_clusters(&self.platform, NAMESPACE, 0).await?;
        let (before, mut count) = (self.server.anonymous()?, 0);
        for total in [0, 100, 1000] {
            let create = async |number| create_request_and_access(&self.platform, &format!("idle-{number}")).await;
            stream::iter(count..total).map(create).buffer_unordered(MAX_CONCURRENCY).try_collect::<()>().await?;
            wait_for_clusters(&self.platform, NAMESPACE, total).await?;
            tokio::time::sleep(QUIET_PERIOD / 2).await;
            let each = self.server.anonymous()?.saturating_sub(before).checked_div(total as u64).unwrap_or_default();
            let watches =
                self.host_metric("apiserver_longrunning_requests{", |it| it.contains("verb=\"WATCH\"")).await?;
            println!("{total} idle clusters: {each} KiB each, {watches} watches on the host from all clients");
            count = total;
        }
        let clusters = get(&self.platform, "/apis/cluster.openmcp.cloud/v1alpha1/clusters").await?;
        let mut profiles = clusters["items"].as_array().into_iter().flatten();
        ensure!(profiles.all(|it| it["spec"]["clusterProviderRef"]["profile"] == "lab"), "a cluster is not virtual");
        Ok(())
    }
}

/// Creates a Deployment with one Pod, and waits until it is ready.
async fn run_deployment(cluster: &Client) -> Result<()> {
    let container = json!({"name": "web", "image": "busybox:1.37.0", "args": ["sleep", "1d"]});
    let pod = json!({"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container], "terminationGracePeriodSeconds": 1}});
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
        "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": pod},
    });
    let request = http::Request::post(DEPLOYMENTS).header("content-type", "application/json");
    cluster.request_text(request.body(deployment.to_string().into_bytes())?).await?;
    while get(cluster, &format!("{DEPLOYMENTS}/web")).await?["status"]["readyReplicas"] != 1 {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn get(client: &Client, path: &str) -> Result<Value> {
    Ok(serde_json::from_str(&client.request_text(http_get(path)?).await?)?)
}

/// Returns the process ID of the CoreDNS that runs in a Pod.
fn coredns() -> Result<u32> {
    let mut pids =
        std::fs::read_dir("/proc")?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<u32>().ok());
    let command = |pid: &u32| std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    pids.find(|pid| command(pid).contains("/etc/coredns/Corefile")).context("CoreDNS does not run")
}
