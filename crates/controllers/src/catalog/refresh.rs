//! Refreshes cached objects from the API server before a step that cannot be undone, such as a removal.

use std::collections::BTreeSet;

use allotment_api::catalog::{CachedNamespacedProfile, CachedProfile, CloudProfile, Stored};
use allotment_core::catalog::{CachedShoot, Catalog, IndexedCloudProfile, PrivateKind, ProfileKey};
use allotment_framework::ObjectKey;
use allotment_machinery::names::dns1123_subdomain;
use kube::api::ListParams;
use kube::{Api, Client, Resource};

use super::cache::{CatalogCache, State};
use super::cached::{CachedForm, Entry, PrivateForm};
use crate::area::Cached;

/// Maximum number of stale objects to fetch individually. With more, the caller waits for the watch to catch up.
const MAX_FETCHES: usize = 100;
const PAGE_SIZE: u32 = 500;

/// Refreshes a profile's dependents using consistent metadata lists. Returns false if the cache is too stale.
pub(super) async fn refresh_for_removal(
    client: &Client,
    cache: &CatalogCache,
    profile: &ProfileKey,
) -> Result<bool, kube::Error> {
    match profile {
        ProfileKey::Private(key) => {
            let shoots = refresh_kind::<CachedShoot>(client, cache, Some(&key.namespace)).await?;
            Ok(shoots && refresh_parent(client, cache, key).await?)
        }
        ProfileKey::Cloud(_) => {
            let shoots = refresh_kind::<CachedShoot>(client, cache, None).await?;
            Ok(shoots
                && refresh_kind::<CachedProfile>(client, cache, None).await?
                && refresh_kind::<CachedNamespacedProfile>(client, cache, None).await?)
        }
    }
}

/// Refreshes a profile's dependents during admission. Returns false if too many Shoots are stale.
///
/// Private profiles can be 100 KB each, so this fetches only those in `possibly_stale` and those that a Shoot uses but
/// the cache lacks, without a limit on their number.
pub(crate) async fn refresh_for_admission(
    client: &Client,
    cache: &CatalogCache,
    profile: &ProfileKey,
    possibly_stale: &BTreeSet<ObjectKey>,
) -> Result<bool, kube::Error> {
    if let ProfileKey::Private(key) = profile {
        return refresh_kind::<CachedShoot>(client, cache, Some(&key.namespace)).await;
    }
    let refreshed = refresh_kind::<CachedShoot>(client, cache, None).await?;
    // A Shoot can reach the cache before the profile that it uses.
    let unknown = cache.with(Catalog::missing_private_profiles);
    for key in possibly_stale.union(&unknown) {
        refresh_either_private(client, cache, key).await?;
    }
    Ok(refreshed)
}

/// Refreshes a profile and its parent. Returns false if the cache is still stale.
pub(super) async fn refresh_profile(
    client: &Client,
    cache: &CatalogCache,
    profile: &ProfileKey,
) -> Result<bool, kube::Error> {
    match profile {
        ProfileKey::Cloud(name) => refresh_cloud_profile(client, cache, name).await,
        ProfileKey::Private(key) => {
            refresh_either_private(client, cache, key).await?;
            refresh_parent(client, cache, key).await
        }
    }
}

async fn refresh_either_private(client: &Client, cache: &CatalogCache, key: &ObjectKey) -> Result<(), kube::Error> {
    match PrivateKind::split_key(key) {
        (PrivateKind::Private, key) => refresh_private::<CachedProfile>(client, cache, &key).await,
        (_, key) => refresh_private::<CachedNamespacedProfile>(client, cache, &key).await,
    }
}

async fn refresh_private<T: PrivateForm>(
    client: &Client,
    cache: &CatalogCache,
    key: &ObjectKey,
) -> Result<(), kube::Error>
where
    Entry<T>: Cached<State>,
{
    if !dns1123_subdomain(&key.name).is_empty() {
        return Ok(());
    }
    let before = cache.uid_of::<T>(key);
    let api = Api::<Stored<T>>::namespaced(client.clone(), &key.namespace);
    match (api.get_opt(&key.name).await?, before) {
        (Some(private), _) => cache.apply_response(Entry::<T>::new(private)),
        (None, Some(uid)) => cache.evict::<Entry<T>>(key, &uid),
        (None, None) => {}
    }
    Ok(())
}

/// Refreshes the parent of a private profile. The parent affects expiration dates, and the private profile may hold the
/// last copy of a version that the parent has dropped.
async fn refresh_parent(client: &Client, cache: &CatalogCache, key: &ObjectKey) -> Result<bool, kube::Error> {
    let name = cache.with(|catalog| Some(catalog.private(key)?.spec.parent.name.clone()));
    let Some(name) = name.filter(|name| dns1123_subdomain(name).is_empty()) else { return Ok(true) };
    refresh_cloud_profile(client, cache, &name).await
}

async fn refresh_cloud_profile(client: &Client, cache: &CatalogCache, name: &str) -> Result<bool, kube::Error> {
    let api = Api::<Stored<CloudProfile>>::all(client.clone());
    let Some(live) = api.get_metadata_opt(name).await? else {
        return Ok(cache.with(|catalog| catalog.profile(name).is_none()));
    };
    if cache.is_current::<IndexedCloudProfile>(&live.metadata) {
        return Ok(true);
    }
    let Some(profile) = api.get_opt(name).await? else { return Ok(false) };
    let metadata = profile.meta().clone();
    cache.apply_response(Entry::<IndexedCloudProfile>::new(profile));
    Ok(cache.is_current::<IndexedCloudProfile>(&metadata))
}

