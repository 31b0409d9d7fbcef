//! Injected bugs, which prove that the simulation detects invariant violations.
//!
//! Each bug is a layer between the API server and its store, or between the controllers and the API server. It mimics a
//! defect in one component, so production code needs no hooks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::object::Encoded;
use allotment_machinery::sync::IgnorePoison;
use allotment_store::{
    Entry, Event, EventKind, Expect, Key, Memory, Outcome, Revision, Store, StoreError, Tenant, Write,
};
use allotment_testutil::rng::Rng;

use bytes::Bytes;

const CLUSTERS: &str = "clusters.cluster.openmcp.cloud";
const GRANTS: &str = "clusterrequestgrants.cluster.openmcp.cloud";
const REQUESTS: &str = "clusterrequests.cluster.openmcp.cloud";
const ACCESS: &str = "accessrequests.cluster.openmcp.cloud";
const HOSTS: &str = "providerconfigs.virtual.cluster.openmcp.cloud";
const PRIVATE_PROFILES: &str = "privatecloudprofiles.core.gardener.cloud";
const PROJECTS: &str = "projects.core.gardener.cloud";
const PURPOSES: &str = "purposes.cluster.openmcp.cloud";
const BINDINGS: [&str; 2] = ["rolebindings.rbac.authorization.k8s.io", "clusterrolebindings.rbac.authorization.k8s.io"];

/// A bug that the simulation can inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Bug {
    /// Controllers update Clusters and Seeds without a resourceVersion precondition.
    LostUpdate,
    /// Creating a Grant overwrites an existing one with the same name.
    DoubleGrant,
    /// Role bindings in target clusters lose their labels instead of being deleted.
    RevokeForgotten,
    /// A controller's GET of a ClusterRequest returns 404.
    StaleRead,
    /// Watches occasionally drop an event.
    EventDropped,
    /// A Cluster write is occasionally acknowledged but not stored.
    WriteForgotten,
    /// A Grant is stored only after its request's status reports Granted.
    StatusBeforeGrant,
    /// Deleting an AccessRequest ignores its finalizers.
    FinalizerDropped,
    /// The newest tenant of a shared Cluster gets the prefix of the oldest.
    PrefixShared,
    /// Purposes are read as if they allowed one tenant more.
    RoomMiscounted,
    /// The Secret of a revoked AccessRequest is not deleted.
    TokenKept,
    /// Releasing a tenant also removes the record of its prefix.
    QuarantineForgotten,
    /// Deleting a private profile ignores its finalizers.
    ProfileFinalizerDropped,
    /// A private profile update is occasionally acknowledged but not stored.
    RenderingForgotten,
    /// Projects are read as if they had no quota.
    QuotaIgnored,
    /// Projects are read as if they had no quota of CPU.
    CpuQuotaIgnored,
    /// Purposes are read as if they had no idle grace.
    GraceSkipped,
    /// A Pod that is marked as stopping is stored as failed.
    PodFailedEarly,
    /// A host that withdraws its owner's freedoms is stored as serving tenants.
    WithdrawalUnawaited,
}

impl Bug {
    /// Returns whether the bug needs the catalog scenario.
    pub fn affects_catalog(self) -> bool {
        matches!(self, Bug::ProfileFinalizerDropped | Bug::RenderingForgotten)
    }

    /// All bugs, except those that need the scenario of the life cycle.
    pub const ALL: [Bug; 14] = [
        Bug::LostUpdate,
        Bug::DoubleGrant,
        Bug::RevokeForgotten,
        Bug::StaleRead,
        Bug::EventDropped,
        Bug::WriteForgotten,
        Bug::StatusBeforeGrant,
        Bug::FinalizerDropped,
        Bug::PrefixShared,
        Bug::RoomMiscounted,
        Bug::TokenKept,
        Bug::QuarantineForgotten,
        Bug::ProfileFinalizerDropped,
        Bug::RenderingForgotten,
    ];
}

/// The state of an active bug.
#[derive(Debug)]
pub(crate) struct InjectedBug {
    bug: Bug,
    rng: Mutex<Rng>,
    /// Writes that were acknowledged but are not stored yet.
    held: Mutex<BTreeMap<Key, Encoded>>,
}

impl InjectedBug {
    pub(crate) fn new(bug: Bug, rng: Rng) -> Self {
        InjectedBug { bug, rng: Mutex::new(rng), held: Mutex::default() }
    }

    fn per_mille(&self, rate: u64) -> bool {
        self.rng.lock().ignore_poison().per_mille(rate)
    }

