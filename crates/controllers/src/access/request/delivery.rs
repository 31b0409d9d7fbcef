//! Writes and deletes the Secret that delivers an AccessRequest's credentials.

use std::collections::BTreeMap;

use allotment_api::names::{ACCESS_BY, READABLE_SECRET, access_secret};
use allotment_api::reasons::EventReason;
use allotment_api::requests::{AccessRequest, OidcIssuer};
use allotment_api::restored::id_of;
use allotment_core::access::people::secret_reader_rbac;
use allotment_core::access::{TargetCluster, fallback_secret_name, secret_rbac};
use allotment_framework::{ObjectKey, ReconcileError, Writer, emit, is_conflict, is_not_found, new_event};
use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use kube::{Api, Resource as _, ResourceExt};

use super::{AccessController, CLUSTER_TIMEOUT};
use crate::access::gitops;
use crate::access::secret::{self, Credential};
use crate::contract::records;
use crate::error::ControllerError;
use crate::providers::external::objects;
use crate::remote::rbac::{self, MANAGER};
use crate::requests::cache::{AccessSecret, is_opaque};

/// The result of issuing a token.
pub(super) enum TokenDelivery {
    /// The Secret has the token, and the endpoint with this digest.
    Written(String),
    /// The server with this URL rejects the token.
    Rejected(String),
    ClusterGone,
}

impl AccessController {
    /// Issues a token and writes it to the Secret.
    pub(super) async fn write_token(
        &self,
        request: &AccessRequest,
        target: &TargetCluster,
        account: &ObjectKey,
        lifetime_secs: i64,
        name: &str,
        labels: BTreeMap<String, String>,
    ) -> Result<TokenDelivery, ReconcileError> {
        let issued = async {
            let Some(admin) = self.admin(target).await? else { return Ok(None) };
            let lifetime_secs = lifetime_secs.max(admin.shortest_token_secs);
            let token =
                rbac::issue_token(&self.issuing_client(request, target, &admin), account, lifetime_secs).await?;
            Ok::<_, ReconcileError>(Some((admin, token)))
        };
        let issued = tokio::time::timeout(CLUSTER_TIMEOUT, issued).await;
        let issued = issued.map_err(|_| ControllerError::Slow { cluster: target.key.clone() })??;
        let Some((admin, token)) = issued else { return Ok(TokenDelivery::ClusterGone) };
        if self.providers.may_be_proxied(&self.cache, &target.key) && admin.endpoint.rejects_token(&token.token).await {
            return Ok(TokenDelivery::Rejected(admin.endpoint.server));
        }
        let credential = Credential::Token(&token.token, token.expires);
        let digest = self.digest(request, &admin.endpoint);
        let mut desired = secret::render(request, name, target, &admin.endpoint, &credential, &digest);
        gitops::add_labels(&mut desired, labels);
        self.write_secret(request, desired).await?;
        Ok(TokenDelivery::Written(digest))
    }

    /// Returns whether the cluster no longer accepts the delivered token, as after a second rotation of its signing
    /// key, or will drop the token's key. A failed check counts as accepted, because it must not delay a revocation.
    pub(super) async fn has_stale_token(&self, request: &AccessRequest, target: &TargetCluster) -> bool {
        let is_stale = async {
            let access = request.status.as_ref()?.access.as_ref()?;
            // The signing key of a `local` cluster never changes.
            let is_local = self.providers.keeps_prefixes(&self.cache, self.cluster(target)?.as_ref());
            if is_local || request.metadata.deletion_timestamp.is_some() || access.cluster_uid != target.uid {
                return None;
            }
            let secrets = Api::<Secret>::namespaced(self.client.clone(), &request.namespace()?);
            let secret = secrets.get(&access.secret_ref.name).await.ok()?;
            let token = records::entry(&secret, access_secret::TOKEN)?.to_owned();
            let admin = self.admin(target).await.ok()??;
            if self.has_replaced_key(request, &admin, &token).await {
                return Some(true);
            }
            let spec = TokenReviewSpec { token, ..TokenReviewSpec::default() };
            let review = TokenReview { spec, ..TokenReview::default() };
            let response = Api::<TokenReview>::all(admin.client).create(&PostParams::default(), &review).await.ok()?;
            Some(response.status?.authenticated != Some(true))
        };
        tokio::time::timeout(CLUSTER_TIMEOUT, is_stale).await == Ok(Some(true))
    }

