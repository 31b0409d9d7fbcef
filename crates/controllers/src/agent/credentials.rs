//! Admin credentials for Shoots. The CA keys stay on the Seed, and the platform reads them for each request.

use std::fmt;
use std::sync::Arc;

use allotment_core::agent::Record;
use allotment_core::controlplanes::SecretKind;
use allotment_framework::{ObjectKey, redacted_error};
use allotment_pki::{
    Certificate, CertificateAuthority, CertificatePair, Kubeconfig, KubeconfigUser, Leaf, LeafUsage, PkiError,
    PublicKey,
};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;

use super::cache::{AgentCache, State};
use super::host::Host;
use crate::area::Controllers;
use crate::contract::records::entry;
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
        let issuer = cache.admin_issuer(shoot, uid).await?;
        let context = &issuer.host.context;
        let key = context.keys.generate().map_err(unavailable)?;
        let certificate =
            issuer.certify(user, key.public_key(), context.env.now(), lifetime_secs).map_err(unavailable)?;
        let pair = CertificatePair::new(vec![certificate], key).map_err(unavailable)?;
        let expires = Timestamp::from_second(pair.certificate().not_after()).map_err(unavailable)?;
        let kubeconfig = Kubeconfig {
            name: format!("{}--{}", shoot.namespace, shoot.name),
            server: issuer.stored.server,
            ca_pem: Some(issuer.stored.certificate_authority),
            tls_server_name: issuer.stored.tls_server_name,
            namespace: None,
            user: KubeconfigUser::ClientCertificate(pair),
        };
        Ok(AdminKubeconfig { kubeconfig, expires })
    }
}

/// The CA and the endpoint of a Shoot's control plane.
pub(super) struct AdminIssuer {
    host: Arc<Host>,
    ca: CertificateAuthority,
    pub(super) stored: UntrustedKubeconfig,
}

impl AdminIssuer {
    /// Signs a client certificate in the group `system:masters` that expires `lifetime_secs` after `start`.
    pub(super) fn certify(
        &self,
        user: &str,
        key: &PublicKey,
        start: Timestamp,
        lifetime_secs: i64,
    ) -> Result<Certificate, PkiError> {
        let leaf = Leaf {
            common_name: user.to_owned(),
            organization: Some("system:masters".to_owned()),
            usage: LeafUsage::Client,
            names: Vec::new(),
            lifetime_secs,
        };
        self.ca.certify(&leaf, key, start.as_second())
    }
}

impl AgentCache {
    pub(super) async fn admin_issuer(&self, shoot: &ObjectKey, uid: &str) -> Result<AdminIssuer, AdminKubeconfigError> {
        let (host, record) = self.locate(shoot, uid)?;
        let stored = UntrustedKubeconfig::read(&self.stored_kubeconfig(shoot, uid).await?).map_err(unavailable)?;
        let ca = read_secret(&host, &record, SecretKind::Ca).await?;
        let [bundle, key] = ["tls.crt", "tls.key"].map(|name| entry(&ca, name).unwrap_or_default());
        Ok(AdminIssuer { host, ca: CertificateAuthority::from_pem(bundle, key).map_err(unavailable)?, stored })
    }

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
