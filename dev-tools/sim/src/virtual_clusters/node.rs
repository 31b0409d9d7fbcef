//! The host's scheduler, kubelet, volume binder and ingress controller.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_framework::Env;
use allotment_machinery::json::Value;
use allotment_machinery::{json, time};
use allotment_testutil::rng::Rng;
use allotment_workloads::{Kind, Object, is_finished};
use http::Method;
use jiff::{SignedDuration, Timestamp};

use super::client::{JsonClient, path};
use super::model::{CLAIM, VirtualModel, claim_names, is_transfer_pod};
use crate::invariants::InvariantChecker;

/// Maximum time before the node reacts to a change.
const MAX_REACTION_MILLIS: usize = 800;
/// The report of the probe's client on a host that passes every check.
const PROBE_REPORT: &str = "platform\nopen\ningress\negress\nnameserver 192.0.2.53\n";
const SIZE: &str = "spec.resources.requests.storage";

/// A container with this image ignores the signal to stop, and succeeds after [`WORK_TIME`]. All others never exit.
pub(crate) const WORK_IMAGE: &str = "work";
/// Only the syncer sets this on a workload, to a time that has passed.
const DEADLINE: &str = "spec.activeDeadlineSeconds";
const WORK_TIME: SignedDuration = SignedDuration::from_secs(40);
/// The time without a command after which a transfer Pod ends.
const IDLE_TIME: SignedDuration = SignedDuration::from_secs(30);

pub(crate) struct Node {
    /// The host's storage tenant.
    host: &'static str,
    client: JsonClient,
    checker: Arc<InvariantChecker>,
    env: Env,
    rng: Rng,
    last_address: u32,
}

enum Action {
    BindVolume,
    ReportCapacity,
    Schedule,
    Start,
    Work,
    Succeed,
    EndIdlePod,
    Expire,
    Stop,
    Publish,
}

impl Node {
    pub(crate) fn new(
        host: &'static str,
        client: JsonClient,
        checker: Arc<InvariantChecker>,
        env: Env,
        rng: Rng,
    ) -> Self {
        Node { host, client, checker, env, rng, last_address: Ipv4Addr::new(10, 200, 0, 1).into() }
    }

    pub(crate) async fn run(mut self) {
        let changed = self.checker.report().model.virtual_clusters.host_changed.clone();
        loop {
            tokio::time::sleep(Duration::from_millis(self.rng.below(MAX_REACTION_MILLIS) as u64)).await;
            let actions = decide(&self.checker.report().model.virtual_clusters, self.host, self.env.now());
            if actions.is_empty() {
                changed.notified().await;
            }
            for (action, object) in actions {
                self.apply(action, &object).await;
            }
        }
    }

    async fn apply(&mut self, action: Action, object: &Object) {
        match action {
            Action::BindVolume => {
                let volume = format!("pv-{}", object.uid());
                self.client.patch(CLAIM, object, json!({"spec": {"volumeName": volume}})).await;
            }
            Action::ReportCapacity => {
                let modes = object.field("spec.accessModes").clone();
                let size = object.text(SIZE);
                let status = json!({"phase": "Bound", "accessModes": modes, "capacity": {"storage": size}});
                self.client.patch_status(CLAIM, object, status).await;
            }
            Action::Schedule => {
                let binding =
                    json!({"metadata": {"name": (object.name()), "uid": (object.uid())}, "target": {"name": "node"}});
                self.client.send(Method::POST, &(path(Kind::Pod, object) + "/binding"), binding).await;
            }
            Action::Start => self.start(object).await,
            Action::Work => {}
            Action::Succeed => {
                let container = json!({"name": "main", "state": {"terminated": {"exitCode": 0_i64}}});
                let mut status = if object.has(DEADLINE) { expired() } else { json!({"phase": "Succeeded"}) };
                status.set("containerStatuses", vec![container]);
                self.client.patch_status(Kind::Pod, object, status).await;
                // A kubelet removes a terminating Pod right after it has reported the result.
                if object.is_terminating() {
                    self.client.delete(Kind::Pod, object, json!(0_i64)).await;
                }
            }
            Action::EndIdlePod => self.client.patch_status(Kind::Pod, object, json!({"phase": "Succeeded"})).await,
            Action::Expire => self.client.patch_status(Kind::Pod, object, expired()).await,
            Action::Stop => self.client.delete(Kind::Pod, object, json!(0_i64)).await,
            Action::Publish => {
                let status = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.80"}]}});
                self.client.patch_status(Kind::Ingress, object, status).await;
            }
        }
    }

    async fn start(&mut self, pod: &Object) {
        self.last_address += 1;
        let address = Ipv4Addr::from(self.last_address).to_string();
        let now = time::format(self.env.now());
        let address = address.as_str();
        let now = now.as_str();
        let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": now});
        let conditions: Vec<Value> = pod.list("status.conditions").iter().cloned().chain([ready]).collect();
        let mut status = json!({
            "phase": "Running", "startTime": now, "podIP": address, "podIPs": [{"ip": address}], "conditions": conditions,
        });
        let report = report_of_probe(&self.checker.report().model.virtual_clusters, self.host, pod);
        if let Some(report) = report {
            let state = json!({"terminated": {"exitCode": 0_i64, "message": report}});
            status.set("containerStatuses", json!([{"name": "probe", "state": state}]));
            status.set("phase", "Succeeded");
        }
        if tries_visit_port(pod) {
            let state = json!({"terminated": {"exitCode": 0_i64, "message": "visits\n"}});
            status.set("initContainerStatuses", json!([{"name": "resolver", "state": state}]));
        }
        self.client.patch_status(Kind::Pod, pod, status).await;
        if self.rng.per_mille(200) {
            let name = pod.name();
            let namespace = pod.namespace();
            let event = json!({
                "apiVersion": "v1", "kind": "Event", "type": "Normal", "reason": "Started",
                "metadata": {"name": (format!("{name}.{}", self.last_address)), "namespace": namespace},
                "involvedObject": {"kind": "Pod", "name": name, "namespace": namespace, "uid": (pod.uid())},
            });
            self.client.create(event).await;
        }
    }
}

