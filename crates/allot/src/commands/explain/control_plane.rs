//! `allot explain ncp`: shows the state of a control plane and its components in one report.

use allotment_api::controlplanes::{CommonStatus, Component, ComponentKind, Member, NestedControlPlane, names};
use allotment_controllers::controlplanes::transfer::component_api;
use allotment_core::controlplanes::cluster_name;
use allotment_core::controlplanes::ownership::owning_control_plane;
use kube::ResourceExt;
use kube::api::ObjectMeta;
use serde_json::{Value, json};

use crate::cli::{ExplainFormat, ExplainNcp, Target};
use crate::client::Platform;
use crate::commands::cp::objects::{explain, get_control_plane};
use crate::commands::reader::Reader;
use crate::exit::Outcome;
use crate::output;

/// Explains one control plane. It reads no Secrets.
pub(crate) async fn run(target: &Target, arguments: ExplainNcp) -> Outcome {
    let platform = Platform::connect(target).await?;
    let namespace = arguments.namespace.as_deref().unwrap_or(&platform.namespace);
    let ncp = get_control_plane(&platform.client, namespace, &arguments.name).await?;
    let components = read_components(&platform, &ncp).await?;
    output::data(&match arguments.output {
        ExplainFormat::Json => output::json(&as_value(&ncp, &components))?,
        ExplainFormat::Yaml => output::yaml(&as_value(&ncp, &components))?,
        ExplainFormat::Text => as_text(&ncp, &components),
    })
}

/// Omits components that are missing or belong to another control plane. The `Ready` condition reports both.
pub(crate) async fn read_components(reader: &impl Reader, ncp: &NestedControlPlane) -> anyhow::Result<Vec<Component>> {
    let (client, mut components) = (&reader.platform().client, Vec::<Component>::new());
    for kind in ComponentKind::ALL {
        let Some(name) = ncp.spec.component_name(kind) else { continue };
        match component_api(client, &ncp.namespace().unwrap_or_default(), kind).get_opt(name).await {
            Ok(Some(object)) => components.push(serde_json::from_value(serde_json::to_value(object)?)?),
            Ok(None) => {}
            Err(kube::Error::Api(status)) if status.code == 403 => {
                reader.note(&format!("not shown: {}", status.message))
            }
            Err(error) => return Err(explain(error)),
        }
    }
    let uid = ncp.uid().unwrap_or_default();
    components.retain(|component| owning_control_plane(&component.metadata).is_none_or(|owner| owner.uid == uid));
    Ok(components)
}

fn as_value(ncp: &NestedControlPlane, components: &[Component]) -> Value {
    let component = |component: &Component| {
        json!({
            "kind": component.kind,
            "name": component.name(),
            "generation": component.metadata.generation,
            "managedBy": manager(component),
            "spec": component.spec,
            "status": component.status,
        })
    };
    json!({
        "namespace": ncp.namespace(),
        "name": ncp.name_any(),
        "generation": ncp.metadata.generation,
        "clusterName": cluster_name(ncp),
        "runtime": ncp.annotations().get(names::RUNTIME),
        "endpoint": ncp.spec.control_plane_endpoint.as_ref().map(|endpoint| endpoint.url()),
        "rotating": ncp.annotations().get(names::ROTATE),
        "status": ncp.status,
        "components": components.iter().map(component).collect::<Vec<_>>(),
    })
}

fn as_text(ncp: &NestedControlPlane, components: &[Component]) -> String {
    let mut lines = vec![format!("NestedControlPlane {}/{}", ncp.namespace().unwrap_or_default(), ncp.name_any())];
    lines.extend(ncp.annotations().get(names::RUNTIME).map(|runtime| field("runtime", runtime)));
    lines.extend(ncp.spec.control_plane_endpoint.as_ref().map(|endpoint| field("endpoint", &endpoint.url())));
    lines.extend(ncp.annotations().get(names::ROTATE).map(|target| field("rotating", target)));
    lines.extend(status_lines(&ncp.metadata, &ncp.status.clone().unwrap_or_default().common));
    lines.extend(components.iter().flat_map(component_lines));
    output::lines(&lines)
}

fn component_lines(component: &Component) -> Vec<String> {
    let (spec, status) = (&component.spec, component.status.clone().unwrap_or_default().common);
    let mut lines = vec![String::new(), format!("{} {}", component.kind, component.name())];
    lines.extend(manager(component).map(|manager| field("manager", manager)));
    let requested = requested_version(component);
    lines.push(field("version", &format!("{} (requested: {requested})", status.version.as_deref().unwrap_or("none"))));
    lines.push(field("replicas", &spec.replicas().to_string()));
    lines.extend((!spec.patches.is_empty()).then(|| field("patches", &spec.patches.len().to_string())));
    lines.extend(status_lines(&component.metadata, &status));
    lines.extend(status.members.iter().map(|member| field("member", &member_state(member))));
    lines
}

fn status_lines(metadata: &ObjectMeta, status: &CommonStatus) -> Vec<String> {
    let mut lines = vec![field("phase", phase(status).unwrap_or("unknown; no controller has written a status"))];
    if is_outdated(metadata, status) {
        lines.push(field("", "this status is outdated; the latest spec has not been reconciled yet"));
    }
    lines.extend(status.conditions.iter().map(|condition| {
        field(
            "condition",
            &format!("{}={} ({}) {}", condition.type_, condition.status, condition.reason, condition.message),
        )
    }));
    if metadata.deletion_timestamp.is_some() {
        lines.extend(metadata.finalizers.iter().flatten().map(|finalizer| field("finalizer", finalizer)));
    }
    lines
}

/// Returns the phase. An external controller may write only `ready`.
pub(crate) fn phase(status: &CommonStatus) -> Option<&str> {
    status.phase.as_deref().or(status.ready.map(|ready| if ready { "Ready" } else { "NotReady" }))
}

/// Returns whether the status describes an earlier spec.
pub(crate) fn is_outdated(metadata: &ObjectMeta, status: &CommonStatus) -> bool {
    status.observed_generation.is_some() && status.observed_generation != metadata.generation
}

/// Returns the version or the channel in the spec.
pub(crate) fn requested_version(Component { spec, .. }: &Component) -> String {
    spec.version().map_or_else(|| format!("channel {}", spec.channel()), str::to_owned)
}

/// Describes a member's restarts and last exit.
pub(crate) fn member_state(member: &Member) -> String {
    let restarts = output::counted(member.restart_count.try_into().unwrap_or_default(), "restart");
    let exit = member.last_exit.as_ref().map(|exit| format!(", last exit code {} at {}", exit.code, exit.at.0));
    format!("{}: {restarts}{}", member.name, exit.unwrap_or_default())
}

/// Returns the external controller that manages a component.
pub(crate) fn manager(component: &Component) -> Option<&String> {
    component.metadata.annotations.as_ref()?.get(names::MANAGED_BY).filter(|manager| !manager.is_empty())
}

fn field(label: &str, value: &str) -> String {
    format!("  {label:<10} {value}")
}
