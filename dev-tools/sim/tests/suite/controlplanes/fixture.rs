//! An API server with admission, and only the control plane controllers, which can crash after any write.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use allotment_api::controlplanes::{ComponentKind, RuntimeKind, names};
use allotment_apiserver::auth::{GROUP_MASTERS, UserInfo};
use allotment_controllers::controlplanes::ControlPlaneOptions;
use allotment_controllers::providers::kind::NoPrograms;
use allotment_controllers::{Controllers, ControllersBuilder};
use allotment_framework::{Env, Tasks};
use allotment_landscape::{Config, Landscape, client_of};
use allotment_pki::{CertificateAuthority, KeySource as _, RandomKeys};
use allotment_sim::{Rng, SeededEntropy, SimulatedClock};
use allotment_store::{HistoryLimits, Memory, Tenant};
use kube::Client;
use serde_json::{Value, json};

use super::runtime::SimulatedRuntime;

/// Longer than a workload's start and the controller's poll interval.
const QUIET_PERIOD: Duration = Duration::from_secs(4);

pub(super) struct Fixture {
    pub(super) runtime: Arc<SimulatedRuntime>,
    pub(super) options: ControlPlaneOptions,
    /// The number of writes after which each new instance of the controllers crashes.
    pub(super) crash_after: Option<usize>,
    /// The end of a path whose requests are delayed, so that concurrent ones overtake them.
    pub(super) slow_path: Option<&'static str>,
    landscape: Landscape,
    env: Env,
    instance: Option<(Tasks, Controllers)>,
    writes: Arc<AtomicUsize>,
}

/// Runs a scenario in simulated time. The controllers start with the first [`Fixture::settle`].
pub(super) fn scenario(steps: impl AsyncFnOnce(&mut Fixture) + Send + 'static) {
    allotment_sim::run(0, move || async move { steps(&mut Fixture::new().await).await });
}

impl Fixture {
    async fn new() -> Self {
        let env = Env { clock: Arc::new(SimulatedClock::new()), entropy: Arc::new(SeededEntropy::new(Rng::new(0, 0))) };
        let key = || RandomKeys.generate().unwrap();
        let config = Config {
            store: Arc::new(Memory::new(0, HistoryLimits::default())),
            seams: env.clone(),
            keys: Arc::new(RandomKeys),
            authority: CertificateAuthority::new("test", key(), env.now().as_second(), 86_400).unwrap(),
            service_account_key: key(),
            created: env.now(),
            url: "https://127.0.0.1:1".to_owned(),
            programs: Arc::new(NoPrograms),
        };
        let landscape = Landscape::serve(config).await.unwrap();
        landscape.ensure().await.unwrap();
        let (runtime, mut options) =
            (Arc::<SimulatedRuntime>::default(), ControlPlaneOptions::new(RuntimeKind::Process));
        options.runtimes.push(runtime.clone());
        Fixture {
            runtime,
            options,
            crash_after: None,
            slow_path: None,
            landscape,
            env,
            instance: None,
            writes: Arc::default(),
        }
    }

    /// Runs the controllers until they stop writing, and returns the number of their writes.
    pub(super) async fn settle(&mut self) -> usize {
        let start = self.writes.load(Relaxed);
        for _ in 0..200 {
            let alive = self.instance.take().filter(|(tasks, _)| !tasks.stopping().is_cancelled());
            let (before, instance) = (self.writes.load(Relaxed), alive.unwrap_or_else(|| self.start()));
            tokio::time::sleep(QUIET_PERIOD).await;
            assert_eq!(instance.1.panics(), 0);
            self.instance = Some(instance);
            if self.writes.load(Relaxed) == before {
                return before - start;
            }
        }
        panic!("the controllers keep writing: {:#}", self.get("ncp").await);
    }

    pub(super) async fn stop(&mut self) {
        self.instance.take().unwrap().0.stop().await;
    }

    fn start(&self) -> (Tasks, Controllers) {
        let (tasks, direct, writes) = (Tasks::default(), self.landscape.client().clone(), self.writes.clone());
        let (crash, last_write) = (tasks.stopping(), self.crash_after.map(|count| writes.load(Relaxed) + count));
        let slow_path = self.slow_path;
        let service = tower::service_fn(move |request: http::Request<kube::client::Body>| {
            let (direct, writes, crash) = (direct.clone(), writes.clone(), crash.clone());
            async move {
                if slow_path.is_some_and(|path| request.uri().path().ends_with(path)) {
                    tokio::time::sleep(QUIET_PERIOD / 100).await;
                }
                let number = (request.method() != http::Method::GET).then(|| writes.fetch_add(1, Relaxed) + 1);
                match number.zip(last_write) {
                    Some((number, last)) if number == last => {
                        direct.send(request).await?;
                        crash.cancel();
                    }
                    Some((number, last)) if number > last => {}
                    _ => return direct.send(request).await,
                }
                std::future::pending().await
            }
        });
        let builder = ControllersBuilder::new(&tasks, &Client::new(service, "default"), &self.env);
        (tasks, builder.control_planes(&self.options, Arc::new(RandomKeys)).start())
    }

