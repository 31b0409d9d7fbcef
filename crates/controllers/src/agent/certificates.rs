//! The controller that issues or refuses each ShootCertificate once, and deletes old ones
//! (docs/adr/projects-and-shoots.md#shoot-certificates).

use std::sync::Arc;
use std::time::Duration;

use allotment_api::catalog::Shoot;
use allotment_api::placement::{ShootCertificate, ShootCertificateStatus};
use allotment_api::reasons::{ConditionType, ShootCertificateReason};
use allotment_api::restored::id_of;
use allotment_core::conditions::DesiredCondition;
use allotment_framework::{ConcurrencyKey, Env, Next, ObjectKey, Operation, Reconcile, ReconcileError, with_timeout};
use allotment_macros::async_impl;
use allotment_pki::PublicKey;
use jiff::Timestamp;
use kube::{Api, Client};

use super::cache::{AgentCache, State};
use crate::admission_check::Trust;
use crate::area::Executor;

/// The age at which an object is deleted. It is less than the shortest lifetime of a certificate.
const MAX_AGE: Duration = Duration::from_secs(300);
/// The delay while a new leader connects to the Seed.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct CertificateController {
    pub(super) cache: Arc<AgentCache>,
    pub(super) executor: Executor<State>,
    pub(super) client: Client,
    pub(super) env: Env,
    pub(super) trust: Trust,
}

#[async_impl]
impl Reconcile for CertificateController {
    fn name(&self) -> &'static str {
        ShootCertificate::RESOURCE
    }

    fn lane(&self, key: &ObjectKey) -> Option<ConcurrencyKey> {
        let state = self.cache.read();
        let shoot = ObjectKey::new(&key.namespace, &state.certificates.get(key)?.spec.shoot_name);
        state.seeds_of(&shoot).next().map(|seed| ConcurrencyKey::new(seed, shoot.to_string()))
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let cached = self.cache.read().certificates.get(key).cloned();
        let Some(request) = cached.filter(|it| it.metadata.deletion_timestamp.is_none()) else {
            return Ok(Next::Change);
        };
        let created = request.metadata.creation_timestamp.as_ref().map_or(Timestamp::UNIX_EPOCH, |time| time.0);
        if self.env.now() >= created + MAX_AGE {
            let uid = request.metadata.uid.as_deref().unwrap_or_default();
            self.executor.write::<ShootCertificate>(key, &Operation::Delete { uid, resource_version: None }).await?;
            return Ok(Next::Change);
        }
        if request.status.as_ref().is_none_or(|status| status.conditions.is_empty()) {
            let name = &request.spec.shoot_name;
            if self.cache.read().awaits_probe(&ObjectKey::new(&key.namespace, name)) {
                return Ok(Next::After(RETRY_INTERVAL));
            }
            let shoot =
                with_timeout(Api::<Shoot>::namespaced(self.client.clone(), &key.namespace).get_opt(name)).await?;
            let desired = with_result(&request, self.issue(&request, shoot, created).await, self.env.now());
            if let Some(operation) = Operation::update_status(request.as_ref(), &desired)? {
                self.executor.write::<ShootCertificate>(key, &operation).await?;
            }
        }
        Ok(Next::After(self.env.until(created + MAX_AGE)))
    }
}

impl CertificateController {
    /// Returns the status with the certificate, or the cause of the refusal.
    async fn issue(
        &self,
        request: &ShootCertificate,
        shoot: Option<Shoot>,
        created: Timestamp,
    ) -> Result<ShootCertificateStatus, String> {
        let spec = &request.spec;
        // Only admission knows the author, and so whether the author may reach local nodes.
        if !self.trust.admits(ShootCertificate::RESOURCE, Some(request)) {
            return Err("the request was written without the platform's admission webhooks; retry later".to_owned());
        }
        let shoot = shoot.filter(|shoot| shoot.metadata.uid.as_ref() == Some(&spec.shoot_uid));
        let shoot = shoot.ok_or("no Shoot has this name and UID")?;
        if !self.trust.admits_shoot(&shoot) {
            return Err("the Shoot was changed without the platform's admission webhooks; see its status".to_owned());
        }
        let key = PublicKey::from_pem(&spec.public_key).map_err(|error| format!("spec.publicKey: {error}"))?;
        let issuer = self.cache.admin_issuer(&ObjectKey::of(&shoot.metadata), id_of(&shoot.metadata)).await;
        let issuer = issuer.map_err(|error| error.to_string())?;
        // Counting from the creation means that a cleared status extends nothing.
        let certificate = issuer.certify(&spec.username, &key, created, spec.expiration_seconds);
        let status = ShootCertificateStatus {
            certificate: Some(certificate.map_err(|error| error.to_string())?.to_pem()),
            server: Some(issuer.stored.server),
            certificate_authority: Some(issuer.stored.certificate_authority),
            tls_server_name: issuer.stored.tls_server_name,
            ..ShootCertificateStatus::default()
        };
        Ok(status)
    }
}

fn with_result(
    request: &ShootCertificate,
    result: Result<ShootCertificateStatus, String>,
    now: Timestamp,
) -> ShootCertificate {
    let (reason, message) = match &result {
        Ok(_) => (ShootCertificateReason::Issued, "the certificate was issued"),
        Err(cause) => (ShootCertificateReason::NotIssued, cause.as_str()),
    };
    let ready = DesiredCondition::new(ConditionType::Ready, result.is_ok(), reason.as_str(), message);
    let mut desired = request.clone();
    desired.status.insert(result.unwrap_or_default()).conditions =
        vec![ready.to_condition(&[], request.metadata.generation, now)];
    desired
}
