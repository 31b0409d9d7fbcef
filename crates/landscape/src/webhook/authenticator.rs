//! Authenticates the API server to the webhooks, by a token in the path that the webhook configurations contain.
//!
//! A managed API server has no client certificate, so the path is all that can carry a credential. The API server
//! prints it when a webhook fails closed. Each path therefore has its own token, which changes every hour, and the token
//! of the validating webhooks is not enough: their reviews must also be announced.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::requests::AccessRequest;
use allotment_controllers::providers::AdmissionCheck;
use allotment_framework::{Env, LogThrottle, log_failure, watch_object};
use allotment_pki::KeySource;
use allotment_pki::mac::MacKey;
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::admissionregistration::v1::ValidatingWebhookConfiguration;
use k8s_openapi::api::core::v1::Secret;
use kube::client::Body;
use kube::{Api, Client};
use tokio_util::sync::CancellationToken;

use super::announcements::Announcements;
use super::configuration::{ANNOUNCE_PATH, MUTATE_PATH, NAME, Paths, VALIDATE_PATH};
use super::review::{Route, Stage};
use crate::admission::signatures::{is_enforced, is_signed, was_admitted};
use crate::admission_key::{AdmissionKey, CurrentKey, KEY_SECRET};
use crate::error::{LandscapeError, call_failed};

/// Interval at which the tokens change. The API server builds new clients each time.
const ROTATION_SECS: i64 = 3600;
/// Time that a token is valid before and after its hour. It covers clock skew and the leader's reconcile interval.
const OVERLAP_SECS: i64 = 600;
/// Time that paths without a token stay valid after the configuration has stopped using them.
const SWITCH_SECS: i64 = 5;
/// The routes of the paths with a token.
const ROUTES: [(Route, &str); 3] =
    [(Route::Sign, MUTATE_PATH), (Route::ValidateAnnounced, VALIDATE_PATH), (Route::Announce, ANNOUNCE_PATH)];
const TOKEN_BYTES: usize = 32;
const WATCH_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The authentication state of one replica's webhooks.
#[derive(Debug)]
pub struct Authenticator {
    env: Env,
    pub(crate) key: CurrentKey,
    announcements: Announcements,
    /// Whether the API server's calls can reach other replicas.
    is_address_shared: AtomicBool,
    /// The Unix time until which the stored configuration needs the paths without a token. Only a leader of an earlier
    /// release installs such a configuration.
    open_until: AtomicI64,
    /// Whether this replica, as the leader, has installed tokens. Only replicas that sign can then admit objects.
    requires_signatures: AtomicBool,
}

/// An object that the authenticator watches.
enum Source {
    Key,
    Configuration,
}

impl Authenticator {
    pub(crate) fn new(env: Env, key: CurrentKey) -> Self {
        Authenticator {
            env,
            key,
            announcements: Announcements::default(),
            is_address_shared: AtomicBool::new(false),
            open_until: AtomicI64::new(i64::MIN),
            requires_signatures: AtomicBool::new(false),
        }
    }

    /// Sets whether the API server's calls can reach other replicas. Call it before the authenticator is started.
    pub fn set_address_shared(&self, is_shared: bool) {
        self.is_address_shared.store(is_shared, Ordering::Relaxed);
    }

    /// Returns the announcements of the validating webhooks' reviews.
    pub fn announcements(&self) -> &Announcements {
        &self.announcements
    }

    /// Exchanges announcements with the other replicas until dropped. Cancels `synced` once it is ready.
    pub(crate) async fn share_announcements(&self, client: &Client, synced: CancellationToken) {
        match self.is_address_shared.load(Ordering::Relaxed) {
            true => self.announcements.share(client, &self.env, synced).await,
            false => synced.cancel(),
        }
    }

    /// Returns the webhook that a request's path selects, or `None` if the caller is not authenticated.
    pub fn authenticate(&self, path: &str) -> Option<Route> {
        let (route, base) = ROUTES.into_iter().find(|(_, base)| path.starts_with(base))?;
        let now = self.env.now().as_second();
        if path != base {
            let key = self.key.get()?;
            let token = path[base.len()..].strip_prefix('/')?;
            let is_valid = |at: i64| key.mac.verify(&message(base, at), token);
            return (is_valid(now - OVERLAP_SECS) || is_valid(now + OVERLAP_SECS)).then_some(route);
        }
        let is_switching = now < self.open_until.load(Ordering::Relaxed);
        match route {
            // A signature from the switch to tokens would stay valid.
            Route::Sign if is_switching => Some(Route::Rules(Stage::Mutate)),
            Route::ValidateAnnounced if is_switching => Some(Route::Rules(Stage::Validate)),
            _ => None,
        }
    }

