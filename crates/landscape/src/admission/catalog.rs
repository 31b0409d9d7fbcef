//! The admission plugin of the catalog.
//!
//! # Consistency
//! A dependent object is validated against the latest version of its profile. A cached profile is used only if its
//! resourceVersion matches the API server's.
//!
//! The dependents of a profile come from the cache, after it was compared with their stored resourceVersions and
//! refreshed. If the cache has not synced or the refresh fails, they are listed instead: the namespace's Shoots for a
//! private profile, and all private profiles and Shoots for a CloudProfile. A failed lookup rejects the write, unless
//! the write is a deletion.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use allotment_admission::catalog::{
    DependentShoots, Dependents, Found, Lookup, LookupResults, ParsedRequest, RequiredLocks, check_formatting,
    dependent_shoots,
};
use allotment_admission::{Denial, Stage};
use allotment_api::catalog::{
    CachedNamespacedProfile, CachedProfile, CloudProfile, GROUP, NamespacedCloudProfileStatus, Shoot, Stored,
};
use allotment_apiserver::auth::UserInfo;
use allotment_apiserver::server::{AdmissionGuard, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_core::bypass::bypass_message;
use allotment_core::catalog::{
    CachedShoot, Catalog, IndexedCloudProfile, PrivateKind, ProfileKey, UndecodableProfile, Verb,
};
use allotment_core::write::ObjectKey;
use allotment_macros::async_impl;
use allotment_store::{ListQuery, LockMode, Resource, Scope, Tenant};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams, ObjectMeta};
use kube::{Api, Client};
use tokio::sync::Mutex;

use super::catalog_claim::new_usage;
use super::context::{Context, caller, denial_error, to_json};
use super::locks::{self, KeyedLocks};
use super::lookup::{
    Latest, LookupError, Permission, Resolver, failed, for_each_object, get_latest, is_allowed, resolve_all,
    with_timeout,
};

/// Timeout for refreshing a profile's dependents, after which they are listed in the rest of the lookup timeout.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(4);
/// The misspelling of `privatecloudprofiles` in Gardener's design proposal.
const PROPOSAL_RESOURCE: &str = "privatecloudprofile";

/// Admission for CloudProfiles, private profiles and Shoots.
#[derive(Debug)]
pub(crate) struct CatalogAdmission {
    context: Arc<Context>,
    locks: KeyedLocks<ProfileKey>,
    /// Allows only one list of all private profiles and Shoots at a time.
    full_list: Mutex<()>,
}

#[async_impl]
impl InProcessAdmission for CatalogAdmission {
    fn covers(&self, group: &str, _resource: &str, _namespace: &str) -> bool {
        // The rules skip the other kinds in this group.
        group == GROUP
    }

    async fn turn(&self, request: &AdmissionRequest<'_>) -> Result<Option<AdmissionGuard>, ApiError> {
        let caller = caller(request.user);
        let Some(write) = self.context.write(request, &caller) else { return Ok(None) };
        locks::with_timeout("profile", self.lock(RequiredLocks::of(&write))).await
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let caller = caller(request.user);
        let Some(write) = self.context.write(request, &caller) else { return Ok(Vec::new()) };
        check_formatting(&write).map_err(|denial| denial_error(denial, request))?;
        let parsed = ParsedRequest::parse_for_mutation(&self.context.config, &write);
        let Some(parsed) = parsed.map_err(|denial| denial_error(denial, request))? else { return Ok(Vec::new()) };
        let changes = parsed.changes(&self.look_up(request, &parsed, Stage::Mutate).await?);
        if !changes.is_empty() {
            changes.apply(request.object);
        }
        Ok(changes.warnings)
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let caller = caller(request.user);
        let Some(write) = self.context.write(request, &caller) else { return Ok(Vec::new()) };
        let parsed = ParsedRequest::parse(&self.context.config, &write);
        let Some(mut parsed) = parsed.map_err(|denial| denial_error(denial, request))? else { return Ok(Vec::new()) };
        let results = self.look_up(request, &parsed, Stage::Validate).await?;
        with_timeout(self.authorize_fields(request, &mut parsed, &results)).await?;
        if let Some(name) = self.unsigned_profile(request, &results) {
            let cause = bypass_message(&match PrivateKind::split(&name) {
                (PrivateKind::Private, name) => format!("the versions or images of PrivateCloudProfile {name:?}"),
                (kind, name) => format!("the versions, images or limits of {} {name:?}", kind.as_str()),
            });
            return Err(denial_error(Denial::Forbidden(format!("spec.cloudProfile: {cause}")), request));
        }
        parsed.validate(&results).map_err(|denial| denial_error(denial, request))
    }

