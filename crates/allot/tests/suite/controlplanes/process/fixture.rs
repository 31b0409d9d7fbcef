//! A control plane on the process runtime, and a writer that checks that it loses nothing.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::controlplanes::{CommonStatus, ComponentKind, ComponentStatus, NestedControlPlane, names};
use allotment_testutil::polling::eventually_within;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{ApiResource, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::core::GroupVersionKind;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::harness::{self, Server, TestEnv, create};

/// Real programs start slowly on a busy machine.
pub(crate) const PROGRAM_TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) fn assets() -> String {
    std::env::var("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set")
}

pub(super) async fn start(env: &TestEnv, assets: &str) -> Server {
    Server::start_with(env, &["--controlplane-runtime", "process", "--assets", assets]).await
}

/// Returns an assets directory with the real etcd, and a shell script in place of the Kubernetes programs.
pub(super) fn scripted_assets(env: &TestEnv, script: &str) -> String {
    let dir = env.path().join("assets");
    std::fs::create_dir_all(&dir).expect("a directory");
    std::os::unix::fs::symlink(format!("{}/etcd", assets()), dir.join("etcd")).expect("a link");
    for program in ["kube-apiserver", "kube-controller-manager"].map(|name| dir.join(name)) {
        let text = format!("#!/bin/sh\n[ \"$1\" = --version ] && exec echo Kubernetes v1.36.3\n{script}\n");
        std::fs::write(&program, text).expect("a script");
        std::fs::set_permissions(program, std::fs::Permissions::from_mode(0o755)).expect("an executable");
    }
    dir.display().to_string()
}