    /// Watches the key and the stored configuration until dropped. Cancels `synced` once it has read both.
    pub(crate) async fn watch(&self, client: &Client, synced: CancellationToken) {
        let keys = watch_object(Api::<Secret>::namespaced(client.clone(), PLANES_NAMESPACE), KEY_SECRET);
        let keys = keys.map_ok(|secret| {
            // A deleted key stays in use until the leader has replaced it.
            if let Some(key) = secret.as_ref().and_then(AdmissionKey::read) {
                self.key.set(key);
            }
            Source::Key
        });
        let configurations = watch_object(Api::<ValidatingWebhookConfiguration>::all(client.clone()), NAME);
        let configurations = configurations.map_ok(|stored| {
            self.set_open(stored.as_ref().is_some_and(is_open));
            Source::Configuration
        });
        let mut events = stream::select(keys, configurations);
        let mut has_key = false;
        let mut has_configuration = false;
        let throttle = LogThrottle::default();
        while let Some(event) = events.next().await {
            match event {
                Ok(Source::Key) => has_key = true,
                Ok(Source::Configuration) => has_configuration = true,
                Err(error) => {
                    log_failure(&throttle, "failed to watch the admission key and webhooks, retrying", &error);
                    tokio::time::sleep(WATCH_RETRY_INTERVAL).await;
                }
            }
            if has_key && has_configuration {
                synced.cancel();
            }
        }
    }

    /// Returns the key, if this replica is the leader and objects need signatures.
    pub(crate) fn required_key(&self) -> Option<Arc<AdmissionKey>> {
        let key = self.key.get()?;
        if self.requires_signatures.load(Ordering::Relaxed) { Some(key) } else { None }
    }

    /// Returns the key, if all objects of Gardener's API group need signatures. A standby's admission needs it too.
    fn complete_key(&self) -> Option<Arc<AdmissionKey>> {
        let has_tokens = self.open_until.load(Ordering::Relaxed) != i64::MAX;
        self.key.get().filter(|key| key.is_complete && has_tokens)
    }

    fn set_open(&self, is_open: bool) {
        match is_open {
            true => self.open_until.store(i64::MAX, Ordering::Relaxed),
            false => _ = self.open_until.fetch_min(self.env.now().as_second() + SWITCH_SECS, Ordering::Relaxed),
        }
    }

    /// Creates the key if it is missing, and returns the paths for the leader to install.
    pub(crate) async fn ensure_paths(
        &self,
        client: &Client,
        keys: &dyn KeySource,
        manager: &str,
    ) -> Result<Paths, LandscapeError> {
        let stored = Api::<ValidatingWebhookConfiguration>::all(client.clone()).get_opt(NAME).await;
        let stored = stored.map_err(|error| call_failed("read the webhook configuration".to_owned(), error))?;
        let key = AdmissionKey::ensure(client, keys, manager, stored.as_ref().is_some_and(is_open)).await?;
        let paths = paths_at(&key.mac, self.env.now().as_second());
        self.key.set(key);
        self.requires_signatures.store(true, Ordering::Relaxed);
        Ok(paths)
    }
}

impl AdmissionCheck for Authenticator {
    fn was_admitted(&self, request: &AccessRequest) -> bool {
        self.required_key().is_none_or(|key| was_admitted(&key, request))
    }

    fn was_object_admitted(&self, resource: &str, object: &serde_json::Value) -> bool {
        self.complete_key().is_none_or(|key| !is_enforced(&key, resource) || is_signed(&key, resource, object))
    }

    fn has_signed(&self, message: &str, signature: &str) -> bool {
        self.required_key().is_none_or(|key| key.mac.verify(message, signature))
    }

    fn sign(&self, message: &str) -> Option<String> {
        self.key.get().map(|key| key.mac.sign(message))
    }

    fn revision(&self) -> Option<i64> {
        self.complete_key().map(|key| key.unsigned_until)
    }
}

fn paths_at(key: &MacKey, now: i64) -> Paths {
    let path = |base: &str| format!("{base}/{}", key.sign(&message(base, now)));
    Paths { mutate: path(MUTATE_PATH), validate: path(VALIDATE_PATH), announce: Some(path(ANNOUNCE_PATH)) }
}

fn message(base: &str, at: i64) -> String {
    format!("webhooks{base}/{}", at.div_euclid(ROTATION_SECS))
}

/// Returns whether a leader installed the configuration without tokens. The placeholders of a bootstrap and of an
/// uninstallation have no CA bundle.
fn is_open(configuration: &ValidatingWebhookConfiguration) -> bool {
    configuration.webhooks.iter().flatten().map(|webhook| &webhook.client_config).any(|config| {
        let target = config.url.as_ref().or_else(|| config.service.as_ref()?.path.as_ref());
        config.ca_bundle.is_some() && target.is_some_and(|target| target.ends_with(VALIDATE_PATH))
    })
}

