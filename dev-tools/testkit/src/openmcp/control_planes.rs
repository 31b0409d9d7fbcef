//! The ControlPlane controller of openmcp-operator.

use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_testutil::polling::{TIMEOUT, eventually};
use anyhow::{Context as _, Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::names::{CONTROLLER_NAME, ControlPlane, MANAGED_BY_LABEL, SYSTEM_NAMESPACE};
use super::resource::Resource;
use super::routing::route_access;
use super::scheduler::{USER_FINALIZER_PREFIX, release, schedule};

const API_VERSION: &str = "core.open-control-plane.io/v2alpha1";
const FINALIZER: &str = "core.openmcp.cloud/mcp";
const TOKEN_LABEL: &str = "core.openmcp.cloud/token-provider";
/// The real controller starts with five seconds, which would hide the provider's time.
const REQUEUE_INTERVAL: Duration = Duration::from_millis(10);

/// A function that turns the text of a kubeconfig into a client.
pub type Connect = dyn Fn(String) -> BoxFuture<'static, Result<Client>> + Send + Sync;

/// Connects to the server that a kubeconfig names.
pub fn connect_over_network(kubeconfig: String) -> BoxFuture<'static, Result<Client>> {
    async move {
        let kubeconfig = Kubeconfig::from_yaml(&kubeconfig)?;
        let config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?;
        Ok(Client::try_from(config)?)
    }
    .boxed()
}

/// One run of the controller. To restart it, start another.
pub struct Controller {
    platform: Client,
    /// The client with the token that was current at the start.
    onboarding: Client,
}

impl Controller {
    /// Does what `openmcp-operator mcp init` does: requests the onboarding cluster, and installs the CRD there.
    pub async fn init(platform: &Client, connect: &Connect) -> Result<()> {
        let policies = ["validatingadmissionpolicies", "validatingadmissionpolicybindings"];
        let rules = json!([
            {"apiGroups": ["apiextensions.k8s.io"], "resources": ["customresourcedefinitions"], "verbs": ["*"]},
            {"apiGroups": ["admissionregistration.k8s.io"], "resources": policies, "verbs": ["*"]},
        ]);
        let onboarding = connect(request_onboarding(platform, "onboarding-init", rules).await?).await?;
        let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
        let version = json!({
            "name": "v2alpha1", "served": true, "storage": true, "subresources": {"status": {}}, "schema": schema,
        });
        let crd = json!({
            "metadata": {"name": "controlplanes.core.open-control-plane.io"},
            "spec": {
                "group": "core.open-control-plane.io", "scope": "Namespaced", "versions": [version],
                "names": {"kind": "ControlPlane", "plural": "controlplanes"},
            },
        });
        Resource::new(&onboarding, "apiextensions.k8s.io/v1", "CustomResourceDefinition", "").ensure(crd).await?;
        Resource::new(&onboarding, "admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy", "").list().await?;
        Ok(())
    }

