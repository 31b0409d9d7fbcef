//! Lists the cached objects from which an AccessRequest is authorized.

use allotment_api::names::{FOR_MEMBER, SYSTEM_NAMESPACE};
use allotment_api::requests::{AccessRequest, ObjectRef};
use allotment_api::tenancy::names::team_of_invited;
use allotment_core::access::people::{holder_of, namespaces_of};
use allotment_core::metadata::annotation;
use allotment_framework::ObjectKey;

use super::State;
use crate::area::CachedVersions;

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
        if let Some(holder) = holder_of(request) {
            for namespace in namespaces_of(request).chain([SYSTEM_NAMESPACE]) {
                inputs.add_all(&self.blocks, namespace);
            }
            self.add_team(&mut inputs, request, &key.namespace);
            if let Some(team) = team_of_invited(&holder.name) {
                inputs.add_object(self.projects(), &ObjectKey::cluster_wide(team));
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

    /// Adds the team of the request's namespace.
    fn add_team(&self, inputs: &mut CachedVersions, request: &AccessRequest, namespace: &str) {
        if let Some(team) = self.index.team_in(namespace) {
            inputs.add_object(self.projects(), &ObjectKey::of(&team.project.metadata));
        } else if annotation(&request.metadata, FOR_MEMBER).is_some() {
            // Any Project that the cache lacks could be the team. Only a member's access is refused without one, and
            // other access must not depend on this list, because no Projects are cached while tenancy is off.
            inputs.add_all(self.projects(), "");
        }
    }
}

#[cfg(test)]
mod tests {
    use kube::Client;
    use kube::client::Body;
    use serde_json::json;

    use super::*;
    use crate::requests::cache::RequestsCache;

    /// Returns a client whose mock server has no objects, and forbids listing Projects.
    fn client() -> Client {
        let service = tower::service_fn(|request: http::Request<Body>| async move {
            let is_forbidden = request.uri().path().ends_with("/projects");
            let (code, reason): (u16, &str) = if is_forbidden { (403, "Forbidden") } else { (404, "NotFound") };
            let status = json!({"kind": "Status", "status": "Failure", "reason": reason, "code": code});
            http::Response::builder().status(code).body(Body::from(status.to_string().into_bytes()))
        });
        Client::new(service, "default")
    }

    #[tokio::test]
    async fn only_the_access_of_a_member_needs_the_list_of_projects() {
        let cache = RequestsCache::default();
        for (annotations, expected) in [(json!({}), Some(true)), (json!({FOR_MEMBER: "true"}), None)] {
            // The name marks the token as the requester's own, so it has a holder.
            let metadata = json!({"namespace": "team", "name": "a.x0123abcd-token", "annotations": annotations});
            let spec = json!({"requestRef": {"name": "a"}, "requestedBy": {"username": "ann", "groups": []}});
            let request: AccessRequest = serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap();
            let inputs = cache.read().access_inputs(&request);
            assert_eq!(inputs.are_current(&client()).await.ok(), expected, "{annotations}");
        }
    }
}
