//! The controllers' in-memory index of all tenants' objects. It maps each event to work items.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::metadata::{FINALIZER_FOREGROUND, FINALIZER_ORPHAN};
use allotment_machinery::object::stored_metadata;
use allotment_store::{Entry, Event, EventKind, Resource, Tenant};
use memchr::memmem::Finder;

use super::api_services;
use super::defaults::{DEFAULT_ACCOUNT, ROOT_CA_CONFIG_MAP};
use super::graph::{self, Graph, ObjectKey, Owner};
use super::kubernetes_service;
use super::queue::Work;
use super::rollouts;
use super::token_secrets::{self, annotation_of};
use crate::builtin::limits::is_counted_only;
use crate::resource_quota::QUOTAS;

const CRDS: &str = "customresourcedefinitions.apiextensions.k8s.io";

// Preparing a search takes longer than searching an object's metadata.
static OWNER_REFERENCES: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(b"\"ownerReferences\""));
static DELETION_TIMESTAMP: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(b"\"deletionTimestamp\""));

/// Per-tenant indexes.
#[derive(Debug, Default)]
pub(super) struct Index {
    tenants: BTreeMap<Tenant, TenantIndex>,
}

/// The index of one tenant.
#[derive(Debug, Default)]
struct TenantIndex {
    graph: Graph,
    /// Owners that wait for the garbage collector, by UID.
    waiting: BTreeMap<Arc<str>, ObjectKey>,
    /// Terminating namespaces.
    terminating: BTreeSet<Arc<str>>,
    /// Terminating CRDs. A CRD's name is also the name of its resource in the store.
    terminating_crds: BTreeSet<Arc<str>>,
    /// The ServiceAccount of each token Secret, keyed by the Secret's namespace and name.
    token_secrets: BTreeMap<(Arc<str>, Arc<str>), Arc<str>>,
    /// The namespace and name of the Service of each APIService that has one.
    api_services: BTreeMap<Arc<str>, (Arc<str>, Arc<str>)>,
    /// The number of ResourceQuotas in each namespace that has any.
    quotas: BTreeMap<Arc<str>, usize>,
}

impl Index {
    /// Applies an event and returns the work to enqueue.
    pub(super) fn apply(&mut self, event: &Event) -> Vec<Work> {
        let index = self.tenants.entry(event.tenant.clone()).or_default();
        match event.kind {
            EventKind::Deleted => index.on_delete(&event.entry),
            EventKind::Added | EventKind::Modified => index.on_upsert(&event.entry, event.kind == EventKind::Added),
        }
    }

    /// Adds an object from the initial list and returns the work to enqueue.
    pub(super) fn add_existing(&mut self, tenant: &Tenant, entry: &Entry) -> Vec<Work> {
        self.tenants.entry(tenant.clone()).or_default().on_upsert(entry, true)
    }

    /// Removes the tenants that are not in `live` and returns them.
    pub(super) fn retain_tenants(&mut self, live: &BTreeSet<Tenant>) -> BTreeSet<Tenant> {
        self.tenants.extract_if(.., |tenant, _| !live.contains(tenant)).map(|(tenant, _)| tenant).collect()
    }

    /// Returns the work for all of a tenant's token Secrets.
    pub(super) fn token_secrets(&self, tenant: &Tenant) -> Vec<Work> {
        let names = self.tenants.get(tenant).into_iter().flat_map(|index| index.token_secrets.keys().cloned());
        let key = |(namespace, name)| ObjectKey { resource: Resource::new("secrets", ""), namespace, name };
        names.map(key).map(Work::TokenSecret).collect()
    }

    /// Returns the dependents of the owner with this UID.
    pub(super) fn dependents(&self, tenant: &Tenant, uid: &str) -> Vec<ObjectKey> {
        self.tenants.get(tenant).map(|index| index.graph.dependents(uid)).unwrap_or_default()
    }

    /// Returns the references to the owners in an API version, each with its dependent.
    pub(super) fn references(&self, tenant: &Tenant, api_version: &str) -> Vec<(ObjectKey, Owner)> {
        self.tenants.get(tenant).map(|index| index.graph.references(api_version)).unwrap_or_default()
    }

    /// Returns the dependents that block this owner's foreground deletion.
    pub(super) fn blocking(&self, tenant: &Tenant, uid: &str) -> Vec<ObjectKey> {
        self.tenants.get(tenant).map(|index| index.graph.blocking(uid)).unwrap_or_default()
    }

    /// Returns whether any of the objects is terminating and waits for the garbage collector.
    pub(super) fn is_any_waiting(&self, tenant: &Tenant, keys: &[ObjectKey]) -> bool {
        let keys: BTreeSet<&ObjectKey> = keys.iter().collect();
        self.tenants.get(tenant).is_some_and(|index| index.waiting.values().any(|waiting| keys.contains(waiting)))
    }
}