    /// Starts as `openmcp-operator mcp run` does: reads its kubeconfig, and reconciles every ControlPlane once.
    pub async fn start(platform: &Client, connect: &Connect) -> Result<Controller> {
        let rules = json!([{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]);
        let onboarding = connect(request_onboarding(platform, "onboarding", rules).await?).await?;
        let controller = Controller { platform: platform.clone(), onboarding };
        // The new CRD may not be served yet.
        eventually(async || controller.control_planes("").list().await).await;
        controller.reconcile_all().await?;
        Ok(controller)
    }

    /// Returns the ControlPlanes in a namespace of the onboarding cluster.
    pub fn control_planes(&self, namespace: &str) -> Resource {
        Resource::new(&self.onboarding, API_VERSION, "ControlPlane", namespace)
    }

    /// Creates a ControlPlane with these `spec.iam.tokens`, and its namespace, as a user would. It does not reconcile.
    pub async fn create(&self, key: &ControlPlane, tokens: Value) -> Result<()> {
        let namespaces = Resource::new(&self.onboarding, "v1", "Namespace", "");
        namespaces.ensure(json!({"metadata": {"name": key.namespace}})).await?;
        let object = json!({"metadata": {"name": key.name}, "spec": {"iam": {"tokens": tokens}}});
        self.control_planes(&key.namespace).create(object).await?;
        Ok(())
    }

    /// Returns the copy of a token's kubeconfig, which is all that the owner of a ControlPlane can read.
    pub async fn kubeconfig(&self, key: &ControlPlane, token: &str) -> Result<String> {
        let secrets = Resource::new(&self.onboarding, "v1", "Secret", &key.namespace);
        kubeconfig_in(&secrets.get(&key.secret_name(token)).await?)
    }

    /// Reconciles every ControlPlane once, as `reconcileMCPEveryXDays` does.
    pub async fn reconcile_all(&self) -> Result<()> {
        for object in self.control_planes("").list().await? {
            self.reconcile(&ControlPlane::new(object.text("metadata.namespace"), object.text("metadata.name"))).await?;
        }
        Ok(())
    }

    /// Reconciles ControlPlanes with one worker, until each is ready or deleted.
    pub async fn settle(&self, keys: &[ControlPlane]) -> Result<()> {
        let mut queue = Vec::from_iter(keys);
        let mut last_progress = Instant::now();
        loop {
            // One round over many ControlPlanes can outlast the timeout, so only a whole round can be too late.
            let is_last_chance = last_progress.elapsed() >= TIMEOUT;
            let count = queue.len();
            let mut requeued = Vec::new();
            let mut report = String::new();
            for key in queue {
                if let Some(obstacle) = self.reconcile(key).await? {
                    report = format!("ControlPlane {key} is stuck: {obstacle}");
                    requeued.push(key);
                }
            }
            if requeued.is_empty() {
                return Ok(());
            }
            if requeued.len() < count {
                last_progress = Instant::now();
            } else if is_last_chance {
                bail!(report);
            }
            queue = requeued;
            sleep(REQUEUE_INTERVAL).await;
        }
    }

    /// Reconciles a ControlPlane once. Returns what its conditions would report, unless it is ready or deleted.
    pub async fn reconcile(&self, key: &ControlPlane) -> Result<Option<String>> {
        let control_planes = self.control_planes(&key.namespace);
        let Some(object) = control_planes.find(&key.name).await? else { return Ok(None) };
        if object.has("metadata.deletionTimestamp") {
            return self.reconcile_deletion(key, &object).await;
        }
        control_planes.add_finalizers(&object, &[FINALIZER, &request_finalizer(key)]).await?;
        let namespace = key.platform_namespace();
        self.namespaces().ensure(json!({"metadata": {"name": namespace, "labels": key.labels()}})).await?;
        let requests = Resource::openmcp(&self.platform, "ClusterRequest", &namespace);
        let spec = json!({"purpose": "mcp", "waitForClusterDeletion": true});
        requests.ensure(json!({"metadata": {"name": key.name, "labels": key.labels()}, "spec": spec})).await?;
        let cluster = schedule(&self.platform, &requests.get(&key.name).await?).await?;

        // A ControlPlane inherits every condition of its Cluster, but ignores the Cluster's phase.
        let mut obstacles = Vec::new();
        for condition in cluster.list("status.conditions") {
            if condition.text("status") != "True" {
                obstacles.push(format!("{}: {}", condition.text("reason"), condition.text("message")));
            }
        }
        let tokens = object.list("spec.iam.tokens");
        for token in tokens {
            if !self.ensure_token(key, &object, token).await? {
                obstacles.push(format!("the token {} is not ready", token.text("name")));
            }
        }
        if !self.remove_other_tokens(key, tokens).await? {
            obstacles.push("a former token is not deleted yet".to_owned());
        }
        let phase = if obstacles.is_empty() { "Ready" } else { "Progressing" };
        control_planes.patch_status(&key.name, json!({"phase": phase})).await?;
        Ok((!obstacles.is_empty()).then(|| obstacles.join("; ")))
    }

    /// Requests a token, and copies its Secret to the onboarding cluster. Returns whether it is granted.
    async fn ensure_token(&self, key: &ControlPlane, owner: &Value, token: &Value) -> Result<bool> {
        let namespace = key.platform_namespace();
        let name = key.access_name(token.text("name"));
        let mut labels = key.labels();
        labels[TOKEN_LABEL] = token["name"].clone();
        let spec = json!({
            "requestRef": {"name": key.name, "namespace": namespace},
            "token": {"permissions": token["permissions"], "roleRefs": token["roleRefs"]},
        });
        let requests = Resource::openmcp(&self.platform, "AccessRequest", &namespace);
        if requests.ensure(json!({"metadata": {"name": name, "labels": labels}, "spec": spec})).await? {
            route_access(&self.platform, &namespace, &name).await?;
        }
        let access = requests.get(&name).await?;
        if access.text("status.phase") != "Granted" || !access.has("status.secretRef") {
            return Ok(false);
        }

        let secret = secret_of(&self.platform, &access).await?;
        let owner = json!({
            "apiVersion": API_VERSION, "kind": "ControlPlane", "name": key.name, "uid": owner.text("metadata.uid"),
            "controller": true, "blockOwnerDeletion": true,
        });
        let name = key.secret_name(token.text("name"));
        let metadata = json!({"name": name, "labels": labels, "ownerReferences": [owner]});
        let copies = Resource::new(&self.onboarding, "v1", "Secret", &key.namespace);
        copies.ensure(json!({"metadata": metadata, "data": secret["data"]})).await?;
        Ok(true)
    }

    /// Deletes the AccessRequests and copies of all tokens except `kept`. Returns whether none was left.
    async fn remove_other_tokens(&self, key: &ControlPlane, kept: &[Value]) -> Result<bool> {
        let namespace = key.platform_namespace();
        let requests = Resource::openmcp(&self.platform, "AccessRequest", &namespace);
        let mut is_done = true;
        for access in requests.list().await? {
            let Some(token) = access.entry("metadata.labels", TOKEN_LABEL) else { continue };
            if kept.iter().any(|kept| kept.text("name") == token) {
                continue;
            }
            is_done = false;
            if access.has("metadata.deletionTimestamp") {
                continue;
            }
            requests.delete(access.text("metadata.name")).await?;
            // A deletion raises the generation, so the terminating request becomes `Pending`.
            route_access(&self.platform, &namespace, access.text("metadata.name")).await?;
            Resource::new(&self.onboarding, "v1", "Secret", &key.namespace).delete(&key.secret_name(token)).await?;
        }
        Ok(is_done)
    }

    async fn reconcile_deletion(&self, key: &ControlPlane, object: &Value) -> Result<Option<String>> {
        if !self.remove_other_tokens(key, &[]).await? {
            return Ok(Some("its AccessRequests are not deleted yet".to_owned()));
        }
        let control_planes = self.control_planes(&key.namespace);
        let namespace = key.platform_namespace();
        let requests = Resource::openmcp(&self.platform, "ClusterRequest", &namespace);
        if let Some(request) = requests.find(&key.name).await? {
            requests.delete(&key.name).await?;
            release(&self.platform, &request).await?;
        }
        control_planes.remove_finalizer(object, &request_finalizer(key)).await?;

        // The Cluster can still be terminating, so the provider must finish in a terminating namespace.
        if let Some(existing) = self.namespaces().find(&namespace).await? {
            if !existing.has("metadata.deletionTimestamp") {
                self.namespaces().delete(&namespace).await?;
            }
            return Ok(Some(format!("namespace {namespace} is not deleted yet")));
        }
        control_planes.remove_finalizer(&control_planes.get(&key.name).await?, FINALIZER).await?;
        Ok(None)
    }

    fn namespaces(&self) -> Resource {
        Resource::new(&self.platform, "v1", "Namespace", "")
    }
}

/// Requests the onboarding cluster and access to it, as OpenMCP's library does for any controller. Returns the current
/// kubeconfig.
async fn request_onboarding(platform: &Client, suffix: &str, rules: Value) -> Result<String> {
    let name = format!("managedcontrolplane--{suffix}");
    let metadata = json!({"name": name, "labels": {MANAGED_BY_LABEL: CONTROLLER_NAME}});
    let requests = Resource::openmcp(platform, "ClusterRequest", SYSTEM_NAMESPACE);
    requests.ensure(json!({"metadata": metadata, "spec": {"purpose": "onboarding"}})).await?;
    schedule(platform, &requests.get(&name).await?).await?;

    let requests = Resource::openmcp(platform, "AccessRequest", SYSTEM_NAMESPACE);
    let reference = json!({"name": name, "namespace": SYSTEM_NAMESPACE});
    let spec = json!({"requestRef": reference, "token": {"permissions": [{"rules": rules}]}});
    if requests.ensure(json!({"metadata": metadata, "spec": spec})).await? {
        route_access(platform, SYSTEM_NAMESPACE, &name).await?;
    }
    let access = eventually(async || {
        let access = requests.get(&name).await?;
        // Even a denial that would pass ends the wait, and the program with it.
        ensure!(["Granted", "Denied"].contains(&access.text("status.phase")), "{name}: {}", access["status"]);
        anyhow::Ok(access)
    })
    .await;
    kubeconfig_in(&secret_of(platform, &access).await?)
}

async fn secret_of(platform: &Client, access: &Value) -> Result<Value> {
    ensure!(access.has("status.secretRef"), "the AccessRequest has no Secret: {}", access["status"]);
    let secrets = Resource::new(platform, "v1", "Secret", access.text("metadata.namespace"));
    secrets.get(access.text("status.secretRef.name")).await
}

fn kubeconfig_in(secret: &Value) -> Result<String> {
    let encoded = secret.entry("data", "kubeconfig").context("the Secret has no kubeconfig")?;
    Ok(String::from_utf8(STANDARD.decode(encoded)?)?)
}

fn request_finalizer(key: &ControlPlane) -> String {
    format!("{USER_FINALIZER_PREFIX}{}", key.name)
}
