//! The objects in the virtual clusters and on their host, reconstructed from the writes to both stores.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Value};
use allotment_store::{Event, EventKind};
use allotment_syncer::is_virtual;
use allotment_volumes::TRANSFER_LABEL;
use allotment_workloads::{Kind, Object};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use tokio::sync::Notify;

use super::{HostName, invariants};

/// The storage tenant of this scenario's host. Those of all hosts start with it.
pub(crate) const HOST: &str = "host";
pub(crate) const LAB: HostName = HostName { config: "lab", tenant: HOST };
pub(crate) const CLAIM: Kind = Kind::PersistentVolumeClaim;

/// The syncer's marks. Hosts keep them across upgrades, so the simulation spells them out.
pub(crate) const PLATFORM: &str = "virtual.allotment.dev/platform";
pub(crate) const CLUSTER_ID: &str = "virtual.allotment.dev/cluster-id";
pub(crate) const DELETE_AFTER: &str = "virtual.allotment.dev/delete-after";
pub(crate) const SOURCE: &str = "virtual.allotment.dev/source";
pub(crate) const SOURCE_UID: &str = "virtual.allotment.dev/source-uid";
/// Annotation of the host objects that do not belong to the platform.
pub(crate) const FOREIGN: &str = "simulation/foreign";

/// A namespace and a name.
type Key = (String, String);

#[derive(Debug, Default)]
pub(crate) struct VirtualModel {
    /// The objects of each storage tenant.
    tenants: BTreeMap<String, BTreeMap<Kind, BTreeMap<Key, Object>>>,
    /// The virtual cluster of every object that has existed, by its UID.
    pub(crate) origins: BTreeMap<String, String>,
    /// The UIDs of the host objects that the operator has tried to delete.
    pub(crate) deleted_by_operator: BTreeSet<String>,
    /// When each transfer Pod has last run a command, by its UID.
    pub(crate) last_commands: BTreeMap<String, Timestamp>,
    /// Wakes the nodes.
    pub(crate) host_changed: Arc<Notify>,
}

/// A write of a built-in kind on a host or in a virtual cluster.
pub(crate) struct Write<'a> {
    pub(crate) tenant: &'a str,
    pub(crate) kind: Kind,
    key: Key,
    pub(crate) after: Option<Object>,
}

impl<'a> Write<'a> {
    pub(crate) fn of(event: &'a Event) -> Option<Self> {
        let tenant = event.tenant.as_str();
        if !tenant.starts_with(HOST) && !is_virtual(&event.tenant) {
            return None;
        }
        let entry = &event.entry;
        let kind = Kind::of_resource(entry.resource.as_str())?;
        let parse = || Object::new(json::parse(&entry.body()).expect("a stored object is JSON"));
        let after = (event.kind != EventKind::Deleted).then(parse);
        Some(Write { tenant, kind, key: (entry.namespace.to_string(), entry.name.to_string()), after })
    }

    pub(crate) fn is_on_host(&self) -> bool {
        self.tenant.starts_with(HOST)
    }
}

impl VirtualModel {
    /// Checks and applies a write.
    pub(crate) fn apply(&mut self, write: Write<'_>, violations: &mut Vec<String>) {
        if write.is_on_host() {
            violations.extend(invariants::check_host_write(
                self,
                write.kind,
                self.before(&write),
                write.after.as_ref(),
            ));
        } else if let Some(after) = &write.after {
            violations.extend(invariants::check_source_write(self, write.kind, after));
            self.origins.insert(after.uid().to_owned(), write.tenant.to_owned());
        }
        self.record(write);
    }

    /// Returns the object that a write replaces.
    pub(crate) fn before(&self, write: &Write<'_>) -> Option<&Object> {
        self.tenants.get(write.tenant)?.get(&write.kind)?.get(&write.key)
    }

    /// Applies a write without checking it.
    pub(crate) fn record(&mut self, write: Write<'_>) {
        if write.is_on_host() {
            self.host_changed.notify_waiters();
        }
        let objects = self.tenants.entry(write.tenant.to_owned()).or_default().entry(write.kind).or_default();
        match write.after {
            Some(after) => objects.insert(write.key, after),
            None => objects.remove(&write.key),
        };
    }

    /// Forgets the virtual clusters, whose store a restore replaces.
    pub(crate) fn keep_only_hosts(&mut self) {
        self.tenants.retain(|tenant, _| tenant.starts_with(HOST));
    }

    pub(crate) fn remove_tenant(&mut self, tenant: &str) {
        self.tenants.remove(tenant);
    }

    pub(crate) fn has_tenant(&self, tenant: &str) -> bool {
        self.tenants.contains_key(tenant)
    }