    /// Sends a request as an administrator. `target` is like `nkas/a/status`. Returns null if a GET finds nothing.
    pub(super) async fn send(&self, method: &str, target: &str, body: Value) -> Value {
        let (resource, rest) = target.split_at(target.find('/').unwrap_or(target.len()));
        let ours = |plural| format!("/apis/{}/namespaces/default/{plural}{rest}", names::API_VERSION);
        let path = match resource {
            "ncp" => ours("nestedcontrolplanes"),
            "netcd" => ours("nestedetcds"),
            "nkas" => ours("nestedapiservers"),
            "nkcm" => ours("nestedcontrollermanagers"),
            "crds" => "/apis/apiextensions.k8s.io/v1/customresourcedefinitions".to_owned(),
            "clusters" => format!("/apis/cluster.x-k8s.io/v1beta2/namespaces/default/{target}"),
            _ => format!("/api/v1/namespaces/default/{target}"),
        };
        let media = if method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
        let request = http::Request::builder().method(method).uri(path).header("content-type", media);
        let admin =
            client_of(self.landscape.server(), &Tenant::platform(), UserInfo::in_process("admin", &[GROUP_MASTERS]));
        match admin.request(request.body(body.to_string().into_bytes()).unwrap()).await {
            Err(kube::Error::Api(status)) if status.code == 404 && method == "GET" => Value::Null,
            result => result.unwrap_or_else(|error| panic!("{method} {target}: {error}")),
        }
    }

    pub(super) async fn get(&self, target: &str) -> Value {
        self.send("GET", target, json!({})).await
    }

    /// Patches an object and lets the controllers react.
    pub(super) async fn patch(&mut self, target: &str, patch: Value) {
        self.send("PATCH", target, patch).await;
        self.settle().await;
    }

    /// Deletes an object and lets the controllers react.
    pub(super) async fn delete(&mut self, target: &str) {
        self.send("DELETE", target, json!({})).await;
        self.settle().await;
    }

    /// Creates an object with `patch` applied. A control plane refers to components with its own name.
    pub(super) async fn create(&self, target: &str, patch: Value) {
        let (resource, name) = target.split_once('/').unwrap();
        let reference = json!({"name": name});
        let (kind, spec) = match resource {
            "netcd" => (ComponentKind::Etcd.kind(), json!({})),
            "nkas" => (ComponentKind::ApiServer.kind(), json!({})),
            "nkcm" => (ComponentKind::ControllerManager.kind(), json!({})),
            _ => (
                "NestedControlPlane",
                json!({"etcd": reference, "apiserver": reference, "controllerManager": reference}),
            ),
        };
        let mut object = json!({"apiVersion": names::API_VERSION, "kind": kind, "metadata": reference, "spec": spec});
        allotment_core::write::merge_apply(&mut object, &patch);
        self.send("POST", resource, object).await;
    }

    pub(super) async fn create_all(&self, name: &str) {
        for resource in ["netcd", "nkas", "nkcm", "ncp"] {
            self.create(&format!("{resource}/{name}"), json!({})).await;
        }
    }

    /// Asserts an object's phase and conditions, written like `NotReady Ready=WaitingForEtcd`.
    pub(super) async fn expect(&self, target: &str, expected: &str) {
        let status = &self.get(target).await["status"];
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let conditions = status["conditions"].as_array().into_iter().flatten();
        let notable = conditions.filter(|condition| condition["reason"] != "Ready" && condition["type"] != "Available");
        let mut words = vec![text(&status["phase"])];
        words.extend(notable.map(|condition| format!("{}={}", text(&condition["type"]), text(&condition["reason"]))));
        assert_eq!(words.join(" "), expected, "{target}: {status:#}");
        assert!(status["ready"] == (status["phase"] == "Ready") && status["healthy"] == status["ready"], "{status:#}");
    }

    /// Returns the starts and stops since the previous call.
    pub(super) fn take_log(&self) -> Vec<String> {
        std::mem::take(&mut self.runtime.machine().log)
    }
}
