//! The time in which a visit wakes a preview, the redirects of an awake one, and what sleeping ones cost.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use allotment_fields::Fields as _;
use anyhow::{Context as _, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use http::Method;
use kube::Client;
use kube::config::Kubeconfig;
use serde_json::{Value, json};

use super::bench::{Bench, DEPLOYMENTS, HOST, IMAGE, POLL_INTERVAL};
use crate::end_to_end::platform::{DEDICATED, NAMESPACE, create_request_with, wait_for_kubeconfig, watch_secrets};
use crate::end_to_end::pods::output;
use crate::end_to_end::rest::{get, send, wait_until};
use crate::end_to_end::server::client;
use crate::figure::{Figure, grouped, growth, kibibytes, plain};
use crate::row::{Ratio, Row};
use crate::scale::{scaled, shortened};

const DOMAIN: &str = "apps.example.test";
/// The address in `tests/node/add-ons/traefik.yaml`.
const TRAEFIK: &str = "10.96.0.80:80";
const REQUESTS: &str = "/apis/cluster.openmcp.cloud/v1alpha1/clusterrequests";
const SERVICES: &str = "/api/v1/namespaces/default/services";
const INGRESSES: &str = "/apis/networking.k8s.io/v1/namespaces/default/ingresses";
const ROUNDS: usize = 6;
/// Traefik's default pause after a reload. A measurement that starts within it would pay for the previous one.
const RELOAD_DELAY: Duration = Duration::from_secs(2);
/// The interval at which the kubelet polls its containers.
const RELIST_INTERVAL: Duration = Duration::from_secs(1);
const IDLE_TIME: Duration = Duration::from_secs(8);
/// It covers at least two redirects.
const VISITED_PERIOD: Duration = Duration::from_secs(35);
const PREVIEWS: usize = 1000;
const MAX_CONCURRENCY: usize = 32;
/// The workload controllers drop their parsed objects within 20 seconds, and the allocator then releases the memory.
const SETTLING_TIME: Duration = Duration::from_secs(30);
/// It covers two checks of the host.
const QUIET_PERIOD: Duration = Duration::from_secs(70);

/// The end of a request and its redirects.
struct Answer {
    /// The name of the Pod.
    pod: String,
    redirects: usize,
}

#[tokio::main]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let bench = start(binary).await?;
    let preview = bench.create_cluster("dev", " --pods --asleep --wake-on-visit").await?;
    deploy(&preview).await?;
    let name = String::from_utf8(bench.allot(&format!("host-name dev -n {NAMESPACE}"))?)?;
    measure_wakes(&bench, name.trim()).await?;
    count_redirects(&bench, name.trim()).await
}

#[tokio::main]
pub(crate) async fn many(binary: &Path) -> Result<()> {
    let count: usize = match std::env::var("ALLOT_BENCH_PREVIEWS") {
        Ok(text) => text.parse().context("ALLOT_BENCH_PREVIEWS must be a number")?,
        Err(_) => scaled(PREVIEWS),
    };
    let bench = start(binary).await?;
    bench.require_compute().await?;
    let empty = bench.server.anonymous()?;
    create_previews(&bench, count).await?;
    tokio::time::sleep(shortened(SETTLING_TIME)).await;

    let before = bench.writes().await?;
    tokio::time::sleep(shortened(QUIET_PERIOD)).await;
    let after = bench.writes().await?;
    let previews = format!("{} sleeping previews", grouped(count));
    for (index, side) in ["platform", "host"].into_iter().enumerate() {
        let name = format!("Writes to the {side} in {QUIET_PERIOD:?} with {previews}");
        Row::new(name, plain((after[index] - before[index]) as f64)).exactly(0).report()?;
    }
    let each = growth(empty, bench.server.anonymous()?).per(count);
    Row::new(format!("Anonymous memory for each of {previews}"), each).growth_under(kibibytes(300)).report()
}