/// Fetches the stale objects of one kind and evicts the deleted ones. Returns false if too many are stale.
async fn refresh_kind<T>(client: &Client, cache: &CatalogCache, namespace: Option<&str>) -> Result<bool, kube::Error>
where
    T: CachedForm<Kind: Resource<Scope = k8s_openapi::NamespaceResourceScope> + Clone + std::fmt::Debug>,
    Entry<T>: Cached<State>,
{
    let api: Api<Stored<T::Kind>> = match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    };
    let mut live = BTreeSet::new();
    let mut stale = Vec::new();
    let mut listed_at = None;
    let mut page = ListParams::default().limit(PAGE_SIZE);
    loop {
        let listed = api.list_metadata(&page).await?;
        listed_at = listed_at.or(listed.metadata.resource_version);
        for object in listed.items {
            let key = ObjectKey::of(&object.metadata);
            if !cache.is_current::<T>(&object.metadata) {
                stale.push(key.clone());
            }
            live.insert(key);
        }
        if stale.len() > MAX_FETCHES {
            return Ok(false);
        }
        match listed.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => page = page.continue_token(&token),
            None => break,
        }
    }
    for (key, uid) in cache.missing_from_list::<T>(namespace, &live, listed_at.as_deref()) {
        cache.evict::<Entry<T>>(&key, &uid);
    }
    for key in &stale {
        let api = Api::<Stored<T::Kind>>::namespaced(client.clone(), &key.namespace);
        let Some(object) = api.get_opt(&key.name).await? else { continue };
        let metadata = object.meta().clone();
        cache.apply_response(Entry::<T>::new(object));
        // If the cache ignored the response for any reason, the object is still stale.
        if !cache.is_current::<T>(&metadata) {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::Arc;

    use http::{Request, Response};
    use kube::client::Body;
    use kube::runtime::watcher::Event;
    use serde_json::{Value, json};

    use super::*;

    fn profile(version: &str, images: &[&str]) -> Value {
        let versions: Vec<Value> = images.iter().map(|image| json!({"version": image})).collect();
        json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "CloudProfile",
            "metadata": {"name": "central", "uid": "c", "resourceVersion": version},
            "spec": {"type": "local", "machineImages": [{"name": "linux", "versions": versions}]}})
    }

    /// Returns a mock server with an optional CloudProfile and no Shoots.
    fn server(profile: Option<Value>) -> Client {
        let service = tower::service_fn(move |request: Request<Body>| {
            let body = match (request.uri().path().ends_with("/cloudprofiles/central"), &profile) {
                (false, _) => json!({"metadata": {"resourceVersion": "9"}, "items": []}),
                (true, Some(profile)) => profile.clone(),
                (true, None) => json!({"kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404}),
            };
            let code = if body["code"] == 404 { 404 } else { 200 };
            let response = Response::builder().status(code).body(Body::from(body.to_string().into_bytes()));
            async move { Ok::<_, Infallible>(response.expect("a response")) }
        });
        Client::new(service, "default")
    }

    #[tokio::test]
    async fn refreshes_the_parent_of_a_private_profile() {
        for (live, is_up_to_date, versions) in [
            (Some(profile("3", &["1.0.0"])), true, 1),
            // The version has since been removed.
            (Some(profile("5", &[])), true, 0),
            // The parent was deleted, but it is still cached.
            (None, false, 1),
        ] {
            let cache = CatalogCache::default();
            let cached: CloudProfile = serde_json::from_value(profile("3", &["1.0.0"])).expect("a profile");
            cache.apply_event(Event::Apply(Entry::<IndexedCloudProfile>::new(Stored::Read(cached))));
            let private = json!({"metadata": {"name": "mine", "namespace": "team", "uid": "p", "resourceVersion": "4"},
                "spec": {"parent": "central"}});
            let private: CachedProfile = serde_json::from_value(private).expect("a profile");
            let key = ObjectKey::of(&private.metadata);
            cache.apply_event(Event::Apply(Entry::<CachedProfile>::new(Stored::Read(private))));
            let caught_up = refresh_for_removal(&server(live.clone()), &cache, &ProfileKey::Private(key)).await;
            assert_eq!(caught_up.expect("a response"), is_up_to_date, "{live:?}");
            let offer: Option<Arc<IndexedCloudProfile>> = cache.with(|catalog| catalog.profile("central").cloned());
            let images = offer.expect("the parent is cached").parent.spec().machine_images.clone();
            assert_eq!(images[0].versions.len(), versions, "{live:?}");
        }
    }

    #[tokio::test]
    async fn evicts_unlisted_objects_unless_newer() {
        // The mock server returns an empty list at resource version 9.
        for (version, is_kept) in [("3", false), ("9", false), ("10", true), ("newest", true)] {
            let cache = CatalogCache::default();
            let shoot = json!({"metadata": {"name": "s", "namespace": "team", "uid": "s", "resourceVersion": version},
                "spec": {"cloudProfileName": "central"}});
            let shoot = serde_json::from_value(shoot).expect("a Shoot");
            cache.apply_event(Event::Apply(Entry::<CachedShoot>::new(Stored::Read(shoot))));
            let profile = ProfileKey::Cloud("central".to_owned());
            let refreshed = refresh_for_admission(&server(None), &cache, &profile, &BTreeSet::new()).await;
            assert!(refreshed.expect("a response"));
            let count = cache.with(|catalog| catalog.shoots_on(&profile).count());
            assert_eq!(count, usize::from(is_kept), "version {version}");
        }
    }
}
