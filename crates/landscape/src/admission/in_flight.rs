//! Keeps an external API server from storing two catalog writes that conflict.
//!
//! A write that starts to use a profile or version, or takes one away, adds its claim to a ConfigMap that all replicas
//! share. The response shows the earlier claims. The write waits for those that conflict with it, and is then validated
//! again. Of two conflicting writes, the later one therefore sees either the other's claim or its result.
//!
//! The API server does not tell a webhook how a write ended, so the replica removes a claim once the object has changed,
//! or the write can no longer succeed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_admission::catalog::{Found, handles_kind};
use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission as _};
use allotment_apiserver::status::{ApiError, ErrorSubject};
use allotment_core::catalog::{ProfileKey, withdraws};
use allotment_fields::Fields as _;
use allotment_framework::{Env, LogThrottle, Tasks, is_conflict, is_not_found, log_failure};
use allotment_machinery::backoff::exponential;
use allotment_machinery::names::dns1123_subdomain;
use allotment_machinery::sync::IgnorePoison;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DynamicObject, ObjectMeta, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::bypass_audit::garden_resource;
use super::catalog::CatalogAdmission;
use super::catalog_claim::{Claim, Effect};
use super::context::Context;
use super::lookup::{LookupError, failed, with_timeout};

/// Name of the ConfigMap with the claims, in the system namespace.
const CLAIMS: &str = "catalog-writes";
/// Time after which kube-apiserver has abandoned a write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(35);
/// Lifetime of a claim whose replica has stopped. The time beyond [`WRITE_TIMEOUT`] covers clock skew.
const CLAIM_TIMEOUT_SECS: i64 = 90;
/// Time that a write waits for conflicting ones.
const WAIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of writes that wait. Each occupies one of the four review slots.
const MAX_WAITING: usize = 2;
/// Size of one namespace's claims, a sixteenth of what the ConfigMap can hold. It fits about 300 Shoots.
const MAX_NAMESPACE_BYTES: usize = 64 * 1024;
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The catalog writes that have been admitted, and that may not be stored yet.
#[derive(Debug)]
pub(crate) struct InFlightWrites {
    context: Arc<Context>,
    env: Env,
    catalog: CatalogAdmission,
    tasks: Mutex<Option<Tasks>>,
    waiting: Semaphore,
    throttle: LogThrottle,
}

/// A value in the ConfigMap.
#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    /// Seconds since the Unix epoch.
    expires: i64,
    namespace: String,
    #[serde(flatten)]
    claim: Claim,
}

/// The object that a write changes.
struct Target {
    api: Api<DynamicObject>,
    name: String,
    /// The resourceVersion that the write replaces, unless it creates the object.
    replaces: Option<String>,
}

/// The claim of one write, which a task holds until that write has ended.
struct Hold {
    key: String,
    entry: Entry,
    target: Target,
    /// Cancelled if the write is denied, or its review is cancelled.
    denied: CancellationToken,
}

/// The data of the ConfigMap: each claim's key, and its [`Entry`] as JSON.
type Claims = BTreeMap<String, String>;

impl InFlightWrites {
    pub(crate) fn new(context: Arc<Context>, env: Env) -> Self {
        let catalog = CatalogAdmission::new(context.clone());
        let waiting = Semaphore::new(MAX_WAITING);
        InFlightWrites { context, env, catalog, tasks: Mutex::default(), waiting, throttle: LogThrottle::default() }
    }

    /// Sets the tasks that maintain the claims. Without them, writes claim nothing.
    pub(crate) fn run_in(&self, tasks: &Tasks) {
        *self.tasks.lock().ignore_poison() = Some(tasks.clone());
    }