/// Starts a platform whose host publishes Ingresses, through a Traefik with its default reload delay.
async fn start(binary: &Path) -> Result<Bench<'_>> {
    let restore =
        "kubectl -n traefik get deployment traefik -o yaml | grep -v providersthrottleduration | kubectl replace -f -
        kubectl -n traefik rollout status deployment traefik --timeout 3m";
    output(Command::new("sh").args(["-ec", restore]))?;
    let bench = Bench::start(binary).await?;
    bench.allot(&format!("create host {HOST} --host-kubeconfig {} --domain {DOMAIN}", bench.host_kubeconfig))?;
    let path = format!("/apis/virtual.cluster.openmcp.cloud/v1alpha1/providerconfigs/{HOST}");
    wait_until("the host's condition Visits", POLL_INTERVAL, async || {
        let host = get(&bench.platform, &path).await?;
        Ok(host.list("status.conditions").iter().any(|it| it["type"] == "Visits" && it["status"] == "True"))
    })
    .await?;
    bench.wait_until_host_is_empty().await?;
    Ok(bench)
}

async fn measure_wakes(bench: &Bench<'_>, name: &str) -> Result<()> {
    send(&bench.host, Method::POST, SERVICES, &service()).await?;
    let rounds = scaled(ROUNDS);
    let mut direct = Duration::ZERO;
    let mut visited = Duration::ZERO;
    for round in 0..rounds {
        // The rounds cover the moments between two polls of the kubelet evenly.
        let pause = RELOAD_DELAY + RELIST_INTERVAL.mul_f64((round as f64 + 0.5) / rounds as f64);
        set_idle_time(bench, "1s")?;
        wait_until_all_sleep(bench, POLL_INTERVAL).await?;
        set_idle_time(bench, "1h")?;
        bench.wait_until_host_is_empty().await?;

        tokio::time::sleep(pause).await;
        direct += publish_on_host(&bench.host).await?;
        for path in [INGRESSES, DEPLOYMENTS] {
            send(&bench.host, Method::DELETE, path, &json!({})).await?;
        }
        bench.wait_until_host_is_empty().await?;

        tokio::time::sleep(pause).await;
        let started = Instant::now();
        visit(name)?;
        visited += started.elapsed();
    }
    let title = format!("From the first request to a sleeping preview to its answer, mean of {rounds}");
    Row::new(title, Figure::from(visited).per(rounds))
        .versus("the same Pods and route on the host", Figure::from(direct).per(rounds), Ratio::AtMost(1.25))
        .report()
}

/// Returns the time to the first answer. An earlier Ingress would cause a reload, which would delay the one that counts.
async fn publish_on_host(host: &Client) -> Result<Duration> {
    let name = format!("direct.{DOMAIN}");
    let mut route = ingress();
    route["spec"]["rules"][0]["host"] = json!(name);
    let interval = POLL_INTERVAL / 10;

    let started = Instant::now();
    // The second Pod stands for the preview's CoreDNS.
    for app in ["web", "dns"] {
        send(host, Method::POST, DEPLOYMENTS, &deployment(app)).await?;
    }
    let web = format!("{DEPLOYMENTS}/web");
    wait_until(&web, interval, async || Ok(get(host, &web).await?["status"]["readyReplicas"] == 1)).await?;
    send(host, Method::POST, INGRESSES, &route).await?;
    wait_until("the host's route", interval, async || Ok(visit(&name).is_ok())).await?;
    Ok(started.elapsed())
}

/// Visits the awake preview several times a second. A request that follows several redirects counts once, because
/// Traefik applies the returned route only after its delay.
async fn count_redirects(bench: &Bench<'_>, name: &str) -> Result<()> {
    let pod = visit(name)?.pod;
    set_idle_time(bench, &format!("{}s", IDLE_TIME.as_secs()))?;
    let started = Instant::now();
    let mut redirected = Vec::new();
    let mut longest_chain: usize = 0;
    while started.elapsed() < shortened(VISITED_PERIOD) {
        let sent = Instant::now();
        let answer = visit(name)?;
        ensure!(answer.pod == pod, "a visited preview has replaced the Pod {pod} with {}", answer.pod);
        if answer.redirects > 0 {
            redirected.push(sent);
        }
        longest_chain = longest_chain.max(answer.redirects);
        tokio::time::sleep(POLL_INTERVAL * 2).await;
    }
    let mut most: usize = 0;
    for start in &redirected {
        let window = *start..*start + IDLE_TIME;
        most = most.max(redirected.iter().filter(|sent| window.contains(*sent)).count());
    }
    // Without any redirect, the platform would not have seen the visits.
    Row::new(
        format!("Most redirected requests to an awake preview in an idle time of {IDLE_TIME:?}"),
        plain(most as f64),
    )
    .exactly(1)
    .beside("most redirects of one request", plain(longest_chain as f64))
    .report()
}

