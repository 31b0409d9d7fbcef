//! Consistent reads, for the decisions that must not depend on how far the watches lag.

use std::collections::BTreeSet;
use std::convert::identity;
use std::sync::Arc;

use allotment_api::catalog::{Shoot, Stored};
use allotment_api::placement::Seed;
use allotment_api::tenancy::names::{COPIED_FROM, is_project_namespace};
use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_core::catalog::{PrivateKind, ProfileKey};
use allotment_core::placement::ShootEntry;
use allotment_framework::{ObjectKey, with_timeout};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};

use super::Binder;
use super::cache::{ReducedNamespacedProfile, ReducedPrivateProfile, ReducedProfile, State};
use crate::admission_check::Trust;
use crate::area::Refresher;

/// Returns the label selector for SeedBindings that are not copies.
pub(super) fn originals() -> String {
    format!("!{COPIED_FROM}")
}

/// Returns whether a Shoot is bound to the Seed or still has its data there, according to the API server.
pub async fn hosts_shoots(client: &Client, seed: &str) -> Result<bool, kube::Error> {
    let has_data = |shoot: &ShootEntry| shoot.status.seed_name.as_deref() == Some(seed);
    let trust = &Trust::default();
    let is_bound = list_shoots(client, "spec", seed, trust).await?.iter().any(|shoot| shoot.occupies(seed));
    Ok(is_bound || list_shoots(client, "status", seed, trust).await?.iter().any(has_data))
}

/// Lists the UIDs of the Shoots that use the capacity of a Seed.
pub(super) async fn bound_shoots(client: &Client, seed: &Seed, trust: &Trust) -> Result<BTreeSet<String>, kube::Error> {
    let name = seed.name_any();
    let mut shoots = list_shoots(client, "spec", &name, trust).await?;
    if !seed.is_externally_managed() {
        shoots.extend(list_shoots(client, "status", &name, trust).await?);
    }
    Ok(shoots.into_iter().filter(|shoot| shoot.occupies(&name)).map(|shoot| shoot.uid).collect())
}

/// Lists at least the Shoots whose `spec` or `status` names the Seed.
async fn list_shoots(client: &Client, part: &str, seed: &str, trust: &Trust) -> Result<Vec<ShootEntry>, kube::Error> {
    let api = Api::<Stored<Shoot>>::all(client.clone());
    let list = match with_timeout(api.list(&ListParams::default().fields(&format!("{part}.seedName={seed}")))).await {
        // Older API servers have no field selectors for custom resources.
        Err(kube::Error::Api(status)) if status.code == 400 => with_timeout(api.list(&ListParams::default())).await,
        list => list,
    };
    Ok(list?.items.into_iter().map(|shoot| trust.shoot_entry(shoot)).collect())
}

impl Binder<'_> {
    /// Updates the cache with every completed write to the policy of these Shoots.
    pub async fn refresh_policy(&self, shoots: &[Arc<ShootEntry>]) -> Result<(), kube::Error> {
        self.refresh_shared_policy().await?;
        // A project's namespace and a profile's parent are immutable, so only missing objects need a read.
        let lacks_project = |namespace: &str| {
            is_project_namespace(namespace) && self.cache.read().snapshot.policy.project_of(namespace).is_none()
        };
        if shoots.iter().any(|shoot| lacks_project(&shoot.key.namespace)) {
            self.refresher().refresh_kind(None, identity::<Project>).await?;
        }
        for shoot in shoots {
            let Some(ProfileKey::Private(key)) = &shoot.profile else { continue };
            let refresher = self.refresher();
            let (kind, key) = PrivateKind::split_key(key);
            if kind == PrivateKind::Private && refresher.cached_uid::<ReducedPrivateProfile>(&key).is_none() {
                refresher.refresh_object(&key, ReducedPrivateProfile::new).await?;
            }
            if kind == PrivateKind::Namespaced && refresher.cached_uid::<ReducedNamespacedProfile>(&key).is_none() {
                refresher.refresh_object(&key, ReducedNamespacedProfile::new).await?;
            }
        }
        Ok(())
    }

    /// Updates the cache with the current state of a Seed.
    pub(super) async fn refresh_seed(&self, name: &str) -> Result<(), kube::Error> {
        self.refresher().refresh_object(&ObjectKey::cluster_wide(name), identity::<Seed>).await
    }

    /// Refreshes the bindings, groups and CloudProfiles. One refresh serves all callers that asked before it began.
    async fn refresh_shared_policy(&self) -> Result<(), kube::Error> {
        let (ticket, served) = {
            let mut state = self.cache.write();
            state.check_policy();
            state.refreshes_requested += 1;
            (state.refreshes_requested, state.refreshes_served.clone())
        };
        let mut served = served.lock().await;
        if *served < ticket {
            let requested = self.cache.read().refreshes_requested;
            self.refresher().refresh_kind(Some(originals()), identity::<SeedBinding>).await?;
            self.refresher().refresh_kind(None, identity::<ProjectGroup>).await?;
            self.refresher().refresh_kind(None, ReducedProfile::new).await?;
            *served = requested;
        }
        Ok(())
    }

    fn refresher(&self) -> Refresher<'_, State> {
        Refresher { cache: self.cache, client: self.client }
    }
}