impl TenantIndex {
    fn on_delete(&mut self, entry: &Entry) -> Vec<Work> {
        let key = ObjectKey::from_entry(entry);
        let mut work = self.resource_work(entry, None, false);
        for owner in self.graph.set(&key, Vec::new()) {
            work.extend(self.waiting.get(&owner.uid).cloned().map(Work::Owner));
        }
        if !self.graph.is_empty() || !self.waiting.is_empty() {
            let body = entry.body();
            let uid = uid(entry, &body);
            self.waiting.remove(uid);
            work.extend(self.graph.dependents(uid).into_iter().map(Work::Dependent));
        }
        work
    }

    fn on_upsert(&mut self, entry: &Entry, new: bool) -> Vec<Work> {
        let key = ObjectKey::from_entry(entry);
        let body = entry.body();
        // Most objects are neither terminating nor owned, so avoid parsing them.
        let deleting = mentions_deletion_timestamp(entry, &body);
        let owned = OWNER_REFERENCES.find(head(entry, &body)).is_some();
        let metadata = if deleting || owned { metadata(&body) } else { None };
        let mut work = self.resource_work(entry, Some(deleting), new);
        if rollouts::is_labeled(entry, head(entry, &body)) {
            work.push(Work::Rollout(key.clone()));
        }
        if owned || self.graph.has_owners(&key) {
            let owners = metadata.as_ref().map(graph::owners).unwrap_or_default();
            let owned_now = !owners.is_empty();
            let before = self.graph.set(&key, owners.clone());
            if before != owners || deleting {
                for owner in &before {
                    work.extend(self.waiting.get(&owner.uid).cloned().map(Work::Owner));
                }
            }
            if owned_now && (new || before != owners) {
                work.push(Work::Dependent(key.clone()));
            }
        }
        if let Some(metadata) = metadata.filter(|_| deleting) {
            let waits = has_finalizer(&metadata, FINALIZER_FOREGROUND) || has_finalizer(&metadata, FINALIZER_ORPHAN);
            let uid: Arc<str> = Arc::from(uid(entry, &body));
            if waits {
                let first = self.waiting.insert(Arc::clone(&uid), key.clone()).is_none();
                work.push(Work::Owner(key));
                if first {
                    work.extend(self.graph.dependents(&uid).into_iter().map(Work::Dependent));
                }
            } else {
                self.waiting.remove(&uid);
                // The server may have stopped between the two writes that delete a Pod.
                work.extend((new && entry.resource.as_str() == "pods").then_some(Work::Owner(key)));
            }
        }
        work
    }

    /// Returns a work item for each token Secret of `account`.
    fn token_secrets_of(&self, namespace: &Arc<str>, account: &str) -> impl Iterator<Item = Work> {
        let first = (Arc::clone(namespace), Arc::from(""));
        let secrets =
            self.token_secrets.range(first..).take_while(move |((key_namespace, _), _)| key_namespace == namespace);
        secrets.filter(move |(_, owner)| ***owner == *account).map(|((namespace, name), _)| {
            let resource = Resource::new("secrets", "");
            Work::TokenSecret(ObjectKey { resource, namespace: Arc::clone(namespace), name: Arc::clone(name) })
        })
    }

    /// Returns the work for a change that can affect the status of the namespace's quotas.
    fn quota_work(&mut self, entry: &Entry, new: bool, deleted: bool) -> Option<Work> {
        let resource = entry.resource.as_str();
        let namespace = &entry.namespace;
        if resource == QUOTAS {
            let count = self.quotas.remove(namespace).unwrap_or_default() + usize::from(new);
            if count > usize::from(deleted) {
                self.quotas.insert(Arc::clone(namespace), count - usize::from(deleted));
            }
        } else if !self.quotas.contains_key(namespace) || (!new && !deleted && is_counted_only(resource)) {
            return None;
        }
        Some(Work::Quotas(Arc::clone(namespace)))
    }

    /// Returns the work for a change that can affect the APIServices.
    fn api_service_work(&mut self, entry: &Entry, deleted: bool) -> Option<Work> {
        let key = (&*entry.namespace, &*entry.name);
        let is_affected = match entry.resource.as_str() {
            api_services::RESOURCE => {
                match api_services::service_of(entry).filter(|_| !deleted) {
                    Some(service) => self.api_services.insert(Arc::clone(&entry.name), service),
                    None => self.api_services.remove(&entry.name),
                };
                true
            }
            // The Endpoints change with the readiness of the Service's Pods.
            "services" | "endpoints" => self.api_services.values().any(|service| (&*service.0, &*service.1) == key),
            "configmaps" => key == api_services::AUTHENTICATION && !self.api_services.is_empty(),
            _ => false,
        };
        is_affected.then_some(Work::ApiServices)
    }

