//! Runs a container's startup, readiness and liveness probes against a local port.

use std::future::pending;
use std::net::Ipv4Addr;
use std::time::Duration;

use allotment_http::Client;
use http::{HeaderMap, HeaderName, Method};
use k8s_openapi::api::core::v1;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

/// The shortest interval between probes of a process that is starting.
const MIN_STARTING_INTERVAL: Duration = Duration::from_millis(25);

/// The probes of one process.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Probes {
    pub(super) startup: Option<Probe>,
    pub(super) readiness: Option<Probe>,
    pub(super) liveness: Option<Probe>,
}

/// A rendered probe with its local port. Anything other than `httpGet` checks that the port accepts connections.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Probe {
    /// The address for a TCP probe, if it is not the loopback address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) host: Option<Ipv4Addr>,
    pub(super) port: u16,
    pub(super) spec: v1::Probe,
}

impl Probes {
    /// Reports changes of readiness until a probe demands a restart, and returns that probe's name.
    pub(super) async fn run(&self, was_ready: bool, set_ready: impl Fn(bool)) -> &'static str {
        if let Some(startup) = self.startup.as_ref().filter(|_| !was_ready) {
            let limit = startup.period().saturating_mul(startup.failure_threshold());
            if timeout(limit, Prober::start(startup).await.first_success()).await.is_err() {
                return "startup";
            }
        }
        let readiness = async {
            let Some(probe) = &self.readiness else {
                set_ready(true);
                return pending().await;
            };
            let prober = Prober::start(probe).await;
            let successes = or_default(probe.spec.success_threshold, 1);
            if !was_ready {
                prober.first_success().await;
                prober.consecutive(true, successes - 1).await;
            }
            loop {
                set_ready(true);
                prober.consecutive(false, probe.failure_threshold()).await;
                set_ready(false);
                prober.consecutive(true, successes).await;
            }
        };
        let liveness = async {
            let Some(probe) = &self.liveness else { return pending().await };
            Prober::start(probe).await.consecutive(false, probe.failure_threshold()).await;
        };
        tokio::select! {
            biased;
            () = liveness => "liveness",
            never = readiness => never,
        }
    }
}

impl Probe {
    fn period(&self) -> Duration {
        seconds(self.spec.period_seconds, 10)
    }

    fn failure_threshold(&self) -> u32 {
        or_default(self.spec.failure_threshold, 3)
    }
}

/// A probe with its client.
struct Prober<'a> {
    probe: &'a Probe,
    client: Client,
}

impl<'a> Prober<'a> {
    async fn start(probe: &'a Probe) -> Self {
        sleep(seconds(probe.spec.initial_delay_seconds, 0)).await;
        // Like the kubelet, a probe sends no client certificate and does not verify the server.
        Prober { probe, client: Client::insecure() }
    }

    /// Waits for a success. The interval grows with the wait, so that polling adds about 1 % to the start-up time.
    async fn first_success(&self) {
        let started = Instant::now();
        while !self.passes().await {
            sleep((started.elapsed() / 100).clamp(MIN_STARTING_INTERVAL, self.probe.period())).await;
        }
    }

    /// Probes once per period until it has had the same result `count` times in a row.
    async fn consecutive(&self, result: bool, count: u32) {
        let mut streak = 0;
        while streak < count {
            sleep(self.probe.period()).await;
            streak = if self.passes().await == result { streak + 1 } else { 0 };
        }
    }

    async fn passes(&self) -> bool {
        timeout(seconds(self.probe.spec.timeout_seconds, 1), self.attempt()).await == Ok(Some(true))
    }

    async fn attempt(&self) -> Option<bool> {
        let Some(get) = &self.probe.spec.http_get else {
            return Some(
                TcpStream::connect((self.probe.host.unwrap_or(Ipv4Addr::LOCALHOST), self.probe.port)).await.is_ok(),
            );
        };
        let scheme = if get.scheme.as_deref() == Some("HTTPS") { "https" } else { "http" };
        let path = get.path.as_deref().unwrap_or("").trim_start_matches('/');
        let mut headers = HeaderMap::new();
        for header in get.http_headers.iter().flatten() {
            headers.append(HeaderName::try_from(&header.name).ok()?, header.value.parse().ok()?);
        }
        let url = format!("{scheme}://127.0.0.1:{}/{path}", self.probe.port);
        let (head, mut body) = self.client.send(Method::GET, &url, headers).await.ok()?.into_parts();
        while body.chunk().await.ok()?.is_some() {}
        Some((200..400).contains(&head.status.as_u16()))
    }
}

/// Applies a Kubernetes default, which also replaces 0.
fn or_default(value: Option<i32>, default: u32) -> u32 {
    value.filter(|value| *value > 0).map_or(default, i32::unsigned_abs)
}

fn seconds(value: Option<i32>, default: u32) -> Duration {
    Duration::from_secs(or_default(value, default).into())
}
