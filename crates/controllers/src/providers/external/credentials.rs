//! The admin credential exchange with external providers.
//!
//! The platform requests a credential by annotating the provider's exchange Secret, and the provider responds in the
//! Secret's data. Credentials are cached in memory until they expire. `allotment_core::providers` decides when to ask.
//!
//! # Guarantees
//! - Every response is removed from the Secret with its request as soon as it is seen. One write removes all of them,
//!   so they do not stay longer under load.
//! - Unsolicited entries are removed too, but cause at most one write per second and provider.
//! - A credential that the cluster rejects with 401 is requested again.
//! - At most 64 requests are open per provider, and one per Cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_api::names::{ADMIN_CREDENTIALS, ADMIN_PREFIX, PLANES_NAMESPACE, admin_credentials_secret};
use allotment_core::providers::{CREDENTIAL_TIMEOUT, CredentialState, CredentialStep, decide_credentials};
use allotment_framework::{Env, Queue, Synced, catch_panic_sync, error_chain, is_conflict, is_not_found, run_watch};
use allotment_machinery::sync::IgnorePoison;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Patch, PatchParams};
use kube::runtime::watcher::Event;
use kube::{Api, Client, ResourceExt};
use serde_json::{Map, Value, json};
use tokio::sync::Notify;
use tracing::{debug, warn};

use crate::providers::circuit_breaker::with_circuit_breaker;
use crate::providers::kubeconfig::UntrustedKubeconfig;
use crate::providers::{AdminAccess, Endpoint, KubeconfigFault, ProviderError};

const MANAGER: &str = "allot-providers";
const NO_RESPONSE: &str = "did not respond within 30 s; the request will be retried";
/// Delay before clearing the Secret again after a conflict. Conflicts are normal under load, so they do not back off.
const CONFLICT_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// Delay before removing entries that no request waits for. A provider can add them at any rate.
const UNSOLICITED_CLEAR_INTERVAL: Duration = Duration::from_secs(1);
/// How long an unanswered request is remembered.
const FAILURE_TTL: SignedDuration = SignedDuration::from_secs(600);

/// The credential requests and cached credentials of all external providers.
pub(super) struct CredentialExchange {
    client: Client,
    env: Env,
    /// Entries by ClusterProvider and Cluster UID.
    entries: Mutex<BTreeMap<String, BTreeMap<String, Entry>>>,
    changed: Notify,
    /// Cluster UIDs whose request and response must be removed from the Secret, by ClusterProvider.
    to_clear: Mutex<BTreeMap<String, BTreeSet<String>>>,
    /// ClusterProviders whose Secret needs clearing.
    clearing: Queue<String>,
}

/// The credential state of one Cluster.
#[derive(Default)]
struct Entry {
    state: CredentialState,
    /// The expiration time that the open request asks for.
    until: Option<Timestamp>,
    credential: Option<Credential>,
    /// The reason why the last response was unusable.
    fault: Option<String>,
}

struct Credential {
    /// A client with a timeout and circuit breaker, because the provider chooses the address.
    client: Client,
    endpoint: Endpoint,
    /// Set when the cluster rejects the credential.
    rejected: Arc<AtomicBool>,
}

impl Entry {
    /// Returns whether the entry is still worth keeping.
    fn is_live(&self, now: Timestamp) -> bool {
        match self.state {
            CredentialState::Nothing => false,
            CredentialState::Asked { at, .. } => now < at.saturating_add(CREDENTIAL_TIMEOUT).unwrap_or(Timestamp::MAX),
            CredentialState::Answered { until } => now < until,
            CredentialState::Silent { since, .. } => now < since.saturating_add(FAILURE_TTL).unwrap_or(Timestamp::MAX),
        }
    }

    fn state(&self) -> CredentialState {
        match (&self.credential, self.state) {
            (Some(credential), CredentialState::Answered { .. }) if credential.rejected.load(Ordering::Relaxed) => {
                CredentialState::Nothing
            }
            (None, CredentialState::Answered { .. }) => CredentialState::Nothing,
            (_, state) => state,
        }
    }
}

