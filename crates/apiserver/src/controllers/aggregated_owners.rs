//! Collects the dependents of owners in aggregated APIs. Those owners cause no events in the store, so they are polled.
//!
//! # Guarantees
//! An owner counts as deleted only if its server, asked for it by name, reports it as not found or returns another UID.
//! A failed request, a 404 for the path and an incomplete list delete nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_machinery::metadata::{FINALIZER_FOREGROUND, FINALIZER_ORPHAN};
use allotment_workloads::Fields as _;
use http::StatusCode;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::SharedIndex;
use super::client::{Client, ReconcileError};
use super::garbage_collector::{OwnerState, reconcile_dependent, release_dependents};
use super::graph::{ObjectKey, Owner};
use super::index::has_finalizer;
use crate::proxy::{self, Extension};

/// The interval between polls. It equals that of the availability checks.
const POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The timeout for one poll of a tenant, so that a slow server or an endless list cannot keep a worker.
const POLL_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of objects in a page. Their metadata must fit the limit for one response.
const PAGE_SIZE: usize = 100;
/// The verbs of a resource whose objects can be owners.
const VERBS: [&str; 3] = ["delete", "get", "list"];

const ACCEPT_OBJECT: &str = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json";
const ACCEPT_LIST: &str = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json";
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.');

type Reference = (ObjectKey, Owner);
/// References by the namespace, name and UID of their owner.
type References = BTreeMap<[String; 3], Vec<Reference>>;

/// One resource of an aggregated API.
struct Collection<'a> {
    client: &'a Client,
    index: &'a SharedIndex,
    extension: &'a Extension,
    /// `/apis/GROUP/VERSION`.
    base: &'a str,
    plural: &'a str,
}

/// Polls the tenant's available aggregated APIs. Without any, it stops until an APIService changes.
pub(super) async fn poll(client: &Client, index: &SharedIndex) -> Result<(), ReconcileError> {
    let versions = proxy::available_versions(client.context()).await?;
    if versions.is_empty() {
        return Ok(());
    }
    let poll_all = async {
        for (group, version) in &versions {
            log_failure(client, poll_version(client, index, group, version).await);
        }
    };
    if tokio::time::timeout(POLL_TIMEOUT, poll_all).await.is_err() {
        tracing::debug!(tenant = client.tenant().tenant.as_str(), "timed out polling aggregated owners, retrying");
    }
    Err(ReconcileError::RequeueAfter(POLL_INTERVAL))
}

async fn poll_version(client: &Client, index: &SharedIndex, group: &str, version: &str) -> Result<(), ReconcileError> {
    let Some(extension) = Extension::of(client.context(), group, version).await? else { return Ok(()) };
    let base = format!("/apis/{group}/{version}");
    let (_, discovery) = extension.get(client.context(), &base, "application/json").await?;
    let references = index.lock().references(&client.tenant().tenant, &format!("{group}/{version}"));
    for resource in owner_resources(&discovery) {
        let plural = resource.text("name");
        let collection = Collection { client, index, extension: &extension, base: &base, plural };
        let mut unlisted = references_to(resource, &references);
        log_failure(client, collection.list(&mut unlisted).await);
        for (owner, references) in &unlisted {
            log_failure(client, collection.check(owner, references).await);
        }
    }
    Ok(())
}

impl Collection<'_> {
    /// Lists the objects, finalizes those that are terminating, and removes the references to them from `unlisted`.
    async fn list(&self, unlisted: &mut References) -> Result<(), ReconcileError> {
        let first = format!("{}/{}?limit={PAGE_SIZE}", self.base, self.plural);
        let mut path = first.clone();
        loop {
            let (_, page) = self.extension.get(self.client.context(), &path, ACCEPT_LIST).await?;
            for object in page.list("items") {
                let references = unlisted.remove(&identity(object)).unwrap_or_default();
                log_failure(self.client, self.finalize(object, &references).await);
            }
            match page.text("metadata.continue") {
                "" => return Ok(()),
                token => path = format!("{first}&continue={}", escape(token)),
            }
        }
    }

    /// Reads an owner that the list did not have, and collects its dependents if it is deleted.
    async fn check(&self, owner: &[String; 3], references: &[Reference]) -> Result<(), ReconcileError> {
        let [namespace, name, uid] = owner;
        let path = self.path(namespace, name);
        let (status, body) = self.extension.get(self.client.context(), &path, ACCEPT_OBJECT).await?;
        if is_deleted(name, uid, status, &body) {
            self.reconcile_dependents(references, OwnerState::Dangling).await;
        } else if identity(&body) == *owner {
            self.finalize(&body, references).await?;
        }
        Ok(())
    }

    /// Processes the `orphan` or `foregroundDeletion` finalizer of an object, if it is terminating.
    async fn finalize(&self, object: &Value, references: &[Reference]) -> Result<(), ReconcileError> {
        let (Some(metadata), true) = (object.map("metadata"), object.has("metadata.deletionTimestamp")) else {
            return Ok(());
        };
        if has_finalizer(metadata, FINALIZER_FOREGROUND) && !has_finalizer(metadata, FINALIZER_ORPHAN) {
            self.reconcile_dependents(references, OwnerState::Waiting).await;
        }
        let [namespace, name, uid] = identity(object);
        let Some(done) = release_dependents(self.client, self.index, &uid, metadata).await? else { return Ok(()) };
        let mut finalizers = object.list("metadata.finalizers").to_vec();
        finalizers.retain(|finalizer| finalizer.as_str() != Some(done));
        let revision = object.text("metadata.resourceVersion");
        let patch = json!({"metadata": {"uid": uid, "resourceVersion": revision, "finalizers": finalizers}});
        Ok(self.extension.patch(self.client.context(), &self.path(&namespace, &name), &patch).await?)
    }

    async fn reconcile_dependents(&self, references: &[Reference], state: OwnerState) {
        for (key, owner) in references {
            log_failure(self.client, reconcile_dependent(self.client, self.index, key, Some((owner, state))).await);
        }
    }

    fn path(&self, namespace: &str, name: &str) -> String {
        let scope = if namespace.is_empty() { String::new() } else { format!("/namespaces/{}", escape(namespace)) };
        format!("{}{scope}/{}/{}", self.base, self.plural, escape(name))
    }
}

