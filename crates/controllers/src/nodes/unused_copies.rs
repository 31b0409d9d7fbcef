//! Deletes the copies of templates that no machine needs any more. Each change of a pool leaves one behind.

use std::collections::BTreeSet;

use allotment_api::controlplanes::names::CLUSTER_NAME_LABEL;
use allotment_core::nodes::NodeProblem;
use allotment_core::nodes::cluster_api::{BOOTSTRAP_API, CORE_API, uses_template};
use allotment_core::nodes::templates::{BOOTSTRAP_KIND, GENERATED_LABEL};
use allotment_fields::Fields as _;
use kube::api::ListParams;
use tracing::debug;

use super::cluster_api::{failed, is_owned};
use super::controller::Pass;

impl Pass<'_> {
    /// Runs after all pools, because they share copies. A failure harms no pool, and the next reconcile retries.
    pub(super) async fn delete_unused_copies(&self) {
        if let Err(problem) = self.try_delete_unused_copies().await {
            debug!(%problem, control_plane = self.plane.name, "failed to delete unused copies of templates");
        }
    }

    async fn try_delete_unused_copies(&self) -> Result<(), NodeProblem> {
        let mut kinds = BTreeSet::new();
        for source in self.pools.iter().filter_map(|pool| pool.spec.template.source.cluster_api.as_ref()) {
            let Some(namespace) = &source.template_namespace else { continue };
            let machine = self.controller.locate("infrastructureRef", namespace, &source.infrastructure_ref).await?;
            kinds.insert((machine.api_version, machine.kind));
            kinds.insert((BOOTSTRAP_API.to_owned(), BOOTSTRAP_KIND));
        }
        for (api_version, kind) in kinds {
            self.delete_unused(&api_version, kind).await?;
        }
        Ok(())
    }

    async fn delete_unused(&self, api_version: &str, kind: &str) -> Result<(), NodeProblem> {
        let namespace = &self.plane.namespace;
        let of_cluster = |label: &str| ListParams::default().labels(&format!("{label}={}", self.cluster_api_name()));
        let api = self.controller.objects(api_version, namespace, kind);
        let mut unused = api.list(of_cluster(GENERATED_LABEL)).await.map_err(failed)?;
        unused.retain(|copy| is_owned(copy, &self.plane.uid) && !self.copies.contains(copy.text("metadata.name")));
        // An old MachineSet needs its templates until Cluster API has replaced its Machines and deleted it.
        for user_kind in ["MachineDeployment", "MachineSet"] {
            if unused.is_empty() {
                return Ok(());
            }
            let users = self.controller.objects(CORE_API, namespace, user_kind);
            let users = users.list(of_cluster(CLUSTER_NAME_LABEL)).await.map_err(failed)?;
            unused.retain(|copy| !users.iter().any(|user| uses_template(user, copy.text("metadata.name"))));
        }
        for copy in &unused {
            api.delete(copy.field("metadata")).await.map_err(failed)?;
        }
        Ok(())
    }
}
