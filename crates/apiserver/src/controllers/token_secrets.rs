//! The token controller. It populates `kubernetes.io/service-account-token` Secrets with a token, the CA bundle and the
//! namespace, and deletes them with their ServiceAccount. It replaces a token whose origin has ended.

use std::time::Duration;

use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::metadata_mut;
use allotment_pki::BoundObject;
use allotment_store::Resource;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::SharedIndex;
use super::client::{Client, Object, ReconcileError};
use super::graph::ObjectKey;
use super::queue::Work;
use crate::auth::mint_secret_token;
use crate::auth::origin::{self, EPOCH, SecretOrigin};

/// The type of these Secrets.
pub(super) const TYPE: &str = "kubernetes.io/service-account-token";
/// The annotation that names the account.
pub(super) const ACCOUNT: &str = "kubernetes.io/service-account.name";
const ACCOUNT_UID: &str = "kubernetes.io/service-account.uid";

/// Reconciles all token Secrets, if the change of `account` can have ended their origins.
pub(super) async fn follow_account(
    client: &Client,
    index: &SharedIndex,
    account: &ObjectKey,
) -> Result<(), ReconcileError> {
    if !origin::affects_token_secrets(client.context(), &account.namespace, &account.name).await? {
        return Ok(());
    }

    let all = index.lock().token_secrets(&client.tenant().tenant);
    let mut delays: Vec<Duration> = Vec::new();
    for work in all {
        let Work::TokenSecret(secret) = work else { continue };
        match ensure(client, &secret).await {
            Err(ReconcileError::RequeueAfter(delay)) => delays.push(delay),
            result => result?,
        }
    }
    requeue(delays.into_iter().min())
}

/// Populates a token Secret, or deletes it if its ServiceAccount does not exist.
pub(super) async fn ensure(client: &Client, secret: &ObjectKey) -> Result<(), ReconcileError> {
    let Some(found) = client.get(secret).await? else { return Ok(()) };
    if found.is_deleting() || found.content.get("type").and_then(Value::as_str) != Some(TYPE) {
        return Ok(());
    }
    let name = annotation(&found, ACCOUNT);
    if name.is_empty() {
        return Ok(());
    }
    let account = ObjectKey {
        resource: Resource::new("serviceaccounts", ""),
        namespace: secret.namespace.clone(),
        name: name.as_str().into(),
    };
    let expected_uid = annotation(&found, ACCOUNT_UID);
    match client.get(&account).await? {
        Some(account) if expected_uid.is_empty() || expected_uid == account.uid() => {
            populate(client, secret, &found, &account).await
        }
        // The ServiceAccount was deleted or recreated.
        _ => client.delete(&found.entry, None).await,
    }
}

async fn populate(client: &Client, secret: &ObjectKey, found: &Object, account: &Object) -> Result<(), ReconcileError> {
    let mut content = found.content.clone();
    let existing = content.get("data").and_then(Value::as_object).cloned().unwrap_or_default();
    let missing = |key: &str| existing.get(key).and_then(Value::as_str).is_none_or(str::is_empty);
    let mut data = existing.clone();
    data.insert("ca.crt", STANDARD.encode(&*client.tenant().current_root_ca()));
    if missing("namespace") {
        data.insert("namespace", STANDARD.encode(&*secret.namespace));
    }

    let cx = client.context();
    let namespace = &*secret.namespace;
    let mut needs_token = missing("token");
    let mut delay = None;
    let origin = match origin::of_token_secret(cx, &found.content, (namespace, &account.entry.name)).await? {
        SecretOrigin::Missing => None,
        SecretOrigin::Live { origin, ends_in } => {
            delay = ends_in;
            Some(origin)
        }
        SecretOrigin::Ended { namespace, name } => {
            let origin = ensure_pod_account(client, namespace, &name).await?;
            needs_token |= origin.is_some();
            origin
        }
    };

    let is_origin_in_token = needs_token && origin.is_some();
    if needs_token {
        let account = BoundObject { name: account.entry.name.to_string(), uid: account.uid().to_owned() };
        let bound = BoundObject { name: secret.name.to_string(), uid: found.uid().to_owned() };
        let token = mint_secret_token(cx, namespace, account, bound, origin)?;
        // The tenant has no signing key. Leave the Secret alone, since it is useless without a token.
        let Some(token) = token else { return Ok(()) };
        data.insert("token", STANDARD.encode(token.as_bytes()));
    }
    content.insert("data", data);
    if let Some(metadata) = metadata_mut(&mut content)
        && let Some(annotations) = metadata.object_mut("annotations")
    {
        annotations.insert(ACCOUNT_UID, account.uid());
        // Tools such as OpenTofu would keep trying to remove an annotation that they have not set.
        if is_origin_in_token {
            annotations.remove(origin::ORIGIN);
        }
    }
    if content != found.content {
        client.update(found, content).await?;
    }
    requeue(delay)
}

/// Returns the origin of replaced tokens, or `None` while its namespace is missing.
async fn ensure_pod_account(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<Option<BoundObject>, ReconcileError> {
    let cx = client.context();
    if let Some(origin) = origin::of_pod_account(cx, namespace, name).await? {
        return Ok(Some(origin));
    }
    let home = ObjectKey { resource: Resource::new("namespaces", ""), namespace: "".into(), name: namespace.into() };
    if client.get(&home).await?.is_none_or(|home| home.is_deleting()) {
        return Ok(None);
    }

    // A random epoch keeps a webhook of a former account with this name from being called again.
    let metadata = json!({"annotations": {EPOCH: (cx.server.entropy().uid())}});
    let mut content = Map::new();
    content.insert("metadata", metadata);
    let key =
        ObjectKey { resource: Resource::new("serviceaccounts", ""), namespace: namespace.into(), name: name.into() };
    client.create(&key, content).await?;
    Ok(origin::of_pod_account(cx, namespace, name).await?)
}

fn requeue(delay: Option<Duration>) -> Result<(), ReconcileError> {
    delay.map_or(Ok(()), |delay| Err(ReconcileError::RequeueAfter(delay)))
}

fn annotation(object: &Object, name: &str) -> String {
    object.metadata().map(|metadata| annotation_of(metadata, name)).unwrap_or_default()
}

/// Returns an annotation's value, or an empty string if it is unset.
pub(super) fn annotation_of(metadata: &Map, name: &str) -> String {
    let annotations = metadata.get("annotations").and_then(Value::as_object);
    annotations.and_then(|all| all.get(name)).and_then(Value::as_str).unwrap_or_default().to_owned()
}
