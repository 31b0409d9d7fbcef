//! The connection to a remote cluster: its kubeconfig, a client and the last probe result.

use std::sync::{Arc, Mutex, MutexGuard};

use allotment_core::access::redact;
use allotment_core::providers::{ClusterInfo, ProbeResult, one_line, served_version};
use allotment_framework::error_chain;
use allotment_machinery::sync::IgnorePoison;
use http::Request;
use k8s_openapi::api::authorization::v1::{ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec};
use k8s_openapi::api::core::v1::{Namespace, Node, Secret};
use kube::api::{ListParams, PostParams};
use kube::{Api, Client, ResourceExt};
use tokio::time::{Instant, timeout};

use super::circuit_breaker::{CircuitBreaker, REQUEST_TIMEOUT, with_circuit_breaker};
use super::kubeconfig::UntrustedKubeconfig;
use super::secret_ref::SecretKeyRef;
use super::{Endpoint, ProbeOutcome};

/// Interval between checks for a new kubeconfig while the cluster is unhealthy.
const KUBECONFIG_POLL_INTERVAL: std::time::Duration = std::time::Duration::from_secs(1);

/// The connection to one cluster.
#[derive(Debug, Default)]
pub(crate) struct ClusterConnection {
    breaker: Arc<CircuitBreaker>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    result: ProbeResult,
    /// The probe result that was last reported.
    reported: ProbeResult,
    remote: Option<ClusterClient>,
    /// Consecutive failed probes.
    failures: u32,
    /// The time of the next probe.
    due: Option<Instant>,
}

impl std::fmt::Debug for State {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("State").field("result", &self.result).finish_non_exhaustive()
    }
}

/// The client and endpoint built from one kubeconfig.
#[derive(Clone)]
struct ClusterClient {
    /// The SHA-256 of the kubeconfig.
    hash: [u8; 32],
    endpoint: Endpoint,
    /// A client without the circuit breaker, for probes.
    client: Client,
}

impl ClusterConnection {
    /// Returns the last probe result.
    pub(crate) fn last_probe(&self) -> ProbeResult {
        self.lock().result.clone()
    }

    /// Returns whether the probe result has changed since the previous call.
    pub(crate) fn take_changed(&self) -> bool {
        let mut state = self.lock();
        let changed = state.reported != state.result;
        state.reported = state.result.clone();
        changed
    }

    /// Returns the last probe result, and a client and endpoint if there is a usable kubeconfig.
    ///
    /// All come from the same probe. Otherwise the client could point to a different cluster than the verified one.
    pub(crate) fn view(&self) -> (ProbeResult, Option<(Client, Endpoint)>) {
        let (result, remote) = {
            let state = self.lock();
            (state.result.clone(), state.remote.clone())
        };
        (result, remote.map(|remote| (with_circuit_breaker(remote.client, self.breaker.clone()), remote.endpoint)))
    }

    /// Reads the kubeconfig, and probes the cluster if a probe is due or the kubeconfig has changed.
    ///
    /// # Errors
    /// Fails if the platform's API server does not return the Secret.
    pub(crate) async fn probe(
        &self,
        secrets: &Api<Secret>,
        secret_ref: &SecretKeyRef,
    ) -> Result<ProbeOutcome, kube::Error> {
        let text = match secret_ref.read(secrets).await? {
            Ok(text) => text,
            Err(message) => return Ok(self.not_usable(message)),
        };
        let hash = allotment_pki::sha256(text.as_bytes());
        let (cached, due) = {
            let state = self.lock();
            (state.remote.clone().filter(|remote| remote.hash == hash), state.due)
        };
        let remote = match cached {
            Some(remote) => {
                if let Some(remaining) = due
                    .map(|due| due.saturating_duration_since(Instant::now()))
                    .filter(|remaining| !remaining.is_zero())
                {
                    return Ok(ProbeOutcome { changed: false, again: Some(remaining.min(KUBECONFIG_POLL_INTERVAL)) });
                }
                remote
            }
            None => match connect(&text, hash) {
                Ok(remote) => remote,
                Err(fault) => {
                    let SecretKeyRef { name, key } = secret_ref;
                    return Ok(self.not_usable(format!("Secret allot-planes/{name}, key {key:?}: {fault}")));
                }
            },
        };
        let result = probe_cluster(&remote.client, &remote.endpoint.server).await;
        Ok(self.record(result, Some(remote)))
    }