    /// Commits `write` as altered by the bug.
    pub(crate) async fn commit(&self, memory: &Memory, write: Write) -> Result<Outcome, StoreError> {
        match (self.bug, write) {
            (Bug::DoubleGrant, Write::Put { key, expect: Expect::Absent, body }) if is_resource(&key, GRANTS) => {
                replace(memory, key, Expect::Absent, body).await
            }
            (Bug::RevokeForgotten, Write::Delete { key, expect, .. })
                if BINDINGS.iter().any(|binding| is_resource(&key, binding)) && key.name.starts_with("access-") =>
            {
                let Some(entry) = memory.get(&key).await? else { return Err(StoreError::Conflict { current: None }) };
                let unlabelled = altered(&entry.body(), |object| {
                    if let Some(metadata) = object.object_mut("metadata") {
                        metadata.remove("labels");
                    }
                });
                memory.commit(Write::Put { key, expect: Expect::Revision(expect), body: unlabelled }).await
            }
            (Bug::TokenKept, Write::Delete { key, .. })
                if is_resource(&key, "secrets") && key.name.ends_with("-kubeconfig") =>
            {
                let entry = memory.get(&key).await?;
                Ok(Outcome { revision: memory.revision().await?, entry })
            }
            (Bug::WriteForgotten, Write::Put { key, body, .. })
                if is_resource(&key, CLUSTERS) && self.per_mille(100) =>
            {
                fabricated(memory, &key, &body).await
            }
            (Bug::StatusBeforeGrant, Write::Put { key, expect, body }) => self.hold(memory, key, expect, body).await,
            (Bug::RenderingForgotten, Write::Put { key, expect: Expect::Revision(_), body })
                if is_resource(&key, PRIVATE_PROFILES) && self.per_mille(100) =>
            {
                fabricated(memory, &key, &body).await
            }
            (Bug::ProfileFinalizerDropped, Write::Put { key, expect: Expect::Revision(expect), body })
                if is_resource(&key, PRIVATE_PROFILES) && parsed(&body.bytes).is_terminating() =>
            {
                memory.commit(Write::Delete { key, expect, last: None }).await
            }
            (Bug::FinalizerDropped, Write::Put { key, expect: Expect::Revision(expect), body })
                if is_resource(&key, ACCESS) && parsed(&body.bytes).is_terminating() =>
            {
                memory.commit(Write::Delete { key, expect, last: None }).await
            }
            (Bug::PrefixShared, Write::Put { key, expect, body }) if is_resource(&key, CLUSTERS) => {
                let body = altered(&body.bytes, share_prefix);
                memory.commit(Write::Put { key, expect, body }).await
            }
            (Bug::QuarantineForgotten, Write::Put { key, expect, body }) if is_resource(&key, CLUSTERS) => {
                let body = altered(&body.bytes, forget_released);
                memory.commit(Write::Put { key, expect, body }).await
            }
            (Bug::PodFailedEarly, Write::Put { key, expect, body }) if is_resource(&key, "pods") => {
                let body = altered(&body.bytes, fail_if_stopping);
                memory.commit(Write::Put { key, expect, body }).await
            }
            (Bug::WithdrawalUnawaited, Write::Put { key, expect, body }) if is_resource(&key, HOSTS) => {
                let body = altered(&body.bytes, finish_withdrawal);
                memory.commit(Write::Put { key, expect, body }).await
            }
            (_, write) => memory.commit(write).await,
        }
    }

    /// Acknowledges Grants, but delays storing them until a ClusterRequest is written.
    async fn hold(&self, memory: &Memory, key: Key, expect: Expect, body: Encoded) -> Result<Outcome, StoreError> {
        if is_resource(&key, GRANTS) && (expect == Expect::Absent || self.held(&key).is_some()) {
            let outcome = fabricated(memory, &key, &body).await;
            self.held.lock().ignore_poison().insert(key, body);
            return outcome;
        }
        let flush = is_resource(&key, REQUESTS);
        let outcome = memory.commit(Write::Put { key, expect, body }).await;
        if flush {
            let held = std::mem::take(&mut *self.held.lock().ignore_poison());
            for (key, body) in held {
                // A conflict means that the Grant exists by now.
                let _ = memory.commit(Write::Put { key, expect: Expect::Absent, body }).await;
            }
        }
        outcome
    }

    /// Returns the delayed write for `key`, if any.
    pub(crate) fn held(&self, key: &Key) -> Option<Encoded> {
        self.held.lock().ignore_poison().get(key).cloned()
    }

    /// Returns whether a controller's request should get a false 404.
    pub(crate) fn hides(&self, method: &http::Method, path: &str) -> bool {
        self.bug == Bug::StaleRead && method == http::Method::GET && path.contains("/clusterrequests/")
    }

    /// Alters the body of a controller's request.
    pub(crate) fn alter_request(&self, path: &str, body: Bytes) -> Bytes {
        let holds_capacity = (path.contains("/clusters/") || path.contains("/seeds/")) && !path.ends_with("/status");
        if self.bug != Bug::LostUpdate || !holds_capacity {
            return body;
        }
        let Ok(mut object) = serde_json::from_slice::<serde_json::Value>(&body) else { return body };
        if let Some(metadata) = object.get_mut("metadata").and_then(serde_json::Value::as_object_mut) {
            metadata.remove("resourceVersion");
        }
        object.to_string().into()
    }