impl CredentialExchange {
    pub(super) fn new(client: Client, env: Env) -> Self {
        CredentialExchange {
            client,
            env,
            entries: Mutex::default(),
            changed: Notify::new(),
            to_clear: Mutex::default(),
            clearing: Queue::default(),
        }
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<String, BTreeMap<String, Entry>>> {
        self.entries.lock().ignore_poison()
    }

    fn secrets(&self) -> Api<Secret> {
        Api::namespaced(self.client.clone(), PLANES_NAMESPACE)
    }

    fn to_clear(&self) -> MutexGuard<'_, BTreeMap<String, BTreeSet<String>>> {
        self.to_clear.lock().ignore_poison()
    }

    /// Schedules the removal of a Cluster's request and response from the Secret.
    fn schedule_clear(&self, provider: &str, uid: &str) {
        self.to_clear().entry(provider.to_owned()).or_default().insert(uid.to_owned());
        self.clearing.add(provider.to_owned());
    }

    /// Works like [`Self::schedule_clear`], with a delay that combines the removals into one write.
    fn schedule_delayed_clear(&self, provider: &str, uid: &str) {
        self.to_clear().entry(provider.to_owned()).or_default().insert(uid.to_owned());
        self.clearing.add_after(provider.to_owned(), UNSOLICITED_CLEAR_INTERVAL);
    }

    /// Drops all state of a removed ClusterProvider.
    pub(super) fn forget(&self, provider: &str) {
        self.entries().remove(provider);
        self.to_clear().remove(provider);
    }