    /// Returns the work that is specific to the object's resource. `deleting` is `None` if the object was deleted.
    fn resource_work(&mut self, entry: &Entry, deleting: Option<bool>, new: bool) -> Vec<Work> {
        let mut work = Vec::new();
        let name = &entry.name;
        let deleted = deleting.is_none();
        match (entry.resource.as_str(), deleting) {
            ("namespaces", Some(true)) => {
                self.terminating.insert(Arc::clone(name));
                work.push(Work::Namespace(Arc::clone(name)));
            }
            ("namespaces", Some(false)) if new => work.push(Work::Defaults(Arc::clone(name))),
            ("namespaces", None) => drop(self.terminating.remove(name)),
            (CRDS, Some(true)) => {
                self.terminating_crds.insert(Arc::clone(name));
                work.push(Work::Crd(Arc::clone(name)));
            }
            (CRDS, None) => drop(self.terminating_crds.remove(name)),
            ("serviceaccounts", _) if deleted && **name == *DEFAULT_ACCOUNT => {
                work.push(Work::Defaults(Arc::clone(&entry.namespace)));
            }
            ("services" | "endpoints" | "endpointslices.discovery.k8s.io", _)
                if **name == *kubernetes_service::NAME && *entry.namespace == *kubernetes_service::NAMESPACE =>
            {
                work.push(if deleted { Work::Defaults(Arc::clone(&entry.namespace)) } else { Work::KubernetesService });
            }
            ("secrets", Some(_)) if contains(&entry.body(), token_secrets::TYPE.as_bytes()) => {
                let account = metadata(&entry.body()).map(|metadata| annotation_of(&metadata, token_secrets::ACCOUNT));
                let key = (Arc::clone(&entry.namespace), Arc::clone(name));
                self.token_secrets.insert(key, Arc::from(account.unwrap_or_default()));
                work.push(Work::TokenSecret(ObjectKey::from_entry(entry)));
            }
            ("secrets", None) if !self.token_secrets.is_empty() => {
                self.token_secrets.remove(&(Arc::clone(&entry.namespace), Arc::clone(name)));
            }
            ("configmaps", _) if !new && **name == *ROOT_CA_CONFIG_MAP => {
                work.push(Work::Defaults(Arc::clone(&entry.namespace)));
            }
            _ => {}
        }
        if !new && entry.resource.as_str() == CRDS {
            // The change may have released names.
            work.push(Work::CrdNames(Arc::from(name.split_once('.').map_or("", |(_, group)| group))));
        }
        work.extend(self.api_service_work(entry, deleted));
        if entry.resource.as_str() == api_services::RESOURCE && self.api_services.contains_key(name) {
            work.push(Work::AggregatedOwners);
        }
        if deleted && entry.resource.as_str() == "serviceaccounts" {
            work.extend(self.token_secrets_of(&entry.namespace, name));
        }
        if entry.resource.as_str() == "serviceaccounts" && !self.token_secrets.is_empty() {
            work.push(Work::TokenOrigin(ObjectKey::from_entry(entry)));
        }
        work.extend(self.quota_work(entry, new, deleted));
        if self.terminating.contains(&entry.namespace) {
            work.push(Work::Namespace(Arc::clone(&entry.namespace)));
        }
        if let Some(crd) = self.terminating_crds.get(entry.resource.as_str()) {
            work.push(Work::Crd(Arc::clone(crd)));
        }
        work
    }
}

/// Checks for a deletionTimestamp without parsing the object. May return false positives.
pub(super) fn may_be_deleting(entry: &Entry) -> bool {
    mentions_deletion_timestamp(entry, &entry.body())
}

fn mentions_deletion_timestamp(entry: &Entry, body: &[u8]) -> bool {
    DELETION_TIMESTAMP.find(head(entry, body)).is_some()
}

/// Returns the stored bytes before the resourceVersion. They include all metadata fields that the index searches for.
pub(super) fn head<'a>(entry: &Entry, body: &'a [u8]) -> &'a [u8] {
    body.get(..entry.splice()).unwrap_or(body)
}

fn contains(text: &[u8], part: &[u8]) -> bool {
    memchr::memmem::find(text, part).is_some()
}

fn metadata(body: &[u8]) -> Option<Map> {
    match json::parse(stored_metadata(body)?).ok()? {
        Value::Object(metadata) => Some(metadata),
        _ => None,
    }
}

pub(super) fn has_finalizer(metadata: &Map, finalizer: &str) -> bool {
    let list = metadata.get("finalizers").and_then(Value::as_array).unwrap_or_default();
    list.iter().any(|value| value.as_str() == Some(finalizer))
}