    /// Alters an object that a list or watch returns.
    pub(crate) fn alter_entry(&self, entry: Arc<Entry>) -> Arc<Entry> {
        let edit: fn(&mut Map) = match (self.bug, entry.resource.as_str()) {
            (Bug::QuotaIgnored, PROJECTS) => |spec| _ = spec.remove("quota"),
            (Bug::CpuQuotaIgnored, PROJECTS) => |spec| _ = spec.object_mut("quota").map(|quota| quota.remove("cpu")),
            (Bug::GraceSkipped, PURPOSES) => |spec| _ = spec.insert("idleGrace", "0s"),
            (Bug::RoomMiscounted, PURPOSES) => admit_another_tenant,
            _ => return entry,
        };
        let body = altered(&entry.body(), |object| object.object_mut("spec").into_iter().for_each(edit));
        Arc::new(with_body(&entry, entry.revision, &body))
    }

    /// Alters a watch event, or returns `None` to drop it.
    pub(crate) fn alter_event(&self, event: Arc<Event>) -> Option<Arc<Event>> {
        match self.bug {
            Bug::EventDropped if event.entry.resource.as_str().ends_with(".cluster.openmcp.cloud") => {
                (!self.per_mille(150)).then_some(event)
            }
            Bug::RoomMiscounted | Bug::QuotaIgnored | Bug::CpuQuotaIgnored | Bug::GraceSkipped
                if event.kind != EventKind::Deleted =>
            {
                Some(Arc::new(Event {
                    tenant: event.tenant.clone(),
                    revision: event.revision,
                    kind: event.kind,
                    entry: self.alter_entry(event.entry.clone()),
                    previous: event.previous.clone(),
                }))
            }
            _ => Some(event),
        }
    }
}

fn is_resource(key: &Key, resource: &str) -> bool {
    key.resource.as_str() == resource
}

/// Writes an object, overwriting the stored one on conflict.
async fn replace(memory: &Memory, key: Key, expect: Expect, body: Encoded) -> Result<Outcome, StoreError> {
    match memory.commit(Write::Put { key: key.clone(), expect, body: body.clone() }).await {
        Err(StoreError::Conflict { current: Some(current) }) => {
            memory.commit(Write::Put { key, expect: Expect::Revision(current.revision), body }).await
        }
        result => result,
    }
}

/// Returns a successful outcome without storing anything.
async fn fabricated(memory: &Memory, key: &Key, body: &Encoded) -> Result<Outcome, StoreError> {
    let revision = Revision(memory.revision().await?.0 + 1);
    Ok(Outcome { revision, entry: Some(Arc::new(phantom(key, revision, body))) })
}

/// Builds an entry for an object that is not stored.
pub(crate) fn phantom(key: &Key, revision: Revision, body: &Encoded) -> Entry {
    Entry::of(key.clone(), revision, body.clone())
}

fn with_body(entry: &Entry, revision: Revision, body: &Encoded) -> Entry {
    phantom(&entry.key(&Tenant::platform()), revision, body)
}

/// Decodes, changes and re-encodes a stored object.
fn altered(body: &[u8], change: impl FnOnce(&mut Map)) -> Encoded {
    let mut object = parsed(body).0;
    change(&mut object);
    Encoded::of(&object).expect("a stored object has a UID")
}

struct Parsed(Map);

fn parsed(body: &[u8]) -> Parsed {
    match json::parse(body) {
        Ok(Value::Object(object)) => Parsed(object),
        _ => panic!("a stored object is an object"),
    }
}

impl Parsed {
    fn is_terminating(&self) -> bool {
        self.0.get("metadata").is_some_and(|metadata| metadata.get("deletionTimestamp").is_some())
    }
}

fn tenants(object: &mut Map) -> Option<&mut Value> {
    object.object_mut("spec")?.get_mut("tenants")
}

fn share_prefix(object: &mut Map) {
    let Some(tenants) = tenants(object).and_then(Value::as_array_mut) else { return };
    let first = tenants.first().and_then(|tenant| tenant.get("prefix")).cloned();
    if let (true, Some(first), Some(last)) = (tenants.len() > 1, first, tenants.last_mut())
        && let Some(last) = last.as_object_mut()
    {
        last.insert("prefix", first);
    }
}

fn forget_released(object: &mut Map) {
    if let Some(Value::Array(tenants)) = tenants(object) {
        tenants.retain(|tenant| tenant.get("released").and_then(Value::as_bool) != Some(true));
    }
}

fn admit_another_tenant(spec: &mut Map) {
    if let Some(max) = spec.get("maxTenants").and_then(Value::as_i64) {
        spec.insert("maxTenants", max + 1);
    }
}

fn finish_withdrawal(host: &mut Map) {
    let Some(Value::Array(conditions)) = host.object_mut("status").and_then(|it| it.get_mut("conditions")) else {
        return;
    };
    for condition in conditions.iter_mut().filter_map(Value::as_object_mut) {
        if condition.get("reason").and_then(Value::as_str) == Some("Withdrawing") {
            condition.insert("status", "True");
            condition.insert("reason", "ServesTenants");
        }
    }
}

fn fail_if_stopping(pod: &mut Map) {
    let Some(status) = pod.object_mut("status") else { return };
    if status.get("reason").and_then(Value::as_str) == Some("Stopping") {
        status.insert("phase", "Failed");
    }
}