    async fn complete(&self, request: &mut AdmissionRequest<'_>) -> Result<(), ApiError> {
        let caller = caller(request.user);
        let Some(write) = self.context.write(request, &caller) else { return Ok(()) };
        let Some(parsed) = ParsedRequest::parse_for_completion(&write) else { return Ok(()) };
        let status = parsed.status(&self.look_up(request, &parsed, Stage::Complete).await?);
        let is_namespaced = request.kind == PrivateKind::Namespaced.as_str();
        if let (Some(status), Some(object)) = (status, request.object.as_object_mut()) {
            let status =
                if is_namespaced { to_json(&NamespacedCloudProfileStatus::from(status)) } else { to_json(&status) };
            object.insert("status", status?);
        }
        Ok(())
    }
}

impl CatalogAdmission {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        CatalogAdmission { context, locks: KeyedLocks::new(), full_list: Mutex::default() }
    }

    /// Tells the rules which of the required verbs the caller has on a NamespacedCloudProfile.
    async fn authorize_fields(
        &self,
        request: &AdmissionRequest<'_>,
        parsed: &mut ParsedRequest<'_>,
        results: &LookupResults,
    ) -> Result<(), LookupError> {
        for verb in parsed.field_verbs(results) {
            let resource = request.resource;
            let namespace = request.namespace;
            let permission = Permission { verb: verb.name, group: GROUP, resource, namespace, name: parsed.name() };
            if is_allowed(&self.client()?, request.user, permission).await? {
                parsed.grant(verb);
            }
        }
        Ok(())
    }

    /// Returns the qualified name of a private profile that has bypassed admission, if a Shoot starts to use it or a version of it.
    fn unsigned_profile(&self, request: &AdmissionRequest<'_>, results: &LookupResults) -> Option<String> {
        self.context.key.get()?;
        let ProfileKey::Private(key) = new_usage(request)?.0 else { return None };
        let Found::Private(Some(profile)) = results.get(&Lookup::Private(key.name.clone()))? else { return None };
        self.context.is_unsigned(PrivateKind::of(&profile.spec).resource(), &**profile).then_some(key.name)
    }

    /// Acquires a write's locks. A private profile is always locked before its parent, which prevents deadlocks.
    async fn lock(&self, required: RequiredLocks) -> Result<Option<AdmissionGuard>, ApiError> {
        let share_cloud = |name: String| self.lock_profile(ProfileKey::Cloud(name), LockMode::Shared);
        Ok(Some(match required {
            RequiredLocks::None => return Ok(None),
            RequiredLocks::Cloud(name) => self.lock_profile(ProfileKey::Cloud(name), LockMode::Exclusive).await?,
            // A profile whose name is not generated yet has no dependents.
            RequiredLocks::Private(key, parent) if PrivateKind::split(&key.name).1.is_empty() => {
                share_cloud(parent).await?
            }
            RequiredLocks::Private(key, parent) => {
                let child = self.lock_profile(ProfileKey::Private(key), LockMode::Exclusive).await?;
                Box::new((child, share_cloud(parent).await?))
            }
            RequiredLocks::Shoot(ProfileKey::Cloud(name)) => share_cloud(name).await?,
            RequiredLocks::Shoot(ProfileKey::Private(key)) => {
                let child = self.lock_profile(ProfileKey::Private(key.clone()), LockMode::Shared).await?;
                match self.private_profile(&key).await? {
                    Found::Private(Some(profile)) => {
                        Box::new((child, share_cloud(profile.spec.parent.name.clone()).await?))
                    }
                    _ => child,
                }
            }
        }))
    }

    async fn lock_profile(&self, key: ProfileKey, mode: LockMode) -> Result<AdmissionGuard, ApiError> {
        let Some(store) = &self.context.shared_store else {
            return Ok(match mode {
                LockMode::Shared => self.locks.shared(key).await,
                LockMode::Exclusive => self.locks.exclusive(key).await,
            });
        };
        let name = match key {
            ProfileKey::Cloud(name) => format!("cloudprofiles/{name}"),
            ProfileKey::Private(key) => {
                let (kind, key) = PrivateKind::split_key(&key);
                format!("{}/{key}", kind.resource())
            }
        };
        let guard = store.lock(&name, mode).await.map_err(|error| ApiError::unavailable(error.to_string()))?;
        Ok(Box::new(guard))
    }

    async fn look_up(
        &self,
        request: &AdmissionRequest<'_>,
        parsed: &ParsedRequest<'_>,
        stage: Stage,
    ) -> Result<LookupResults, LookupError> {
        let resolver =
            CatalogResolver { plugin: self, user: request.user, namespace: request.namespace, name: parsed.name() };
        match resolve_all(&resolver, |results| parsed.required_lookups(stage, results)).await {
            // The lookups of a deletion only produce warnings.
            Err(_) if parsed.is_deletion() => Ok(LookupResults::default()),
            results => results,
        }
    }

    fn client(&self) -> Result<Client, LookupError> {
        self.context.client().cloned().ok_or(LookupError::NoClient)
    }

    /// Reads the cache. Returns `None` until it has synced.
    fn read_cache<T>(&self, read: impl FnOnce(&Catalog) -> T) -> Option<T> {
        self.context.controllers.get()?.with_catalog(read)
    }

    /// Refreshes the cached dependents of `profile`, then reads the cache. Returns `None` if it may be stale.
    async fn read_refreshed<T>(&self, profile: &ProfileKey, read: impl FnOnce(&Catalog) -> T) -> Option<T> {
        let controllers = self.context.controllers.get()?;
        let client = self.context.client()?;
        controllers.with_catalog(|_| ())?;
        let stored = match profile {
            ProfileKey::Cloud(_) => self.stored_private_profiles(client).await?,
            ProfileKey::Private(_) => Vec::new(),
        };
        let stale = |catalog: &Catalog| newer_than_cache(&stored, catalog);
        if !controllers.refresh_dependents(client, profile, stale, REFRESH_TIMEOUT).await {
            return None;
        }
        controllers.with_catalog(read)
    }

    /// Lists the resourceVersions of all private profiles, without their large bodies. Returns `None` on error.
    async fn stored_private_profiles(&self, client: &Client) -> Option<Vec<(ObjectKey, u64)>> {
        let mut stored = Vec::new();
        for kind in PrivateKind::ALL {
            let Some(store) = &self.context.store else {
                let resource = ApiResource::from_gvk_with_plural(
                    &GroupVersionKind::gvk(GROUP, "v1beta1", kind.as_str()),
                    kind.resource(),
                );
                let api = Api::<DynamicObject>::all_with(client.clone(), &resource);
                // kube-apiserver can serve a list without a limit from its watch cache.
                for item in api.list_metadata(&ListParams::default()).await.ok()?.items {
                    stored.push((kind.key(&ObjectKey::of(&item.metadata)), revision(&item.metadata)?));
                }
                continue;
            };
            let resource = Resource::new(kind.resource(), GROUP);
            let scope = Scope { tenant: Tenant::platform(), resource, namespace: None };
            for entry in store.list(ListQuery { scope, at: None, after: None, limit: 0 }).await.ok()?.entries {
                stored.push((ObjectKey::new(&*entry.namespace, kind.qualify(&entry.name)), entry.revision.0));
            }
        }
        Some(stored)
    }

    async fn cloud_profile(&self, name: &str) -> Result<Found, LookupError> {
        let cached = self.read_cache(|catalog| catalog.profile(name).cloned()).flatten();
        let api = Api::<Stored<CloudProfile>>::all(self.client()?);
        let latest = get_latest(&api, name, cached.as_ref().map(|profile| &profile.metadata)).await;
        Ok(match latest.map_err(failed(format!("CloudProfile {name:?}")))? {
            Latest::NotFound => Found::Profile(None),
            Latest::Cached => Found::Profile(cached),
            Latest::Fetched(Stored::Read(profile)) => Found::Profile(Some(Arc::new(IndexedCloudProfile::new(profile)))),
            Latest::Fetched(Stored::Unread(profile)) => Found::Unread(profile.why),
        })
    }

    pub(super) async fn private_profile(&self, key: &ObjectKey) -> Result<Found, LookupError> {
        let cached = self.read_cache(|catalog| catalog.private(key).cloned()).flatten();
        let client = self.client()?;
        let metadata = cached.as_ref().map(|profile| &profile.metadata);
        let latest = match PrivateKind::split(&key.name) {
            (PrivateKind::Private, name) => {
                get_latest(&Api::<Stored<CachedProfile>>::namespaced(client, &key.namespace), name, metadata).await
            }
            (_, name) => {
                let api = Api::<Stored<CachedNamespacedProfile>>::namespaced(client, &key.namespace);
                get_latest(&api, name, metadata).await.map(Latest::convert)
            }
        };
        Ok(match latest.map_err(failed(ProfileKey::Private(key.clone())))? {
            Latest::NotFound => Found::Private(None),
            Latest::Cached => Found::Private(cached),
            Latest::Fetched(Stored::Read(profile)) => Found::Private(Some(Arc::new(profile))),
            Latest::Fetched(Stored::Unread(profile)) => Found::Unread(profile.why),
        })
    }

    pub(super) async fn shoots_of(&self, profile: &ObjectKey) -> Result<DependentShoots, LookupError> {
        let read = |catalog: &Catalog| dependent_shoots(catalog, profile);
        if let Some(shoots) = self.read_refreshed(&ProfileKey::Private(profile.clone()), read).await {
            return Ok(shoots);
        }
        let mut catalog = Catalog::default();
        list_shoots(&Api::namespaced(self.client()?, &profile.namespace), &mut catalog).await?;
        Ok(read(&catalog))
    }

    pub(super) async fn dependents_of(&self, parent: &str) -> Result<Dependents, LookupError> {
        let key = ProfileKey::Cloud(parent.to_owned());
        let read = |catalog: &Catalog| Dependents::of(catalog, parent);
        let was_synced = self.read_cache(|_| ()).is_some();
        if let Some(dependents) = self.read_refreshed(&key, read).await {
            return Ok(dependents);
        }
        let _guard = self.full_list.lock().await;
        // The cache may have synced during the wait.
        if !was_synced && let Some(dependents) = self.read_refreshed(&key, read).await {
            return Ok(dependents);
        }
        let mut catalog = Catalog::default();
        for kind in PrivateKind::ALL {
            list_children(self.client()?, kind, parent, &mut catalog).await?;
        }
        list_shoots(&Api::all(self.client()?), &mut catalog).await?;
        Ok(read(&catalog))
    }
}

