//! Reads a control plane's Secrets and applies the certificate plan.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_api::controlplanes::{ComponentKind, NestedControlPlane, RuntimeKind, names};
use allotment_core::controlplanes::{Network, Problem, SecretKind, is_valid_cluster_name};
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt};

use super::{POLL_INTERVAL, Pass};
use crate::controlplanes::RuntimeError;
use crate::controlplanes::certificates::{CertificateInput, CertificatePlan, plan_certificates};
use crate::framework::{ObjectKey, with_timeout};

/// Maximum batches of writes in one pass. A first start or a rotation step needs fewer than ten.
const MAX_CERTIFICATE_STEPS: usize = 16;

/// The revision of the Secrets that each component should load, or the reason why they are unusable.
pub(super) type Revisions = BTreeMap<ComponentKind, Result<String, Problem>>;
/// The revision that each component has loaded, if it is known. Stopped components have no entry.
pub(super) type LoadedRevisions = BTreeMap<ComponentKind, Option<String>>;

impl Pass<'_> {
    /// Reads the Secrets. A cache miss is confirmed with the server, because a supplied Secret needs no label, and
    /// because a CA must never be taken for missing.
    pub(super) async fn read_secrets(&mut self) -> Result<(), kube::Error> {
        let (controller, plane) = (self.controller, &self.plane);
        if !is_valid_cluster_name(&plane.cluster_name) {
            return Ok(());
        }
        let api = &Api::<Secret>::namespaced(controller.client.clone(), &plane.namespace);
        let reads = SecretKind::ALL.map(|kind| async move {
            let key = ObjectKey::new(&plane.namespace, plane.secret_name(kind));
            let mut secret = controller.cache.read().secrets.get(&key).cloned();
            let is_etcd_leaf = matches!(kind, SecretKind::EtcdClient | SecretKind::EtcdServer | SecretKind::EtcdPeer);
            if secret.is_none() && !(is_etcd_leaf && plane.runtime == RuntimeKind::Logical) {
                secret = with_timeout(api.get_opt(&key.name)).await?.map(Arc::new);
            }
            Ok::<_, kube::Error>(secret.map(|secret| (kind, secret)))
        });
        self.secrets = try_join_all(reads).await?.into_iter().flatten().collect();
        if self.secrets.values().any(|secret| !secret.labels().contains_key(names::CLUSTER_NAME_LABEL)) {
            self.requeue_after(POLL_INTERVAL);
        }
        Ok(())
    }

    pub(super) async fn ensure_certificates(
        &mut self,
        network: &Network,
        loaded: &LoadedRevisions,
    ) -> Result<CertificatePlan, RuntimeError> {
        let controller = self.controller;
        let managed: BTreeSet<_> = self
            .report
            .components
            .iter()
            .filter(|report| report.is_managed())
            .map(|report| report.component.kind)
            .collect();
        for _ in 0..MAX_CERTIFICATE_STEPS {
            let input = CertificateInput {
                plane: &self.plane,
                ncp: &self.ncp,
                managed: &managed,
                secrets: &self.secrets,
                network,
                loaded,
                leaf_lifetime: controller.options.leaf_lifetime,
            };
            let mut plan =
                plan_certificates(&input, controller.keys.as_ref(), &controller.env).map_err(RuntimeError::other)?;
            if !plan.writes.is_empty() {
                self.write_secrets(plan.writes).await?;
                continue;
            }
            if !plan.annotations.is_empty() {
                controller.writes.edit(&mut self.ncp, |ncp| annotate(ncp, plan.annotations)).await?;
                continue;
            }
            if let Some(deadline) = plan.requeue_at {
                self.requeue_after(controller.env.until(deadline));
            }
            if plan.problem.is_some() || plan.ca_missing.is_some() || plan.revisions.values().any(Result::is_err) {
                self.requeue_after(POLL_INTERVAL);
            }
            self.report.problem = self.report.problem.take().or(plan.problem.take());
            self.report.ca_missing = plan.ca_missing.take();
            return Ok(plan);
        }
        Err(RuntimeError::other("the Secrets are not converging; check whether a webhook modifies them"))
    }

    async fn write_secrets(&mut self, desired: Vec<Secret>) -> Result<(), kube::Error> {
        let (writes, mut pending) = (&self.controller.writes, Vec::new());
        for kind in SecretKind::ALL {
            let (name, existing) = (Some(self.plane.secret_name(kind)), self.secrets.get(&kind));
            let Some(secret) = desired.iter().find(|secret| secret.metadata.name == name) else { continue };
            pending.push(async move {
                let written = match existing {
                    Some(existing) => writes.replace(existing.as_ref(), secret).await,
                    None => writes.create(secret).await,
                };
                written.map(|secret| (kind, Arc::new(secret)))
            });
        }
        let written = try_join_all(pending).await?;
        self.secrets.extend(written);
        Ok(())
    }
}

fn annotate(ncp: &mut NestedControlPlane, changes: BTreeMap<String, Option<String>>) {
    for (key, value) in changes {
        match value {
            Some(value) => ncp.annotations_mut().insert(key, value),
            None => ncp.annotations_mut().remove(&key),
        };
    }
}
