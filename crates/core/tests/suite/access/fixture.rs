//! A test fixture that executes access plans against in-memory target clusters.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names;
use allotment_api::reasons::AccessReason;
use allotment_api::requests::{AccessRequest, AccessType};
use allotment_core::access::{
    AccessObserved, AccessPlan, Change, DriftCheck, ObservedSecret, PrefixScan, RemoteObservation, RemoteState,
    TargetCluster, decide_access, fallback_secret_name,
};
use allotment_core::write::ObjectKey;
use allotment_machinery::rbac::{PolicyRule, uncovered};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use crate::store::{Names, Scheduler, Store, converge, landscape, request};

/// The default token lifetime, in seconds.
pub(crate) const LIFETIME: i64 = 500;

/// A platform store, its target clusters and a log of the actions taken.
pub(crate) struct Fixture {
    pub(crate) store: Store,
    pub(crate) scheduler: Scheduler,
    pub(crate) names: Names,
    /// The objects in the target clusters, by Cluster UID, then by kind and key.
    pub(crate) remote: BTreeMap<String, BTreeMap<(String, ObjectKey), Value>>,
    /// The UIDs of Clusters that do not respond.
    pub(crate) unreachable: BTreeSet<String>,
    /// The endpoint digest of all Clusters.
    pub(crate) endpoint: String,
    /// Whether prefix enforcement fails.
    pub(crate) unenforced: bool,
    pub(crate) secrets: BTreeMap<ObjectKey, ObservedSecret>,
    /// The controller's last drift checks, by AccessRequest UID.
    pub(crate) drift_checks: BTreeMap<String, DriftCheck>,
    pub(crate) actions: Vec<String>,
    /// The RBAC objects most recently applied for a provider.
    pub(crate) provider_rbac: Vec<Value>,
    pub(crate) serial: usize,
}

impl Fixture {
    pub(crate) fn new(store: Store) -> Self {
        let mut fixture = Fixture {
            store,
            scheduler: Scheduler::default(),
            names: Names::default(),
            remote: BTreeMap::new(),
            unreachable: BTreeSet::new(),
            endpoint: "here".to_owned(),
            unenforced: false,
            secrets: BTreeMap::new(),
            drift_checks: BTreeMap::new(),
            actions: Vec::new(),
            provider_rbac: Vec::new(),
            serial: 0,
        };
        fixture.converge_requests();
        fixture.store.provision();
        fixture.converge_requests();
        fixture
    }

    pub(crate) fn converge_requests(&mut self) {
        converge(&mut self.store, &mut self.scheduler, &mut self.names);
    }

    pub(crate) fn uid(&mut self) -> String {
        self.serial += 1;
        format!("remote-{}", self.serial)
    }

    pub(crate) fn state(
        &self,
        cluster: &TargetCluster,
        request_uid: &str,
        requested: &BTreeSet<String>,
    ) -> RemoteState {
        let objects = self.remote.get(&cluster.uid);
        let label = "cluster.openmcp.cloud/access-request";
        let all = || objects.into_iter().flatten();
        RemoteState {
            endpoint: self.endpoint.clone(),
            objects: all()
                .filter(|(id, object)| id.0 != "Namespace" && object["metadata"]["labels"][label] == request_uid)
                .map(|(_, object)| object.clone())
                .collect(),
            namespaces: all()
                .filter(|(id, _)| id.0 == "Namespace" && requested.contains(&id.1.name))
                .map(|(id, _)| id.1.name.clone())
                .collect(),
            prefix: PrefixScan::NotLooked,
        }
    }