/// Extracts the UID, which follows the resourceVersion in the stored bytes.
pub(super) fn uid<'a>(entry: &Entry, body: &'a [u8]) -> &'a str {
    const MARK: &str = "\"uid\":\"";
    let tail = body.get(entry.splice()..).unwrap_or_default();
    let text = std::str::from_utf8(tail.get(..tail.len().min(256)).unwrap_or_default())
        .unwrap_or_else(|error| std::str::from_utf8(&tail[..error.valid_up_to()]).unwrap_or_default());
    let Some(start) = text.find(MARK) else { return "" };
    text[start + MARK.len()..].split('"').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {

    use allotment_machinery::json;
    use allotment_machinery::object::Encoded;
    use allotment_store::{Key, Revision};

    use super::*;

    fn event(kind: EventKind, resource: Resource, object: Value) -> Event {
        let object = object.as_object().expect("an object").clone();
        let text =
            |field: &str| Arc::from(allotment_machinery::object::metadata_str(&object, field).unwrap_or_default());
        let encoded = Encoded::of(&object).expect("has a uid");
        let tenant = Tenant::platform();
        let key = Key { tenant, resource, namespace: text("namespace"), name: text("name") };
        let entry = Entry::of(key, Revision(7), encoded);
        Event { tenant: Tenant::platform(), revision: Revision(7), kind, entry: Arc::new(entry), previous: None }
    }

    fn config_map(kind: EventKind, name: &str, extra: Value) -> Event {
        let mut metadata = json!({"name": name, "namespace": "n", "uid": (format!("uid-{name}"))});
        for (key, value) in extra.as_object().expect("an object").iter() {
            metadata.as_object_mut().expect("an object").insert(key, value.clone());
        }
        event(kind, Resource::new("configmaps", ""), json!({"metadata": metadata}))
    }

    fn key(name: &str) -> ObjectKey {
        ObjectKey { resource: Resource::new("configmaps", ""), namespace: Arc::from("n"), name: Arc::from(name) }
    }

    #[test]
    fn enqueues_dependent_on_creation_and_owner_deletion() {
        let mut index = Index::default();
        assert_eq!(index.apply(&config_map(EventKind::Added, "o", json!({}))), []);
        let owned = json!({"ownerReferences": [{"uid": "uid-o", "kind": "ConfigMap", "name": "o"}]});
        let dependent = [Work::Dependent(key("d"))];
        assert_eq!(index.apply(&config_map(EventKind::Added, "d", owned.clone())), dependent);
        assert_eq!(index.apply(&config_map(EventKind::Modified, "d", owned)), [], "the owners are unchanged");
        assert_eq!(index.apply(&config_map(EventKind::Deleted, "o", json!({}))), dependent);
    }

    #[test]
    fn enqueues_waiting_owner_on_dependent_deletion() {
        let mut index = Index::default();
        let owned = json!({"ownerReferences": [{"uid": "uid-o", "blockOwnerDeletion": true}]});
        index.apply(&config_map(EventKind::Added, "d", owned.clone()));
        let waits = json!({"deletionTimestamp": "2020-01-01T00:00:00Z", "finalizers": ["foregroundDeletion"]});
        assert_eq!(
            index.apply(&config_map(EventKind::Modified, "o", waits)),
            [Work::Owner(key("o")), Work::Dependent(key("d"))]
        );
        assert!(index.is_any_waiting(&Tenant::platform(), &[key("d"), key("o")]));
        assert_eq!(index.apply(&config_map(EventKind::Deleted, "d", owned)), [Work::Owner(key("o"))]);
    }

    #[test]
    fn enqueues_namespace_defaults_and_deletion() {
        let mut index = Index::default();
        let namespace = |kind, metadata| event(kind, Resource::new("namespaces", ""), json!({"metadata": metadata}));
        let name: Arc<str> = Arc::from("n");
        let added = namespace(EventKind::Added, json!({"name": "n", "uid": "1"}));
        assert_eq!(index.apply(&added), [Work::Defaults(name.clone())]);
        let account = event(
            EventKind::Deleted,
            Resource::new("serviceaccounts", ""),
            json!({"metadata": {"name": "default", "namespace": "n", "uid": "2"}}),
        );
        assert_eq!(index.apply(&account), [Work::Defaults(name.clone())]);
        let deleting = json!({"name": "n", "uid": "1", "deletionTimestamp": "2020-01-01T00:00:00Z"});
        assert_eq!(index.apply(&namespace(EventKind::Modified, deleting)), [Work::Namespace(name.clone())]);
        assert_eq!(index.apply(&config_map(EventKind::Deleted, "a", json!({}))), [Work::Namespace(name)]);
    }
}
