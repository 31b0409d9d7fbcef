//! Confirms with consistent reads that cached objects are current, without changing the cache.

use std::collections::BTreeMap;

use allotment_framework::{ObjectCache, ObjectKey, is_not_found, with_timeout};
use allotment_machinery::names::dns1123_subdomain;
use futures::future::try_join_all;
use kube::api::{GetParams, ListParams};
use kube::core::Request;
use kube::{Client, Resource};

use super::refresh::Listed;

/// The objects that a decision has read from a cache, and those that it has missed there.
///
/// # Guarantees
/// If all were added under one lock and are confirmed afterwards, the API server had them in these versions together.
#[derive(Debug, Default)]
pub(crate) struct CachedVersions(Vec<Selection>);

/// One object, or all objects of a kind in a namespace.
#[derive(Debug)]
struct Selection {
    /// The URL path of the collection.
    path: String,
    name: Option<String>,
    /// The cached resource versions, by name.
    versions: BTreeMap<String, String>,
}

impl CachedVersions {
    /// Adds an object, which need not exist.
    pub(crate) fn add_object<K: Resource<DynamicType = ()>>(&mut self, cache: &ObjectCache<K>, key: &ObjectKey) {
        if !is_valid(&key.name) {
            return;
        }
        let mut versions = BTreeMap::new();
        if let Some(object) = cache.get(key) {
            versions.insert(key.name.clone(), version(object.as_ref()));
        }
        self.add::<K>(&key.namespace, Some(key.name.clone()), versions);
    }

    /// Adds all objects of a namespace. For a cluster-scoped kind, `namespace` is empty.
    pub(crate) fn add_all<K: Resource<DynamicType = ()>>(&mut self, cache: &ObjectCache<K>, namespace: &str) {
        let objects = cache.in_namespace(namespace);
        let versions = objects.map(|(key, object)| (key.name.clone(), version(object.as_ref()))).collect();
        self.add::<K>(namespace, None, versions);
    }

    fn add<K>(&mut self, namespace: &str, name: Option<String>, versions: BTreeMap<String, String>)
    where
        K: Resource<DynamicType = ()>,
    {
        let path = match namespace {
            "" => K::url_path(&(), None),
            namespace if is_valid(namespace) => K::url_path(&(), Some(namespace)),
            _ => return,
        };
        self.0.push(Selection { path, name, versions });
    }

    /// Returns whether the API server has exactly the cached objects.
    pub(crate) async fn are_current(&self, client: &Client) -> Result<bool, kube::Error> {
        let reads: Vec<_> = self.0.iter().map(|selection| selection.is_current(client)).collect();
        Ok(!try_join_all(reads).await?.contains(&false))
    }
}

impl Selection {
    async fn is_current(&self, client: &Client) -> Result<bool, kube::Error> {
        let collection = Request::new(self.path.as_str());
        let request = match &self.name {
            Some(name) => collection.get_metadata(name, &GetParams::default()),
            None => collection.list_metadata(&ListParams::default()),
        };
        let request = request.map_err(kube::Error::BuildRequest)?;
        let objects = match with_timeout(client.request::<Listed>(request)).await {
            Ok(object) if self.name.is_some() => vec![object],
            Ok(list) => list.items.unwrap_or_default(),
            Err(error) if is_not_found(&error) => Vec::new(),
            Err(error) => return Err(error),
        };
        let stored: BTreeMap<String, String> =
            objects.into_iter().map(|object| (object.metadata.name, object.metadata.resource_version)).collect();
        Ok(stored == self.versions)
    }
}

/// Returns whether an object can have this name. In a URL path, an invalid name could resolve to another object.
fn is_valid(name: &str) -> bool {
    dns1123_subdomain(name).is_empty()
}

fn version<K: Resource>(object: &K) -> String {
    object.meta().resource_version.clone().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::client::Body;
    use serde_json::{Value, json};

    use super::*;

    fn object(name: &str, version: &str) -> Value {
        json!({"metadata": {"namespace": "n", "name": name, "resourceVersion": version}})
    }

    /// Returns a client whose mock server has only the ConfigMap `n/a`, at version 2.
    fn client() -> Client {
        let service = tower::service_fn(|request: http::Request<Body>| async move {
            let (code, body): (u16, Value) = match request.uri().path() {
                "/api/v1/namespaces/n/configmaps" => (200, json!({"metadata": {}, "items": [object("a", "2")]})),
                "/api/v1/namespaces/n/configmaps/a" => (200, object("a", "2")),
                _ => (404, json!({"kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404})),
            };
            http::Response::builder().status(code).body(Body::from(body.to_string().into_bytes()))
        });
        Client::new(service, "default")
    }

    #[tokio::test]
    async fn detects_objects_that_were_created_changed_or_deleted() {
        // Without a name, the selection is the whole namespace.
        for (cached, name, expected) in [
            (vec![object("a", "2")], Some("a"), true),
            (vec![object("a", "2")], Some("b"), true),
            (vec![object("a", "2")], None, true),
            (vec![], Some("a"), false),
            (vec![], None, false),
            (vec![object("a", "1")], Some("a"), false),
            (vec![object("a", "1")], None, false),
            (vec![object("b", "1")], Some("b"), false),
            (vec![object("a", "2"), object("b", "1")], None, false),
        ] {
            let mut cache = ObjectCache::<ConfigMap>::default();
            for object in &cached {
                cache.apply(serde_json::from_value(object.clone()).unwrap());
            }
            let mut versions = CachedVersions::default();
            match name {
                Some(name) => versions.add_object(&cache, &ObjectKey::new("n", name)),
                None => versions.add_all(&cache, "n"),
            }
            assert_eq!(versions.are_current(&client()).await.unwrap(), expected, "{name:?} in {cached:?}");
        }
    }
}