    pub(crate) fn change(&mut self, cluster: &TargetCluster, change: &Change) {
        let key_of = crate::store::key_of;
        match change {
            Change::Delete { kind, key, uid, .. } => {
                let objects = self.remote.entry(cluster.uid.clone()).or_default();
                let removed = objects.remove(&(kind.clone(), key.clone())).expect("the object was observed");
                assert_eq!(removed["metadata"]["uid"], json!(uid));
                self.actions.push(format!("delete {kind}"));
            }
            Change::Apply(object) => {
                let kind = object["kind"].as_str().expect("a kind").to_owned();
                self.actions.push(format!("apply {kind} {}", key_of(object).namespace));
                self.remote.entry(cluster.uid.clone()).or_default().insert((kind, key_of(object)), object.clone());
            }
            Change::Create(object) => {
                let mut object = object.clone();
                object["metadata"]["uid"] = json!(self.uid());
                let kind = object["kind"].as_str().expect("a kind").to_owned();
                self.actions.push(format!("create {kind}"));
                let id = (kind, key_of(&object));
                self.remote.entry(cluster.uid.clone()).or_default().insert(id, object);
            }
        }
    }

    /// Reconciles an AccessRequest until it converges. Returns the requeue time.
    pub(crate) fn run(&mut self, namespace: &str, name: &str) -> Option<Timestamp> {
        let key = ObjectKey::new(namespace, name);
        let mut remote: Option<Option<RemoteState>> = None;
        let mut unenforced = false;
        for _ in 0..40 {
            self.scheduler.observe(&self.store, usize::MAX);
            let object = self.store.get("AccessRequest", namespace, name)?.clone();
            let access: AccessRequest = serde_json::from_value(object).expect("an AccessRequest");
            let uid = access.metadata.uid.clone().expect("a UID");
            let secret = self.secret_of(&access);
            let observed = AccessObserved {
                request: &access,
                inside: match &remote {
                    None if unenforced => {
                        RemoteObservation::Unguarded(AccessReason::PrefixNotEnforced, "its API server is too old")
                    }
                    None => RemoteObservation::NotRead,
                    Some(None) => RemoteObservation::Unreachable(None),
                    Some(Some(state)) => RemoteObservation::Read(state),
                },
                secret: secret.as_ref(),
                looked: self.drift_checks.get(&uid).copied(),
                now: self.store.time(),
                token_lifetime_secs: LIFETIME,
            };
            match decide_access(&self.scheduler.index, &observed) {
                AccessPlan::Done { again } => {
                    if matches!(remote, Some(Some(_))) {
                        let looked = DriftCheck { generation: access.metadata.generation, at: self.store.time() };
                        self.drift_checks.insert(uid, looked);
                    }
                    return again;
                }
                AccessPlan::Observe { cluster, namespaces } => {
                    unenforced = false;
                    let reachable = !self.unreachable.contains(&cluster.uid);
                    remote = Some(reachable.then(|| self.state(&cluster, &uid, &namespaces)));
                }
                AccessPlan::LookForNames { cluster, prefix, tenant } => {
                    let Some(Some(state)) = &mut remote else { panic!("the Cluster must be read first") };
                    let objects = self.remote.get(&cluster.uid).into_iter().flatten();
                    let own = |object: &Value| object["metadata"]["labels"][names::TENANT] == tenant;
                    let mut conflicts = objects.filter(|(id, object)| {
                        id.1.namespace.is_empty() && id.1.name.starts_with(&prefix) && !own(object)
                    });
                    state.prefix = conflicts.next().map_or(PrefixScan::Free, |(id, _)| PrefixScan::Borne(id.0.clone()));
                }
                AccessPlan::Change { cluster, takes, gives } => {
                    assert!(!takes.is_empty() || !gives.is_empty());
                    for change in &takes {
                        let before = self.effective(&cluster.uid);
                        self.change(&cluster, change);
                        for (scope, rule) in self.effective(&cluster.uid) {
                            let previous: Vec<_> =
                                before.iter().filter(|old| old.0 == scope).map(|old| old.1.clone()).collect();
                            assert!(uncovered(&previous, &[rule]).is_empty(), "{change:?} must not add permissions");
                        }
                    }
                    unenforced = self.unenforced && !gives.is_empty();
                    if !unenforced {
                        gives.iter().for_each(|change| self.change(&cluster, change));
                    }
                    remote = None;
                }
                AccessPlan::Mint { cluster, service_account, lifetime_secs, secret, labels } => {
                    let id = ("ServiceAccount".to_owned(), service_account);
                    let account =
                        self.remote[&cluster.uid].get(&id).expect("the ServiceAccount exists")["metadata"]["uid"]
                            .clone();
                    let now = self.store.time();
                    self.actions.push(format!("mint {lifetime_secs}"));
                    let stored = ObservedSecret {
                        uid: self.uid(),
                        name: secret.clone(),
                        owned: true,
                        opaque: true,
                        cluster_uid: cluster.uid.clone(),
                        holds: Some(AccessType::Token),
                        labels,
                        endpoint: self.endpoint.clone(),
                        fault: None,
                        issuer: None,
                        extra_scopes: Vec::new(),
                        service_account_uid: account.as_str().expect("a UID").to_owned(),
                        issued_at: now,
                        expires_at: Timestamp::from_second(now.as_second() + lifetime_secs).expect("a time"),
                    };
                    self.secrets.insert(ObjectKey::new(namespace, secret), stored);
                }
                AccessPlan::Describe { cluster, issuer, secret } => {
                    self.actions.push("describe".to_owned());
                    let stored = ObservedSecret {
                        uid: self.uid(),
                        name: secret.clone(),
                        owned: true,
                        opaque: true,
                        cluster_uid: cluster.uid.clone(),
                        holds: Some(AccessType::Oidc),
                        labels: BTreeMap::new(),
                        endpoint: self.endpoint.clone(),
                        fault: None,
                        issuer: Some((issuer.issuer, issuer.client_id)),
                        extra_scopes: issuer.extra_scopes,
                        service_account_uid: String::new(),
                        issued_at: Timestamp::UNIX_EPOCH,
                        expires_at: Timestamp::UNIX_EPOCH,
                    };
                    self.secrets.insert(ObjectKey::new(namespace, secret), stored);
                }
                AccessPlan::MakeSecret { cluster, secret } => self.create_secret(&uid, namespace, &cluster, &secret),
                AccessPlan::DeleteSecret { key, uid } => {
                    assert_eq!(self.secrets.remove(&key).expect("the object was observed").uid, uid);
                    self.actions.push("delete Secret".to_owned());
                }
                AccessPlan::LeaveBehind { write, .. } => {
                    self.actions.push("leave behind".to_owned());
                    self.store.apply(&write).expect("no concurrent writes");
                    remote = None;
                }
                AccessPlan::Unbind { users, write, .. } => {
                    self.actions.push(format!("unbind {}", users.join(" ")));
                    self.store.apply(&write).expect("no concurrent writes");
                }
                AccessPlan::Forget(write) => {
                    self.actions.push("forget".to_owned());
                    self.store.apply(&write).expect("no concurrent writes");
                    remote = None;
                }
                AccessPlan::Approve { rights, write } => {
                    self.provider_rbac = rights;
                    self.store.apply(&write).expect("no concurrent writes");
                }
                AccessPlan::Record(write) | AccessPlan::WriteStatus(write) | AccessPlan::RemoveFinalizer(write) => {
                    self.store.apply(&write).expect("no concurrent writes");
                }
            }
        }
        panic!("{key} did not converge: {:?}", self.actions);
    }