/// Returns a client that removes the tokens from the API server's errors, which reach logs, statuses and Events.
pub(crate) fn redacting_client(client: Client) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request: http::Request<Body>| {
        let client = client.clone();
        async move {
            let response = client.send(request).await?;
            if !response.status().is_server_error() {
                return Ok::<_, kube::Error>(response);
            }
            let (parts, body) = response.into_parts();
            let mut body = body.collect_bytes().await?.to_vec();
            redact(&mut body);
            Ok(http::Response::from_parts(parts, Body::from(body)))
        }
    });
    Client::new(service, namespace)
}

fn redact(text: &mut [u8]) {
    for start in 0..text.len() {
        let follows_path = ROUTES.iter().any(|(_, base)| text[..start].ends_with(base.as_bytes()));
        if let Some([b'/', token @ ..]) = text.get_mut(start..=start + TOKEN_BYTES)
            && follows_path
            && token.iter().all(u8::is_ascii_hexdigit)
        {
            token.fill(b'x');
        }
    }
}

#[cfg(test)]
mod tests {
    use allotment_machinery::env::{Clock, Entropy};
    use jiff::Timestamp;

    use super::*;

    #[derive(Debug, Default)]
    struct Fake(AtomicI64);

    impl Clock for Fake {
        fn now(&self) -> Timestamp {
            Timestamp::from_second(self.0.load(Ordering::Relaxed)).unwrap()
        }
    }

    impl Entropy for Fake {
        fn fill(&self, out: &mut [u8]) {
            out.fill(0);
        }
    }

    fn authenticator() -> (Authenticator, Arc<Fake>) {
        let clock = Arc::<Fake>::default();
        let authenticator =
            Authenticator::new(Env { clock: clock.clone(), entropy: clock.clone() }, CurrentKey::default());
        authenticator.key.set(AdmissionKey {
            mac: MacKey::new(b"key"),
            unsigned_until: 0,
            is_complete: true,
            covers_local_nodes: true,
        });
        (authenticator, clock)
    }

    #[test]
    fn token_is_valid_for_one_stage_and_hour() {
        let (authenticator, clock) = authenticator();
        let Paths { mutate, validate, announce } = paths_at(&MacKey::new(b"key"), 0);
        assert_eq!(authenticator.authenticate(&mutate), Some(Route::Sign));
        assert_eq!(authenticator.authenticate(&announce.unwrap()), Some(Route::Announce));
        assert_eq!(authenticator.authenticate(&validate.replace(VALIDATE_PATH, ANNOUNCE_PATH)), None);
        let (swapped, foreign) = (mutate.replace(MUTATE_PATH, VALIDATE_PATH), paths_at(&MacKey::new(b"other"), 0));
        for path in [&swapped, &foreign.validate, &validate[..20], "/validate", "/validate/", "/validated", "/"] {
            assert_eq!(authenticator.authenticate(path), None, "{path}");
        }
        for (now, is_valid) in [(-601, false), (-600, true), (1800, true), (4199, true), (4200, false)] {
            clock.0.store(now, Ordering::Relaxed);
            assert_eq!(authenticator.authenticate(&validate), is_valid.then_some(Route::ValidateAnnounced), "{now}");
        }
    }

    #[test]
    fn needs_no_token_while_the_configuration_has_none() {
        let (authenticator, clock) = authenticator();
        authenticator.set_open(false);
        assert_eq!(authenticator.authenticate(MUTATE_PATH), None);
        authenticator.set_open(true);
        authenticator.set_open(false);
        assert_eq!(
            authenticator.authenticate(MUTATE_PATH),
            Some(Route::Rules(Stage::Mutate)),
            "calls may be in flight"
        );
        assert_eq!(authenticator.authenticate(ANNOUNCE_PATH), None);
        clock.0.store(SWITCH_SECS, Ordering::Relaxed);
        assert_eq!(authenticator.authenticate(MUTATE_PATH), None);
    }

    #[tokio::test]
    async fn errors_do_not_contain_tokens() {
        let server = tower::service_fn(|_: http::Request<Body>| async {
            let message = format!("Post \"https://a{}?timeout=10s\": EOF", paths_at(&MacKey::new(b"key"), 0).validate);
            let status =
                serde_json::json!({"status": "Failure", "reason": "InternalError", "code": 500, "message": message});
            http::Response::builder().status(500).body(Body::from(status.to_string().into_bytes()))
        });
        let secrets = Api::<Secret>::default_namespaced(redacting_client(Client::new(server, "default")));
        let error = secrets.get("a").await.unwrap_err().to_string();
        assert!(error.contains(&format!("/validate/{}?timeout", "x".repeat(TOKEN_BYTES))), "{error}");
    }
}
