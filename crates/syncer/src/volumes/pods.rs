//! Starts and stops transfer Pods.

use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_volumes::{Failure, TRANSFER_LABEL, TransferPod};
use allotment_workloads::{Kind, Object, is_finished};
use http::Method;
use tokio::time::Instant;
use tracing::debug;

use super::Transfers;
use super::site::Site;
use crate::api::{Api, code, rejection};
use crate::connections::{Connection, within_timeout};
use crate::pull_secrets;
use crate::translate::namespace::SERVICE_ACCOUNT;
use crate::translate::pod::resources::HostRules;
use crate::translate::pod::{drains, own_pod};
use crate::translate::{list_of, scheduling};
use crate::views::{Metadata, Pod};

/// The NetworkPolicy that isolates transfer Pods. The copy of a tenant's policy has no dot in its name.
const POLICY: &str = "transfer.deny";
const STOP_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// The state of a transfer Pod.
pub(super) enum PodState {
    Running,
    /// It has just been created or deleted.
    Changing,
    /// It exists, and does not run yet.
    Starting(Object),
    /// The host has refused or ended it, for this cause.
    Rejected(String),
}

impl Site {
    /// Creates a Pod unless it exists, and replaces one that has ended.
    pub(super) async fn ensure_pod(&self, desired: &TransferPod) -> Result<PodState, Failure> {
        let Some(pod) = self.pod(&desired.name).await? else {
            return match within_timeout(self.create_pod(desired)).await {
                Ok(()) => Ok(PodState::Changing),
                // Another reader was faster, or the host has updated its quota.
                Err(error) if code(&error) == Some(409) => Ok(PodState::Changing),
                Err(error) => match rejection(&error) {
                    Some(message) => Ok(PodState::Rejected(message.to_owned())),
                    None => Err(self.failure(&error)),
                },
            };
        };
        if pod.is_terminating() {
            return Ok(PodState::Changing);
        }
        let containers = pod.list("status.containerStatuses");
        if is_finished(&pod) || containers.iter().any(|container| container.has("state.terminated")) {
            self.request(self.api().delete(Kind::Pod, &pod, None)).await?;
            return Ok(match Pod(&pod).phase() {
                "Failed" => PodState::Rejected(format!("it has failed. {}", pod.text("status.message"))),
                _ => PodState::Changing,
            });
        }
        if Pod(&pod).phase() == "Running" && !containers.iter().any(|container| container.has("state.waiting")) {
            return Ok(PodState::Running);
        }
        Ok(PodState::Starting(pod))
    }

    /// Starts the deletion of a Pod. If that fails, the Pod ends by itself.
    pub(super) async fn stop_pod(&self, pod: &TransferPod) {
        let path = Kind::Pod.path(&self.place.namespace, &pod.name);
        match within_timeout(self.api().send(Method::DELETE, &path, None)).await {
            Err(error) if code(&error) != Some(404) => debug!(pod = pod.name, %error, "did not delete a transfer Pod"),
            _ => {}
        }
    }

    /// Starts the deletion of the Pods that write to one of these claims. Returns whether there are any.
    pub(super) async fn stop_writers(&self, claims: &[String]) -> Result<bool, Failure> {
        let mut pods = self.request(list_pods(self.api(), &self.place.namespace, &self.mark)).await?;
        pods.retain(|pod| {
            let mounts_claim = Pod(pod).volumes().any(|volume| claims.iter().any(|it| it == volume.claim_name()));
            mounts_claim && pod.name().starts_with(TransferPod::WRITER_PREFIX)
        });
        for pod in pods.iter().filter(|pod| !pod.is_terminating()) {
            self.request(self.api().delete(Kind::Pod, pod, None)).await?;
        }
        Ok(!pods.is_empty())
    }