/// The resolver for the lookups of one write.
struct CatalogResolver<'a> {
    plugin: &'a CatalogAdmission,
    user: &'a UserInfo,
    namespace: &'a str,
    name: &'a str,
}

#[async_impl]
impl Resolver for CatalogResolver<'_> {
    type Lookup = Lookup;
    type Value = Found;

    async fn resolve(&self, lookup: &Lookup) -> Result<Found, LookupError> {
        let key = |name: &str| ObjectKey::new(self.namespace, name);
        match lookup {
            Lookup::Profile(name) => self.plugin.cloud_profile(name).await,
            Lookup::Private(name) => self.plugin.private_profile(&key(name)).await,
            Lookup::Family(name) => self.plugin.dependents_of(name).await.map(Found::Family),
            Lookup::Users(name) => self.plugin.shoots_of(&key(name)).await.map(Found::Users),
            Lookup::Allowed(verb) => self.authorize(*verb, GROUP, PrivateKind::Private.resource()).await,
            Lookup::AllowedBySource(verb) => self.authorize(*verb, "", PROPOSAL_RESOURCE).await,
        }
    }
}

impl CatalogResolver<'_> {
    async fn authorize(&self, verb: Verb, group: &str, resource: &str) -> Result<Found, LookupError> {
        let permission =
            Permission { verb: verb.as_str(), group, resource, namespace: self.namespace, name: self.name };
        is_allowed(&self.plugin.client()?, self.user, permission).await.map(Found::Allowed)
    }
}

