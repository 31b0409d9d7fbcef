//! The Pods of a cluster, read with access that the user has requested.

use allotment_client::pods::{self, PodList};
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
    // Opening a page must not act as another user, even if that user's Secret is readable.
    let mut own = access.iter().filter(|(_, it)| it.is_granted() && cx.user.as_ref() == Some(&it.requested_by));
    let Some((key, access, secret)) = own.find_map(|(key, it)| Some((key, it, it.token_secret.as_ref()?))) else {
        return unlisted("The console lists Pods only with access that you requested yourself.", None);
    };
    let namespace = access.namespaces.first().and_then(Option::as_deref);
    match read(cx, &key.namespace, secret, namespace).await {
        Ok(Some(list)) => {
            let scope = namespace.map_or_else(|| "In all namespaces".to_owned(), |name| format!("In namespace {name}"));
            ui::card_with("Pods", scope, table(&list, namespace))
        }
        Ok(None) => unlisted("This cluster has its own address, to which the console does not connect.", namespace),
        Err(problem) => unlisted(&problem.to_string(), namespace),
    }
}

async fn read(
    cx: &Context,
    secret_namespace: &str,
    secret: &str,
    namespace: Option<&str>,
) -> Result<Option<PodList>, Problem> {
    let secret: Secret = cx.fetch(secret_namespace, secret).await?;
    let trusted: Vec<&str> = cx.clusters_url.iter().chain([&cx.platform.server]).map(String::as_str).collect();
    Ok(pods::list(&trusted, &secret, namespace).await?)
}

fn table(list: &PodList, namespace: Option<&str>) -> Markup {
    if list.pods.is_empty() {
        return ui::empty("No Pods yet", "Create a workload with the cluster's kubeconfig, and its Pods appear here.");
    }
    let rows = list.pods.iter().map(|pod| {
        let tone = match pod.status.as_str() {
            "Running" => Tone::Good,
            "Completed" | "Terminating" => Tone::Neutral,
            _ => Tone::Warning,
        };
        let name = html! { span.muted { (pod.namespace) "/" } wbr; strong { (pod.name) } };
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
