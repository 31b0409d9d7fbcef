//! The buttons and dialogs that act on a ClusterRequest.

use allotment_core::write::ObjectKey;
use maud::{Markup, html};

use super::access::{self, identify};
use super::deleted_clusters::Undo;
use super::request_form::checkbox;
use super::summaries::RequestRow;
use crate::context::Context;
use crate::location::url;
use crate::ui::{self, Button, Tone};

/// The ways in which a cluster can be shared.
pub(super) struct Sharing {
    pub(super) has_local_nodes: bool,
    /// Whether the cluster accepts personal tokens.
    pub(super) can_be_personal: bool,
    /// Whether the user's own access is personal, so that their colleagues probably have logins too.
    pub(super) prefers_personal: bool,
    /// The warning that sharing opens an owner's host to tenants.
    pub(super) opening: Markup,
}

pub(super) fn edit(cx: &Context, key: &ObjectKey) -> Markup {
    let query = ["role", "ttl"].map(|name| (name, cx.param(name)));
    html! { a.button href=(url(&["requests", &key.namespace, &key.name, "edit"], &query)) { "Edit and retry" } }
}

pub(super) fn share(cx: &Context, key: &ObjectKey, uid: &str, sharing: &Sharing) -> Markup {
    let fields = identify(key, uid);
    let button = Button { label: "Share", action: "share", fields: &fields, is_destructive: false };
    let name_hint = match sharing.can_be_personal {
        true => "For a user or a group, the exact name that allot whoami shows. For a file, any name or email address.",
        false => "A name or an email address.",
    };
    let command = |flag| ui::command(cx, &["allot", "share", "cluster", &key.name, "-n", &key.namespace, flag, "NAME"]);
    let body = html! {
        p { "Your colleague gets separate access, which you can revoke." }
        (sharing.opening)
        @if sharing.can_be_personal { (recipients(sharing.prefers_personal)) }
        (ui::field("with", "Colleague", name_hint, html! { input id="with" name="with" required spellcheck="false"; }))
        (access::terms("share", "view", access::DEFAULT_TTL))
        @if sharing.has_local_nodes {
            @let risk = "This cluster has local nodes, so any role but view makes your colleague root on the platform's machine.";
            (checkbox("allow-root", "true", false, "Allow root", risk))
        }
        @if sharing.prefers_personal {
            (command("--user"))
        } @else {
            p.small.muted {
                "Send the downloaded file privately. Its token lasts at most a day. With the role admin in this "
                "namespace, this command writes a file that renews it:"
            }
            (command("--with"))
        }
    };
    ui::dialog("share", &button, &format!("Share cluster {key}"), body)
}

fn recipients(prefers_personal: bool) -> Markup {
    let selected = if prefers_personal { "User" } else { "" };
    let choices = [
        ("User", "A user", "They sign in, and find the cluster under My clusters."),
        ("Group", "A group", "Each of its users signs in under their own name."),
        ("", "A file", "For someone without a login. Anyone who has the file can use it for up to a day."),
    ];
    html! {
        fieldset {
            legend { "Give the access to" }
            @for (kind, label, hint) in choices {
                label.choice {
                    input type="radio" name="kind" value=(kind) checked[kind == selected];
                    span { strong { (label) } span.small.muted { (hint) } }
                }
            }
        }
    }
}

pub(super) fn copy(cx: &Context, key: &ObjectKey, uid: &str, has_volumes: bool) -> Markup {
    let fields = identify(key, uid);
    let name = format!("{}-{}", key.name, cx.now.strftime("%Y%m%d-%H%M%S"));
    let button = Button { label: "Copy cluster", action: "copy", fields: &fields, is_destructive: false };
    let input = html! { input id="snapshot" name="snapshot" value=(name) required spellcheck="false"; };
    let body = html! {
        p { "This saves the cluster's objects in a snapshot, including its applications' Secrets. Next, you name the copy." }
        (ui::field("snapshot", "Snapshot name", "The snapshot serves further copies until you delete it.", input))
        @if has_volumes { (volume_options()) }
        (ui::command(cx, &["allot", "create", "snapshot", "NAME", "--cluster", &key.name, "-n", &key.namespace]))
    };
    ui::dialog("copy", &button, &format!("Copy cluster {key}"), body)
}

fn volume_options() -> Markup {
    let choices = [
        (
            "true",
            "Include the data in the volumes",
            "The Pods that mount them stop meanwhile, and lose their emptyDir.",
        ),
        ("false", "Leave the data out", "The claims of each copy are empty."),
    ];
    html! {
        fieldset {
            legend { "Volumes" }
            @for (value, label, hint) in choices {
                label.choice {
                    input type="radio" name="with-volumes" value=(value);
                    span { strong { (label) } span.small.muted { (hint) } }
                }
            }
            (checkbox("interrupt-jobs", "true", false, "Interrupt Jobs", "Stop the Pods even while a Job runs, whose Pods then fail."))
        }
    }
}

