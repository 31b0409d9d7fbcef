//! Keeps the ServiceAccount tokens of a Pod in a Secret on the host, and renews them as a kubelet would.
//!
//! It also renews them when a revocation has changed their epoch (docs/adr/access.md#tokens-of-pods).

use allotment_api::names::{ACCESS_EPOCH, ACCESS_NAMESPACE, POD_TOKENS_ACCOUNT};
use allotment_fields::Fields as _;
use allotment_framework::ReconcileError;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::{json, time};
use allotment_workloads::{Kind, Object};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use jiff::{SignedDuration, Timestamp};

use super::{Result, Scope};
use crate::api::code;
use crate::names::{SOURCE_UID, Source, digest};
use crate::translate::identity::{IDENTITY, Identity};
use crate::views::Pod;

/// Annotations on the Secret: the time of the next renewal, and a digest of its data.
const RENEW_AT: &str = "virtual.allotment.dev/renew-at";
const DATA_DIGEST: &str = "virtual.allotment.dev/data-digest";
/// A token is renewed after this percentage of its lifetime, and at least once a day.
const RENEWAL_PERCENT: i64 = 80;
const MAX_RENEWAL_SECS: i64 = 24 * 3600;
const DEFAULT_LIFETIME_SECS: i64 = 3600;

impl Scope<'_> {
    /// Ensures that the Secret has a current token for each request, and for the identity. Returns the time of the next
    /// renewal.
    pub(super) async fn ensure_tokens(
        &self,
        pod: &Object,
        requests: &[(String, Value)],
        identity: Option<&Identity>,
    ) -> Result<Option<Timestamp>> {
        let source = Source::of(Kind::Pod, pod);
        if requests.is_empty() && identity.is_none() {
            // The Secret can be left from an identity that is withdrawn.
            return self.delete_tokens(&source).await.map(|()| None);
        }

        let now = self.now();
        let epoch = self.token_epoch().await?;
        let identity_version = identity.map(Identity::version).unwrap_or_default();
        let version = format!("{}/{epoch}/{identity_version}", pod.uid());
        let known = self.state.memory().tokens.get(&source).cloned();
        if let Some(Some((known, renew_at))) = &known
            && *known == version
            && *renew_at > now
        {
            return Ok(Some(*renew_at));
        }
        let name = source.copy_name();
        let may_exist = known.is_some() || self.host.cached(Kind::Pod, &name).is_some();
        let current = if may_exist { self.host.fetch(Kind::Secret, &name).await? } else { None };
        let is_intact = |secret: &&Object| {
            secret.annotation(SOURCE_UID) == Some(pod.uid())
                && secret.annotation(ACCESS_EPOCH) == Some(&epoch)
                && secret.annotation(IDENTITY).unwrap_or_default() == identity_version
                && secret.annotation(DATA_DIGEST) == Some(&digest(&secret.field("data").to_vec()))
        };
        let stored =
            current.as_ref().filter(is_intact).and_then(|secret| time::parse(secret.annotation(RENEW_AT)?).ok());
        let renew_at = match stored.filter(|renew_at| *renew_at > now) {
            Some(renew_at) => renew_at,
            None => {
                let (data, renew_at) = self.request_tokens(pod, requests, identity).await?;
                let mut secret = self.cluster.copy_of(Kind::Pod, pod);
                secret.set_entry("metadata.annotations", RENEW_AT, time::format(renew_at));
                secret.set_entry("metadata.annotations", DATA_DIGEST, digest(&data.to_vec()));
                secret.set_entry("metadata.annotations", ACCESS_EPOCH, epoch.as_str());
                secret.set_entry("metadata.annotations", IDENTITY, identity_version.as_str());
                secret.set("data", data);
                self.state.memory().tokens.insert(source.clone(), None);
                self.host.apply(Kind::Secret, current, secret).await?;
                renew_at
            }
        };
        self.state.memory().tokens.insert(source, Some((version, renew_at)));
        Ok(Some(renew_at))
    }

    /// Returns the epoch of new tokens. Creates the ServiceAccount that holds it, if that is missing.
    async fn token_epoch(&self) -> Result<String> {
        let source = Source::new(Kind::ServiceAccount, ACCESS_NAMESPACE, POD_TOKENS_ACCOUNT);
        let mut account = self.read(&source).await?;
        if account.is_none() {
            let annotations = json!({ACCESS_EPOCH: (self.syncer.leader.env.entropy.uid())});
            let metadata =
                json!({"name": POD_TOKENS_ACCOUNT, "namespace": ACCESS_NAMESPACE, "annotations": annotations});
            for (kind, metadata) in [(Kind::Namespace, json!({"name": ACCESS_NAMESPACE})), (source.kind, metadata)] {
                if let Err(error) = self.tenant.create(kind, json!({"metadata": metadata})).await
                    && code(&error) != Some(409)
                {
                    return Err(ReconcileError::other(format!("failed to create {source}: {error}")));
                }
            }
            account = self.read(&source).await?;
        }
        let account = account.ok_or_else(|| ReconcileError::other(format!("{source} was deleted")))?;
        // A restore can give the account a new UID, which also ends its tokens.
        // The prefix renews the tokens of release 0.3, which have another issuer.
        Ok(format!("2/{}/{}", account.uid(), account.annotation(ACCESS_EPOCH).unwrap_or_default()))
    }

    async fn request_tokens(
        &self,
        pod: &Object,
        requests: &[(String, Value)],
        identity: Option<&Identity>,
    ) -> Result<(Value, Timestamp)> {
        let account = Pod(pod).service_account();
        let path = format!("{}/token", Kind::ServiceAccount.path(pod.namespace(), account));
        let mut data = Map::new();
        let now = self.now();
        let mut renewal_secs = MAX_RENEWAL_SECS;
        for (key, projection) in requests {
            let lifetime = projection.int("expirationSeconds").unwrap_or(DEFAULT_LIFETIME_SECS);
            let bound = json!({"apiVersion": "v1", "kind": "Pod", "name": (pod.name()), "uid": (pod.uid())});
            let mut request = json!({
                "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
                "spec": {"boundObjectRef": bound, "expirationSeconds": lifetime},
            });
            if !projection.text("audience").is_empty() {
                request.set("spec.audiences", vec![projection.field("audience").clone()]);
            }
            let response = self.tenant.send(Method::POST, &path, Some(request)).await;
            let failed = |error| ReconcileError::other(format!("no token for ServiceAccount {account}: {error}"));
            let response = response.map_err(failed)?;
            data.insert(key, STANDARD.encode(response.text("status.token")));
            let granted =
                response.time("status.expirationTimestamp").map_or(lifetime, |end| now.duration_until(end).as_secs());
            renewal_secs = renewal_secs.min(granted.min(lifetime) * RENEWAL_PERCENT / 100);
        }
        if let Some(identity) = identity {
            let lifetime = Box::pin(self.add_identity(pod, identity, &mut data)).await?;
            renewal_secs = renewal_secs.min(lifetime.as_secs() * RENEWAL_PERCENT / 100);
        }
        // The host omits an empty map, and the digest must match what it stores.
        let data = if data.is_empty() { Value::Null } else { data.into() };
        Ok((data, now + SignedDuration::from_secs(renewal_secs.max(1))))
    }

    pub(super) async fn delete_tokens(&self, pod: &Source) -> Result<()> {
        if self.state.memory().tokens.contains_key(pod) {
            if let Some(secret) = self.host.fetch(Kind::Secret, &pod.copy_name()).await? {
                self.host.delete(Kind::Secret, &secret).await?;
            }
            self.state.memory().tokens.remove(pod);
        }
        Ok(())
    }
}
