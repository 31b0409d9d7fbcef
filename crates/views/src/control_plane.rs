//! The state of a control plane and its components.

use allotment_api::controlplanes::{
    CommonStatus, Component, ComponentKind, Member, NestedControlPlane, RuntimeKind, names,
};
use allotment_api::nodes::NodePool;
use allotment_api::reasons::ConditionType;
use allotment_core::conditions;
use allotment_core::controlplanes::cluster_name;
use allotment_core::controlplanes::update::follows_apiserver;
use allotment_machinery::printable;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use kube::core::ObjectMeta;
use serde_json::{Value, json};

use crate::format;

/// A component's settings, as far as its runtime applies them.
pub struct Settings {
    pub requested_version: Option<String>,
    pub replicas: String,
    pub patches: Option<String>,
}

impl Settings {
    pub fn new(ncp: &NestedControlPlane, component @ Component { spec, .. }: &Component) -> Self {
        let runtime = ncp.annotations().get(names::RUNTIME).filter(|_| manager(component).is_none());
        let runs_on = |kind: RuntimeKind| runtime.is_some_and(|runtime| runtime == kind.as_str());
        let is_built_in = runs_on(RuntimeKind::Logical);
        let is_etcd = component.kind == ComponentKind::Etcd;
        let is_single = is_built_in || (runs_on(RuntimeKind::Process) && !is_etcd);
        Settings {
            requested_version: (!is_built_in || !is_etcd).then(|| requested_version(component)),
            replicas: match spec.replicas() {
                count @ 2.. if is_single => format!("1 (requested: {count})"),
                count => count.to_string(),
            },
            patches: match spec.patches.len() {
                0 => None,
                count if is_built_in => Some(format!("{count} (not applied)")),
                count => Some(count.to_string()),
            },
        }
    }
}

pub fn condition(ncp: &NestedControlPlane, kind: ConditionType) -> Option<&Condition> {
    conditions::find(&ncp.status.as_ref()?.common.conditions, kind)
}

/// Returns the reason why the control plane is not ready, or `None` if it is.
pub fn not_ready(ncp: &NestedControlPlane) -> Option<String> {
    let cause = condition(ncp, ConditionType::Paused).or_else(|| condition(ncp, ConditionType::Ready));
    (!ncp.is_ready()).then(|| cause.map_or("no controller has reconciled it yet", |cause| &cause.message).to_owned())
}

pub fn as_value(ncp: &NestedControlPlane, components: &[Component], pools: &[NodePool]) -> Value {
    let component = |component: &Component| {
        json!({
            "kind": component.kind.kind(),
            "name": component.name(),
            "generation": component.metadata.generation,
            "managedBy": manager(component),
            "spec": component.spec,
            "status": component.status,
        })
    };
    let pool = |pool: &NodePool| json!({"name": pool.name_any(), "spec": pool.spec, "status": pool.status});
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
        "pools": pools.iter().map(pool).collect::<Vec<_>>(),
    })
}

pub fn as_text(ncp: &NestedControlPlane, components: &[Component], pools: &[NodePool]) -> String {
    let mut lines = vec![format!("NestedControlPlane {}/{}", ncp.namespace().unwrap_or_default(), ncp.name_any())];
    lines.extend(ncp.annotations().get(names::RUNTIME).map(|runtime| field("runtime", runtime)));
    lines.extend(ncp.spec.control_plane_endpoint.as_ref().map(|endpoint| field("endpoint", &endpoint.url())));
    lines.extend(ncp.annotations().get(names::ROTATE).map(|target| field("rotating", target)));
    lines.extend(status_lines(&ncp.metadata, &ncp.status.clone().unwrap_or_default().common));
    lines.extend(components.iter().flat_map(|component| component_lines(ncp, component)));
    lines.extend(pools.iter().flat_map(pool_lines));
    format::lines(&lines)
}

fn pool_lines(pool: &NodePool) -> Vec<String> {
    let template = &pool.spec.template;
    let status = pool.status.clone().unwrap_or_default();
    let mut lines = vec![String::new(), format!("NodePool {}", pool.name_any())];
    lines.extend(template.source.kind().map(|source| field("source", source.as_str())));
    lines.extend(status.version.map(|version| field("version", &version)));
    let joined = status.replicas;
    let ready = status.ready_replicas;
    lines.push(field("nodes", &format!("{} requested, {joined} joined, {ready} ready", template.replicas())));
    lines.extend(status.conditions.iter().map(condition_line));
    lines
}

fn condition_line(Condition { type_, status, reason, message, .. }: &Condition) -> String {
    field("condition", &format!("{type_}={status} ({reason}) {message}"))
}

fn component_lines(ncp: &NestedControlPlane, component: &Component) -> Vec<String> {
    let settings = Settings::new(ncp, component);
    let status = component.status.clone().unwrap_or_default().common;
    let mut lines = vec![String::new(), format!("{} {}", component.kind, component.name())];
    lines.extend(manager(component).map(|manager| field("manager", manager)));
    let requested = settings.requested_version.map(|version| format!(" (requested: {version})")).unwrap_or_default();
    lines.push(field("version", &format!("{}{requested}", status.version.as_deref().unwrap_or("none"))));
    lines.push(field("replicas", &settings.replicas));
    lines.extend(settings.patches.map(|patches| field("patches", &patches)));
    lines.extend(status_lines(&component.metadata, &status));
    lines.extend(status.members.iter().map(|member| field("member", &member_state(member))));
    lines
}

fn status_lines(metadata: &ObjectMeta, status: &CommonStatus) -> Vec<String> {
    let mut lines = vec![field("phase", phase(status).unwrap_or("unknown; no controller has written a status"))];
    if is_outdated(metadata, status) {
        lines.push(field("", "this status is outdated; the latest spec has not been reconciled yet"));
    }
    lines.extend(status.conditions.iter().map(condition_line));
    if metadata.deletion_timestamp.is_some() {
        lines.extend(metadata.finalizers.iter().flatten().map(|finalizer| field("finalizer", finalizer)));
    }
    lines
}

/// Returns the phase. An external controller may write only `ready`.
pub fn phase(status: &CommonStatus) -> Option<&str> {
    status.phase.as_deref().or(status.ready.map(|ready| if ready { "Ready" } else { "NotReady" }))
}

/// Returns whether the status describes an earlier spec.
pub fn is_outdated(metadata: &ObjectMeta, status: &CommonStatus) -> bool {
    status.observed_generation.is_some() && status.observed_generation != metadata.generation
}

/// Returns the version or the channel in the spec.
fn requested_version(component @ Component { spec, .. }: &Component) -> String {
    if spec.version().is_none() && follows_apiserver(component) {
        return "the API server's version".to_owned();
    }
    spec.version().map_or_else(|| format!("channel {}", spec.channel()), str::to_owned)
}

/// Describes a member's restarts and last exit.
pub fn member_state(member: &Member) -> String {
    let restarts = printable::counted(member.restart_count.try_into().unwrap_or_default(), "restart");
    let exit = member.last_exit.as_ref().map(|exit| format!(", last exit code {} at {}", exit.code, exit.at.0));
    format!("{}: {restarts}{}", member.name, exit.unwrap_or_default())
}

/// Returns the external controller that manages a component.
pub fn manager(component: &Component) -> Option<&String> {
    component.metadata.annotations.as_ref()?.get(names::MANAGED_BY).filter(|manager| !manager.is_empty())
}

fn field(label: &str, value: &str) -> String {
    format!("  {label:<10} {value}")
}