pub(super) fn extend(cx: &Context, key: &ObjectKey, uid: &str) -> Markup {
    let fields = identify(key, uid);
    let id = format!("by-{uid}");
    let button = Button { label: "Extend", action: "extend", fields: &fields, is_destructive: false };
    let choices = html! { select id=(id) name="by" { (ui::options(&ui::DURATIONS, "1h")) } };
    let body = html! {
        (ui::field(&id, "Extend by", "The Purpose may limit the lifetime. Access keeps its own duration.", choices))
        (ui::command(cx, &["allot", "extend", "cluster", &key.name, "-n", &key.namespace, "--by", "DURATION"]))
    };
    ui::dialog(&format!("extend-{uid}"), &button, &format!("Postpone the deletion of {key}"), body)
}

pub(super) fn upgrade(cx: &Context, key: &ObjectKey, uid: &str) -> Markup {
    let fields = identify(key, uid);
    let button = Button { label: "Upgrade", action: "upgrade", fields: &fields, is_destructive: false };
    let input = html! { input id="version" name="version" required spellcheck="false"; };
    let body = html! {
        (ui::field("version", "Kubernetes version", "At most one minor version later. You cannot undo this.", input))
        (checkbox("delete-pods", "true", false, "Delete Pods", "If the cluster has nodes, their drain deletes the Pods that have no controller."))
        p.small.muted { "This command lists the objects that the new version would not serve:" }
        (ui::command(cx, &["allot", "upgrade", "cluster", &key.name, "-n", &key.namespace, "--version", "VERSION", "--dry-run"]))
    };
    ui::dialog("upgrade", &button, &format!("Upgrade cluster {key}"), body)
}

pub(super) fn sleep_or_wake(cx: &Context, key: &ObjectKey, uid: &str, is_asleep: bool) -> Markup {
    let (label, action, text) = match is_asleep {
        true => ("Wake", "wake", "This starts the cluster's Pods again."),
        false => (
            "Sleep",
            "sleep",
            "This stops the cluster's Pods until you wake it. It keeps its API and its volumes, but not the data in \
             emptyDir.",
        ),
    };
    let fields = identify(key, uid);
    let button = Button { label, action, fields: &fields, is_destructive: false };
    let body = html! {
        p { (text) }
        @if !is_asleep { (checkbox("jobs", "true", false, "Interrupt Jobs", "The Pods of running Jobs fail.")) }
        (ui::command(cx, &["allot", action, "cluster", &key.name, "-n", &key.namespace]))
    };
    ui::dialog(action, &button, &format!("{label}: cluster {key}"), body)
}

pub(super) fn move_to_host(cx: &Context, key: &ObjectKey, uid: &str) -> Markup {
    let fields = identify(key, uid);
    let button = Button { label: "Move", action: "move", fields: &fields, is_destructive: false };
    let input = html! { input id="new-host" name="host" required spellcheck="false"; };
    let body = html! {
        p { "The Pods stop until the volumes are on the new host, and the Services get new addresses." }
        (ui::field("new-host", "New host", "The copies replace volumes that it has kept from an earlier stay.", input))
        (checkbox("jobs", "true", false, "Interrupt Jobs", "The Pods of running Jobs fail."))
        p.small.muted { "This command lists the hosts that can take the cluster:" }
        (ui::command(cx, &["allot", "move", "cluster", &key.name, "-n", &key.namespace]))
    };
    ui::dialog("move", &button, &format!("Move cluster {key}"), body)
}

pub(super) fn cancel_move(cx: &Context, key: &ObjectKey, uid: &str) -> Markup {
    let fields = identify(key, uid);
    let button = Button { label: "Cancel move", action: "cancel-move", fields: &fields, is_destructive: false };
    let body = html! {
        p { "The Pods start again on the old host, unless the volumes have been copied already." }
        (ui::command(cx, &["allot", "move", "cluster", &key.name, "-n", &key.namespace, "--cancel"]))
    };
    ui::dialog("cancel-move", &button, &format!("Cancel the move of cluster {key}"), body)
}

pub(super) fn delete(cx: &Context, key: &ObjectKey, request: &RequestRow, undo: &Undo<'_>) -> Markup {
    let fields = identify(key, &request.uid);
    let button = Button { label: "Delete", action: "delete", fields: &fields, is_destructive: true };
    let body = html! {
        @if let Some(creator) = request.creator.as_ref().filter(|creator| !cx.is_user(creator)) {
            @let warning = html! { p { "It was created by " strong { (creator) } ", who may still need it." } };
            (ui::notice(Tone::Warning, "This is a teammate's cluster", warning))
        }
        p { "This revokes the access to the cluster and releases it. " (undo.describe()) }
        (ui::command(cx, &["allot", "delete", "cluster", &key.name, "-n", &key.namespace]))
    };
    ui::dialog("delete-request", &button, &format!("Delete {key}?"), body)
}