    /// Creates an empty Secret like the controller does, with the fallback name if the preferred name is taken.
    fn create_secret(&mut self, request_uid: &str, namespace: &str, cluster: &TargetCluster, name: &str) {
        let taken = self.secrets.contains_key(&ObjectKey::new(namespace, name));
        let name = if taken { fallback_secret_name(request_uid) } else { name.to_owned() };
        let stored = ObservedSecret {
            uid: self.uid(),
            name: name.clone(),
            owned: true,
            opaque: true,
            cluster_uid: cluster.uid.clone(),
            holds: None,
            labels: BTreeMap::new(),
            endpoint: String::new(),
            fault: None,
            issuer: None,
            extra_scopes: Vec::new(),
            service_account_uid: String::new(),
            issued_at: Timestamp::UNIX_EPOCH,
            expires_at: Timestamp::UNIX_EPOCH,
        };
        let before = self.secrets.insert(ObjectKey::new(namespace, name), stored);
        assert!(before.is_none(), "the Secret already exists");
    }

    /// Finds the Secret like the controller does: the annotated one if the request owns it, otherwise any owned one.
    fn secret_of(&self, access: &AccessRequest) -> Option<ObservedSecret> {
        let namespace = access.metadata.namespace.clone().unwrap_or_default();
        let named = access.metadata.annotations.as_ref().and_then(|annotations| annotations.get(names::ACCESS_SECRET));
        let named = named.map(|name| ObjectKey::new(namespace.clone(), name.clone()));
        let named = named.and_then(|named| self.secrets.get(&named)).filter(|secret| secret.owned);
        // Prefer the Secret written last, as the controller's index does.
        let own = || {
            let owned_secrets = self.secrets.iter().filter(|(key, secret)| key.namespace == namespace && secret.owned);
            owned_secrets.min_by_key(|(_, secret)| !secret.opaque)
        };
        named.or_else(|| own().map(|(_, secret)| secret)).cloned()
    }

