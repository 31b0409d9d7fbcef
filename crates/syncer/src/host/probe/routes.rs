//! Sends a request through each IngressClass and Gateway to the listener for visits (docs/adr/visits.md#the-probe).
//!
//! Each gets a route with a host name of its own. Only its controller knows that name, so the Pod can try every address
//! at which a controller may be, and any answer of the listener proves the path.

use std::net::SocketAddr;
use std::time::Duration;

use allotment_api::hosts::IngressSettings;
use allotment_api::reasons::HostCondition;
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object, is_finished};

use super::pod;
use super::waiter::Waiter;
use crate::connections::{Connection, Problem, within_timeout};
use crate::host::ingress_access::{read_controller_urls, urls_of};
use crate::host::visits::render_finding;
use crate::host_namespace::HostNamespace;
use crate::names::digest;
use crate::sync::Leader;
use crate::translate::traffic::Entrance;
use crate::translate::traffic::visits::{listener_endpoints, listener_objects};
use crate::visits::{PROBE_ANSWER, PROBE_PATH};

/// The time for which each Pod repeats its requests. The second also knows the addresses that came late.
const VISIT_TIMEOUTS: [Duration; 2] = [Duration::from_secs(30), Duration::from_secs(90)];
/// Each line of `VISITS` has a host name and URLs. The script writes the first label of each name that has arrived.
const VISITOR_SCRIPT: &str = r#"
set -f
end=$((`busybox date +%s` + VISIT_TIMEOUT))
arrives() {
  busybox timeout 3 busybox wget -qO- --header "Host: $1" "$2$PROBE_PATH" 2> /dev/null | busybox grep -qF "$PROBE_ANSWER"
}
visit() {
  name=$1
  shift
  while [ `busybox date +%s` -lt $end ]; do
    for url in "$@"; do
      arrives "$name" "$url" && echo "${name%%.*}" && return
    done
    busybox sleep 1
  done
}
echo "$VISITS" | {
  while read -r line; do visit $line & done
  wait
} >> /dev/termination-log
"#;

const NO_ARRIVAL: &str = "its controller must accept endpoints that are no Pods, reach the listener, and be reachable \
                          from Pods";
const NO_ENDPOINTS: &str = "the host rejects the Endpoints that some controllers need; to update the platform's role, \
                            run `allot create host` with --host-kubeconfig";

struct RouteProbe<'a> {
    host: HostNamespace<'a>,
    leader: &'a Leader,
    connection: &'a Connection,
    ingress: &'a IngressSettings,
}

/// The request through one entrance.
struct Visit {
    entrance: Entrance,
    /// The name of its route, and the first label of its host name.
    name: String,
    progress: Progress,
}

#[derive(PartialEq, Eq)]
enum Progress {
    Underway,
    Arrived,
    Failed(String),
}

/// Returns the report's line for each entrance of the host. `address` is that of the listener.
pub(super) async fn check(
    host: HostNamespace<'_>,
    leader: &Leader,
    connection: &Connection,
    address: SocketAddr,
) -> Vec<String> {
    let Some(ingress) = &connection.settings.ingress else { return Vec::new() };
    let mut visits = Vec::new();
    for entrance in Entrance::offered(ingress, connection.settings.offers(HostCondition::Routes)) {
        // A controller may still have the route of an earlier probe.
        let name = format!("probe-{}", digest(format!("{}/{entrance}", host.cluster.uid).as_bytes()));
        visits.push(Visit { entrance, name, progress: Progress::Underway });
    }

    let probe = RouteProbe { host, leader, connection, ingress };
    let likely_cause = probe.run(address, &mut visits).await.map_or_else(|problem| problem.message, str::to_owned);

    let render = |visit: &Visit| match &visit.progress {
        Progress::Arrived => render_finding(&visit.entrance, None),
        Progress::Failed(cause) => render_finding(&visit.entrance, Some(cause)),
        Progress::Underway => render_finding(&visit.entrance, Some(&likely_cause)),
    };
    visits.iter().map(render).collect()
}