    /// Returns admin access to a Cluster, waiting for the provider if needed. If the caller cancels, the request stays
    /// open and a later call gets its response.
    pub(super) async fn admin_access(
        &self,
        provider: &str,
        uid: &str,
        alive: bool,
    ) -> Result<AdminAccess, ProviderError> {
        let unanswered =
            |what: &str| ProviderError::Unanswered { provider: provider.to_owned(), what: what.to_owned() };
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            match self.step(provider, uid, alive) {
                (CredentialStep::Use, Some(access)) => return Ok(access),
                (CredentialStep::Use, None) => {
                    return Err(unanswered("returned a credential that is no longer available"));
                }
                (CredentialStep::Ask { until, .. }, _) => {
                    let request = json!({ (format!("{ADMIN_PREFIX}{uid}")): until.to_string() });
                    if let Err(error) = self.patch(provider, &json!({ "metadata": { "annotations": request } })).await {
                        self.entries().entry(provider.to_owned()).or_default().remove(uid);
                        return Err(error.into());
                    }
                }
                (CredentialStep::Wait(wait), _) => {
                    tokio::select! {
                        biased;
                        () = changed => {}
                        () = tokio::time::sleep(wait) => {}
                    }
                }
                (CredentialStep::GiveUp { .. }, _) => {
                    self.schedule_clear(provider, uid);
                    return Err(unanswered(NO_RESPONSE));
                }
                (CredentialStep::Later(_), _) => return Err(unanswered(&self.failure_message(provider, uid))),
                (CredentialStep::Full, _) => return Err(unanswered("has too many open credential requests")),
                (CredentialStep::Dead, _) => {
                    return Err(unanswered("has no heartbeat, so no credential was requested"));
                }
            }
        }
    }

    /// Describes why the last request failed.
    fn failure_message(&self, provider: &str, uid: &str) -> String {
        let entries = self.entries();
        let fault = entries.get(provider).and_then(|clusters| clusters.get(uid)?.fault.clone());
        let message = fault
            .map(|fault| format!("returned a credential that cannot be used: {fault}; the request will be retried"));
        message.unwrap_or_else(|| NO_RESPONSE.to_owned())
    }

    /// Decides and records the next step. Also returns the credential if the step is to use it.
    fn step(&self, provider: &str, uid: &str, alive: bool) -> (CredentialStep, Option<AdminAccess>) {
        let now = self.env.now();
        let mut entries = self.entries();
        let clusters = entries.entry(provider.to_owned()).or_default();
        clusters.retain(|other, entry| {
            let keep = other == uid || entry.is_live(now);
            if !keep && matches!(entry.state, CredentialState::Asked { .. }) {
                // The request was abandoned. Remove it to free its slot.
                self.schedule_clear(provider, other);
            }
            keep
        });
        let open = clusters.values().filter(|entry| matches!(entry.state, CredentialState::Asked { .. })).count();
        let entry = clusters.entry(uid.to_owned()).or_default();
        let step = decide_credentials(entry.state(), open, alive, now);
        match step {
            CredentialStep::Use => {
                let access = entry
                    .credential
                    .as_ref()
                    .map(|credential| AdminAccess::foreign(credential.client.clone(), credential.endpoint.clone()));
                return (step, access);
            }
            CredentialStep::Ask { until, failures } => {
                *entry = Entry {
                    state: CredentialState::Asked { at: now, failures },
                    until: Some(until),
                    credential: None,
                    fault: None,
                };
            }
            CredentialStep::GiveUp { failures } => {
                entry.state = CredentialState::Silent { since: now, failures };
                entry.until = None;
            }
            CredentialStep::Wait(_) | CredentialStep::Later(_) | CredentialStep::Full | CredentialStep::Dead => {}
        }
        (step, None)
    }

    /// Watches and clears the exchange Secrets until the future is dropped.
    pub(super) async fn run(self: Arc<Self>) {
        let exchange = self.clone();
        let api = self.secrets();
        let watch = run_watch(api, ADMIN_CREDENTIALS, Synced::default(), move |event| match event {
            Event::Apply(secret) | Event::InitApply(secret) => exchange.process(&secret),
            Event::Delete(_) | Event::Init | Event::InitDone => {}
        });
        let clear_loop = async {
            loop {
                let provider = self.clearing.take().await;
                match self.clear(&provider).await {
                    Err(error) if is_conflict(&error) => {
                        self.clearing.add_after(provider.clone(), CONFLICT_RETRY_INTERVAL)
                    }
                    Err(error) => {
                        debug!(provider, error = %error_chain(&error), "failed to clear the credential exchange Secret, retrying");
                        self.clearing.retry(provider.clone());
                    }
                    Ok(()) => self.clearing.succeeded(&provider),
                }
                self.clearing.done(&provider);
            }
        };
        futures::future::join(watch, clear_loop).await;
    }

    /// Caches the responses in `secret` and schedules their removal.
    fn process(&self, secret: &Secret) {
        let name = secret.name_any();
        let Some(provider) = name.strip_prefix("access-").filter(|provider| admin_credentials_secret(provider) == name)
        else {
            return;
        };
        let now = self.env.now();
        let mut entries = self.entries();
        let clusters = entries.entry(provider.to_owned()).or_default();
        for (uid, response) in secret.data.iter().flatten() {
            match clusters.get(uid).map(|entry| entry.state) {
                Some(CredentialState::Asked { .. }) => self.schedule_clear(provider, uid),
                _ => self.schedule_delayed_clear(provider, uid),
            }
            let Some(entry) = clusters.get_mut(uid) else { continue };
            let (CredentialState::Asked { failures, .. }, Some(until)) = (entry.state, entry.until) else { continue };
            let read = catch_panic_sync("a provider's credential", || parse_credential(&response.0));
            match read.unwrap_or(Err(KubeconfigFault::Unreadable)) {
                Ok(credential) => {
                    *entry = Entry {
                        state: CredentialState::Answered { until },
                        until: None,
                        credential: Some(credential),
                        fault: None,
                    };
                }
                Err(fault) => {
                    // Never log the response itself: it is a credential.
                    warn!(provider, cluster = %uid, error = %error_chain(&fault), "the provider returned a credential that cannot be used");
                    let failures = failures.saturating_add(1);
                    let fault = Some(error_chain(&fault));
                    *entry = Entry {
                        state: CredentialState::Silent { since: now, failures },
                        until: None,
                        credential: None,
                        fault,
                    };
                }
            }
        }
        // Remove expired requests without a waiter, such as those of an earlier process.
        for annotation in secret.annotations().iter().filter(|(key, _)| key.starts_with(ADMIN_PREFIX)) {
            let (key, until) = annotation;
            let uid = key.strip_prefix(ADMIN_PREFIX).unwrap_or_default();
            let expired = until.parse::<Timestamp>().map_or(true, |until| until <= now);
            let waited_for =
                clusters.get(uid).is_some_and(|entry| matches!(entry.state, CredentialState::Asked { .. }));
            if expired && !waited_for {
                self.schedule_delayed_clear(provider, uid);
            }
        }
        drop(entries);
        self.changed.notify_waiters();
    }

    /// Removes the processed responses and their requests from the Secret. The write is conditional, so a request that
    /// is renewed concurrently survives.
    ///
    /// # Errors
    /// Fails if a request fails or the Secret changes between the read and the write. The caller should retry.
    async fn clear(&self, provider: &str) -> Result<(), kube::Error> {
        // Responses that arrive from here on are cleared by the next call.
        let uids = self.to_clear().remove(provider).unwrap_or_default();
        let cleared = self.clear_entries(provider, &uids).await;
        if cleared.is_err() {
            self.to_clear().entry(provider.to_owned()).or_default().extend(uids);
        }
        cleared
    }

    async fn clear_entries(&self, provider: &str, uids: &BTreeSet<String>) -> Result<(), kube::Error> {
        if uids.is_empty() {
            return Ok(());
        }
        let Some(read) = self.secrets().get_metadata_opt(&admin_credentials_secret(provider)).await? else {
            return Ok(());
        };
        let mut responses = Map::new();
        let mut requests = Map::new();
        {
            // Check after the read: a requester updates its entry before it writes the Secret.
            let entries = self.entries();
            let clusters = entries.get(provider);
            for uid in uids {
                let entry = clusters.and_then(|clusters| clusters.get(uid));
                responses.insert(uid.clone(), Value::Null);
                if !entry.is_some_and(|entry| matches!(entry.state, CredentialState::Asked { .. })) {
                    requests.insert(format!("{ADMIN_PREFIX}{uid}"), Value::Null);
                }
            }
        }
        let metadata = json!({"resourceVersion": read.resource_version(), "annotations": requests});
        match self.patch(provider, &json!({"data": responses, "metadata": metadata})).await {
            Err(error) if !is_not_found(&error) => Err(error),
            _ => Ok(()),
        }
    }

    async fn patch(&self, provider: &str, patch: &Value) -> Result<(), kube::Error> {
        let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
        self.secrets()
            .patch_metadata(&admin_credentials_secret(provider), &params, &Patch::Merge(patch))
            .await
            .map(drop)
    }
}