    /// Records that there is no usable kubeconfig.
    pub(crate) fn not_usable(&self, message: String) -> ProbeOutcome {
        self.record(ProbeResult::NotUsable { message }, None)
    }

    fn record(&self, result: ProbeResult, remote: Option<ClusterClient>) -> ProbeOutcome {
        match &result {
            ProbeResult::Seen(_) => self.breaker.reset(),
            other => self.breaker.trip(other.failure().map(|(_, message)| message).unwrap_or_default()),
        }
        let mut state = self.lock();
        state.failures = if matches!(result, ProbeResult::Seen(_)) { 0 } else { state.failures.saturating_add(1) };
        let wait = result.next_probe_delay(state.failures);
        state.due = Some(Instant::now() + wait);
        let changed = state.result != result;
        // While the cluster is unhealthy, check the kubeconfig more often than the cluster.
        let again = if matches!(result, ProbeResult::Seen(_)) { wait } else { wait.min(KUBECONFIG_POLL_INTERVAL) };
        state.result = result;
        state.remote = remote;
        ProbeOutcome { changed, again: Some(again) }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().ignore_poison()
    }
}

/// Builds a client from a kubeconfig. The error is a message for users.
fn connect(text: &str, hash: [u8; 32]) -> Result<ClusterClient, String> {
    let kubeconfig = UntrustedKubeconfig::read(text).map_err(|fault| fault.to_string())?;
    let client = kubeconfig.client().map_err(|fault| fault.to_string())?;
    let endpoint = Endpoint {
        server: kubeconfig.server,
        certificate_authority: kubeconfig.certificate_authority,
        tls_server_name: kubeconfig.tls_server_name,
    };
    Ok(ClusterClient { hash, endpoint, client })
}

/// Probes the cluster's health and the platform's permissions in it.
pub(crate) async fn probe_cluster(client: &Client, server: &str) -> ProbeResult {
    match timeout(REQUEST_TIMEOUT, run_checks(client)).await {
        Ok(result) => result.unwrap_or_else(|error| failed_probe(server, &error)),
        Err(_) => {
            let limit = REQUEST_TIMEOUT.as_secs();
            ProbeResult::Unreachable { message: format!("{server} did not respond within {limit} s") }
        }
    }
}

async fn run_checks(client: &Client) -> Result<ProbeResult, kube::Error> {
    let git_version = client.apiserver_version().await?.git_version;
    let Some(version) = served_version(&git_version) else {
        let reported = one_line(&git_version, MAX_QUOTED_BYTES);
        let message = format!("the cluster reports {reported:?}, which is not a Kubernetes version");
        return Ok(ProbeResult::NotUsable { message });
    };
    let namespaces = Api::<Namespace>::all(client.clone());
    let nodes = Api::<Node>::all(client.clone());
    let first_only = ListParams::default().limit(1);
    let checks = futures::future::try_join4(
        is_ready(client),
        namespaces.get("kube-system"),
        nodes.list_metadata(&first_only),
        is_cluster_admin(client),
    );
    let (ready, system, nodes, is_admin) = checks.await?;
    if let Err(message) = ready {
        return Ok(ProbeResult::Unreachable { message });
    }
    if !is_admin {
        let message =
            "the kubeconfig's identity lacks full permissions in the cluster (verb * on * in all groups); bind it to \
         ClusterRole cluster-admin"
                .to_owned();
        return Ok(ProbeResult::Refused { message });
    }
    let identity = system.uid().unwrap_or_default();
    Ok(ProbeResult::Seen(ClusterInfo { version, identity, has_nodes: !nodes.items.is_empty() }))
}

