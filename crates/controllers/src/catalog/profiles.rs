//! The controller for CloudProfiles and private profiles: finalizers, expired versions, status and deletion.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use allotment_api::catalog::{CachedNamespacedProfile, CachedProfile, CloudProfile, CloudProfileStatus};
use allotment_api::reasons::EventReason;
use allotment_core::catalog::{
    IndexedCloudProfile, PendingEvent, PrivateKind, ProfileKey, ProfilePlan, ProfileWrite, StatusBody, StatusWrite,
    UndecodableProfile, decide_profile,
};
use allotment_framework::{Env, Next, ObjectKey, Operation, Reconcile, ReconcileError, emit_warning, with_timeout};
use allotment_machinery::sync::IgnorePoison;
use allotment_macros::async_impl;
use kube::Client;
use kube::api::ObjectMeta;

use super::cache::{CatalogCache, State, key_of, profile_of};
use super::cached::{CachedForm, Entry, PrivateForm};
use super::refresh::refresh_for_removal;
use super::repeats::{MAX_IMMEDIATE_REPEATS, Repeats};
use crate::area::{Cached, Executor};
use crate::error::ControllerError;

const MANAGER: &str = "allot-catalog";
/// Maximum writes per reconcile. Needing more means that another client is reverting them.
const MAX_STEPS: usize = 8;
const UNWRITABLE_MESSAGE: &str = "spec.parent is not set, so the API server rejects every update of the finalizer and \
    the status; set it, or delete the profile";

pub(crate) struct ProfileController {
    client: Client,
    executor: Executor<State>,
    cache: Arc<CatalogCache>,
    env: Env,
    /// Events for status changes that were written but not yet reported.
    pending_events: Mutex<HashMap<ObjectKey, Vec<PendingEvent>>>,
    repeats: Mutex<HashMap<ObjectKey, Repeats>>,
}

impl ProfileController {
    pub(crate) fn new(client: Client, cache: Arc<CatalogCache>, env: Env) -> Self {
        let executor = Executor::new(client.clone(), MANAGER, cache.clone());
        ProfileController { client, executor, cache, env, pending_events: Mutex::default(), repeats: Mutex::default() }
    }

    fn decide(&self, profile: &ProfileKey) -> ProfilePlan {
        self.cache.with(|catalog| decide_profile(catalog, profile, self.env.now()))
    }

    /// Returns the profile's recent writes, and forgets those of a deleted profile.
    fn repeats(&self, profile: &ProfileKey) -> Repeats {
        let exists = self.cache.with(|catalog| match profile {
            _ if catalog.undecodable(profile).is_some() => true,
            ProfileKey::Cloud(name) => catalog.profile(name).is_some(),
            ProfileKey::Private(key) => catalog.private(key).is_some(),
        });
        let key = key_of(profile);
        let mut all = self.repeats.lock().ignore_poison();
        if !exists {
            all.remove(&key);
        }
        all.get(&key).copied().unwrap_or_default()
    }

    /// Returns whether the schema has rejected a write of a private profile that has no spec. A retry would fail too.
    fn is_unwritable(&self, profile: &ProfileKey, error: &ReconcileError) -> bool {
        let ProfileKey::Private(key) = profile else { return false };
        matches!(error, ReconcileError::Api(kube::Error::Api(status)) if status.code == 422)
            && self.cache.with(|catalog| catalog.private(key).is_some_and(|it| it.spec.parent.name.is_empty()))
    }

    /// Returns whether the plan still holds after refreshing the profile's dependents from the API server.
    async fn is_confirmed(&self, profile: &ProfileKey, plan: &ProfilePlan) -> Result<bool, ReconcileError> {
        self.refresh(profile).await?;
        // Compare only the variant: versions that expire in the meantime do not affect the dependents.
        let same = std::mem::discriminant(&self.decide(profile)) == std::mem::discriminant(plan);
        Ok(same)
    }