fn parse_credential(response: &[u8]) -> Result<Credential, KubeconfigFault> {
    let text = std::str::from_utf8(response).map_err(|_| KubeconfigFault::Unreadable)?;
    let kubeconfig = UntrustedKubeconfig::read(text)?;
    let rejected = Arc::new(AtomicBool::new(false));
    let client = with_circuit_breaker(kubeconfig.client_with_rejection_flag(rejected.clone())?, Arc::default());
    Ok(Credential { client, endpoint: kubeconfig.endpoint(), rejected })
}

#[cfg(test)]
mod tests {
    use allotment_pki::{CertificateAuthority, KeySource as _, Kubeconfig, KubeconfigUser, RandomKeys};
    use http::{Method, Request, Response};
    use kube::client::Body;
    use tokio::time::Instant;

    use super::*;
    use allotment_framework::fixed_env;

    const UID: &str = "1111";

    /// The state of a mock exchange Secret for provider `p`. It can simulate a request that arrives just after a read.
    #[derive(Default)]
    struct Stored {
        version: u64,
        open_request: Option<String>,
        request_after_read: Option<String>,
        /// The data keys that each successful write removed.
        removed: Vec<Vec<String>>,
    }

    fn serve(stored: Arc<Mutex<Stored>>) -> Client {
        let service = tower::service_fn(move |request: Request<Body>| {
            let stored = stored.clone();
            async move {
                let (parts, body) = request.into_parts();
                let body = body.collect_bytes().await.expect("a body");
                let mut stored = stored.lock().expect("lock is not poisoned");
                if parts.method == Method::PATCH {
                    let patch: Value = serde_json::from_slice(&body).expect("JSON");
                    let version = &patch["metadata"]["resourceVersion"];
                    let stale = version.as_str().is_some_and(|version| version.parse() != Ok(stored.version));
                    if stale {
                        let status = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 409,
                            "reason": "Conflict", "message": "it was changed"});
                        let response =
                            Response::builder().status(409).body(Body::from(status.to_string().into_bytes()));
                        return Ok::<_, tower::BoxError>(response.expect("a response"));
                    }
                    stored.version += 1;
                    let data = patch["data"].as_object().into_iter().flatten();
                    stored.removed.push(data.filter(|(_, to)| to.is_null()).map(|(uid, _)| uid.clone()).collect());
                    let annotations = patch["metadata"]["annotations"].as_object();
                    if annotations.is_some_and(|given| given.contains_key(&format!("{ADMIN_PREFIX}{UID}"))) {
                        stored.open_request = None;
                    }
                }
                let metadata = json!({"name": "access-p", "resourceVersion": stored.version.to_string()});
                let response =
                    json!({"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": metadata});
                if let Some(until) = stored.request_after_read.take().filter(|_| parts.method == Method::GET) {
                    (stored.open_request, stored.version) = (Some(until), stored.version + 1);
                }
                Ok(Response::new(Body::from(response.to_string().into_bytes())))
            }
        });
        Client::new(service, "default")
    }

    #[tokio::test]
    async fn clearing_preserves_a_concurrent_request() {
        let stored = Stored {
            version: 1,
            open_request: Some("old".into()),
            request_after_read: Some("new".into()),
            ..Stored::default()
        };
        let stored = Arc::new(Mutex::new(stored));
        let exchange = CredentialExchange::new(serve(stored.clone()), fixed_env());
        let open_request = || stored.lock().expect("lock is not poisoned").open_request.clone();
        exchange.schedule_clear("p", UID);
        assert!(exchange.clear("p").await.is_err_and(|error| is_conflict(&error)));
        assert_eq!(open_request().as_deref(), Some("new"));
        exchange.clear("p").await.expect("no conflict");
        assert_eq!(open_request(), None);
    }

    #[tokio::test]
    async fn clears_in_one_write_and_retries_after_conflict() {
        let stored = Stored { version: 1, request_after_read: Some("new".into()), ..Stored::default() };
        let stored = Arc::new(Mutex::new(stored));
        let exchange = CredentialExchange::new(serve(stored.clone()), fixed_env());
        let uids: Vec<String> = (0..100).map(|number| format!("u{number:03}")).collect();
        uids.iter().for_each(|uid| exchange.schedule_clear("p", uid));
        exchange.schedule_clear("q", "other");
        assert!(exchange.clear("p").await.is_err_and(|error| is_conflict(&error)));
        exchange.schedule_clear("p", "later");
        exchange.clear("p").await.expect("no conflict");
        exchange.clear("p").await.expect("clearing nothing succeeds");
        let expected: Vec<String> = std::iter::once("later".to_owned()).chain(uids).collect();
        assert_eq!(stored.lock().expect("lock is not poisoned").removed, [expected]);
    }

    #[tokio::test(start_paused = true)]
    async fn unresponsive_cluster_times_out_then_fails_fast() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("bind to loopback");
        let server = format!("https://{}", listener.local_addr().expect("local address"));
        let authority = CertificateAuthority::new("a", RandomKeys.generate().expect("a key"), 1_800_000_000, 86_400);
        let kubeconfig = Kubeconfig {
            name: "c".to_owned(),
            server,
            ca_pem: Some(authority.expect("valid CA").certificate().to_pem()),
            tls_server_name: None,
            namespace: None,
            user: KubeconfigUser::Token("t".to_owned().into()),
        };
        let credential = parse_credential(kubeconfig.to_yaml().as_bytes()).expect("valid kubeconfig");
        let secrets = Api::<Secret>::namespaced(credential.client, "default");
        let started = Instant::now();
        secrets.get("a").await.expect_err("the request times out");
        assert!(started.elapsed() <= crate::providers::circuit_breaker::REQUEST_TIMEOUT, "{:?}", started.elapsed());
        let started = Instant::now();
        secrets.get("a").await.expect_err("the circuit breaker is open");
        assert_eq!(started.elapsed(), std::time::Duration::ZERO, "the second request fails immediately");
    }

    #[tokio::test(start_paused = true)]
    async fn clears_unsolicited_entries_after_a_delay() {
        let exchange = CredentialExchange::new(serve(Arc::default()), fixed_env());
        let secret = json!({"metadata": {"name": "access-p"}, "data": {UID: ""}});
        let started = Instant::now();
        exchange.process(&serde_json::from_value(secret).expect("a Secret"));
        assert_eq!(exchange.clearing.take().await, "p");
        assert!(started.elapsed() >= UNSOLICITED_CLEAR_INTERVAL);
    }
}