    /// Writes the OIDC issuer to the Secret. Returns the digest of the endpoint in the Secret.
    pub(super) async fn write_issuer(
        &self,
        request: &AccessRequest,
        target: &TargetCluster,
        issuer: &OidcIssuer,
        name: &str,
    ) -> Result<Option<String>, ReconcileError> {
        let admin = tokio::time::timeout(CLUSTER_TIMEOUT, self.admin(target)).await;
        let admin = admin.map_err(|_| ControllerError::Slow { cluster: target.key.clone() })??;
        let Some(admin) = admin else { return Ok(None) };
        let credential = Credential::Issuer(issuer);
        let digest = self.digest(request, &admin.endpoint);
        let desired = secret::render(request, name, target, &admin.endpoint, &credential, &digest);
        self.write_secret(request, desired).await?;
        Ok(Some(digest))
    }

    /// Creates or replaces the Secret. Uses the fallback name if an unrelated Secret has the preferred one.
    pub(super) async fn write_secret(
        &self,
        request: &AccessRequest,
        mut desired: Secret,
    ) -> Result<(), ReconcileError> {
        let written = match self.upsert_secret(request, &desired).await? {
            Some(written) => written,
            None => {
                let taken = desired.name_any();
                let fallback = fallback_secret_name(id_of(&request.metadata));
                if taken != fallback {
                    // The Event comes first, because nothing repeats this step once the Secret exists.
                    self.warn_of_taken_name(request, &taken, &fallback).await?;
                }
                desired.metadata.name = Some(fallback);
                let secret = ObjectKey::of(&desired.metadata);
                self.upsert_secret(request, &desired).await?.ok_or(ControllerError::Taken { secret })?
            }
        };
        self.cache.apply_response(AccessSecret::read(&written));
        Ok(())
    }

    async fn warn_of_taken_name(&self, request: &AccessRequest, taken: &str, fallback: &str) -> kube::Result<()> {
        let message = format!(
            "Secret {taken:?} does not belong to this AccessRequest, so the platform uses Secret {fallback:?}; refer \
             to that name, or create the AccessRequest under another name"
        );
        let event =
            new_event(self.env.now(), request.object_ref(&()), "Warning", EventReason::SecretNameTaken, &message);
        emit(&self.client, &event).await
    }

    /// Creates or updates the Secret. Returns `None` if an unrelated Secret has its name.
    async fn upsert_secret(&self, request: &AccessRequest, desired: &Secret) -> Result<Option<Secret>, ReconcileError> {
        let secrets = Api::<Secret>::namespaced(self.client.clone(), &request.namespace().unwrap_or_default());
        match Writer::new(MANAGER).create(&secrets, desired).await {
            Err(error) if is_conflict(&error) => {
                let existing = secrets.get(&desired.name_any()).await?;
                let own = existing.owner_references().iter().any(|owner| Some(&owner.uid) == request.uid().as_ref());
                // A Secret's type is immutable, and other controllers write to Secrets of some types.
                if !own || !is_opaque(&existing) {
                    return Ok(None);
                }

                // An apply does not remove the labels that the Secret was created with.
                let pruned = gitops::without_stale_labels(&existing, desired);
                let existing = Writer::new(MANAGER).update(&secrets, &existing, &pruned).await?.unwrap_or(existing);

                let mut desired = desired.clone();
                desired.metadata.resource_version = existing.resource_version();
                desired.metadata.uid = existing.uid();
                let applying = PatchParams::apply(MANAGER).force();
                Ok(Some(secrets.patch(&existing.name_any(), &applying, &Patch::Apply(&desired)).await?))
            }
            created => Ok(Some(created?)),
        }
    }

    pub(super) async fn delete_secret(&self, key: &ObjectKey, uid: &str) -> Result<(), ReconcileError> {
        let secrets = Api::<Secret>::namespaced(self.client.clone(), &key.namespace);
        let preconditions = Preconditions { uid: Some(uid.to_owned()), resource_version: None };
        match secrets.delete(&key.name, &DeleteParams::default().preconditions(preconditions)).await {
            Err(error) if !is_not_found(&error) => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Revokes the provider's permission to write the Secret, and the requester's to read it.
    pub(super) async fn revoke_secret_roles(&self, request: &AccessRequest) -> Result<(), ReconcileError> {
        // The names of the objects do not depend on the Secret's name.
        let mut objects = Vec::new();
        if let Some(provider) = request.labels().get(ACCESS_BY) {
            objects.extend(secret_rbac(request, provider, ""));
        }
        if request.annotations().contains_key(READABLE_SECRET) {
            objects.extend(secret_reader_rbac(request, ""));
        }
        // Delete each binding first, which disables its role.
        for object in objects.iter().rev() {
            objects::delete(&self.client, object).await?;
        }
        Ok(())
    }
}