    /// Admits a valid write, unless it conflicts with a concurrent one.
    pub(crate) async fn admit(self: &Arc<Self>, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
        if !handles_kind(request.group, request.kind) || request.dry_run {
            return Ok(());
        }
        let Some(tasks) = self.tasks.lock().ignore_poison().clone() else { return Ok(()) };
        let Some(client) = self.context.client() else { return Ok(()) };
        let maps = Api::<ConfigMap>::namespaced(client.clone(), SYSTEM_NAMESPACE);
        if let Some(key) = self.creation_claim(request) {
            let this = self.clone();
            tasks.spawn(async move { this.remove(&maps, vec![key]).await });
            return Ok(());
        }
        let Some(mut effect) = Effect::of(request) else { return Ok(()) };
        let Some(target) = Target::of(client, request) else { return Ok(()) };
        // The existing object would be taken for the result of this write.
        if target.replaces.is_none() && with_timeout(target.version()).await?.is_some() {
            let subject = ErrorSubject { group: request.group, resource: request.resource, name: &target.name };
            return Err(ApiError::already_exists(subject));
        }
        // A write that relies on a private profile also relies on its parent.
        if let Some(ProfileKey::Private(key)) = &effect.used
            && let Found::Private(Some(profile)) = with_timeout(self.catalog.private_profile(key)).await?
        {
            let parent = ProfileKey::Cloud(profile.spec.parent.name.clone());
            effect.claim.profiles.push(parent.to_string());
        }
        let key = self.claim_key(request, &target);
        let expires = self.env.now().as_second() + CLAIM_TIMEOUT_SECS;
        let entry = Entry { expires, namespace: request.namespace.to_owned(), claim: effect.claim.clone() };

        // Every early return from here on drops `denial`, which removes the claim.
        let denied = CancellationToken::new();
        let (sender, receiver) = oneshot::channel();
        let denial = denied.clone().drop_guard();
        // The task removes the claim even if the API server cancels this review.
        let hold = Hold { key: key.clone(), entry, target, denied };
        tasks.spawn(self.clone().hold(maps.clone(), hold, sender));

        let mut earlier = receiver.await.unwrap_or(Err(LookupError::NoClient))?;
        earlier.remove(&key);
        self.wait_for_conflicts(&maps, request.namespace, &effect, &earlier).await?;
        // A conflicting write can have been stored since the first validation.
        self.catalog.validate(request).await?;
        let is_platform = self.context.config.platform_users.contains(&request.user.name);
        if is_platform && with_timeout(self.has_new_dependents(request.name, &effect)).await? {
            let message = "the profile has a new dependent that needs what this write removes; no changes were saved";
            return Err(ApiError::unavailable(message));
        }
        denial.disarm();
        Ok(())
    }

    /// Returns the key for a new claim.
    fn claim_key(&self, request: &AdmissionRequest<'_>, target: &Target) -> String {
        // A creation uses the object's UID, so that a deletion can find the claim.
        if target.replaces.is_none()
            && let Some(uid) = request.object.field("metadata.uid").as_str()
        {
            return uid.to_owned();
        }
        self.env.entropy.uid()
    }

    /// Returns the key of the claim that created a deleted object. Its replica may never have seen the object.
    fn creation_claim(&self, request: &AdmissionRequest<'_>) -> Option<String> {
        if request.operation != AdmissionOperation::Delete || request.kind == "CloudProfile" {
            return None;
        }
        let created: Timestamp = request.old.text("metadata.creationTimestamp").parse().ok()?;
        let has_expired = self.env.now().as_second() >= created.as_second() + CLAIM_TIMEOUT_SECS;
        if has_expired {
            return None;
        }
        request.old.field("metadata.uid").as_str().map(str::to_owned)
    }

    /// Adds a claim, reports all claims, and removes it when its write has ended. It removes the expired ones too.
    async fn hold(
        self: Arc<Self>,
        maps: Api<ConfigMap>,
        hold: Hold,
        report: oneshot::Sender<Result<Claims, LookupError>>,
    ) {
        let Hold { key, entry, target, denied } = hold;
        let add = async { add(&maps, &key, &entry).await.map_err(failed("the concurrent writes")) };
        let claims = with_timeout(add).await;
        let expired = claims.iter().flatten().filter(|(_, value)| self.decode(value).is_none());
        let mut ended = Vec::from_iter(expired.map(|(key, _)| key.clone()));
        // The claim can have been stored even if the request has failed.
        ended.push(key);
        // A cancelled review has cancelled `denied` too.
        let _ = report.send(claims);
        denied.run_until_cancelled(timeout(WRITE_TIMEOUT, target.changed())).await;
        self.remove(&maps, ended).await;
    }

    async fn remove(&self, maps: &Api<ConfigMap>, keys: Vec<String>) {
        // The unit value becomes null, which removes a key in a merge patch.
        let data = BTreeMap::from_iter(keys.into_iter().map(|key| (key, ())));
        let params = PatchParams::default();
        let patch = Patch::Merge(json!({"data": data}));
        if let Ok(Err(error)) = timeout(WRITE_TIMEOUT, maps.patch_metadata(CLAIMS, &params, &patch)).await
            && !is_not_found(&error)
        {
            log_failure(&self.throttle, "failed to remove the claim of a catalog write, which will expire", &error);
        }
    }

    /// Decodes a value of the ConfigMap, unless it has expired.
    fn decode(&self, value: &str) -> Option<Entry> {
        serde_json::from_str::<Entry>(value).ok().filter(|entry| entry.expires > self.env.now().as_second())
    }