/// Runs a script in the test's directory, and returns its stdout. `kubectl` uses the platform by default.
pub(crate) fn shell(env: &TestEnv, script: &str) -> String {
    let mut command = Command::new("bash");
    command.args(["-euc", &format!("kubectl() {{ \"$KUBECTL\" \"$@\"; }}\n{script}")]);
    command.current_dir(env.path()).env("HOME", env.path()).env("KUBECONFIG", env.kubeconfig());
    let output = command.output().expect("bash runs");
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// Returns a component spec that patches the main container.
pub(super) fn patched(name: &str, kind: ComponentKind, mut container: Value) -> Value {
    container["name"] = kind.program().into();
    json!({"patches": [{
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": format!("{name}-{}", kind.suffix())},
        "spec": {"template": {"spec": {"containers": [container]}}},
    }]})
}

/// Returns whether any condition has this reason.
pub(crate) fn has_reason(status: &CommonStatus, reason: &str) -> bool {
    status.conditions.iter().any(|condition| condition.reason == reason)
}

/// A control plane in the `default` namespace. Its components have the same name.
pub(super) struct Plane {
    platform: Client,
    name: String,
    pub(super) dir: PathBuf,
}

impl Plane {
    pub(super) async fn create(env: &TestEnv, name: &str, spec: impl Fn(ComponentKind) -> Value) -> Plane {
        let platform = harness::client(&env.kubeconfig()).await;
        let mut plane = Plane { platform, name: name.to_owned(), dir: env.data().join("control-planes") };
        let (metadata, mut references) = (json!({"name": name}), json!({}));
        for kind in ComponentKind::REFERENCED {
            let object = json!({"apiVersion": names::API_VERSION, "kind": kind.kind(), "metadata": metadata, "spec": spec(kind)});
            create(&plane.components(kind), object).await;
            references[kind.field()] = metadata.clone();
        }
        let ncp = create(&plane.api(), json!({"metadata": metadata, "spec": references})).await;
        plane.dir.push(ncp.uid().expect("a UID"));
        plane
    }

    pub(super) fn api(&self) -> Api<NestedControlPlane> {
        Api::namespaced(self.platform.clone(), "default")
    }

    pub(super) fn components(&self, kind: ComponentKind) -> Api<DynamicObject> {
        let gvk = GroupVersionKind::gvk(names::GROUP, "v1alpha4", kind.kind());
        Api::namespaced_with(self.platform.clone(), "default", &ApiResource::from_gvk_with_plural(&gvk, kind.plural()))
    }

    pub(super) async fn update(&self, kind: ComponentKind, spec: Value) {
        let (api, patch) = (self.components(kind), Patch::Merge(json!({"spec": spec})));
        eventually_within(PROGRAM_TIMEOUT, async || api.patch(&self.name, &PatchParams::default(), &patch).await).await;
    }

    /// Waits until a component's status describes its current spec and meets `condition`.
    pub(super) async fn component(
        &self,
        kind: ComponentKind,
        condition: impl Fn(&CommonStatus) -> bool,
    ) -> ComponentStatus {
        eventually_within(PROGRAM_TIMEOUT, async || {
            let object = self.components(kind).get(&self.name).await?;
            let status: ComponentStatus = serde_json::from_value(object.data["status"].clone())?;
            let is_current = status.common.observed_generation == object.metadata.generation;
            anyhow::ensure!(is_current && condition(&status.common), "{kind}: {}", object.data["status"]);
            Ok(status)
        })
        .await
    }

    /// Waits until the control plane's own status meets `condition`.
    pub(super) async fn status(&self, condition: impl Fn(&CommonStatus) -> bool) {
        eventually_within(PROGRAM_TIMEOUT, async || {
            let status = self.api().get(&self.name).await?.status.unwrap_or_default().common;
            anyhow::ensure!(condition(&status), "{:?}", status.conditions);
            Ok(())
        })
        .await;
    }

    /// Waits for readiness, and returns an administrator's client.
    pub(super) async fn ready(&self) -> Client {
        self.status(CommonStatus::is_ready).await;
        let secrets = Api::<Secret>::namespaced(self.platform.clone(), "default");
        let data = secrets.get(&format!("{}-kubeconfig", self.name)).await.expect("a Secret").data.expect("data");
        harness::client_from(&String::from_utf8_lossy(&data["value"].0)).await
    }

    pub(super) fn pid(&self, kind: ComponentKind, ordinal: u32) -> u32 {
        harness::running_pid(&self.dir.join(format!("{}-{ordinal}.pid", kind.suffix()))).expect("a running process")
    }
}

/// Creates ConfigMaps in the background, and remembers the acknowledged ones.
pub(super) struct Writer {
    api: Api<ConfigMap>,
    acknowledged: Arc<Mutex<BTreeSet<String>>>,
    _task: AbortOnDropHandle<()>,
}

impl Writer {
    pub(super) async fn start(client: Client) -> Writer {
        let api = Api::<ConfigMap>::namespaced(client, "default");
        let acknowledged = Arc::new(Mutex::new(BTreeSet::new()));
        let (config_maps, names) = (api.clone(), acknowledged.clone());
        let task = tokio::spawn(async move {
            let (params, mut object) = (PostParams::default(), ConfigMap::default());
            object.metadata.generate_name = Some("written-".to_owned());
            loop {
                if let Ok(Ok(created)) = timeout(Duration::from_secs(5), config_maps.create(&params, &object)).await {
                    names.lock().expect("no panic").insert(created.name_any());
                }
                sleep(Duration::from_millis(50)).await;
            }
        });
        let writer = Writer { api, acknowledged, _task: AbortOnDropHandle::new(task) };
        writer.assert_nothing_lost().await;
        writer
    }

    /// Waits for one more write, and checks that all acknowledged ones exist.
    pub(super) async fn assert_nothing_lost(&self) {
        let names = || self.acknowledged.lock().expect("no panic").clone();
        let before = names().len();
        let expected = eventually_within(PROGRAM_TIMEOUT, async || {
            Some(names()).filter(|it| it.len() > before).ok_or("no write succeeds")
        })
        .await;
        let found = eventually_within(PROGRAM_TIMEOUT, async || self.api.list(&ListParams::default()).await).await;
        let lost = &expected - &found.iter().map(ResourceExt::name_any).collect();
        assert!(lost.is_empty(), "lost {lost:?}");
    }
}
