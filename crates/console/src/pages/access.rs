//! The access to a cluster: who has which permissions until when, and the dialogs that change it.

use allotment_client::person;
use allotment_core::write::ObjectKey;
use maud::{Markup, html};

use super::summaries::{self, AccessRow};
use crate::context::Context;
use crate::permissions::Action;
use crate::ui::{self, Button, cells};

/// A working day, which the default lifetime of a token covers.
pub(super) const DEFAULT_TTL: &str = "8h";
const DEFAULT_ROLE: &str = "edit";
const ROLES: [(&str, &str); 4] = [
    ("view", "view: read, except Secrets"),
    ("edit", "edit: deploy applications"),
    ("admin", "admin: also manage roles"),
    ("cluster-admin", "cluster-admin: full access"),
];

/// Reviews the user's actions for the rows that [`table`] shows.
pub(super) async fn review(cx: &Context, all: &[(&ObjectKey, &AccessRow)]) {
    cx.review(ui::paged(cx, "access", all).0.iter().map(|(key, _)| key.namespace.as_str()).collect()).await;
}

/// Renders one page of AccessRequests.
pub(super) fn table(cx: &Context, all: &[(&ObjectKey, &AccessRow)], hint: &str) -> Markup {
    if all.is_empty() {
        return ui::empty("No access", hint);
    }
    let (page, pager) = ui::paged(cx, "access", all);
    let rows = page.iter().map(|(key, access)| {
        let colleague = access.request.as_ref().and_then(|it| key.name.strip_prefix(it.name.as_str())?.strip_prefix('.'));
        let name = html! {
            strong data-key=(access.uid) title=(key.to_string()) {
                @if let Some(colleague) = colleague { span.muted { "Shared with " } (person::decode(colleague)) }
                @else { span.muted { (key.namespace) "/" } wbr; (key.name) }
            }
        };
        let is_confined = access.namespaces.iter().all(Option::is_some);
        let role = html! {
            @if access.role == "cluster-admin" && is_confined { "full access" } @else { (access.role) }
            @for namespace in &access.namespaces {
                div.muted.small {
                    @if let Some(namespace) = namespace { "in " (namespace) } @else { "cluster-wide" }
                }
            }
        };
        let state = html! { (summaries::state(access.state)) @if let Some((message, reason)) = &access.cause { (ui::explained(message, reason)) } };
        let until = match (access.ends, &access.ttl) {
            (None, Some(ttl)) => html! { (ttl) " after the grant" },
            (None, None) => html! { "When revoked" },
            (ends, _) => ui::time(cx, ends),
        };
        let actions = html! {
            div.row {
                @if access.is_granted() && access.subject.is_none() && cx.may(Action::DOWNLOAD, &key.namespace) { (download(cx, key, access)) }
                @if cx.may(Action::REVOKE, &key.namespace) { (revoke(cx, key, access)) }
            }
        };
        let name = html! { @if let Some(subject) = &access.subject { strong { (subject.name) } div.muted.small { "Personal, with " code { "allot login" } } } @else { (name) } };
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
pub(super) fn request(cx: &Context, key: &ObjectKey, uid: &str, current: Option<&AccessRow>) -> Markup {
    let fields = identify(key, uid);
    let label = if current.is_some_and(AccessRow::is_granted) { "Change access" } else { "Request access" };
    let button = Button { label, action: "kubeconfig", fields: &fields, is_destructive: false };
    let body = html! {
        p {
            @if current.is_some() { "The role replaces the current permissions. " }
            "The download of the kubeconfig starts when the access is granted."
        }
        div data-preview="preview-access" { (own_terms(cx, current)) }
        div.preview data-keep {}
    };
    ui::dialog("request-access", &button, &format!("{label} to {key}"), body)
}

/// Renders the role and the duration of the user's own access. The preselection never widens existing access.
pub(super) fn own_terms(cx: &Context, current: Option<&AccessRow>) -> Markup {
    let param = |name: &str| Some(cx.param(name)).filter(|value| !value.is_empty());
    match current {
        Some(access) => terms("own", if access.role == "custom" { "view" } else { access.role }, ""),
        None => terms("own", param("role").unwrap_or(DEFAULT_ROLE), param("ttl").unwrap_or(DEFAULT_TTL)),
    }
}

/// Renders the fields for a role and a duration, whose IDs start with `id`. An empty `ttl` keeps the current one.
pub(super) fn terms(id: &str, role: &str, ttl: &str) -> Markup {
    let unchanged = ttl.is_empty().then_some(("", "As before"));
    let durations: Vec<_> = unchanged.into_iter().chain(ui::DURATIONS).chain([("never", "Until revoked")]).collect();
    let select = |name: &str, label: &str, hint: &str, options: Markup| {
        let id = format!("{id}-{name}");
        ui::field(&id, label, hint, html! { select id=(id) name=(name) { (options) } })
    };
    let role_hint = "New namespaces and CRDs need cluster-admin on a dedicated cluster.";
    let ttl_hint = "Tokens and webhooks created with this access can end with it.";
    html! {
        div.fields {
            (select("role", "Role", role_hint, ui::options(&ROLES, role)))
            (select("ttl", "Duration", ttl_hint, ui::options(&durations, ttl)))
        }
    }
}

/// Returns the arguments that select one instance of an object.
pub(super) fn identify<'a>(key: &'a ObjectKey, uid: &'a str) -> [(&'static str, &'a str); 3] {
    [("namespace", key.namespace.as_str()), ("name", key.name.as_str()), ("uid", uid)]
}
