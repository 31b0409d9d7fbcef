//! Installs the namespaces, webhook configurations, CRDs, roles and default objects on the external API server.

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::requests::AccessRequest;
use kube::api::PostParams;
use kube::{Api, Client};

use super::retry::retry;
use super::{ExternalLandscape, FIELD_MANAGER};
use crate::error::{LandscapeError, call_failed};
use crate::install::disabled;
use crate::install::manifests::Installer;
use crate::migrations;
use crate::webhook::{CaStore, Configurations, CrdWebhook, WebhookCa};

impl ExternalLandscape {
    pub(super) fn installer(&self, client: &Client) -> Installer<'_> {
        Installer::new(client.clone(), FIELD_MANAGER, &self.areas).preserving_foreign(self.throttle.clone())
    }

    /// Creates the platform's namespaces, which the Lease requires. Retries transient errors indefinitely.
    ///
    /// # Errors
    /// Fails if the API server rejects a request.
    pub async fn namespaces(&self) -> Result<(), LandscapeError> {
        let installer = self.installer(&self.client);
        retry(|| installer.namespaces()).await
    }

    /// Returns the webhook CA, if a leader has created it.
    ///
    /// # Errors
    /// Fails if its Secret cannot be read.
    pub async fn webhook_ca(&self) -> Result<Option<WebhookCa>, LandscapeError> {
        self.ca_store(self.client.clone()).read().await
    }

    /// Installs the webhook CA and configurations. The leader calls it with its [`Self::leader_client`].
    ///
    /// # Errors
    /// Fails if the API server rejects a request.
    pub async fn install_webhooks(&self, client: &Client) -> Result<(), LandscapeError> {
        retry(|| self.ensure_webhooks(client, true)).await
    }

    /// Installs the CRDs, waits until the webhooks are in effect, then installs roles and default objects. The leader
    /// calls it with its [`Self::leader_client`].
    ///
    /// # Errors
    /// Fails if the API server rejects a request.
    pub async fn install(&self, client: &Client) -> Result<(), LandscapeError> {
        let installer = self.installer(client);
        retry(|| installer.crds()).await?;
        retry(|| self.probe_webhooks(client)).await?;
        retry(|| installer.roles()).await?;
        retry(|| installer.defaults()).await
    }

    /// Converts the objects of an earlier release. The leader calls it once it has opened the store, which that release
    /// then refuses.
    ///
    /// # Errors
    /// Fails if the API server rejects a request.
    pub async fn migrate(&self, client: &Client) -> Result<(), LandscapeError> {
        retry(|| migrations::run(client, FIELD_MANAGER)).await
    }

    pub(super) async fn ensure_webhooks(&self, client: &Client, is_takeover: bool) -> Result<(), LandscapeError> {
        // Read this before any write. In an initialized landscape, a missing configuration was deleted.
        let is_initialized = self.installer(client).is_initialized().await?;
        // Replicas start to serve when the CA exists, and need the key by then.
        let paths = &self.authenticator.ensure_paths(client, &*self.keys, FIELD_MANAGER).await?;
        let bundle = self.ca_store(client.clone()).ensure().await?;
        let disabled = &disabled::leftover_rules(client, &self.areas).await?;
        let configurations = Configurations {
            client,
            env: &self.env,
            manager: FIELD_MANAGER,
            term: &self.identity,
            address: &self.address,
            paths,
            user: &self.user,
            bundle: &bundle,
            areas: &self.areas,
            disabled,
            crd_webhook: CrdWebhook::observe(client).await?,
            is_initialized,
            is_takeover,
        };
        configurations.apply().await
    }

    fn ca_store(&self, client: Client) -> CaStore {
        CaStore::new(client, self.keys.clone(), self.env.clone(), FIELD_MANAGER)
    }

    /// Checks that the API server calls both webhooks, with a dry run that must be mutated and then fail validation.
    async fn probe_webhooks(&self, client: &Client) -> Result<(), LandscapeError> {
        let probe = probe_request()?;
        let params = PostParams { dry_run: true, field_manager: Some(FIELD_MANAGER.to_owned()) };
        let not_ready =
            |reason: String| LandscapeError::Wait { what: "the admission webhooks".to_owned(), source: reason.into() };
        match Api::<AccessRequest>::namespaced(client.clone(), SYSTEM_NAMESPACE).create(&params, &probe).await {
            Err(kube::Error::Api(status)) if status.code == 422 => Ok(()),
            // The mutating webhook is not in effect yet. Any other 403 is a missing permission, which is permanent.
            Err(kube::Error::Api(status)) if status.code == 403 && is_webhook_denial(&status.message) => {
                Err(not_ready(status.message.clone()))
            }
            Err(error) => Err(call_failed("probe the admission webhooks".to_owned(), error)),
            Ok(_) => Err(not_ready("the API server does not call the webhooks yet".to_owned())),
        }
    }
}

/// Returns an AccessRequest that is invalid, because it names no cluster.
fn probe_request() -> Result<AccessRequest, LandscapeError> {
    let rule = serde_json::json!({"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]});
    let probe = serde_json::json!({
        "apiVersion": "cluster.openmcp.cloud/v1alpha1",
        "kind": "AccessRequest",
        "metadata": {"name": "probe"},
        "spec": {"permissions": [{"rules": [rule]}]},
    });
    serde_json::from_value(probe)
        .map_err(|error| LandscapeError::Manifest { kind: "AccessRequest", source: Box::new(error) })
}

/// Returns whether a webhook has denied a request. Only the message of kube-apiserver tells that from a denial by RBAC
/// (`ToStatusErr` in `k8s.io/apiserver/pkg/admission/plugin/webhook/errors`).
fn is_webhook_denial(message: &str) -> bool {
    message.contains("admission webhook")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn webhook_denial_differs_from_a_missing_permission() {
        let webhook =
            r#"admission webhook "a.example.com" denied the request: spec.requestedBy was not set by admission"#;
        let rbac =
            r#"accessrequests.cluster.openmcp.cloud is forbidden: User "a" cannot create resource "accessrequests""#;
        assert!(is_webhook_denial(webhook));
        assert!(!is_webhook_denial(rbac));
    }
}