    pub(crate) fn status(&self, namespace: &str, name: &str) -> Value {
        self.store.get("AccessRequest", namespace, name).expect("exists")["status"].clone()
    }

    #[track_caller]
    pub(crate) fn expect(&mut self, namespace: &str, name: &str, expect: (&str, &str)) -> Value {
        self.run(namespace, name);
        let status = self.status(namespace, name);
        assert_eq!(
            (status["status"].as_str(), status["reason"].as_str()),
            (Some(expect.0), Some(expect.1)),
            "{status}"
        );
        status
    }

    /// Returns the effective rules of all bound subjects in a target cluster, with their namespaces.
    pub(crate) fn effective(&self, cluster_uid: &str) -> Vec<(String, PolicyRule)> {
        let Some(objects) = self.remote.get(cluster_uid) else { return Vec::new() };
        let mut rules = Vec::new();
        for ((kind, key), binding) in objects.iter().filter(|(id, _)| id.0.ends_with("Binding")) {
            let role = binding["roleRef"]["kind"].as_str().expect("a kind").to_owned();
            let subject = &binding["subjects"][0];
            let account = ObjectKey::new(
                subject["namespace"].as_str().unwrap_or_default(),
                subject["name"].as_str().expect("a name"),
            );
            // An OIDC user needs no object in the cluster.
            if subject["kind"] != "User" && !objects.contains_key(&("ServiceAccount".to_owned(), account)) {
                continue;
            }
            assert_eq!(kind == "RoleBinding", role == "Role");
            let Some(role) = objects.get(&(role, key.clone())) else { continue };
            for rule in role["rules"].as_array().into_iter().flatten() {
                rules.push((key.namespace.clone(), rule_of(rule)));
            }
        }
        rules
    }
}

pub(crate) fn rule_of(rule: &Value) -> PolicyRule {
    let list = |field: &str| {
        rule[field].as_array().into_iter().flatten().map(|item| item.as_str().expect("a string").to_owned()).collect()
    };
    PolicyRule {
        verbs: list("verbs"),
        api_groups: list("apiGroups"),
        resources: list("resources"),
        resource_names: list("resourceNames"),
        non_resource_urls: list("nonResourceURLs"),
    }
}

pub(crate) fn access(namespace: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": "cluster.openmcp.cloud/v1", "kind": "AccessRequest",
        "metadata": {"name": name, "namespace": namespace}, "spec": spec})
}

pub(crate) fn pods(verbs: &[&str]) -> Value {
    json!([{"apiGroups": [""], "resources": ["pods"], "verbs": verbs}])
}

/// Returns a fixture with a shared Cluster for `team/shared` (prefix `foo-`) and a dedicated one for `team/own`.
pub(crate) fn fixture() -> Fixture {
    let mut store = landscape();
    store.put(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "team", "labels": {}}}));
    store.put(
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "guest", "labels": {"trust": "yes"}}}),
    );
    store.put(request("team", "shared", json!({"purposes": ["workload"], "prefix": "foo-"})));
    store.put(request("team", "own", json!({"purposes": ["mcp"]})));
    Fixture::new(store)
}

pub(crate) fn cluster_of(fixture: &Fixture, request: &str) -> Value {
    fixture.store.get("ClusterRequestGrant", "team", request).expect("granted")["spec"]["clusterRef"].clone()
}
