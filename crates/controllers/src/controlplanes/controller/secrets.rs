//! Reads a control plane's Secrets and applies the certificate plan.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_api::controlplanes::{ComponentKind, NestedControlPlane, RuntimeKind, names};
use allotment_core::controlplanes::orphaning::reclaim;
use allotment_core::controlplanes::{Network, Problem, SecretKind, Secrets, is_valid_cluster_name};
use allotment_framework::{ObjectKey, with_timeout};
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt};

use super::{POLL_INTERVAL, Pass};
use crate::controlplanes::RuntimeError;
use crate::controlplanes::certificates::{CertificateInput, CertificatePlan, plan_certificates};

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
        let controller = self.controller;
        let plane = &self.plane;
        if !is_valid_cluster_name(&plane.cluster_name) {
            return Ok(());
        }
        let api = &Api::<Secret>::namespaced(controller.client.clone(), &plane.namespace);
        let reads = SecretKind::all().map(|kind| async move {
            let key = ObjectKey::new(&plane.namespace, plane.secret_name(kind));
            let mut secret = controller.cache.read().secrets.get(&key).cloned();
            let is_expected = match kind {
                SecretKind::EtcdClient | SecretKind::EtcdServer | SecretKind::EtcdPeer => {
                    plane.runtime != RuntimeKind::Logical
                }
                SecretKind::Scheduler | SecretKind::Tunnel => false,
                _ => true,
            };
            if secret.is_none() && is_expected {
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

    /// Labels the Secrets that the control plane owns, and takes them back after an orphan deletion.
    pub(super) async fn claim_secrets(&mut self) -> Result<(), kube::Error> {
        for secret in self.secrets.values_mut() {
            let mut metadata = secret.metadata.clone();
            if self.plane.owns(&metadata) {
                let labels = metadata.labels.get_or_insert_default();
                labels.insert(names::CONTROL_PLANE_UID_LABEL.to_owned(), self.plane.uid.clone());
            } else if self.ncp.metadata.deletion_timestamp.is_some() {
                reclaim(&mut metadata, &self.plane);
            }
            if metadata != secret.metadata {
                self.controller.writes.edit(Arc::make_mut(secret), |secret| secret.metadata = metadata).await?;
            }
        }
        Ok(())
    }

    /// Completes [`Self::read_secrets`] once it is known which Secrets the nodes need, and deletes the others.
    pub(super) async fn sync_node_secrets(&mut self) -> Result<(), kube::Error> {
        let has_scheduler = self.report.get(ComponentKind::Scheduler).is_some();
        let has_tunnel = self.nodes.network.as_ref().is_some_and(|network| network.tunnel.is_some());
        for (id, is_needed) in [(SecretKind::Scheduler, has_scheduler), (SecretKind::Tunnel, has_tunnel)] {
            if is_needed && !self.secrets.contains_key(&id) {
                let api = Api::<Secret>::namespaced(self.controller.client.clone(), &self.plane.namespace);
                if let Some(secret) = with_timeout(api.get_opt(&self.plane.secret_name(id))).await? {
                    self.secrets.insert(id, Arc::new(secret));
                    self.requeue_after(POLL_INTERVAL);
                }
            } else if !is_needed
                && let Some(secret) = self.secrets.remove(&id)
                && self.plane.owns(&secret.metadata)
                && self.controller.options.nodes.is_some()
            {
                self.controller.writes.delete(secret.as_ref()).await?;
            }
        }
        Ok(())
    }

    /// Returns the Secrets that do not depend on nodes.
    pub(super) fn base_secrets(&self) -> Secrets {
        SecretKind::WITHOUT_NODES
            .into_iter()
            .filter_map(|kind| Some((kind, self.secrets.get(&kind)?.clone())))
            .collect()
    }

    pub(super) async fn ensure_certificates(
        &mut self,
        network: &Network,
        loaded: &LoadedRevisions,
    ) -> Result<CertificatePlan, RuntimeError> {
        let controller = self.controller;
        let managed: BTreeSet<_> =
            self.report.components.iter().filter(|report| report.is_managed()).map(|report| report.kind()).collect();
        for _ in 0..MAX_CERTIFICATE_STEPS {
            let input = CertificateInput {
                plane: &self.plane,
                ncp: &self.ncp,
                managed: &managed,
                secrets: &self.secrets,
                network,
                nodes: self.nodes.network.as_ref(),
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
        let writes = &self.controller.writes;
        let mut pending = Vec::new();
        for kind in SecretKind::all() {
            let name = Some(self.plane.secret_name(kind));
            let existing = self.secrets.get(&kind);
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
