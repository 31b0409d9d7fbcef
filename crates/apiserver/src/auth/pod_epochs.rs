//! The epochs of the tokens that a host mounts in Pods (docs/adr/access.md#tokens-of-pods).
//!
//! Any user with access to a Pod can copy its token. All such tokens of a cluster therefore have one origin, the *Pod
//! account*, and every revocation gives that account a new epoch. The former epoch is *retired*: it stays valid until
//! running Pods have their new tokens.
//!
//! The account is also the origin of replaced tokens in token Secrets, so a cluster without Pods can have it too.

use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Value};
use allotment_machinery::object::{Encoded, metadata_mut};
use allotment_store::{Expect, Key, Resource, StoreError, Write};

use super::stored_object::StoredObject;
use crate::server::Context;
use crate::status::ApiError;

/// The annotation of a managed account that holds its epoch.
pub(crate) const EPOCH: &str = "allotment.dev/access-epoch";
/// The annotation with the retired epochs, newest first, as `EPOCH=DEADLINE` in Unix seconds.
const RETIRED: &str = "allotment.dev/retired-access-epochs";
/// A kubelet updates a volume within about 90 seconds, and client-go reads the file every minute.
const GRACE_SECS: i64 = 180;
/// Beyond this many revocations within the grace period, the oldest epochs end early.
const MAX_RETIRED: usize = 100;

/// Returns the Unix time at which a retired epoch ends.
pub(super) fn deadline(account: &StoredObject, epoch: &str) -> Option<i64> {
    let (_, deadline) = retired(account.annotation(RETIRED)?).find(|(retired, _)| *retired == epoch)?;
    Some(deadline)
}

/// Gives the Pod account a new epoch, if it exists.
pub(super) async fn retire(cx: &Context, namespace: &str, name: &str) -> Result<(), ApiError> {
    let store = cx.server.store();
    let resource = Resource::new("serviceaccounts", "");
    let key = Key { tenant: cx.tenant.tenant.clone(), resource, namespace: namespace.into(), name: name.into() };
    let failed = |error: StoreError| ApiError::internal(format!("failed to end the tokens of Pods: {error}"));
    let Some(entry) = store.get(&key).await.map_err(failed)? else { return Ok(()) };
    let account = json::parse(&entry.body()).ok();
    let grace_secs = if cx.server.pod_host(&cx.tenant.tenant).is_some() { GRACE_SECS } else { 0 };
    let now = cx.server.clock().now().as_second();
    let body = account.and_then(|account| with_epoch(&account, cx.server.entropy().uid(), now, grace_secs));
    let body = body.ok_or_else(|| ApiError::internal("failed to decode a stored object"))?;
    let mut result =
        store.commit(Write::Put { key: key.clone(), expect: Expect::Revision(entry.revision), body }).await;
    // A full store still accepts deletions, and must not block the revocation. This ends the tokens at once.
    if let Err(StoreError::Full { .. } | StoreError::ReadOnly { .. }) = result {
        result = store.commit(Write::Delete { key, expect: entry.revision, last: None }).await;
    }
    match result {
        // A concurrent revocation or deletion has ended the same epoch.
        Ok(_) | Err(StoreError::Conflict { .. }) => Ok(()),
        Err(error) => Err(failed(error)),
    }
}

fn with_epoch(account: &Value, epoch: String, now: i64, grace_secs: i64) -> Option<Encoded> {
    let current = (annotation(account, EPOCH), now + grace_secs);
    let all = std::iter::once(current).chain(retired(annotation(account, RETIRED)));
    let valid = all.filter(|(_, deadline)| *deadline > now).take(MAX_RETIRED);
    let list: Vec<String> = valid.map(|(epoch, deadline)| format!("{epoch}={deadline}")).collect();
    let mut account = account.as_object()?.clone();
    let annotations = metadata_mut(&mut account)?.object_mut("annotations")?;
    annotations.insert(EPOCH, epoch);
    annotations.insert(RETIRED, list.join(","));
    Encoded::of(&account)
}

fn retired(annotation: &str) -> impl Iterator<Item = (&str, i64)> {
    let entries = annotation.split(',').filter_map(|entry| entry.split_once('='));
    entries.filter_map(|(epoch, deadline)| Some((epoch, deadline.parse().ok()?)))
}

fn annotation<'a>(account: &'a Value, name: &str) -> &'a str {
    account.entry("metadata.annotations", name).unwrap_or_default()
}
