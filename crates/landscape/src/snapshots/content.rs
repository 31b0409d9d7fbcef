//! Decides what a snapshot contains: a cluster's objects without its identity. These functions perform no I/O.
//!
//! A terminating object is copied as it is, and its deletion continues in the copy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_api::names::{ACCESS_NAMESPACE, ACCESS_REQUEST};
use allotment_apiserver::auth::Origin;
use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Value};
use allotment_machinery::object::{Encoded, stored_metadata};
use allotment_store::Entry;
use allotment_syncer::copy_rule;

/// The annotation that ties a webhook to the access with which it was configured
/// (docs/adr/access.md#origins-of-credentials).
const ORIGIN: &str = Origin::ANNOTATION;
const RBAC: &str = ".rbac.authorization.k8s.io";
const TOKEN_SECRET: &str = "kubernetes.io/service-account-token";
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// The default bindings for all users.
const PUBLIC_BINDINGS: [&str; 3] = ["system:basic-user", "system:discovery", "system:public-info-viewer"];

/// The filter for one cluster. It must observe all objects before it renders any.
#[derive(Debug, Default)]
pub(super) struct Filter {
    runs_pods: bool,
    /// The UIDs that a copy lacks. The garbage collector would delete the objects that name them as owners.
    lost_uids: BTreeSet<String>,
    /// The metadata of the ServiceAccounts of AccessRequests, by name.
    accounts: BTreeMap<String, Value>,
}

impl Filter {
    pub(super) fn new(runs_pods: bool) -> Self {
        Filter { runs_pods, ..Filter::default() }
    }

    /// Returns whether the snapshot contains the object.
    pub(super) fn observe(&mut self, entry: &Entry) -> bool {
        let resource = entry.resource.as_str();
        let name = &*entry.name;
        let is_kept = self.keeps(entry);
        // The API server gives `kube-system` a new UID in each copy.
        let gets_new_uid = resource == "namespaces" && name == "kube-system";
        if is_kept && !gets_new_uid {
            return true;
        }

        let metadata = metadata(&entry.body());
        self.lost_uids.insert(metadata.text("uid").to_owned());
        let is_access_account = resource == "serviceaccounts" && &*entry.namespace == ACCESS_NAMESPACE;
        let is_live = !metadata.has("deletionTimestamp") && metadata.entry("annotations", ORIGIN).is_none();
        if is_access_account && is_live {
            self.accounts.insert(name.to_owned(), metadata);
        }
        is_kept
    }

    /// Records the UID of an object that is left out for another reason.
    pub(super) fn forget(&mut self, uid: String) {
        self.lost_uids.insert(uid);
    }

    fn keeps(&self, entry: &Entry) -> bool {
        if is_identity(entry) {
            return false;
        }
        if !self.has_rules(entry.resource.as_str()) {
            return true;
        }
        let mut object = json::parse(&entry.body()).unwrap_or_default();
        self.edit(entry, &mut object)
    }

    /// Returns an object as a copy has it, or `None` if it is damaged.
    pub(super) fn render(&self, entry: &Entry) -> Option<Encoded> {
        let stored = entry.encoded()?;
        let resource = entry.resource.as_str();
        let original = metadata(&stored.bytes);
        let mut metadata = original.clone();
        retain(&mut metadata, "ownerReferences", |owner| !self.lost_uids.contains(owner.text("uid")));
        // In a binding, the origin only tells it apart from those of the platform.
        if !resource.ends_with(RBAC)
            && let Some(origin) = original.entry("annotations", ORIGIN)
        {
            self.render_origin(&mut metadata, resource, origin);
        }
        if resource == "namespaces" {
            remove_entry(&mut metadata, "labels", ACCESS_REQUEST);
        }
        if metadata == original && !self.has_rules(resource) {
            return Some(stored);
        }
        let mut object = json::parse(&stored.bytes).ok()?;
        object.set("metadata", metadata);
        self.edit(entry, &mut object);
        Encoded::of(object.as_object()?)
    }

