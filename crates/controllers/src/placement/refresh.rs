//! Consistent reads, for the decisions that must not depend on how far the watches lag.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::identity;
use std::sync::Arc;

use allotment_api::catalog::{Shoot, Stored};
use allotment_api::placement::Seed;
use allotment_api::tenancy::names::{COPIED_FROM, PROJECT_NAMESPACE_PREFIX};
use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_core::catalog::ProfileKey;
use allotment_core::placement::ShootEntry;
use allotment_machinery::names::dns1123_subdomain;
use kube::api::{GetParams, ListParams};
use kube::core::Request;
use kube::{Api, Client, Resource, ResourceExt};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::Binder;
use super::cache::{ReducedPrivateProfile, ReducedProfile, State};
use crate::framework::{Cached, ObjectKey, is_not_found, with_timeout};

/// A list or one of its items, without the managed fields that would dominate the time to decode it.
#[derive(Deserialize)]
struct Listed {
    metadata: ListedMeta,
    items: Option<Vec<Listed>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ListedMeta {
    namespace: String,
    name: String,
    resource_version: String,
}

/// Returns the label selector for SeedBindings that are not copies.
pub(super) fn originals() -> String {
    format!("!{COPIED_FROM}")
}

/// Returns whether a Shoot is bound to the Seed or still has its data there, according to the API server.
pub async fn hosts_shoots(client: &Client, seed: &str) -> Result<bool, kube::Error> {
    let has_data = |shoot: &ShootEntry| shoot.status.seed_name.as_deref() == Some(seed);
    let is_bound = list_shoots(client, "spec", seed).await?.iter().any(|shoot| shoot.occupies(seed));
    Ok(is_bound || list_shoots(client, "status", seed).await?.iter().any(has_data))
}

/// Lists the UIDs of the Shoots that use the capacity of a Seed.
pub(super) async fn bound_shoots(client: &Client, seed: &Seed) -> Result<BTreeSet<String>, kube::Error> {
    let name = seed.name_any();
    let mut shoots = list_shoots(client, "spec", &name).await?;
    if !seed.is_externally_managed() {
        shoots.extend(list_shoots(client, "status", &name).await?);
    }
    Ok(shoots.into_iter().filter(|shoot| shoot.occupies(&name)).map(|shoot| shoot.uid).collect())
}

/// Lists at least the Shoots whose `spec` or `status` names the Seed.
async fn list_shoots(client: &Client, part: &str, seed: &str) -> Result<Vec<ShootEntry>, kube::Error> {
    let api = Api::<Stored<Shoot>>::all(client.clone());
    let list = match with_timeout(api.list(&ListParams::default().fields(&format!("{part}.seedName={seed}")))).await {
        // Older API servers have no field selectors for custom resources.
        Err(kube::Error::Api(status)) if status.code == 400 => with_timeout(api.list(&ListParams::default())).await,
        list => list,
    };
    Ok(list?.items.into_iter().map(ShootEntry::from).collect())
}

impl Binder<'_> {
    /// Updates the cache with every completed write to the policy of these Shoots.
    pub async fn refresh_policy(&self, shoots: &[Arc<ShootEntry>]) -> Result<(), kube::Error> {
        self.refresh_shared_policy().await?;
        // A project's namespace and a profile's parent are immutable, so only missing objects need a read.
        let lacks_project = |namespace: &str| {
            namespace.starts_with(PROJECT_NAMESPACE_PREFIX)
                && self.cache.read().snapshot.policy.project_of(namespace).is_none()
        };
        if shoots.iter().any(|shoot| lacks_project(&shoot.key.namespace)) {
            self.refresh_kind(None, identity::<Project>).await?;
        }
        for shoot in shoots {
            if let Some(ProfileKey::Private(key)) = &shoot.profile
                && self.cached_uid::<ReducedPrivateProfile>(key).is_none()
            {
                self.refresh_object(key, ReducedPrivateProfile::new).await?;
            }
        }
        Ok(())
    }

    /// Updates the cache with the current state of a Seed.
    pub(super) async fn refresh_seed(&self, name: &str) -> Result<(), kube::Error> {
        self.refresh_object(&ObjectKey::cluster_wide(name), identity::<Seed>).await
    }

    /// Refreshes the bindings, groups and CloudProfiles. One refresh serves all callers that asked before it began.
    async fn refresh_shared_policy(&self) -> Result<(), kube::Error> {
        let (ticket, served) = {
            let mut state = self.cache.write();
            state.refreshes_requested += 1;
            (state.refreshes_requested, state.refreshes_served.clone())
        };
        let mut served = served.lock().await;
        if *served < ticket {
            let requested = self.cache.read().refreshes_requested;
            self.refresh_kind(Some(originals()), identity::<SeedBinding>).await?;
            self.refresh_kind(None, identity::<ProjectGroup>).await?;
            self.refresh_kind(None, ReducedProfile::new).await?;
            *served = requested;
        }
        Ok(())
    }

    /// Compares the cache with a metadata list, and reads the objects that differ.
    async fn refresh_kind<K, C>(&self, label_selector: Option<String>, convert: fn(K) -> C) -> Result<(), kube::Error>
    where
        K: Resource<DynamicType = ()> + DeserializeOwned,
        C: Cached<State>,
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

    async fn refresh_object<K, C>(&self, key: &ObjectKey, convert: fn(K) -> C) -> Result<(), kube::Error>
    where
        K: Resource<DynamicType = ()> + DeserializeOwned,
        C: Cached<State>,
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

    fn cached_uid<C: Cached<State>>(&self, key: &ObjectKey) -> Option<String> {
        C::objects(&mut self.cache.write()).get(key)?.uid()
    }
}
