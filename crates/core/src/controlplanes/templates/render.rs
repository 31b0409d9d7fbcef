//! Renders a component: expands its template, applies its spec and then its patches.

use allotment_api::controlplanes::{ComponentKind, ComponentSpec, RuntimeKind};
use allotment_api::reasons::ControlPlaneReason;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};

use super::channels::Channels;
use super::flags::flag_name;
use super::patch::{self, PatchError};
use super::template::{Variables, containers_mut};
use crate::controlplanes::{ControlPlane, ETCD_CLIENT_PORT, Problem, SecretKind, Secrets, Workload};
use crate::nodes::images::DEFAULT_REGISTRY;

const CSR_SIGNING_FLAGS: [&str; 2] = ["--cluster-signing-cert-file=", "--cluster-signing-key-file="];

/// The inputs that determine a component's workload.
#[derive(Clone, Copy, Debug)]
pub struct RenderInput<'a> {
    /// The control plane that owns the component.
    pub plane: &'a ControlPlane,
    /// The component's kind.
    pub kind: ComponentKind,
    /// The resolved version, which takes precedence over the version and channel in `spec`.
    pub version: &'a str,
    /// The component's spec.
    pub spec: &'a ComponentSpec,
    /// The URLs of an out-of-tree etcd. Empty selects the control plane's etcd Service.
    pub etcd_servers: &'a [String],
    /// A replacement for the upstream image registry.
    pub image_registry: Option<&'a str>,
}

/// Renders a component's workload.
///
/// # Errors
/// Returns `TemplateNotFound` or `PatchInvalid`.
pub fn render(channels: &Channels, input: &RenderInput<'_>) -> Result<Workload, Problem> {
    let mut workload = render_unpatched(channels, input)?;
    patch::apply_all(&mut workload, &input.spec.patches)
        .map_err(|error| Problem::new(ControlPlaneReason::PatchInvalid, error.to_string()))?;
    Ok(workload)
}

/// Checks a component's patches with a dry-run render. Without a template, there is nothing to check them against.
///
/// # Errors
/// Returns the first patch that cannot be applied.
pub fn validate_patches(channels: &Channels, input: &RenderInput<'_>) -> Result<(), PatchError> {
    match render_unpatched(channels, input) {
        Ok(mut workload) => patch::apply_all(&mut workload, &input.spec.patches),
        Err(_) => Ok(()),
    }
}

fn render_unpatched(channels: &Channels, input: &RenderInput<'_>) -> Result<Workload, Problem> {
    let RenderInput { plane, kind, version, spec, .. } = *input;
    let etcd_servers = match input.etcd_servers {
        [] => {
            format!("https://{}.{}.svc:{ETCD_CLIENT_PORT}", plane.workload_name(ComponentKind::Etcd), plane.namespace)
        }
        servers => servers.join(","),
    };
    let variables = Variables {
        cluster_name: &plane.cluster_name,
        namespace: &plane.namespace,
        version,
        registry: input.image_registry.unwrap_or(DEFAULT_REGISTRY).trim_end_matches('/'),
        etcd_servers: &etcd_servers,
        // A single replica would only wait for its predecessor's Lease to expire.
        leader_elect: spec.replicas() > 1 && plane.runtime == RuntimeKind::Kubernetes,
    };
    let expanded = channels.template(kind, version)?.expand(&variables);
    let (mut stateful_set, mut service) =
        expanded.map_err(|problem| Problem::new(ControlPlaneReason::TemplateNotFound, problem))?;

    let name = plane.workload_name(kind);
    let labels = plane.labels(kind);
    let identify = |metadata: &mut ObjectMeta| {
        metadata.name = Some(name.clone());
        metadata.namespace = Some(plane.namespace.clone());
        metadata.labels.get_or_insert_default().extend(labels.clone());
    };
    identify(&mut stateful_set.metadata);
    let set = stateful_set.spec.get_or_insert_default();
    set.replicas = Some(spec.replicas());
    set.service_name = Some(name.clone());
    set.selector = LabelSelector { match_labels: Some(labels.clone()), match_expressions: None };
    set.template.metadata.get_or_insert_default().labels.get_or_insert_default().extend(labels.clone());
    if let (Some(resources), Some(container)) = (&spec.resources, containers_mut(&mut stateful_set).first_mut()) {
        container.resources = Some(resources.requirements());
    }
    if let Some(service) = &mut service {
        identify(&mut service.metadata);
        service.spec.get_or_insert_default().selector = Some(labels.clone());
    }
    Ok(Workload { kind, version: version.to_owned(), stateful_set, service })
}

impl Workload {
    /// Returns the last value of one of the program's flags, which is named without dashes.
    pub(crate) fn flag(&self, name: &str) -> Option<&str> {
        let main = self.stateful_set.spec.as_ref()?.template.spec.as_ref()?.containers.first()?;
        let word =
            main.command.iter().chain(&main.args).flatten().rfind(|word| flag_name(word).as_deref() == Some(name))?;
        Some(word.split_once('=').map_or("", |(_, value)| value))
    }

    /// Turns off the signing of CertificateSigningRequests while the cluster CA has no key or is a bundle, as during
    /// its rotation. The controller manager would refuse to start.
    pub fn adapt_to_ca(&mut self, secrets: &Secrets) {
        let Some(ca) = secrets.get(&SecretKind::Ca).and_then(|secret| secret.data.as_ref()) else { return };
        let pem_blocks =
            |key: &str| ca.get(key).and_then(|data| pem::parse_many(&data.0).ok()).map_or(0, |all| all.len());
        if self.kind != ComponentKind::ControllerManager || (pem_blocks("tls.crt") == 1 && pem_blocks("tls.key") > 0) {
            return;
        }
        if let Some(args) = containers_mut(&mut self.stateful_set).first_mut().and_then(|main| main.args.as_mut()) {
            args.retain(|arg| !CSR_SIGNING_FLAGS.iter().any(|flag| arg.starts_with(flag)));
        }
    }
}