/// Returns the stored private profiles that the cache lacks, or has in an older version.
fn newer_than_cache(stored: &[(ObjectKey, u64)], catalog: &Catalog) -> BTreeSet<ObjectKey> {
    let cached = |key: &ObjectKey| match catalog.private(key) {
        Some(profile) => revision(&profile.metadata),
        None => revision(&catalog.undecodable(&ProfileKey::Private(key.clone()))?.metadata),
    };
    stored.iter().filter(|(key, stored)| cached(key) < Some(*stored)).map(|(key, _)| key.clone()).collect()
}

fn revision(metadata: &ObjectMeta) -> Option<u64> {
    metadata.resource_version.as_deref()?.parse().ok()
}

/// Adds the children of `parent` to `catalog`, along with undecodable profiles, which could be children too.
async fn list_children(
    client: Client,
    kind: PrivateKind,
    parent: &str,
    catalog: &mut Catalog,
) -> Result<(), LookupError> {
    let mut insert = |profile: Stored<CachedProfile>| match profile {
        Stored::Read(profile) if profile.spec.parent.name == parent => {
            catalog.set_private(&PrivateKind::key_of(&profile), Some(Arc::new(profile)));
        }
        Stored::Read(_) => {}
        Stored::Unread(profile) => {
            let key = kind.key(&ObjectKey::of(&profile.metadata));
            catalog.set_undecodable_private(&key, Arc::new(UndecodableProfile::read(*profile)));
        }
    };
    let listed = match kind {
        PrivateKind::Private => for_each_object(&Api::<Stored<CachedProfile>>::all(client), insert).await,
        _ => {
            for_each_object(&Api::<Stored<CachedNamespacedProfile>>::all(client), |profile| insert(profile.into()))
                .await
        }
    };
    listed.map_err(failed(format!("{}s", kind.as_str())))
}

async fn list_shoots(api: &Api<Stored<Shoot>>, catalog: &mut Catalog) -> Result<(), LookupError> {
    let insert = |shoot: Stored<Shoot>| {
        let shoot = CachedShoot::from(shoot);
        catalog.set_shoot(&ObjectKey::of(&shoot.metadata), Some(Arc::new(shoot)));
    };
    for_each_object(api, insert).await.map_err(failed("Shoots"))
}