async fn create_previews(bench: &Bench<'_>, count: usize) -> Result<()> {
    let spec = json!({"purposes": [DEDICATED], "sleep": {"onVisit": true, "startAsleep": true}});
    let mut secrets = watch_secrets(&bench.platform).await?;
    let mut kubeconfigs = Vec::new();
    for number in 0..count {
        let name = format!("pr-{number}");
        create_request_with(&bench.platform, &name, spec.clone()).await?;
        kubeconfigs.push(wait_for_kubeconfig(&mut secrets, &name).await?);
    }
    let deployments = stream::iter(kubeconfigs).map(connect_and_deploy);
    deployments.buffer_unordered(MAX_CONCURRENCY).try_collect::<()>().await?;

    let interval = POLL_INTERVAL * 20;
    wait_until_all_sleep(bench, interval).await?;
    wait_until("Traefik to accept every Ingress", interval, async || {
        let copies = get(&bench.host, "/apis/networking.k8s.io/v1/ingresses").await?;
        let accepted = copies.list("items").iter().filter(|copy| !copy.list("status.loadBalancer.ingress").is_empty());
        Ok(accepted.count() == count)
    })
    .await
}

/// Closes its connection afterwards, so that the result does not include it.
async fn connect_and_deploy(kubeconfig: Kubeconfig) -> Result<()> {
    deploy(&client(kubeconfig).await?).await
}

async fn deploy(cluster: &Client) -> Result<()> {
    send(cluster, Method::POST, DEPLOYMENTS, &deployment("web")).await?;
    send(cluster, Method::POST, SERVICES, &service()).await?;
    send(cluster, Method::POST, INGRESSES, &ingress()).await.map(drop)
}

fn set_idle_time(bench: &Bench<'_>, time: &str) -> Result<()> {
    bench.allot(&format!("sleep cluster dev -n {NAMESPACE} --wake-on-visit --after-idle {time}")).map(drop)
}

async fn wait_until_all_sleep(bench: &Bench<'_>, interval: Duration) -> Result<()> {
    wait_until("all previews to sleep", interval, async || {
        let requests = get(&bench.platform, REQUESTS).await?;
        let is_idle = |request: &Value| request.list("status.conditions").iter().any(|it| it["reason"] == "Idle");
        Ok(requests.list("items").iter().all(is_idle))
    })
    .await
}

/// Sends one request through Traefik, and follows its redirects.
fn visit(name: &str) -> Result<Answer> {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--show-error", "--fail", "--location", "--max-time", "120"]);
    curl.args(["--write-out", " %{num_redirects}", "--connect-to", &format!("::{TRAEFIK}")]);
    let printed = String::from_utf8(output(curl.arg(format!("http://{name}/hostname")))?)?;
    let (pod, redirects) = printed.rsplit_once(' ').context("curl printed no count of redirects")?;
    Ok(Answer { pod: pod.trim().to_owned(), redirects: redirects.parse()? })
}

/// Returns a web server whose path `/hostname` has the name of its Pod.
fn deployment(name: &str) -> Value {
    let container = json!({"name": "web", "image": IMAGE, "args": ["httpd", "-f", "-p", "8080", "-h", "/etc"]});
    let spec = json!({"containers": [container], "terminationGracePeriodSeconds": 1});
    let template = json!({"metadata": {"labels": {"app": name}}, "spec": spec});
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
        "spec": {"selector": {"matchLabels": {"app": name}}, "template": template},
    })
}

fn service() -> Value {
    let spec = json!({"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]});
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": spec})
}

fn ingress() -> Value {
    let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
    let rule = json!({"http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}});
    let spec = json!({"ingressClassName": "traefik", "rules": [rule]});
    json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "web"}, "spec": spec})
}