    /// Returns once no command of an earlier attempt can write to one of these claims.
    pub(super) async fn remove_writers(&self, claims: &[String]) -> Result<(), Failure> {
        let started = Instant::now();
        while self.stop_writers(claims).await? {
            if started.elapsed() >= STOP_TIMEOUT {
                let host = &self.place.host;
                return Err(Failure::permanent(format!("a node of host {host} does not stop an earlier transfer Pod")));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn pod(&self, name: &str) -> Result<Option<Object>, Failure> {
        self.request(self.api().get(Kind::Pod, &self.place.namespace, name)).await
    }

    async fn create_pod(&self, desired: &TransferPod) -> kube::Result<()> {
        let api = self.api();
        let name = self.place.namespace.as_str();
        let settings = self.settings();
        self.ensure_isolation().await?;
        let namespace = api.send(Method::GET, &Kind::Namespace.path("", name), None).await?;
        let ranges = api.list(Kind::LimitRange, name).await?;
        let quotas = api.list(Kind::ResourceQuota, name).await?;
        // Only root can keep the owners of files, so the namespace's range of users does not apply.
        let rules = HostRules::new(None, &ranges, &quotas);
        let mut pod = own_pod(desired.render(&self.mark, &settings.transfer_image), settings, &namespace, &rules);
        drains::forbid_eviction(&mut pod);

        let secrets = self.pull_secrets(&desired.name).await?;
        let spec = pod.field_mut("spec");
        spec.set("imagePullSecrets", list_of(secrets.iter().map(|it| json!({"name": (Metadata(it).name())}))));
        spec.set("serviceAccountName", SERVICE_ACCOUNT);
        spec.set("tolerations", list_of(settings.tolerations.iter().cloned()));
        scheduling::place(spec, settings);
        let pod = api.create(Kind::Pod, pod).await?;
        // The host deletes the Secrets with their Pod. The kubelet repeats a pull that has come too early.
        for mut secret in secrets {
            let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": (pod.name()), "uid": (pod.uid())});
            secret.set("metadata.ownerReferences", vec![owner]);
            if let Some(earlier) = api.get(Kind::Secret, name, Metadata(&secret).name()).await? {
                api.delete(Kind::Secret, &earlier, None).await?;
            }
            api.create(Kind::Secret, secret).await?;
        }
        Ok(())
    }

    /// Returns a Pod's own copies of the host's pull Secrets. The syncer deletes those that no tenant's Pod uses.
    async fn pull_secrets(&self, pod: &str) -> kube::Result<Vec<Value>> {
        let mut secrets = Vec::new();
        for (index, source) in pull_secrets::sources(self.settings()).iter().enumerate() {
            let Some(secret) = pull_secrets::read(&self.platform, self.settings(), source).await? else { continue };
            secrets.push(json!({
                "metadata": {"name": (format!("{pod}.pull-{index}")), "namespace": (self.place.namespace.as_str())},
                "type": (secret.text("type")),
                "data": (secret.field("data").clone()),
            }));
        }
        Ok(secrets)
    }

    async fn ensure_isolation(&self) -> kube::Result<()> {
        let namespace = self.place.namespace.as_str();
        if self.api().get(Kind::NetworkPolicy, namespace, POLICY).await?.is_some() {
            return Ok(());
        }
        let selector = json!({"matchExpressions": [{"key": TRANSFER_LABEL, "operator": "Exists"}]});
        let policy = json!({
            "metadata": {"name": POLICY, "namespace": namespace},
            "spec": {"podSelector": selector, "policyTypes": ["Ingress", "Egress"]},
        });
        self.api().create(Kind::NetworkPolicy, policy).await.map(drop)
    }
}

/// Deletes the transfer Pods of a host that have ended by themselves, because they keep their claims from being deleted.
/// Also deletes the namespace of a trial that was interrupted.
pub(crate) async fn sweep_pods(transfers: &Transfers, connection: &Connection) {
    let api = &connection.api;
    let mark = &transfers.volumes.replica.platform;
    loop {
        tokio::time::sleep(SWEEP_INTERVAL).await;
        let sweep = async {
            for pod in list_pods(api, "", mark).await? {
                if is_finished(&pod) && !pod.is_terminating() {
                    api.delete(Kind::Pod, &pod, None).await?;
                }
            }
            transfers.trials.sweep(connection).await
        };
        if let Err(error) = within_timeout(sweep).await {
            debug!(%error, "did not delete the transfer Pods that have ended");
        }
    }
}

async fn list_pods(api: &Api, namespace: &str, mark: &str) -> kube::Result<Vec<Object>> {
    let path = format!("{}?labelSelector={TRANSFER_LABEL}%3D{mark}", Kind::Pod.path(namespace, ""));
    let list = api.send(Method::GET, &path, None).await?;
    Ok(list.list("items").iter().cloned().map(Object::new).collect())
}
