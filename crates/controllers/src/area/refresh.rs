//! Updates a cache with consistent reads, for decisions that must see every completed write.

use std::collections::BTreeMap;

use allotment_framework::{ObjectKey, is_not_found, with_timeout};
use allotment_machinery::names::dns1123_subdomain;
use kube::api::{GetParams, ListParams};
use kube::core::Request;
use kube::{Client, Resource, ResourceExt};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::{Cache, CacheState, Cached};

/// A cache, and the client with which it is refreshed.
pub(crate) struct Refresher<'a, S: CacheState> {
    pub(crate) cache: &'a Cache<S>,
    pub(crate) client: &'a Client,
}

/// A list or one of its items, without the managed fields that would dominate the time to decode it.
#[derive(Deserialize)]
pub(super) struct Listed {
    pub(super) metadata: ListedMeta,
    pub(super) items: Option<Vec<Listed>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ListedMeta {
    namespace: String,
    pub(super) name: String,
    pub(super) resource_version: String,
}

impl<S: CacheState> Refresher<'_, S> {
    /// Compares the cache with a metadata list, and reads the objects that differ.
    pub(crate) async fn refresh_kind<K, C>(
        &self,
        label_selector: Option<String>,
        convert: fn(K) -> C,
    ) -> Result<(), kube::Error>
    where
        K: Resource<DynamicType = ()> + DeserializeOwned,
        C: Cached<S>,
    {
        let params = ListParams { label_selector, ..ListParams::default() };
        let request = Request::new(K::url_path(&(), None)).list_metadata(&params);
        let list: Listed = with_timeout(self.client.request(request.map_err(kube::Error::BuildRequest)?)).await?;
        let items = list.items.into_iter().flatten().map(|item| item.metadata);
        let mut listed: BTreeMap<_, _> =
            items.map(|item| (ObjectKey::new(item.namespace, item.name), item.resource_version)).collect();
        let mut stale = Vec::new();
        for (key, cached) in C::objects(&mut self.cache.write()).iter() {
            if listed.remove(key) != cached.meta().resource_version {
                stale.push(key.clone());
            }
        }
        stale.extend(listed.into_keys());
        for key in stale {
            self.refresh_object(&key, convert).await?;
        }
        Ok(())
    }

    pub(crate) async fn refresh_object<K, C>(&self, key: &ObjectKey, convert: fn(K) -> C) -> Result<(), kube::Error>
    where
        K: Resource<DynamicType = ()> + DeserializeOwned,
        C: Cached<S>,
    {
        // In a URL path, an invalid name could resolve to another object.
        if !dns1123_subdomain(&key.name).is_empty() {
            return Ok(());
        }
        let cached = self.cached_uid::<C>(key);
        let namespace = Some(key.namespace.as_str()).filter(|namespace| !namespace.is_empty());
        let request = Request::new(K::url_path(&(), namespace)).get(&key.name, &GetParams::default());
        match with_timeout(self.client.request::<K>(request.map_err(kube::Error::BuildRequest)?)).await {
            Ok(object) => self.cache.apply_response(convert(object)),
            Err(error) if is_not_found(&error) => cached.iter().for_each(|uid| self.cache.evict::<C>(key, uid)),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    pub(crate) fn cached_uid<C: Cached<S>>(&self, key: &ObjectKey) -> Option<String> {
        C::objects(&mut self.cache.write()).get(key)?.uid()
    }
}