    /// Removes an object's origin, so that the person who makes a copy inherits it, unless it must stay off.
    fn render_origin(&self, metadata: &mut Value, resource: &str, text: &str) {
        let origin = Origin::parse(text);
        let is_live = self.accounts.get(origin.account).is_some_and(|account| origin.is_current_in(account));
        // A token Secret gets a new token, which no former user knows.
        if is_live || text == Origin::UNCLAIMED || resource == "secrets" {
            remove_entry(metadata, "annotations", ORIGIN);
        } else {
            // A revoked webhook stays off, even if the copy gets an account of this name.
            metadata.set_entry("annotations", ORIGIN, format!("{}/ended", origin.account));
        }
    }

    /// Returns whether [`Filter::edit`] applies. Other objects, such as large CRDs, are not parsed.
    fn has_rules(&self, resource: &str) -> bool {
        resource == "secrets" || resource.ends_with(RBAC) || (self.runs_pods && copy_rule(resource).is_some())
    }

    /// Changes an object for a copy. Returns `false` if the copy must not have it.
    fn edit(&self, entry: &Entry, object: &mut Value) -> bool {
        let resource = entry.resource.as_str();
        if self.runs_pods && copy_rule(resource).is_some_and(|reset| !reset(object)) {
            return false;
        }

        match resource {
            "secrets" => match object.text("type") {
                TOKEN_SECRET => reset_token(object),
                other => other != "bootstrap.kubernetes.io/token",
            },
            resource if resource.ends_with(RBAC) => {
                object.entry("metadata.labels", ACCESS_REQUEST).is_none() && restrict_subjects(object)
            }
            _ => true,
        }
    }
}

/// Returns the UIDs of the PersistentVolumeClaims among `entries`.
pub(super) fn claim_uids(entries: &[Arc<Entry>]) -> BTreeSet<String> {
    let claims = entries.iter().filter(|entry| entry.resource.as_str() == "persistentvolumeclaims");
    claims.map(|entry| metadata(&entry.body()).text("uid").to_owned()).collect()
}

/// Returns whether the key alone shows that an object belongs to one cluster.
fn is_identity(entry: &Entry) -> bool {
    matches!(
        (entry.resource.as_str(), &*entry.namespace, &*entry.name),
        ("events" | "leases.coordination.k8s.io" | "leasecandidates.coordination.k8s.io", ..)
            | ("certificatesigningrequests.certificates.k8s.io" | "podcertificaterequests.certificates.k8s.io", ..)
            | (_, ACCESS_NAMESPACE, _)
            | ("namespaces", _, ACCESS_NAMESPACE)
            | ("configmaps", _, "kube-root-ca.crt")
            | ("configmaps", "kube-system", "extension-apiserver-authentication")
            | ("configmaps", "kube-public", "cluster-info")
            | ("services" | "endpoints" | "endpointslices.discovery.k8s.io", "default", "kubernetes")
    )
}

/// Removes the token and the CA, which the copy's token controller then fills in. Returns `false` if the Secret belongs
/// to the platform.
fn reset_token(secret: &mut Value) -> bool {
    let token = secret.text("data.token").to_owned();
    for key in ["token", "ca.crt"] {
        remove_entry(secret, "data", key);
    }
    // Tools record the manifest that they have applied, which can contain this token or an earlier one.
    if let Some(annotations) = secret.field_mut("metadata").get_mut("annotations").and_then(Value::as_object_mut) {
        annotations.retain(|key, value| match key {
            LAST_APPLIED => !value.text("").contains("\"token\":"),
            _ => token.is_empty() || !value.text("").contains(&token),
        });
    }
    secret.entry("metadata.labels", ACCESS_REQUEST).is_none()
}

/// Removes the subjects that can authenticate without the copy's keys. Returns `false` if it removed the last one.
fn restrict_subjects(binding: &mut Value) -> bool {
    if binding.list("subjects").is_empty() {
        return true;
    }
    let name = binding.text("metadata.name");
    let is_public = PUBLIC_BINDINGS.contains(&name) && binding.text("roleRef.name") == name;
    retain(binding, "subjects", |subject| restrict_subject(subject, is_public));
    binding.has("subjects")
}