    pub(crate) fn get(&self, tenant: &str, kind: Kind, namespace: &str, name: &str) -> Option<&Object> {
        self.tenants.get(tenant)?.get(&kind)?.get(&(namespace.to_owned(), name.to_owned()))
    }

    pub(crate) fn all(&self, tenant: &str, kind: Kind) -> impl Iterator<Item = &Object> + use<'_> {
        self.tenants.get(tenant).and_then(|kinds| kinds.get(&kind)).into_iter().flat_map(BTreeMap::values)
    }

    /// Returns the host's objects that have the platform's mark.
    pub(crate) fn marked(&self, kind: Kind) -> impl Iterator<Item = &Object> + use<'_> {
        self.all(HOST, kind).filter(|object| object.label(PLATFORM).is_some() && !is_foreign(object))
    }

    /// Returns the namespace of a host object.
    pub(crate) fn namespace_of(&self, object: &Object) -> Option<&Object> {
        self.get(HOST, Kind::Namespace, "", object.namespace())
    }

    /// Returns the virtual cluster whose namespace holds a host object.
    pub(crate) fn tenant_of(&self, object: &Object) -> Option<&str> {
        self.tenant_on(HOST, object)
    }

    /// Like [`Self::tenant_of`], for the host with this storage tenant.
    pub(crate) fn tenant_on(&self, host: &str, object: &Object) -> Option<&str> {
        self.get(host, Kind::Namespace, "", object.namespace())?.annotation(CLUSTER_ID)
    }

    /// Returns the source of a host object, unless it was deleted or replaced.
    pub(crate) fn source_of(&self, copy: &Object) -> Option<&Object> {
        let (kind, key) = copy.annotation(SOURCE)?.split_once('/')?;
        let (namespace, name) = key.split_once('/')?;
        let source = self.get(self.tenant_of(copy)?, Kind::named(kind)?, namespace, name);
        source.filter(|source| copy.annotation(SOURCE_UID) == Some(source.uid()))
    }

    pub(crate) fn copy_of(&self, kind: Kind, source: &Object) -> Option<&Object> {
        self.marked(kind).find(|copy| copy.annotation(SOURCE_UID) == Some(source.uid()))
    }

    /// Returns the tokens in a host Pod's volumes. One that is missing is `None`.
    pub(crate) fn tokens(&self, host: &str, pod: &Object) -> Vec<Option<String>> {
        let projections = pod.list("spec.volumes").iter().flat_map(|volume| volume.list("projected.sources"));
        let read = |projection: &Value| {
            let secret = self.get(host, Kind::Secret, pod.namespace(), projection.text("secret.name"))?;
            decoded(secret, projection.list("secret.items").first()?.text("key"))
        };
        projections.filter(|projection| projection.has("secret")).map(read).collect()
    }

    /// Returns the tokens of all running Pods, each with its virtual cluster and its host Pod.
    pub(crate) fn mounted_tokens(&self) -> Vec<(String, Object, String)> {
        let mut mounted = Vec::new();
        for pod in self.marked(Kind::Pod).filter(|pod| is_running(pod)) {
            let tenant = self.tenant_of(pod).unwrap_or_default();
            let tokens = self.tokens(HOST, pod).into_iter();
            mounted.extend(tokens.map(|token| (tenant.to_owned(), pod.clone(), token.unwrap_or_default())));
        }
        mounted
    }
}

pub(crate) fn is_foreign(object: &Object) -> bool {
    object.annotation(FOREIGN).is_some()
}

pub(crate) fn is_transfer_pod(pod: &Object) -> bool {
    pod.label(TRANSFER_LABEL).is_some()
}

pub(crate) fn is_running(pod: &Object) -> bool {
    pod.text("status.phase") == "Running" && !pod.is_terminating()
}

/// Returns whether a Pod has started, or a claim was bound. A new copy would then repeat work or lose data.
pub(crate) fn is_in_use(object: &Object) -> bool {
    object.has("status.startTime") || object.has("spec.volumeName")
}

/// Returns the names of the claims that a Pod mounts.
pub(crate) fn claim_names(pod: &Object) -> impl Iterator<Item = &str> {
    pod.list("spec.volumes").iter().filter_map(|volume| volume.field("persistentVolumeClaim.claimName").as_str())
}

/// Returns an entry of a Secret.
pub(crate) fn decoded(secret: &Object, key: &str) -> Option<String> {
    String::from_utf8(STANDARD.decode(secret.entry("data", key)?).ok()?).ok()
}

pub(crate) fn describe(kind: Kind, object: &Object) -> String {
    format!("{} {}/{}", kind.name(), object.namespace(), object.name())
}