    /// Refreshes the profile's dependents. Fails if the cache is too stale, so that the retry backs off.
    async fn refresh(&self, profile: &ProfileKey) -> Result<(), ReconcileError> {
        match with_timeout(refresh_for_removal(&self.client, &self.cache, profile)).await? {
            true => Ok(()),
            false => Err(ReconcileError::Stale(format!("the dependents of {profile}"))),
        }
    }

    async fn emit(&self, profile: &ProfileKey, reason: EventReason, message: &str) -> Result<(), kube::Error> {
        match (profile, PrivateKind::split_key(&key_of(profile))) {
            (ProfileKey::Cloud(_), (_, key)) => self.emit_for::<IndexedCloudProfile>(&key, reason, message).await,
            (_, (PrivateKind::Private, key)) => self.emit_for::<CachedProfile>(&key, reason, message).await,
            (_, (_, key)) => self.emit_for::<CachedNamespacedProfile>(&key, reason, message).await,
        }
    }

    async fn emit_for<T: CachedForm>(
        &self,
        key: &ObjectKey,
        reason: EventReason,
        message: &str,
    ) -> Result<(), kube::Error> {
        let Some(object) = T::entries(&self.cache.read()).get(key).cloned() else { return Ok(()) };
        with_timeout(emit_warning(&self.client, &self.env, &*object, reason, message)).await
    }

