//! Lists the cached objects from which an AccessRequest is authorized.

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::requests::{AccessExtensions, AccessRequest, Extensions as _, ObjectRef};
use allotment_api::tenancy::names::team_of_invited;
use allotment_core::access::people::{holder_of, namespaces_of};
use allotment_core::requests::TeamEntry;

use super::State;
use crate::framework::{CachedVersions, ObjectKey};

impl State {
    /// Returns a cached AccessRequest and every object whose stale version could make the authorization refuse it.
    pub(crate) fn access_inputs(&self, request: &AccessRequest) -> CachedVersions {
        let key = ObjectKey::of(&request.metadata);
        let mut inputs = CachedVersions::default();
        inputs.add_object(&self.access, &key);
        self.add_target(&mut inputs, request, &key.namespace);
        // AccessPolicies apply only across namespaces, and can select them by label.
        if let Some(other) = namespaces_of(request).find(|namespace| *namespace != key.namespace) {
            inputs.add_all(&self.policies, other);
            inputs.add_object(&self.namespaces, &ObjectKey::cluster_wide(&key.namespace));
        }
        if let Some(holder) = holder_of(request, AccessExtensions::of(request).subject.as_ref()) {
            for namespace in namespaces_of(request).chain([SYSTEM_NAMESPACE]) {
                inputs.add_all(&self.blocks, namespace);
            }
            self.add_team(&mut inputs, self.snapshot.team_in(&key.namespace));
            if let Some(team) = team_of_invited(&holder.name) {
                self.add_team(&mut inputs, self.snapshot.team(team));
            }
        }
        inputs
    }

    /// Adds the Cluster, the objects that lead to it, and those that set its ceilings and access types.
    fn add_target(&self, inputs: &mut CachedVersions, request: &AccessRequest, namespace: &str) {
        let key_of = |reference: &ObjectRef| {
            ObjectKey::new(reference.namespace.as_deref().unwrap_or(namespace), &reference.name)
        };
        let mut cluster_key = request.spec.cluster_ref.as_ref().map(key_of);
        if let Some(reference) = &request.spec.request_ref {
            let key = key_of(reference);
            inputs.add_object(&self.requests, &key);
            inputs.add_object(&self.grants, &key);
            let bound = self.grants.get(&key).map(|grant| &grant.spec.cluster_ref);
            cluster_key = bound.map(|bound| ObjectKey::new(&bound.namespace, &bound.name));
        }
        let Some(cluster_key) = cluster_key else { return };
        inputs.add_object(&self.clusters, &cluster_key);
        let Some(cluster) = self.clusters.get(&cluster_key) else { return };
        inputs.add_object(&self.providers, &ObjectKey::cluster_wide(&cluster.spec.cluster_provider_ref.name));
        for purpose in &cluster.spec.purposes {
            inputs.add_object(&self.purposes, &ObjectKey::cluster_wide(purpose));
        }
    }

    fn add_team(&self, inputs: &mut CachedVersions, team: Option<&TeamEntry>) {
        match team {
            Some(team) => inputs.add_object(self.projects(), &ObjectKey::of(&team.project.metadata)),
            // Any Project that the cache lacks could be the team.
            None => inputs.add_all(self.projects(), ""),
        }
    }
}
