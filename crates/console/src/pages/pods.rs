//! The Pods of a cluster, read with access that the user has requested.

use allotment_api::tenancy::login::AccessName;
use allotment_client::pods::{PodList, Pods};
use allotment_core::write::ObjectKey;
use k8s_openapi::api::core::v1::Secret;
use maud::{Markup, html};

use super::summaries::AccessRow;
use crate::context::Context;
use crate::location::url;
use crate::problem::Problem;
use crate::ui::{self, Tone, cells};

/// Renders the Pods, or why there is no list. `access` is the visible access to the cluster.
pub(super) async fn card(cx: &Context, runs_pods: Option<bool>, access: &[(&ObjectKey, &AccessRow)]) -> Markup {
    if runs_pods == Some(false) {
        let link = html! { a href=(url(&["requests", "new"], &[("pods", "true")])) { "Request a cluster with Pods" } };
        let may_request = cx.may_request().await;
        let hint = html! { "It serves the Kubernetes API, and has no nodes. " @if may_request { (link) "." } };
        return ui::card("Pods", ui::empty("This cluster runs no Pods", hint));
    }
    // The other tabs discard this card.
    if !cx.param("tab").is_empty() {
        return html! {};
    }
    let cluster = access.iter().find_map(|(_, access)| access.request.as_ref());
    match connect(cx, access).await {
        Ok((pods, namespace)) => match pods.list(namespace).await {
            Ok(list) => {
                let scope =
                    namespace.map_or_else(|| "In all namespaces".to_owned(), |name| format!("In namespace {name}"));
                ui::card_with("Pods", scope, table(&list, cluster, namespace))
            }
            Err(error) => unlisted(&Problem::from(error).to_string(), namespace),
        },
        Err(cause) => unlisted(&cause, own(cx, access).and_then(|(_, access)| access.namespaces.first()?.as_deref())),
    }
}

/// Connects with the user's own access, and returns its namespace. The error says why that is not possible.
pub(super) async fn connect<'a>(
    cx: &Context,
    access: &[(&'a ObjectKey, &'a AccessRow)],
) -> Result<(Pods, Option<&'a str>), String> {
    let (key, access) =
        own(cx, access).ok_or("The console lists Pods only with access that you requested yourself.")?;
    let trusted: Vec<&str> = cx.clusters_url.iter().chain([&cx.platform.server]).map(String::as_str).collect();
    let connected = async {
        let Some(secret) = &access.token_secret else {
            let access = AccessName { namespace: key.namespace.clone(), name: key.name.clone() };
            return Ok(Pods::with_login(&trusted, &cx.platform, &access).await?);
        };
        Ok::<_, Problem>(Pods::with_secret(&trusted, &cx.fetch::<Secret>(&key.namespace, secret).await?)?)
    };
    let pods = connected.await.map_err(|problem| problem.to_string())?;
    let pods = pods.ok_or("This cluster has its own address, to which the console does not connect.")?;
    Ok((pods, access.namespaces.first().and_then(Option::as_deref)))
}

/// Opening a page must not act as another user, even if that user's Secret is readable.
fn own<'a>(cx: &Context, access: &[(&'a ObjectKey, &'a AccessRow)]) -> Option<(&'a ObjectKey, &'a AccessRow)> {
    let user = cx.user.as_ref()?;
    let is_own = |it: &AccessRow| match &it.subject {
        Some(subject) => subject.includes(user, &[]),
        None => it.requested_by == *user && it.token_secret.is_some(),
    };
    access.iter().copied().find(|(_, it)| it.is_granted() && is_own(it))
}

fn table(list: &PodList, cluster: Option<&ObjectKey>, namespace: Option<&str>) -> Markup {
    if list.pods.is_empty() {
        return ui::empty("No Pods yet", "Create a workload with the cluster's kubeconfig, and its Pods appear here.");
    }
    let rows = list.pods.iter().map(|pod| {
        let tone = match pod.status.as_str() {
            "Running" => Tone::Good,
            "Completed" | "Terminating" => Tone::Neutral,
            _ => Tone::Warning,
        };
        let name = match cluster {
            Some(key) => {
                crate::links::object(&["requests", &key.namespace, &key.name, "pods"], &pod.namespace, &pod.name)
            }
            None => html! { span.muted { (pod.namespace) "/" } wbr; strong { (pod.name) } },
        };
        cells![name, ui::badge(tone, &pod.status), pod.ready, pod.restarts, pod.age]
    });
    html! {
        (ui::table(&["Pod", "Status", "Ready", "Restarts", "Age"], rows))
        @if list.has_more { (ui::empty("There are more Pods", command(namespace))) }
    }
}

fn unlisted(cause: &str, namespace: Option<&str>) -> Markup {
    ui::card("Pods", ui::empty("The Pods are not listed here", html! { (ui::sentence(cause)) (command(namespace)) }))
}

fn command(namespace: Option<&str>) -> Markup {
    let scope = namespace.map_or_else(|| "-A".to_owned(), |name| format!("-n {name}"));
    ui::sentence(&format!("With the cluster's kubeconfig, run `kubectl get pods {scope}`."))
}