/// Checks `/readyz`. A server without that endpoint counts as ready.
async fn is_ready(client: &Client) -> Result<Result<(), String>, kube::Error> {
    let request = Request::get("/readyz").body(Vec::new()).map_err(kube::Error::HttpError)?;
    match client.request_text(request).await {
        Ok(_) => Ok(Ok(())),
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(Ok(())),
        Err(kube::Error::Api(status)) if status.code >= 500 => {
            Ok(Err(format!("the cluster is not ready: /readyz returned {}", status.code)))
        }
        Err(error) => Err(error),
    }
}

async fn is_cluster_admin(client: &Client) -> Result<bool, kube::Error> {
    let all = || Some("*".to_owned());
    let attributes = ResourceAttributes {
        group: all(),
        resource: all(),
        verb: all(),
        version: all(),
        ..ResourceAttributes::default()
    };
    let spec =
        SelfSubjectAccessReviewSpec { resource_attributes: Some(attributes), ..SelfSubjectAccessReviewSpec::default() };
    let review = SelfSubjectAccessReview { spec, ..SelfSubjectAccessReview::default() };
    let response = Api::<SelfSubjectAccessReview>::all(client.clone()).create(&PostParams::default(), &review).await?;
    Ok(response.status.is_some_and(|status| status.allowed))
}

/// Maximum length of untrusted text in a message.
const MAX_QUOTED_BYTES: usize = 200;

/// Converts a failed request into a probe result. Many users can read it, so it omits the server's message.
fn failed_probe(server: &str, error: &kube::Error) -> ProbeResult {
    match error {
        kube::Error::Api(status) if status.code == 401 => ProbeResult::Refused {
            message: format!("{server} rejected the kubeconfig's credential (401); replace it with a valid one"),
        },
        kube::Error::Api(status) if status.code == 403 => ProbeResult::Refused {
            message: format!(
                "{server} denied access to the kubeconfig's identity (403); bind it to ClusterRole cluster-admin"
            ),
        },
        kube::Error::Api(status) => ProbeResult::Unreachable {
            message: format!("{server} returned {}", redact::status_summary(status.code, &status.reason)),
        },
        kube::Error::SerdeError(_) => {
            ProbeResult::Unreachable { message: format!("{server} did not return a Kubernetes API response") }
        }
        error => {
            let root_cause = one_line(&root_cause(error), MAX_QUOTED_BYTES);
            ProbeResult::Unreachable { message: format!("{server} is unreachable: {root_cause}") }
        }
    }
}

/// Returns the innermost cause, which is the most specific.
fn root_cause(error: &kube::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    error_chain(cause)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn probe_result_omits_server_messages() {
        let api = |code: u16, reason: &str| {
            let status = json!({"code": code, "reason": reason, "message": "Bearer abc", "status": "Failure"});
            kube::Error::Api(Box::new(serde_json::from_value(status).expect("a status")))
        };
        let decode_error = serde_json::from_str::<bool>("\"Bearer abc\"").expect_err("a string is not a bool");
        for (error, expected) in [
            (api(401, "Unauthorized"), "s rejected the kubeconfig's credential (401)"),
            (api(403, "Bearer abc"), "identity (403); bind it"),
            (api(500, "Bearer abc"), "s returned 500"),
            (api(503, "ServiceUnavailable"), "s returned 503 ServiceUnavailable"),
            (kube::Error::SerdeError(decode_error), "s did not return a Kubernetes API response"),
        ] {
            let result = failed_probe("s", &error);
            let (_, message) = result.failure().expect("the probe failed");
            assert!(message.contains(expected) && !message.contains("abc"), "{message}");
        }
    }
}
