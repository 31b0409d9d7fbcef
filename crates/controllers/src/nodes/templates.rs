//! Creates the Cluster API Cluster of a pool that has a `templateNamespace`, and the copies of its templates.

use std::collections::BTreeSet;

use allotment_api::nodes::{ClusterApiSource, InfrastructureRef, MachineSettings};
use allotment_api::reasons::NodeReason;
use allotment_core::nodes::NodeProblem;
use allotment_core::nodes::cluster_api::{BOOTSTRAP_API, CORE_API, contains};
use allotment_core::nodes::machine_fields::{MachineValues, PoolInputs};
use allotment_core::nodes::templates::{
    BOOTSTRAP_KIND, Templates, contract_version, instance_kind, is_generated, resource_of,
};
use allotment_fields::Fields as _;
use allotment_framework::with_timeout;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Api, ResourceExt as _};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::cluster_api::failed;
use super::controller::PoolController;
use super::rest::Rest;
use crate::contract::records::uid_hash;

/// A template that a field of `clusterAPI` names.
pub(super) struct Original<'a> {
    field: &'static str,
    pub(super) api_version: String,
    pub(super) kind: &'a str,
    namespace: &'a str,
    name: &'a str,
}

/// The settings of a pool, and its live objects.
pub(super) struct PoolObjects<'a> {
    pub(super) source: &'a ClusterApiSource,
    pub(super) machine: &'a MachineSettings,
    pub(super) cluster: Option<&'a Value>,
    /// The MachineDeployment, or null.
    pub(super) deployment: &'a Value,
}

/// The templates for a pool's MachineDeployment.
pub(super) struct Instance {
    /// The pool's source, with the names of the copies.
    pub(super) source: ClusterApiSource,
    /// Why that source names the previous machine template.
    pub(super) refusal: Option<NodeProblem>,
}

impl PoolController {
    /// Creates the missing objects, and adds the name of each copy that the pool needs to `wanted`.
    ///
    /// The Cluster comes last, so that a provider builds nothing while a template is missing.
    pub(super) async fn instantiate(
        &self,
        templates: &Templates<'_>,
        pool: &PoolObjects<'_>,
        wanted: &mut BTreeSet<String>,
    ) -> Result<Instance, NodeProblem> {
        let source = pool.source;
        let mut instance = Instance { source: source.clone(), refusal: None };
        let Some(namespace) = &source.template_namespace else { return Ok(instance) };
        let machine = self.locate("infrastructureRef", namespace, &source.infrastructure_ref).await?;
        match self.ensure_machine_copy(templates, &machine, pool, wanted).await {
            Ok(name) => instance.source.infrastructure_ref.name = name,
            Err(problem) => {
                let Some(previous) = fallback(&problem, pool.deployment, templates.version) else {
                    return Err(problem);
                };
                instance.source.infrastructure_ref = previous;
                instance.refusal = Some(problem);
            }
        }
        if let Some(name) = &source.bootstrap_template {
            let api_version = BOOTSTRAP_API.to_owned();
            let bootstrap = Original { field: "bootstrapTemplate", api_version, kind: BOOTSTRAP_KIND, namespace, name };
            // A bootstrap template holds scripts, so a tenant's values never enter it.
            let copy = self.ensure_copy(templates, &bootstrap, &MachineValues::default(), wanted).await?;
            instance.source.bootstrap_template = Some(copy);
        }
        let clusters = self.objects(CORE_API, &templates.plane.namespace, "Cluster");
        if let Some(cluster) = pool.cluster {
            let fields = templates.network_fields();
            if is_generated(cluster) && !contains(cluster.field("spec"), &fields) {
                clusters.patch(templates.cluster, &json!({"spec": fields})).await.map_err(failed)?;
            }
            return Ok(instance);
        }
        if let Some(reference) = &source.cluster_template {
            let original = self.locate("clusterTemplate", namespace, reference).await?;
            let kind = instance_kind(original.kind);
            let api = self.objects(&original.api_version, &templates.plane.namespace, kind);
            if get_generated(&api, kind, templates.cluster).await?.is_none() {
                let object = templates.render_infrastructure_cluster(&self.read(&original).await?);
                api.create(&object).await.map_err(failed)?;
            }
        }
        clusters.create(&templates.render_cluster(source.cluster_template.as_ref())).await.map_err(failed)?;
        Ok(instance)
    }

    /// Returns the name of the copy that has the pool's values.
    async fn ensure_machine_copy(
        &self,
        templates: &Templates<'_>,
        original: &Original<'_>,
        pool: &PoolObjects<'_>,
        wanted: &mut BTreeSet<String>,
    ) -> Result<String, NodeProblem> {
        let Templates { cluster, version, .. } = *templates;
        let values = PoolInputs { source: pool.source, machine: pool.machine, cluster, version }.render()?;
        // When a source gains `machineFields`, the machines stay if the template has already given them these values.
        let plain = copy_name(templates, original, &MachineValues::default());
        if !values.is_empty() && pool.deployment.text("spec.template.spec.infrastructureRef.name") == plain {
            let api = self.objects(&original.api_version, &templates.plane.namespace, original.kind);
            if get_generated(&api, original.kind, &plain).await?.is_some_and(|copy| values.are_in(&copy)) {
                return Ok(plain);
            }
        }
        self.ensure_copy(templates, original, &values, wanted).await
    }