/// Returns the resources that can hold owners. A kind with several resources has none, because a reference does not say
/// which one it means.
fn owner_resources(discovery: &Value) -> Vec<&Value> {
    let mut by_kind = BTreeMap::<&str, Vec<&Value>>::new();
    for resource in discovery.list("resources") {
        if !resource.text("name").contains('/') && has_verb(resource, "get") {
            by_kind.entry(resource.text("kind")).or_default().push(resource);
        }
    }
    let unique = by_kind.into_values().filter(|resources| resources.len() == 1).flatten();
    unique.filter(|resource| VERBS.iter().all(|verb| has_verb(resource, verb))).collect()
}

fn has_verb(resource: &Value, verb: &str) -> bool {
    resource.list("verbs").iter().any(|listed| listed.as_str() == Some(verb))
}

/// Groups the references to the objects of a resource by their owner.
fn references_to(resource: &Value, references: &[Reference]) -> References {
    let (kind, mut grouped) = (resource.text("kind"), References::new());
    for (key, owner) in references.iter().filter(|(_, owner)| owner.kind == kind) {
        let namespace = match (resource.flag("namespaced"), &*key.namespace) {
            // A cluster-scoped object cannot have a namespaced owner.
            (true, "") => continue,
            (true, namespace) => namespace,
            (false, _) => "",
        };
        let identity = [namespace, owner.name.as_str(), &*owner.uid].map(str::to_owned);
        grouped.entry(identity).or_default().push((key.clone(), owner.clone()));
    }
    grouped
}

fn identity(object: &Value) -> [String; 3] {
    ["metadata.namespace", "metadata.name", "metadata.uid"].map(|path| object.text(path).to_owned())
}

/// Returns whether the response to a read of an owner proves that it is deleted.
fn is_deleted(name: &str, uid: &str, status: StatusCode, body: &Value) -> bool {
    match status {
        StatusCode::OK => body.text("metadata.name") == name && !["", uid].contains(&body.text("metadata.uid")),
        // A replica that does not serve the resource also responds with 404, but names no object.
        StatusCode::NOT_FOUND => body.text("reason") == "NotFound" && body.text("details.name") == name,
        _ => false,
    }
}

fn escape(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Logs an error, which the next poll retries. The tenant's server causes most, so they do not concern the operator.
fn log_failure(client: &Client, result: Result<(), ReconcileError>) {
    if let Err(error) = result {
        tracing::debug!(tenant = client.tenant().tenant.as_str(), %error, "failed to poll aggregated owners, retrying");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_response_about_the_owner_proves_its_deletion() {
        for (code, body, expected) in [
            (404, json!({"reason": "NotFound", "details": {"name": "a"}}), true),
            (200, json!({"metadata": {"name": "a", "uid": "2"}}), true),
            (200, json!({"metadata": {"name": "a", "uid": "1"}}), false),
            (200, json!({"metadata": {"name": "a"}}), false),
            (200, Value::Null, false),
            (404, Value::Null, false),
            (404, json!({"reason": "NotFound", "details": {}}), false),
            (403, json!({"reason": "Forbidden", "details": {"name": "a"}}), false),
            (503, Value::Null, false),
        ] {
            assert_eq!(is_deleted("a", "1", StatusCode::from_u16(code).unwrap(), &body), expected, "{code}: {body}");
        }
    }

    #[test]
    fn skips_subresources_and_ambiguous_or_read_only_kinds() {
        let resource = |name: &str, kind: &str| json!({"name": name, "kind": kind, "verbs": ["delete", "get", "list"]});
        let resources = vec![
            resource("widgets", "Widget"),
            resource("widgets/status", "Widget"),
            resource("gadgets", "Gadget"),
            resource("oldgadgets", "Gadget"),
            json!({"name": "pods", "kind": "PodMetrics", "verbs": ["get", "list"]}),
        ];
        assert_eq!(owner_resources(&json!({"resources": resources})), [&resource("widgets", "Widget")]);
    }
}