/// Changes one subject of a binding for a copy. Returns `false` if the copy must not have it.
fn restrict_subject(subject: &mut Value, is_public: bool) -> bool {
    match (subject.text("kind"), subject.text("name")) {
        ("ServiceAccount", _) => subject.text("namespace") != ACCESS_NAMESPACE,
        (_, "system:anonymous" | "system:unauthenticated") => is_public,
        ("Group", "system:authenticated") if !is_public => {
            subject.set("name", "system:serviceaccounts");
            true
        }
        (_, name) => {
            // The user names and groups of ServiceAccounts have the namespace as their third part.
            let is_access_account = name.split(':').nth(2) == Some(ACCESS_NAMESPACE);
            name.starts_with("system:") && !is_access_account
        }
    }
}

fn metadata(body: &[u8]) -> Value {
    json::parse(stored_metadata(body).unwrap_or_default()).unwrap_or_default()
}

/// Filters the list `field`, and removes it if it becomes empty.
fn retain(parent: &mut Value, field: &str, keep: impl FnMut(&mut Value) -> bool) {
    let Some(items) = parent.get_mut(field).and_then(Value::as_array_mut) else { return };
    items.retain_mut(keep);
    if items.is_empty() {
        parent.take_field(field);
    }
}

/// Removes a key of the map `field`, and the map if it becomes empty.
fn remove_entry(parent: &mut Value, field: &str, key: &str) {
    let Some(map) = parent.get_mut(field).and_then(Value::as_object_mut) else { return };
    if map.remove(key).is_some() && map.is_empty() {
        parent.take_field(field);
    }
}

#[cfg(test)]
mod tests {
    use allotment_apiserver::server::bootstrap_template;
    use allotment_machinery::yaml;
    use allotment_store::{Key, Resource, Revision, Tenant};

    use super::*;

    fn stored(resource: Resource, namespace: &str, name: &str, body: Encoded) -> Entry {
        let key = Key { tenant: Tenant::logical("t"), resource, namespace: namespace.into(), name: name.into() };
        Entry::of(key, Revision(7), body)
    }

    /// Returns the object `RESOURCE/NAMESPACE/NAME`, whose UID is its name.
    fn entry(key: &str, object: &Value) -> Entry {
        let (parts, mut object): (Vec<_>, _) = (key.split('/').collect(), object.clone());
        for (field, value) in [("namespace", parts[1]), ("name", parts[2]), ("uid", parts[2])] {
            object.set_entry("metadata", field, value);
        }
        stored(Resource::new(parts[0], ""), parts[1], parts[2], Encoded::of(object.as_object().unwrap()).unwrap())
    }

    #[test]
    fn copies_match_the_cases() {
        for cluster in yaml::parse_stream(include_str!("content_cases.yaml")).unwrap() {
            let (mut filter, cases) = (Filter::new(cluster.value.flag("runsPods")), cluster.value.list("cases"));
            let source = |case: &Value| entry(case.text("key"), case.field("source"));
            assert!(!cases.is_empty());
            for case in cases {
                assert_eq!(filter.observe(&source(case)), case.text("copy") != "omitted", "{case}");
            }
            for case in cases.iter().filter(|case| case.text("copy") != "omitted") {
                let expected = case.field(if case.text("copy") == "same" { "source" } else { "copy" });
                let [actual, expected] = [filter.render(&source(case)), entry(case.text("key"), expected).encoded()]
                    .map(|encoded| String::from_utf8(encoded.unwrap().bytes).unwrap());
                assert_eq!(actual, expected);
            }
        }
    }

    #[test]
    fn default_objects_are_unchanged() {
        let mut filter = Filter::new(true);
        for default in bootstrap_template(jiff::Timestamp::UNIX_EPOCH).entries {
            let entry = stored(default.resource, &default.namespace, &default.name, default.body.clone());
            assert!(filter.observe(&entry) && filter.render(&entry) == Some(default.body), "{entry:?}");
        }
    }
}