    /// Returns the name of the copy. It reads the original only to create the copy.
    async fn ensure_copy(
        &self,
        templates: &Templates<'_>,
        original: &Original<'_>,
        values: &MachineValues,
        wanted: &mut BTreeSet<String>,
    ) -> Result<String, NodeProblem> {
        let name = copy_name(templates, original, values);
        wanted.insert(name.clone());
        let api = self.objects(&original.api_version, &templates.plane.namespace, original.kind);
        let mut stored = get_generated(&api, original.kind, &name).await?;
        if stored.is_none() {
            let copy = templates.render_copy(&self.read(original).await?, &name, values)?;
            api.create(&copy).await.map_err(|error| not_created(error, values))?;
            stored = get_generated(&api, original.kind, &name).await?;
        }
        values.check_stored(&stored.unwrap_or_default())?;
        Ok(name)
    }

    /// Finds the API version of a provider's template in the labels of its CRD, as Cluster API does.
    pub(super) async fn locate<'a>(
        &self,
        field: &'static str,
        namespace: &'a str,
        InfrastructureRef { api_group, kind, name, .. }: &'a InfrastructureRef,
    ) -> Result<Original<'a>, NodeProblem> {
        let crd_name = format!("{}.{api_group}", resource_of(kind));
        let crds = Api::<CustomResourceDefinition>::all(self.client.clone());
        let crd = with_timeout(crds.get_metadata_opt(&crd_name)).await.map_err(failed)?;
        let version = crd.as_ref().and_then(|crd| contract_version(crd.labels())).ok_or_else(|| {
            let cause = if crd.is_some() { "lacks Cluster API's contract label" } else { "does not exist" };
            missing(
                field,
                &format!("the CRD {crd_name} {cause}; install the infrastructure provider, or correct the kind"),
            )
        })?;
        Ok(Original { field, api_version: format!("{api_group}/{version}"), kind, namespace, name })
    }

    async fn read(&self, original: &Original<'_>) -> Result<Value, NodeProblem> {
        let Original { field, api_version, kind, namespace, name } = original;
        let template = self.objects(api_version, namespace, kind).get(name).await.map_err(failed)?;
        template.ok_or_else(|| missing(field, &format!("{kind} {namespace}/{name} does not exist; create it")))
    }

    pub(super) fn objects(&self, api_version: &str, namespace: &str, kind: &str) -> Rest<'_> {
        Rest::new(&self.client, format!("/apis/{api_version}/namespaces/{namespace}/{}", resource_of(kind)))
    }
}

fn copy_name(templates: &Templates<'_>, original: &Original<'_>, values: &MachineValues) -> String {
    let hash = uid_hash(&templates.identity(original.kind, original.namespace, original.name, values));
    format!("{}-{hash}", templates.cluster)
}

/// Returns the machine template of a live MachineDeployment, if the pool can go on with it despite `problem`.
fn fallback(problem: &NodeProblem, deployment: &Value, version: &str) -> Option<InfrastructureRef> {
    let is_about_values = matches!(problem.reason, NodeReason::ImageNotListed | NodeReason::ValueRejected);
    // The previous image has the previous kubelet, so an upgrade must wait.
    if !is_about_values || deployment.text("spec.template.spec.version") != version {
        return None;
    }
    InfrastructureRef::deserialize(deployment.field("spec.template.spec.infrastructureRef")).ok()
}

/// Describes why a copy was not created. A provider's webhook can deny it with any of these codes.
fn not_created(error: kube::Error, values: &MachineValues) -> NodeProblem {
    match &error {
        kube::Error::Api(status) if !values.is_empty() && matches!(status.code, 400 | 403 | 422) => {
            let message = format!("the machine template with the pool's values was rejected: {}", status.message);
            NodeProblem::new(NodeReason::ValueRejected, message)
        }
        _ => failed(error),
    }
}

/// Fails for an object that the platform did not create, because Cluster API would delete it with the Cluster.
async fn get_generated(api: &Rest<'_>, kind: &str, name: &str) -> Result<Option<Value>, NodeProblem> {
    let live = api.get(name).await.map_err(failed)?;
    if live.as_ref().is_some_and(|live| !is_generated(live)) {
        let message =
            format!("{kind} {name} does not belong to this control plane; delete it, or create its Cluster yourself");
        return Err(NodeProblem::new(NodeReason::InvalidPool, message));
    }
    Ok(live)
}

fn missing(field: &str, problem: &str) -> NodeProblem {
    NodeProblem::new(NodeReason::TemplateMissing, format!("source.clusterAPI.{field}: {problem}"))
}
