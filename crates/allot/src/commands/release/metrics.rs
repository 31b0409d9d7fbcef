//! The updater's metrics, under the names that OpenShift's Cluster Version Operator uses.
//!
//! Watches keep the observed objects current, so a scrape reads no object from the API server.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_api::reasons::ConditionType;
use allotment_api::releases::names::{CLUSTER_VERSION, GROUP};
use allotment_api::releases::{ClusterVersion, ClusterVersionStatus, UpdateState};
use allotment_apiserver::ResponseBody;
use allotment_apiserver::listener::{self, Limits, RequestHandler};
use allotment_controllers::releases::Progress;
use allotment_core::conditions;
use allotment_fields::Fields as _;
use allotment_framework::{Tasks, watch_events};
use allotment_machinery::sync::IgnorePoison as _;
use allotment_server::scrapes::{ScrapeAuthorizer, self_signed_tls};
use futures::StreamExt;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Request, Response, StatusCode};
use hyper::body::Incoming;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, ResourceExt};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use serde_json::Value;
use tokio::net::TcpListener;
use tracing::warn;

/// The delay after a failed watch. The cluster may not have the CRD yet.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

type Labels = Vec<(&'static str, String)>;

/// A shared handle to the updater's metrics.
#[derive(Clone, Default)]
pub(super) struct Metrics(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The ClusterVersion and the ClusterOperators, by kind and name.
    objects: BTreeMap<(&'static str, String), DynamicObject>,
    progress: Progress,
    errors: Family<Labels, Counter>,
    transitions: Family<Labels, Gauge>,
}

/// The request handler of the metrics listener.
#[derive(Clone)]
struct Endpoint {
    metrics: Metrics,
    authorizer: Option<Arc<ScrapeAuthorizer>>,
}

/// The gauges of one metric in one scrape.
#[derive(Debug)]
struct Gauges(Family<Labels, Gauge>);

impl Metrics {
    /// Starts the watches and the server. If `is_secure` is set, it uses TLS and requires a token.
    pub(super) fn serve(
        &self,
        tasks: &Tasks,
        socket: TcpListener,
        client: &Client,
        is_secure: bool,
    ) -> anyhow::Result<()> {
        let tls = is_secure.then(self_signed_tls).transpose()?;
        let authorizer = is_secure.then(|| Arc::new(ScrapeAuthorizer::new(client.clone())));
        for kind in ["ClusterVersion", "ClusterOperator"] {
            tasks.spawn(self.clone().watch(client.clone(), kind));
        }
        let server = listener::serve(
            socket,
            tls,
            Endpoint { metrics: self.clone(), authorizer },
            Limits::default(),
            tasks.stopping(),
        );
        tasks.spawn_draining(async move {
            if let Err(error) = server.await {
                warn!(%error, "stopped serving metrics");
            }
        });
        Ok(())
    }

    pub(super) fn set_progress(&self, progress: &Progress) {
        self.state().progress.clone_from(progress);
    }

    pub(super) fn count_error(&self) {
        let state = self.state();
        let status = state.cluster_version().and_then(|object| object.status).unwrap_or_default();
        state.errors.get_or_create(&vec![("version", status.desired.version)]).inc();
    }

    async fn watch(self, client: Client, kind: &'static str) {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(GROUP, "v1", kind));
        let mut events = watch_events(Api::<DynamicObject>::all_with(client, &resource), watcher::Config::default());
        while let Some(event) = events.next().await {
            match event {
                Ok(event) => self.state().observe(kind, event),
                Err(_) => tokio::time::sleep(RETRY_INTERVAL).await,
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().ignore_poison()
    }
}

impl RequestHandler for Endpoint {
    async fn answer(&self, request: Request<Incoming>) -> Response<ResponseBody> {
        let (request, _) = request.into_parts();
        let (status, content_type, body) = match request.uri.path() {
            "/metrics" => {
                if let Some(authorizer) = &self.authorizer
                    && let Err(denial) = authorizer.authorize(&request.headers).await
                {
                    return denial.into_response();
                }
                (StatusCode::OK, OPEN_METRICS, self.metrics.state().render())
            }
            "/healthz" => (StatusCode::OK, "text/plain", "ok".to_owned()),
            _ => (StatusCode::NOT_FOUND, "text/plain", "404 page not found".to_owned()),
        };
        let mut response = Response::new(ResponseBody::full(body));
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        response
    }
}

impl State {
    fn observe(&mut self, kind: &'static str, event: Event<DynamicObject>) {
        match event {
            Event::Init => self.objects.retain(|(other, _), _| *other != kind),
            Event::InitDone => {}
            Event::Delete(object) => drop(self.objects.remove(&(kind, object.name_any()))),
            Event::Apply(new) | Event::InitApply(new) => {
                let Some(old) = self.objects.insert((kind, new.name_any()), new.clone()) else { return };
                for condition in status_list(&new, "conditions") {
                    let name = condition.text("type");
                    if find(&old, "conditions", "type", name)["status"] != condition["status"] {
                        self.transitions
                            .get_or_create(&vec![("name", new.name_any()), ("condition", name.to_owned())])
                            .inc();
                    }
                }
            }
        }
    }

    fn cluster_version(&self) -> Option<ClusterVersion> {
        self.objects.get(&("ClusterVersion", CLUSTER_VERSION.to_owned()))?.clone().try_parse().ok()
    }

    fn render(&self) -> String {
        let mut registry = Registry::default();
        registry.register("cluster_operator_payload_errors", "Failed passes", self.errors.clone());
        registry.register("cluster_operator_condition_transitions", "Changes of a condition", self.transitions.clone());
        self.add_operators(&mut registry);
        if let Some(object) = self.cluster_version()
            && let Some(status) = &object.status
        {
            add_versions(&mut registry, &object, status);
            self.add_release(&mut registry, status);
        }
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).expect("writing to a String succeeds");
        text
    }

    fn add_operators(&self, registry: &mut Registry) {
        let up = Gauges::new(registry, "cluster_operator_up", "Whether an operator is available");
        let conditions = Gauges::new(registry, "cluster_operator_conditions", "Whether a condition is true");
        for ((_, name), object) in &self.objects {
            let version = find(object, "versions", "name", "operator").text("version");
            let available = find(object, "conditions", "type", "Available");
            let reason = if available.is_null() { "NoAvailableCondition" } else { available.text("reason") };
            up.set(&[("name", name), ("version", version), ("reason", reason)], available["status"] == "True");
            for condition in status_list(object, "conditions").filter(|it| it["status"] != "Unknown") {
                let kind = condition.text("type");
                let reason = condition.text("reason");
                conditions
                    .set(&[("name", name), ("condition", kind), ("reason", reason)], condition["status"] == "True");
            }
        }
    }

    fn add_release(&self, registry: &mut Registry, status: &ClusterVersionStatus) {
        let profile = Gauges::new(registry, "cluster_version_profile", "The cluster profile in force");
        status.cluster_profile.iter().for_each(|id| profile.set(&[("profile", id)], true));
        let payload = Gauges::new(registry, "cluster_version_payload", "Manifests in the latest pass");
        for (state, count) in [("applied", self.progress.done), ("pending", self.progress.total - self.progress.done)] {
            payload.set(&[("version", &status.desired.version), ("type", state)], count as i64);
        }
        let capability = Gauges::new(registry, "cluster_version_capability", "Whether a capability is enabled");
        for name in &status.capabilities.known_capabilities {
            capability.set(&[("name", name)], status.capabilities.enabled_capabilities.contains(name));
        }
    }
}

impl Gauges {
    fn new(registry: &mut Registry, name: &str, help: &str) -> Self {
        let family = Family::<Labels, Gauge>::default();
        registry.register(name, help, family.clone());
        Gauges(family)
    }

    fn set(&self, labels: &[(&'static str, &str)], value: impl Into<i64>) {
        let labels: Labels = labels.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        self.0.get_or_create(&labels).set(value.into());
    }
}

fn add_versions(registry: &mut Registry, object: &ClusterVersion, status: &ClusterVersionStatus) {
    let gauges = Gauges::new(registry, "cluster_version", "Releases of the cluster, with a Unix time");
    let set = |kind: &str, version: &str, image: &str, from: &str, time: Option<&Time>| {
        let labels = [("type", kind), ("version", version), ("image", image), ("from_version", from)];
        gauges.set(&labels, time.map_or(0, |time| time.0.as_second()));
    };
    let Some((current, initial)) = status.history.first().zip(status.history.last()) else { return };
    let completed: Vec<_> = status.history.iter().filter(|entry| entry.state == UpdateState::Completed).collect();
    let from = |index: usize| completed.get(index).map_or("", |entry| entry.version.as_str());
    let created = object.metadata.creation_timestamp.as_ref();
    set("initial", &initial.version, &initial.image, "", created);
    set("cluster", &current.version, &current.image, if completed.is_empty() { "" } else { &initial.version }, created);
    set("current", &current.version, &current.image, from(0), Some(&current.started_time));
    if let Some(last) = completed.first() {
        set("completed", &last.version, &last.image, from(1), last.completion_time.as_ref());
    }
    if current.state == UpdateState::Partial {
        set("updating", &current.version, &current.image, from(0), Some(&current.started_time));
    }
    let since = |kind, state: &str| {
        conditions::find(&status.conditions, kind).filter(|it| it.status == state).map(|it| &it.last_transition_time)
    };
    if let Some((desired, time)) =
        object.spec.desired_update.as_ref().zip(since(ConditionType::ReleaseAccepted, "False"))
    {
        set("desired", &desired.version, &desired.image, from(0), Some(time));
    }
    if let Some(time) = since(ConditionType::Failing, "True") {
        set("failure", &current.version, &current.image, from(0), Some(time));
    }
}

fn status_list<'a>(object: &'a DynamicObject, list: &'static str) -> impl Iterator<Item = &'a Value> {
    object.data["status"][list].as_array().into_iter().flatten()
}

fn find<'a>(object: &'a DynamicObject, list: &'static str, key: &str, value: &str) -> &'a Value {
    status_list(object, list).find(|item| item[key] == value).unwrap_or(&Value::Null)
}
