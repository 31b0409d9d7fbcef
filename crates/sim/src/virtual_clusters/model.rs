//! The objects in the virtual clusters and on their host, reconstructed from the writes to both stores.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_machinery::json::{self, Value};
use allotment_store::{Event, EventKind};
use allotment_syncer::is_virtual;
use allotment_workloads::{Fields as _, Kind, Object};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tokio::sync::Notify;

use super::invariants;

/// The host's storage tenant, which names it in traces.
pub(super) const HOST: &str = "host";
pub(super) const CLAIM: Kind = Kind::PersistentVolumeClaim;

/// The syncer's marks. Hosts keep them across upgrades, so the simulation spells them out.
pub(super) const PLATFORM: &str = "virtual.allotment.dev/platform";
pub(super) const CLUSTER_ID: &str = "virtual.allotment.dev/cluster-id";
pub(super) const DELETE_AFTER: &str = "virtual.allotment.dev/delete-after";
pub(super) const SOURCE: &str = "virtual.allotment.dev/source";
pub(super) const SOURCE_UID: &str = "virtual.allotment.dev/source-uid";
/// Annotation of the host objects that do not belong to the platform.
pub(super) const FOREIGN: &str = "simulation/foreign";

/// A namespace and a name.
type Key = (String, String);

#[derive(Debug, Default)]
pub(crate) struct VirtualModel {
    /// The objects of each storage tenant.
    tenants: BTreeMap<String, BTreeMap<Kind, BTreeMap<Key, Object>>>,
    /// The virtual cluster of every object that has existed, by its UID.
    pub(super) origins: BTreeMap<String, String>,
    /// The UIDs of the host objects that the operator has tried to delete.
    pub(super) deleted_by_operator: BTreeSet<String>,
    /// Wakes the node.
    pub(super) host_changed: Arc<Notify>,
}

impl VirtualModel {
    /// Checks and applies an event of the host or of a virtual cluster.
    pub(crate) fn apply(&mut self, event: &Event, violations: &mut Vec<String>) {
        let (tenant, entry) = (event.tenant.as_str(), &event.entry);
        let kind = Kind::of_resource(entry.resource.as_str()).filter(|_| tenant == HOST || is_virtual(&event.tenant));
        let Some(kind) = kind else { return };
        let parse = || Object::new(json::parse(&entry.body()).expect("a stored object is JSON"));
        let after = (event.kind != EventKind::Deleted).then(parse);
        if tenant == HOST {
            let before = self.get(HOST, kind, &entry.namespace, &entry.name);
            violations.extend(invariants::check_host_write(self, kind, before, after.as_ref()));
            self.host_changed.notify_one();
        } else if let Some(after) = &after {
            violations.extend(invariants::check_source_write(self, kind, after));
            self.origins.insert(after.uid().to_owned(), tenant.to_owned());
        }
        let objects = self.tenants.entry(tenant.to_owned()).or_default().entry(kind).or_default();
        let key = (entry.namespace.to_string(), entry.name.to_string());
        match after {
            Some(after) => objects.insert(key, after),
            None => objects.remove(&key),
        };
    }

    pub(crate) fn remove_tenant(&mut self, tenant: &str) {
        self.tenants.remove(tenant);
    }

    pub(super) fn has_tenant(&self, tenant: &str) -> bool {
        self.tenants.contains_key(tenant)
    }

    pub(super) fn get(&self, tenant: &str, kind: Kind, namespace: &str, name: &str) -> Option<&Object> {
        self.tenants.get(tenant)?.get(&kind)?.get(&(namespace.to_owned(), name.to_owned()))
    }

    pub(super) fn all(&self, tenant: &str, kind: Kind) -> impl Iterator<Item = &Object> + use<'_> {
        self.tenants.get(tenant).and_then(|kinds| kinds.get(&kind)).into_iter().flat_map(BTreeMap::values)
    }

    /// Returns the host's objects that have the platform's mark.
    pub(super) fn marked(&self, kind: Kind) -> impl Iterator<Item = &Object> + use<'_> {
        self.all(HOST, kind).filter(|object| object.label(PLATFORM).is_some() && !is_foreign(object))
    }

    /// Returns the namespace of a host object.
    pub(super) fn namespace_of(&self, object: &Object) -> Option<&Object> {
        self.get(HOST, Kind::Namespace, "", object.namespace())
    }

    /// Returns the virtual cluster whose namespace holds a host object.
    pub(super) fn tenant_of(&self, object: &Object) -> Option<&str> {
        self.namespace_of(object)?.annotation(CLUSTER_ID)
    }

    /// Returns the source of a host object, unless it was deleted or replaced.
    pub(super) fn source_of(&self, copy: &Object) -> Option<&Object> {
        let (kind, key) = copy.annotation(SOURCE)?.split_once('/')?;
        let (namespace, name) = key.split_once('/')?;
        let source = self.get(self.tenant_of(copy)?, Kind::named(kind)?, namespace, name);
        source.filter(|source| copy.annotation(SOURCE_UID) == Some(source.uid()))
    }

    pub(super) fn copy_of(&self, kind: Kind, source: &Object) -> Option<&Object> {
        self.marked(kind).find(|copy| copy.annotation(SOURCE_UID) == Some(source.uid()))
    }

    /// Returns the tokens in a host Pod's volumes. One that is missing is `None`.
    pub(super) fn tokens(&self, pod: &Object) -> Vec<Option<String>> {
        let projections = pod.list("spec.volumes").iter().flat_map(|volume| volume.list("projected.sources"));
        let read = |projection: &Value| {
            let secret = self.get(HOST, Kind::Secret, pod.namespace(), projection.text("secret.name"))?;
            decoded(secret, projection.list("secret.items").first()?.text("key"))
        };
        projections.filter(|projection| projection.has("secret")).map(read).collect()
    }

    /// Returns the tokens of all running Pods, each with its virtual cluster and its host Pod.
    pub(super) fn mounted_tokens(&self) -> Vec<(String, Object, String)> {
        let mut mounted = Vec::new();
        for pod in self.marked(Kind::Pod).filter(|pod| is_running(pod)) {
            let tenant = self.tenant_of(pod).unwrap_or_default();
            let tokens = self.tokens(pod).into_iter();
            mounted.extend(tokens.map(|token| (tenant.to_owned(), pod.clone(), token.unwrap_or_default())));
        }
        mounted
    }
}

pub(super) fn is_foreign(object: &Object) -> bool {
    object.annotation(FOREIGN).is_some()
}

pub(super) fn is_running(pod: &Object) -> bool {
    pod.text("status.phase") == "Running" && !pod.is_terminating()
}

/// Returns whether a Pod has started, or a claim was bound. A new copy would then repeat work or lose data.
pub(super) fn is_in_use(object: &Object) -> bool {
    object.has("status.startTime") || object.has("spec.volumeName")
}

/// Returns the names of the claims that a Pod mounts.
pub(super) fn claim_names(pod: &Object) -> impl Iterator<Item = &str> {
    pod.list("spec.volumes").iter().filter_map(|volume| volume.field("persistentVolumeClaim.claimName").as_str())
}

/// Returns an entry of a Secret.
pub(super) fn decoded(secret: &Object, key: &str) -> Option<String> {
    String::from_utf8(STANDARD.decode(secret.entry("data", key)?).ok()?).ok()
}

pub(super) fn describe(kind: Kind, object: &Object) -> String {
    format!("{} {}/{}", kind.name(), object.namespace(), object.name())
}
