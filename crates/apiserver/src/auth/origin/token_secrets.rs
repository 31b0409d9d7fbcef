//! Finds the origin for the next token of a token Secret (docs/adr/access.md#replaced-tokens).

use std::time::Duration;

use allotment_machinery::json::Map;
use allotment_pki::BoundObject;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::{ACCOUNTS, Origin, current_origin, field, is_live, lookup_failed, of_object, retired_until};
use crate::auth::authenticate::{claimed_origin, get_object};
use crate::server::Context;
use crate::status::ApiError;

/// The state of the access from which a token Secret descends.
#[derive(Debug)]
pub(crate) enum SecretOrigin {
    /// The Secret has no origin that its token could name.
    Missing,
    /// The access lasts. If it is a retired epoch of the Pod account, it `ends_in` this time.
    Live { origin: BoundObject, ends_in: Option<Duration> },
    /// The access has ended, so the Secret needs a new token from the Pod account, which has this namespace and name.
    Ended { namespace: &'static str, name: String },
}

/// Returns the state of the origin of a token Secret for `account`.
pub(crate) async fn of_token_secret(
    cx: &Context,
    secret: &Map,
    (namespace, account): (&str, &str),
) -> Result<SecretOrigin, ApiError> {
    let Some(managed) = cx.server.managed_accounts(&cx.tenant) else { return Ok(SecretOrigin::Missing) };
    // A claim would make a managed account's token valid.
    if managed.matches(namespace, account) {
        return Ok(SecretOrigin::Missing);
    }
    let claim = claim(secret);
    let claimed_name = claim.as_ref().map(|claim| claim.name.as_str());
    let Some(name) = claimed_name.or(of_object(secret)) else { return Ok(SecretOrigin::Missing) };

    let source = managed.live_account(&cx.server, &cx.tenant, name).await.map_err(lookup_failed)?;
    let source = source.filter(|source| claim.as_ref().is_none_or(|claim| claim.uid == source.uid));
    let Some(source) = source else {
        return Ok(SecretOrigin::Ended { namespace: managed.namespace, name: managed.pod_account() });
    };

    let now = cx.server.clock().now().as_second();
    let deadline = retired_until(Origin::parse(name), &source);
    let ends_in = deadline.map(|deadline| Duration::from_secs(deadline.abs_diff(now)));
    Ok(SecretOrigin::Live { origin: BoundObject { name: name.to_owned(), uid: source.uid }, ends_in })
}

/// Returns the origin that the Pod account `namespace`/`name` gives now, or `None` if it does not exist.
pub(crate) async fn of_pod_account(cx: &Context, namespace: &str, name: &str) -> Result<Option<BoundObject>, ApiError> {
    let account = get_object(&cx.server, &cx.tenant, ACCOUNTS.1, namespace, name).await.map_err(lookup_failed)?;
    let account = account.filter(is_live);
    Ok(account.map(|account| BoundObject { name: current_origin(name, &account), uid: account.uid }))
}

/// Returns whether a change of the ServiceAccount `namespace`/`name` can leave token Secrets with an ended origin.
pub(crate) async fn affects_token_secrets(cx: &Context, namespace: &str, name: &str) -> Result<bool, ApiError> {
    let Some(managed) = cx.server.managed_accounts(&cx.tenant) else { return Ok(false) };
    if !managed.matches(namespace, name) {
        return Ok(false);
    }
    if !managed.is_pod_account(name) {
        return Ok(true);
    }
    // Its new epoch precedes a revocation. The user could still read the tokens that were issued in between.
    Ok(of_pod_account(cx, namespace, name).await?.is_none())
}

/// Returns the origin that the token in a Secret names.
pub(super) fn claim(secret: &Map) -> Option<BoundObject> {
    let token = STANDARD.decode(field(secret, &["data", "token"])?.as_str()?).ok()?;
    claimed_origin(str::from_utf8(&token).ok()?)
}
