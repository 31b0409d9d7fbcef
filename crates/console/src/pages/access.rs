//! The access to a cluster: who has which permissions until when, and the dialogs that change it.

use allotment_api::requests::ClusterRequest;
use allotment_client::roles::Role;
use allotment_core::write::ObjectKey;
use kube::ResourceExt as _;
use maud::{Markup, html};

use super::summaries::{self, AccessRow};
use crate::context::Context;
use crate::ui::{self, Button, cells};

/// Renders one page of AccessRequests.
pub(super) fn table(cx: &Context, all: &[(&ObjectKey, &AccessRow)], hint: &str) -> Markup {
    if all.is_empty() {
        return ui::empty("No access", hint);
    }
    let (page, pager) = ui::paged(cx, "access", all);
    let rows = page.iter().map(|(key, access)| {
        let name = html! { strong data-key=(access.uid) { span.muted { (key.namespace) "/" } wbr; (key.name) } };
        let role = html! {
            (access.role)
            @for namespace in &access.namespaces {
                div.muted.small {
                    @if let Some(namespace) = namespace { "in " (namespace) } @else { "cluster-wide" }
                }
            }
        };
        let state = html! { (summaries::state(access.state)) div.muted.small { (access.cause) } };
        let until = match (access.ends, &access.ttl) {
            (None, Some(ttl)) => html! { (ttl) " after the grant" },
            (None, None) => html! { "When revoked" },
            (ends, _) => ui::time(cx, ends),
        };
        let actions =
            html! { div.row { @if access.is_granted() { (download(cx, key, access)) } (revoke(cx, key, access)) } };
        cells![name, access.requested_by, role, state, until, actions]
    });
    html! { (ui::table(&["Access", "Requested by", "Role", "Status", "Ends", "Actions"], rows)) (pager) }
}

fn download(cx: &Context, key: &ObjectKey, access: &AccessRow) -> Markup {
    let fields = identify(key, &access.uid);
    let button = Button { label: "Download kubeconfig", action: "download", fields: &fields, is_destructive: false };
    let body = html! {
        p {
            "The file gives this access to anyone who has it. "
            @if access.not_after.is_some() { "Its token expires " (ui::time(cx, access.not_after)) ". " }
            "For a kubeconfig that renews its token, run the command without " code { "--static" } "."
        }
        (ui::command(cx, &["allot", "access", &key.name, "-n", &key.namespace, "--static"]))
    };
    ui::dialog(&format!("download-{}", access.uid), &button, &format!("Download the kubeconfig for {key}"), body)
}

fn revoke(cx: &Context, key: &ObjectKey, access: &AccessRow) -> Markup {
    let fields = identify(key, &access.uid);
    let button = Button { label: "Revoke", action: "revoke", fields: &fields, is_destructive: true };
    let body = html! {
        p { "Every kubeconfig for this access stops working. The cluster and its data remain." }
        (ui::command(cx, &["kubectl", "delete", "accessrequest", &key.name, "-n", &key.namespace]))
    };
    ui::dialog(&format!("revoke-{}", access.uid), &button, &format!("Revoke access {key}?"), body)
}

/// Renders the button that requests or changes the access that has the name of the request.
pub(super) fn request(cx: &Context, request: &ClusterRequest, current: Option<&AccessRow>) -> Markup {
    let (key, uid) = (ObjectKey::of(&request.metadata), request.uid().unwrap_or_default());
    let fields = identify(&key, &uid);
    let label = if current.is_some() { "Change access" } else { "Request access" };
    let button = Button { label, action: "access", fields: &fields, is_destructive: false };
    // The preselected role must not widen existing access.
    let roles = Role::ALL.iter().map(|role| role.as_str());
    let selected = current.map_or(Some(Role::ClusterAdmin.as_str()), |it| roles.clone().find(|role| *role == it.role));
    let selected = selected.unwrap_or(Role::View.as_str());
    let ttl_hint = match current.and_then(|access| access.ttl.as_ref()) {
        Some(ttl) => format!("Empty keeps {ttl}."),
        None => "Empty lasts until revoked.".to_owned(),
    };
    let body = html! {
        @if current.is_some() {
            p { "The role replaces the current permissions. With a new duration, existing kubeconfigs stop working." }
        }
        div.fields data-preview="preview-access" {
            (ui::field("role", "Role", "On a shared cluster, it applies in your namespace.", html! {
                select id="role" name="role" { @for role in roles { option selected[role == selected] { (role) } } }
            }))
            (ui::field("ttl", "Duration", &ttl_hint, html! { input id="ttl" name="ttl" placeholder="8h"; }))
        }
        div.preview data-keep { (request_command(cx, &key.namespace, &key.name, selected, "")) }
    };
    ui::dialog("request-access", &button, &format!("{label} to {key}"), body)
}

pub(crate) fn request_command(cx: &Context, namespace: &str, name: &str, role: &str, ttl: &str) -> Markup {
    let mut words = vec!["allot", "create", "cluster", name, "-n", namespace, "--role", role];
    if !ttl.is_empty() {
        words.extend(["--ttl", ttl]);
    }
    ui::command(cx, &words)
}

/// Returns the arguments that select one instance of an object.
pub(super) fn identify<'a>(key: &'a ObjectKey, uid: &'a str) -> [(&'static str, &'a str); 3] {
    [("namespace", key.namespace.as_str()), ("name", key.name.as_str()), ("uid", uid)]
}