    async fn wait_for_conflicts(
        &self,
        maps: &Api<ConfigMap>,
        namespace: &str,
        effect: &Effect,
        earlier: &Claims,
    ) -> Result<(), ApiError> {
        let mut conflicts = Vec::new();
        let mut bytes = 0;
        for (key, value) in earlier {
            let Some(entry) = self.decode(value) else { continue };
            if entry.namespace == namespace {
                bytes += key.len() + value.len();
            }
            if effect.conflicts_with(&entry.claim) {
                conflicts.push(key);
            }
        }
        // All namespaces share the ConfigMap, so one must not fill it.
        if bytes > MAX_NAMESPACE_BYTES && !namespace.is_empty() {
            let message = format!(
                "the unfinished writes of Shoots and profiles in namespace {namespace} exceed {MAX_NAMESPACE_BYTES} \
                 bytes; no changes were saved, retry the request"
            );
            return Err(ApiError::new(429, "TooManyRequests", message));
        }
        if conflicts.is_empty() {
            return Ok(());
        }
        let have_ended = || async {
            let Ok(stored) = maps.get(CLAIMS).await else { return false };
            !stored.data.iter().flatten().any(|(key, _)| conflicts.contains(&key))
        };
        if let Ok(_slot) = self.waiting.try_acquire()
            && timeout(WAIT_TIMEOUT, poll(have_ended)).await.is_ok()
        {
            return Ok(());
        }
        Err(ApiError::unavailable(format!(
            "spec: a concurrent write uses or removes the same profile or version, and may still be stored; no changes \
             were saved, retry the request, which can be blocked for {CLAIM_TIMEOUT_SECS} s if that write has failed"
        )))
    }

    /// Returns whether a dependent needs what the write removes. The rules do not check this for the controller's
    /// writes, and a dependent may have been stored since its decision.
    async fn has_new_dependents(&self, name: &str, effect: &Effect) -> Result<bool, LookupError> {
        Ok(match (&effect.released, &effect.specs) {
            (Some(ProfileKey::Private(key)), _) => !self.catalog.shoots_of(key).await?.is_empty(),
            (Some(ProfileKey::Cloud(name)), _) => {
                let all = self.catalog.dependents_of(name).await?;
                !all.children.is_empty() || !all.unread.is_empty() || !all.shoots.is_empty()
            }
            (None, Some((old, new))) => {
                let shoots = self.catalog.dependents_of(name).await?.shoots;
                let mut live = shoots.iter().map(|(_, shoot)| shoot).filter(|shoot| shoot.is_live());
                live.any(|shoot| shoot.versions().any(|key| withdraws(old, new, &key)))
            }
            (None, None) => false,
        })
    }
}

impl Target {
    fn of(client: &Client, request: &AdmissionRequest<'_>) -> Option<Self> {
        let name = request.object.field("metadata.name").as_str()?;
        let resource = garden_resource(request.kind, request.resource);
        let api = match request.namespace {
            "" => Api::all_with(client.clone(), &resource),
            namespace => Api::namespaced_with(client.clone(), namespace, &resource),
        };
        let replaces = request.old.field("metadata.resourceVersion").as_str().map(str::to_owned);
        // In a URL path, an invalid name could resolve to another object.
        let is_valid = |segment: &str| segment.is_empty() || dns1123_subdomain(segment).is_empty();
        if ![name, request.namespace, request.resource].into_iter().all(is_valid) {
            return None;
        }
        Some(Target { api, name: name.to_owned(), replaces })
    }

    async fn version(&self) -> Result<Option<String>, LookupError> {
        let stored = self.api.get_metadata_opt(&self.name).await.map_err(failed("the stored object"))?;
        Ok(stored.and_then(|stored| stored.metadata.resource_version))
    }

    /// Waits until the object has changed. If another write changed it, the API server either rejects this one or sends
    /// a new review.
    async fn changed(&self) {
        poll(|| async { self.version().await.is_ok_and(|version| version != self.replaces) }).await;
    }
}

/// Adds a claim, and returns all claims.
async fn add(maps: &Api<ConfigMap>, key: &str, entry: &Entry) -> Result<Claims, kube::Error> {
    let params = PatchParams::default();
    let patch = Patch::Merge(json!({"data": {key: json!(entry).to_string()}}));
    let stored = match maps.patch(CLAIMS, &params, &patch).await {
        Err(error) if is_not_found(&error) => {
            create_config_map(maps).await?;
            maps.patch(CLAIMS, &params, &patch).await?
        }
        stored => stored?,
    };
    Ok(stored.data.unwrap_or_default())
}

async fn create_config_map(maps: &Api<ConfigMap>) -> Result<(), kube::Error> {
    let metadata = ObjectMeta { name: Some(CLAIMS.to_owned()), ..ObjectMeta::default() };
    match maps.create(&PostParams::default(), &ConfigMap { metadata, ..ConfigMap::default() }).await {
        // A concurrent write has created it.
        Err(error) if is_conflict(&error) => Ok(()),
        result => result.map(drop),
    }
}

/// Waits until a condition holds, with exponential backoff.
async fn poll<F: Future<Output = bool>>(condition: impl Fn() -> F) {
    for attempt in 0.. {
        sleep(exponential(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL, attempt)).await;
        if condition().await {
            return;
        }
    }
}