    fn pending_events(&self) -> MutexGuard<'_, HashMap<ObjectKey, Vec<PendingEvent>>> {
        self.pending_events.lock().ignore_poison()
    }

    /// Emits the pending Events. They cannot be derived again once the status has been written.
    async fn emit_pending(&self, profile: &ProfileKey) -> Result<(), kube::Error> {
        let key = key_of(profile);
        loop {
            let next = self.pending_events().get(&key).and_then(|events| events.first().cloned());
            let Some(event) = next else { break };
            self.emit(profile, event.reason, &event.message).await?;
            if let Some(events) = self.pending_events().get_mut(&key) {
                events.remove(0);
            }
        }
        self.pending_events().remove(&key);
        Ok(())
    }

    async fn patch(&self, write: &ProfileWrite) -> Result<(), kube::Error> {
        let key = key_of(&write.profile);
        let operation = Operation::Patch(write.patch.as_str().into());
        match &write.profile {
            ProfileKey::Cloud(_) => {
                self.executor.write_with(&key, &operation, Entry::<IndexedCloudProfile>::new).await?
            }
            ProfileKey::Private(_) => match PrivateKind::split_key(&key) {
                (PrivateKind::Private, key) => {
                    self.executor.write_with(&key, &operation, Entry::<CachedProfile>::new).await?
                }
                (_, key) => self.executor.write_with(&key, &operation, Entry::<CachedNamespacedProfile>::new).await?,
            },
        };
        Ok(())
    }

    /// Writes a status. The response would repeat the large rendered profile, so only its metadata is requested.
    async fn write_status(&self, write: &StatusWrite) -> Result<(), kube::Error> {
        let operation = match &write.body {
            StatusBody::Whole(object) => Operation::ReplaceStatus(object),
            StatusBody::AllButRendered(patch) => Operation::PatchStatus(patch.into()),
        };
        match &write.profile {
            ProfileKey::Cloud(name) => {
                let key = key_of(&write.profile);
                let response = self.executor.write_returning_metadata::<CloudProfile>(&key, &operation).await?;
                let Some(metadata) = response else { return Ok(()) };
                self.cache_undecodable_status::<IndexedCloudProfile>(write, &metadata);
                let Some(offer) = self.cache.with(|catalog| catalog.profile(name).cloned()) else { return Ok(()) };
                if !same_generation(&offer.metadata, &metadata) {
                    return Ok(());
                }
                let status = CloudProfileStatus {
                    observed_generation: write.kept.observed_generation,
                    conditions: write.kept.conditions.clone(),
                };
                let offer = IndexedCloudProfile { metadata, parent: offer.parent.clone(), status };
                self.cache.apply_converged(Entry::Decoded(Arc::new(offer)));
            }
            ProfileKey::Private(key) => match PrivateKind::split_key(key) {
                (PrivateKind::Private, key) => {
                    self.write_private_status::<CachedProfile>(&key, write, &operation).await?
                }
                (_, key) => self.write_private_status::<CachedNamespacedProfile>(&key, write, &operation).await?,
            },
        }
        Ok(())
    }

    async fn write_private_status<T: PrivateForm>(
        &self,
        key: &ObjectKey,
        write: &StatusWrite,
        operation: &Operation<'_>,
    ) -> Result<(), kube::Error>
    where
        Entry<T>: Cached<State>,
    {
        let Some(metadata) = self.executor.write_returning_metadata::<T>(key, operation).await? else { return Ok(()) };
        self.cache_undecodable_status::<T>(write, &metadata);
        let Some(private) = self.cache.with(|catalog| catalog.private(&T::KIND.key(key)).cloned()) else {
            return Ok(());
        };
        if same_generation(&private.metadata, &metadata) {
            let profile = CachedProfile { metadata, spec: private.spec.clone(), status: write.kept.clone() };
            self.cache.apply_converged(Entry::Decoded(Arc::new(T::wrap(profile))));
        }
        Ok(())
    }

    /// Caches the status that was just written, if the profile is undecodable.
    fn cache_undecodable_status<T: CachedForm>(&self, write: &StatusWrite, metadata: &ObjectMeta)
    where
        Entry<T>: Cached<State>,
    {
        let undecodable = self.cache.with(|catalog| catalog.undecodable(&write.profile).cloned());
        let Some(cached) = undecodable.filter(|cached| same_generation(&cached.metadata, metadata)) else { return };
        let profile = UndecodableProfile {
            metadata: metadata.clone(),
            status: write.kept.clone(),
            parent: cached.parent.clone(),
            why: cached.why.clone(),
        };
        self.cache.apply_converged(Entry::<T>::Undecodable(Arc::new(profile)));
    }

    /// Applies a plan. Returns true if the profile has converged, and false if the caller should decide again.
    async fn apply(&self, profile: &ProfileKey, plan: &ProfilePlan) -> Result<bool, ReconcileError> {
        match plan {
            ProfilePlan::Done { again } => {
                self.cache.queues.expiry.set(&key_of(profile), *again);
                return Ok(true);
            }
            ProfilePlan::AddFinalizer(write) => self.patch(write).await?,
            ProfilePlan::Release(write) => {
                if self.is_confirmed(profile, plan).await? {
                    self.patch(write).await?;
                }
            }
            ProfilePlan::TakeOut { .. } => {
                self.refresh(profile).await?;
                // The refresh may have found dependents that still use some of the versions.
                if let ProfilePlan::TakeOut { write, told: message } = self.decide(profile) {
                    // Emit first. After the patch, nothing records which versions a CloudProfile lost.
                    self.emit(profile, EventReason::VersionsRemoved, &message).await?;
                    self.patch(&write).await?;
                }
            }
            ProfilePlan::WriteStatus { write, told: events, again } => {
                self.write_status(write).await?;
                // Emit only after the write has succeeded.
                if !events.is_empty() {
                    self.pending_events().entry(key_of(profile)).or_default().extend(events.iter().cloned());
                    self.emit_pending(profile).await?;
                }
                self.cache.queues.expiry.set(&key_of(profile), *again);
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns whether a write response refers to the cached generation of the object.
fn same_generation(cached: &ObjectMeta, written: &ObjectMeta) -> bool {
    cached.uid == written.uid && cached.generation == written.generation
}

#[async_impl]
impl Reconcile for ProfileController {
    fn name(&self) -> &'static str {
        "catalog"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let profile = profile_of(key);
        self.emit_pending(&profile).await?;
        let mut before: Option<ProfilePlan> = None;
        for _ in 0..MAX_STEPS {
            let plan = self.decide(&profile);
            // Applying this plan had no effect.
            if before.as_ref().is_some_and(|before| plan.repeats(before)) {
                break;
            }
            let next = self.repeats(&profile).next(&plan);
            if let Some((delay, _)) = next.filter(|(delay, _)| !delay.is_zero()) {
                return Ok(Next::After(delay));
            }
            let applied = match self.apply(&profile, &plan).await {
                Err(error) if self.is_unwritable(&profile, &error) => {
                    self.emit(&profile, EventReason::Invalid, UNWRITABLE_MESSAGE).await?;
                    return Ok(Next::Change);
                }
                applied => applied?,
            };
            if let Some((_, repeats)) = next {
                if repeats.count == MAX_IMMEDIATE_REPEATS {
                    tracing::warn!(%profile, "another client keeps changing the status or finalizer, backing off");
                }
                self.repeats.lock().ignore_poison().insert(key.clone(), repeats);
            }
            if applied {
                return Ok(Next::Change);
            }
            before = Some(plan);
        }
        Err(ControllerError::Restless { profile: profile.to_string() }.into())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use allotment_api::catalog::Stored;
    use http::{Method, Response};
    use kube::client::Body;
    use kube::runtime::watcher::Event;
    use serde_json::json;

    use super::*;
    use allotment_framework::fixed_env;

    type Written = Arc<Mutex<Vec<(Method, String)>>>;

    /// Returns a mock server and its write log. Lists are empty, and `code_of` picks the status code of each write.
    fn server(code_of: impl Fn(&Method) -> u16 + Clone + Send + 'static) -> (Client, Written) {
        let written = Written::default();
        let log = written.clone();
        let service = tower::service_fn(move |request: http::Request<Body>| {
            let (log, code_of) = (log.clone(), code_of.clone());
            async move {
                let (parts, body) = request.into_parts();
                let body = String::from_utf8_lossy(&body.collect_bytes().await.expect("a body")).into_owned();
                let (code, reply) = match parts.method {
                    Method::GET => (200, json!({"metadata": {"resourceVersion": "9"}, "items": []}).to_string()),
                    _ => match code_of(&parts.method) {
                        code @ 400.. => (
                            code,
                            json!({"kind": "Status", "status": "Failure", "reason": "", "code": code}).to_string(),
                        ),
                        code => {
                            let mut stored: serde_json::Value = serde_json::from_str(&body).expect("JSON");
                            stored["metadata"] = json!({"name": "central", "uid": "c", "resourceVersion": "30", "generation": 1,
                                "finalizers": ["allotment.dev/catalog"], "deletionTimestamp": "1970-01-01T00:00:00Z"});
                            (code, stored.to_string())
                        }
                    },
                };
                if parts.method != Method::GET {
                    log.lock().expect("lock is not poisoned").push((parts.method, body));
                }
                let response = Response::builder().status(code).body(Body::from(reply.into_bytes()));
                Ok::<_, kube::Error>(response.expect("a response"))
            }
        });
        (Client::new(service, "default"), written)
    }

    fn insert_profile(cache: &CatalogCache, profile: serde_json::Value) -> ObjectKey {
        let profile: CloudProfile = serde_json::from_value(profile).expect("a profile");
        let key = ObjectKey::of(&profile.metadata);
        cache.apply_event(Event::Apply(Entry::<IndexedCloudProfile>::new(Stored::Read(profile))));
        key
    }

    #[tokio::test]
    async fn reports_removed_versions_even_if_the_patch_fails() {
        let cache = Arc::new(CatalogCache::default());
        let profile = json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "CloudProfile",
            "metadata": {"name": "central", "uid": "c", "resourceVersion": "3", "finalizers": ["allotment.dev/catalog"],
                "annotations": {"allotment.dev/remove-expired-versions": "true"}},
            "spec": {"type": "local", "kubernetes": {"versions": [{"version": "1.31.0"},
                {"version": "1.29.1", "expirationDate": "1969-01-01T00:00:00Z"}]}}});
        let key = insert_profile(&cache, profile);
        let (client, writes) = server(|method| if *method == Method::POST { 201 } else { 409 });
        let profiles = ProfileController::new(client, cache, fixed_env());
        assert!(profiles.reconcile(&key).await.is_err(), "the patch conflicts");
        let writes = writes.lock().expect("lock is not poisoned");
        let [(first, event), (second, patch)] = writes.as_slice() else { panic!("{writes:?}") };
        assert_eq!((first, second), (&Method::POST, &Method::PATCH));
        assert!(event.contains("removing expired versions: spec.kubernetes.versions[1.29.1]"), "{event}");
        assert!(patch.contains("1.31.0") && !patch.contains("1.29.1"), "{patch}");
    }

    #[tokio::test]
    async fn reports_a_private_profile_without_a_spec_instead_of_retrying() {
        let cache = Arc::new(CatalogCache::default());
        let profile = json!({"metadata": {"name": "mine", "namespace": "team", "uid": "p", "resourceVersion": "20"}});
        cache.apply_event(Event::Apply(Entry::<CachedProfile>::new(
            serde_json::from_value(profile).expect("a profile"),
        )));
        let (client, writes) = server(|method| if *method == Method::POST { 201 } else { 422 });
        let profiles = ProfileController::new(client, cache, fixed_env());
        assert!(matches!(profiles.reconcile(&ObjectKey::new("team", "mine")).await, Ok(Next::Change)));
        let writes = writes.lock().expect("lock is not poisoned");
        assert!(writes.len() == 2 && writes[1].1.contains("spec.parent is not set"), "{writes:?}");
    }

    #[tokio::test]
    async fn retries_events_after_transient_errors() {
        for (code, expected_attempts) in [(503, 2), (429, 2), (422, 1)] {
            let cache = Arc::new(CatalogCache::default());
            let profile = json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "CloudProfile",
                "metadata": {"name": "central", "uid": "c", "resourceVersion": "3", "generation": 1,
                    "finalizers": ["allotment.dev/catalog"], "deletionTimestamp": "1970-01-01T00:00:00Z"},
                "spec": {"type": "local"}});
            let key = insert_profile(&cache, profile);
            let child = json!({"metadata": {"name": "mine", "namespace": "team", "uid": "p", "resourceVersion": "20"},
                "spec": {"parent": "central"}});
            let child = serde_json::from_value(child).expect("a profile");
            cache.apply_event(Event::Apply(Entry::<CachedProfile>::new(Stored::Read(child))));
            let attempts = Arc::<AtomicUsize>::default();
            let (client, writes) = server(move |method| match *method {
                Method::POST if attempts.fetch_add(1, Ordering::SeqCst) == 0 => code,
                _ => 200,
            });
            let profiles = ProfileController::new(client, cache, fixed_env());
            assert_eq!(profiles.reconcile(&key).await.is_ok(), expected_attempts == 1, "{code}");
            profiles.reconcile(&key).await.expect("the second reconcile succeeds");
            let writes = writes.lock().expect("lock is not poisoned");
            let events: Vec<&String> =
                writes.iter().filter(|(method, _)| *method == Method::POST).map(|(_, event)| event).collect();
            assert_eq!(events.len(), expected_attempts, "{code}: {writes:?}");
            assert!(events.iter().all(|event| event.contains("DeletionBlocked")), "{events:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn backs_off_from_a_reverted_status_until_the_profile_changes() {
        let cache = Arc::new(CatalogCache::default());
        let profiles = ProfileController::new(server(|_| 200).0, cache.clone(), fixed_env());
        let reconcile_without_status = async |revision: u32, generation: i64| {
            let profile = json!({"spec": {"type": "local"}, "metadata": {"name": "central", "uid": "c",
                "resourceVersion": revision.to_string(), "generation": generation, "finalizers": ["allotment.dev/catalog"]}});
            profiles.reconcile(&insert_profile(&cache, profile)).await.unwrap()
        };
        for repeat in 0..=MAX_IMMEDIATE_REPEATS {
            assert_eq!(reconcile_without_status(100 + repeat, 2).await, Next::Change);
        }
        let Next::After(delay) = reconcile_without_status(200, 2).await else { panic!("expected a delay") };
        tokio::time::advance(delay).await;
        assert_eq!(reconcile_without_status(201, 2).await, Next::Change);
        assert_eq!(reconcile_without_status(202, 2).await, Next::After(delay * 2));
        assert_eq!(reconcile_without_status(203, 3).await, Next::Change);
    }
}