fn decide(model: &VirtualModel, host: &str, now: Timestamp) -> Vec<(Action, Object)> {
    let for_claim = |claim: &Object| match claim.has("spec.volumeName") {
        _ if claim.is_terminating() => None,
        false => Some(Action::BindVolume),
        true => (claim.text("status.capacity.storage") != claim.text(SIZE)).then_some(Action::ReportCapacity),
    };
    let for_pod = |pod: &Object| {
        let is_bound = |name: &str| {
            let claim = model.get(host, CLAIM, pod.namespace(), name);
            claim.is_some_and(|claim| claim.text("status.phase") == "Bound" && !claim.is_terminating())
        };
        if let Some(end) = end_of_work(pod) {
            Some(if now < end { Action::Work } else { Action::Succeed })
        } else if pod.is_terminating() {
            Some(Action::Stop)
        } else if let Some(end) = end_of_idle_time(model, pod) {
            Some(if now < end { Action::Work } else { Action::EndIdlePod })
        } else if pod.has(DEADLINE) && pod.has("spec.nodeName") && !is_own_pod(pod) {
            (!is_finished(pod)).then_some(Action::Expire)
        } else if !pod.has("spec.nodeName") {
            claim_names(pod).all(is_bound).then_some(Action::Schedule)
        } else {
            (!pod.has("status.startTime") && model.tokens(host, pod).iter().all(Option::is_some))
                .then_some(Action::Start)
        }
    };
    let claims = model.all(host, CLAIM).filter_map(|claim| Some((for_claim(claim)?, claim.clone())));
    let pods = model.all(host, Kind::Pod).filter_map(|pod| Some((for_pod(pod)?, pod.clone())));
    let ingresses = model.all(host, Kind::Ingress).filter(|ingress| !ingress.has("status.loadBalancer.ingress"));
    claims.chain(pods).chain(ingresses.map(|ingress| (Action::Publish, ingress.clone()))).collect()
}

/// Returns the report of a Pod that is the probe's client or its visitor.
fn report_of_probe(model: &VirtualModel, host: &str, pod: &Object) -> Option<String> {
    if pod.label("probe")? == "client" {
        return Some(PROBE_REPORT.to_owned());
    }

    let mut variables = pod.list("spec.containers").iter().flat_map(|container| container.list("env"));
    let visits = variables.find(|variable| variable.text("name") == "VISITS")?.text("value");
    let names = visits.lines().filter_map(|line| line.split(' ').next());
    let arrived = names.filter(|name| find_endpoints(model, host, pod.namespace(), name).is_some());
    Some(arrived.filter_map(|name| name.split('.').next()).collect::<Vec<_>>().join("\n"))
}

/// Returns the Endpoints to which the ingress controller sends a request. It needs them, and an EndpointSlice too.
fn find_endpoints<'a>(model: &'a VirtualModel, host: &str, namespace: &str, host_name: &str) -> Option<&'a Object> {
    let has_name = |ingress: &&Object| ingress.list("spec.rules").iter().any(|rule| rule.text("host") == host_name);
    let ingress = model.all(host, Kind::Ingress).find(has_name)?;
    model.get(host, Kind::IngressClass, "", ingress.text("spec.ingressClassName"))?;

    let service = ingress.list("spec.rules").first()?.list("http.paths").first()?.text("backend.service.name");
    model.get(host, Kind::Service, namespace, service)?;
    model.get(host, Kind::EndpointSlice, namespace, service)?;
    model.get(host, Kind::Endpoints, namespace, service)
}

/// Returns whether a Pod is the probe's target on a host that listens for visits.
fn tries_visit_port(pod: &Object) -> bool {
    let mut variables = pod.list("spec.initContainers").iter().flat_map(|container| container.list("env"));
    variables.any(|variable| variable.text("name") == "VISIT_PORT")
}

/// Returns whether a Pod does the platform's own work, and so has a deadline from its start.
fn is_own_pod(pod: &Object) -> bool {
    pod.label("probe").is_some() || is_transfer_pod(pod)
}

/// Returns when a running transfer Pod ends, unless it gets another command.
fn end_of_idle_time(model: &VirtualModel, pod: &Object) -> Option<Timestamp> {
    if !is_transfer_pod(pod) || is_finished(pod) {
        return None;
    }
    let last_command = model.last_commands.get(pod.uid()).copied();
    Some(last_command.or(pod.time("status.startTime"))? + IDLE_TIME)
}

/// Returns the status of a Pod that has passed its deadline, whatever its containers have returned.
fn expired() -> Value {
    json!({"phase": "Failed", "reason": "DeadlineExceeded"})
}

/// Returns when a Pod that is at work succeeds. Its grace period is longer than its work.
fn end_of_work(pod: &Object) -> Option<Timestamp> {
    if is_finished(pod) || pod.list("spec.containers").first()?.text("image") != WORK_IMAGE {
        return None;
    }
    Some(pod.time("status.startTime")? + WORK_TIME)
}
