//! Admin credentials for Shoots. The CA keys stay on the Seed, and the platform reads them for each request.

use std::fmt;
use std::sync::Arc;

use allotment_core::agent::Record;
use allotment_core::controlplanes::SecretKind;
use allotment_pki::{CertificateAuthority, Kubeconfig, KubeconfigUser, Leaf, LeafUsage};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;

use super::cache::{AgentCache, State};
use super::host::Host;
use crate::contract::records::entry;
use crate::framework::{Controllers, ObjectKey, redacted_error};
use crate::providers::kubeconfig::UntrustedKubeconfig;

/// A kubeconfig with a client certificate in the group `system:masters`.
#[derive(Debug)]
pub struct AdminKubeconfig {
    /// The kubeconfig.
    pub kubeconfig: Kubeconfig,
    /// The expiry of its certificate.
    pub expires: Timestamp,
}

/// The reason why a Shoot has no admin kubeconfig.
#[derive(Debug, thiserror::Error)]
pub enum AdminKubeconfigError {
    /// The agent runs no control plane for the Shoot, or it has not started yet.
    #[error("the Shoot has no control plane on a managed Seed yet; see its status.lastOperation")]
    NoControlPlane,
    /// The Secrets on the Seed cannot be read or used.
    #[error("cannot use the Secrets of the Shoot's control plane: {0}")]
    Unavailable(String),
}

impl Controllers {
    /// Issues an admin kubeconfig to `user`, for the Shoot with this key and UID. The caller authorizes the user.
    ///
    /// # Errors
    /// Fails if the control plane has not started or its Seed is unreachable.
    pub async fn admin_kubeconfig(
        &self,
        shoot: &ObjectKey,
        uid: &str,
        user: &str,
        lifetime_secs: i64,
    ) -> Result<AdminKubeconfig, AdminKubeconfigError> {
        let cache = self.cache::<State>().ok_or(AdminKubeconfigError::NoControlPlane)?;
        let (host, record) = cache.locate(shoot, uid)?;
        let stored = UntrustedKubeconfig::read(&cache.stored_kubeconfig(shoot, uid).await?).map_err(unavailable)?;
        let ca = read_secret(&host, &record, SecretKind::Ca).await?;
        let [bundle, key] = ["tls.crt", "tls.key"].map(|name| entry(&ca, name).unwrap_or_default());
        let ca = CertificateAuthority::from_pem(bundle, key).map_err(unavailable)?;
        let leaf = Leaf {
            common_name: user.to_owned(),
            organization: Some("system:masters".to_owned()),
            usage: LeafUsage::Client,
            names: Vec::new(),
            lifetime_secs,
        };
        let now = host.context.env.now().as_second();
        let pair = host.context.keys.generate().and_then(|key| ca.issue(&leaf, key, now)).map_err(unavailable)?;
        let expires = Timestamp::from_second(pair.certificate().not_after()).map_err(unavailable)?;
        let kubeconfig = Kubeconfig {
            name: format!("{}--{}", shoot.namespace, shoot.name),
            server: stored.server,
            ca_pem: Some(stored.certificate_authority),
            tls_server_name: stored.tls_server_name,
            namespace: None,
            user: KubeconfigUser::ClientCertificate(pair),
        };
        Ok(AdminKubeconfig { kubeconfig, expires })
    }
}

impl AgentCache {
    /// Returns the control plane's own admin kubeconfig, which must not leave the platform.
    pub(crate) async fn stored_kubeconfig(&self, shoot: &ObjectKey, uid: &str) -> Result<String, AdminKubeconfigError> {
        let (host, record) = self.locate(shoot, uid)?;
        let secret = read_secret(&host, &record, SecretKind::Kubeconfig).await?;
        Ok(entry(&secret, "value").unwrap_or_default().to_owned())
    }

    fn locate(&self, shoot: &ObjectKey, uid: &str) -> Result<(Arc<Host>, Record), AdminKubeconfigError> {
        let state = self.read();
        // A migration discards a control plane that is not recorded as initialized, so it must have no clients.
        let record = state.records.get(shoot).filter(|record| record.shoot_uid == uid && record.initialized);
        let record = record.ok_or(AdminKubeconfigError::NoControlPlane)?;
        Ok((state.host(&record.site).map_err(unavailable)?, record.clone()))
    }
}

async fn read_secret(host: &Host, record: &Record, kind: SecretKind) -> Result<Secret, AdminKubeconfigError> {
    let secrets = Api::<Secret>::namespaced(host.client.clone(), &record.namespace);
    secrets.get(&kind.name(&record.name)).await.map_err(|error| unavailable(redacted_error(&error)))
}

fn unavailable(cause: impl fmt::Display) -> AdminKubeconfigError {
    AdminKubeconfigError::Unavailable(cause.to_string())
}