impl RouteProbe<'_> {
    /// Sends the requests. Returns the likely cause for those that stay underway.
    async fn run(&self, address: SocketAddr, visits: &mut [Visit]) -> Result<&'static str, Problem> {
        let cluster = self.host.cluster;
        for (kind, object) in listener_objects(cluster, address) {
            self.create(kind, object).await?;
        }
        let has_endpoints = self.create(Kind::Endpoints, listener_endpoints(cluster, address)).await.is_ok();

        for visit in visits.iter_mut() {
            let (kind, spec) = visit.entrance.render_route_to_listener(&self.host_name(visit));
            let mut route = cluster.object(&visit.name);
            route.set("spec", spec);
            if let Err(problem) = self.create(kind, route).await {
                visit.progress = Progress::Failed(problem.message);
            }
        }

        for (attempt, timeout) in VISIT_TIMEOUTS.into_iter().enumerate() {
            self.send(&format!("visitor-{attempt}"), timeout, visits).await?;
        }
        Ok(if has_endpoints { NO_ARRIVAL } else { NO_ENDPOINTS })
    }

    /// Runs a Pod that sends the requests which have not arrived yet.
    async fn send(&self, pod_name: &str, timeout: Duration, visits: &mut [Visit]) -> Result<(), Problem> {
        let mut underway: Vec<_> = visits.iter_mut().filter(|visit| visit.progress == Progress::Underway).collect();
        if underway.is_empty() {
            return Ok(());
        }

        let services = read_controller_urls(self.connection, self.ingress).await;
        let mut lines = Vec::new();
        for visit in &underway {
            let host_name = self.host_name(visit);
            let mut urls = services.clone();
            urls.extend(self.read_address(visit).await.iter().flat_map(|address| urls_of(address, self.ingress)));
            // Only this URL passes a controller that needs the name in the TLS handshake.
            urls.extend(urls_of(&host_name, self.ingress));
            lines.push(format!("{host_name} {}", urls.join(" ")));
        }

        let variables = [
            ("VISITS", lines.join("\n")),
            ("VISIT_TIMEOUT", timeout.as_secs().to_string()),
            ("PROBE_PATH", PROBE_PATH.to_owned()),
            ("PROBE_ANSWER", PROBE_ANSWER.to_owned()),
        ];
        let settings = &self.connection.settings;
        let visitor = pod(self.host.cluster, settings, pod_name, VISITOR_SCRIPT, &variables);
        let created = self.host.create_own_pod(&self.leader.platform, settings, visitor).await;
        created.map_err(|error| describe_failure(Kind::Pod, &error))?;

        let waiter = Waiter { host: self.host, leader: self.leader, is_patient: true };
        let visitor = waiter.wait(pod_name, is_finished, &|_| {}).await?;
        let report = visitor.list("status.containerStatuses").first().map(|it| it.text("state.terminated.message"));
        for visit in &mut underway {
            if report.unwrap_or_default().lines().any(|line| line == visit.name) {
                visit.progress = Progress::Arrived;
            }
        }
        Ok(())
    }

    /// Returns the address that a controller has reported. A load balancer outside the host has no Service there.
    async fn read_address(&self, visit: &Visit) -> Option<String> {
        let Entrance::Gateway { namespace, name } = &visit.entrance else {
            let ingress = within_timeout(self.host.fetch(Kind::Ingress, &visit.name)).await.ok()??;
            let balancer = ingress.list("status.loadBalancer.ingress").first()?;
            return Some(balancer.get("ip").or(balancer.get("hostname"))?.text("").to_owned());
        };

        // The platform's role can list Gateways, but not get one.
        let gateways = within_timeout(self.host.api.list(Kind::Gateway, namespace)).await.ok()?;
        let gateway = gateways.iter().find(|gateway| gateway.name() == name)?;
        Some(gateway.list("status.addresses").first()?.text("value").to_owned())
    }

    async fn create(&self, kind: Kind, object: Value) -> Result<Object, Problem> {
        within_timeout(self.host.create(kind, object)).await.map_err(|error| describe_failure(kind, &error))
    }

    fn host_name(&self, visit: &Visit) -> String {
        format!("{}.{}", visit.name, self.ingress.domain)
    }
}

fn describe_failure(kind: Kind, error: &kube::Error) -> Problem {
    let problem = Problem::of_request(error);
    Problem { message: format!("the probe cannot create its {}: {}", kind.name(), problem.message), ..problem }
}
