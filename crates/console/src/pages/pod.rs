//! One Pod of a cluster: its containers, their logs and its Events.

use allotment_client::calls::errors;
use allotment_client::clusters::pods::{MAX_LOG_LINES, Pods};
use allotment_framework::ObjectKey;
use k8s_openapi::api::core::v1::{ContainerStatus, Event};
use maud::{Markup, html};

use super::pods;
use super::summaries::AccessRow;
use crate::cache::Objects;
use crate::context::Context;
use crate::links;
use crate::problem::Problem;
use crate::ui::{self, Page, Tone, View, cells};

/// Each container's log takes a request.
const MAX_CONTAINERS: usize = 8;

/// `cluster` is the namespace and the name of the ClusterRequest.
pub(crate) async fn show(cx: &Context, cluster: [&str; 2], namespace: &str, name: &str) -> View {
    let request = ObjectKey::new(cluster[0], cluster[1]);
    // A guest can list no access.
    let all = cx.list::<AccessRow>().await;
    let visible = all.iter().flat_map(Objects::entries);
    let access: Vec<_> = visible.filter(|(_, access)| access.request.as_ref() == Some(&request)).collect();
    let entry = pods::Entry::find(cx, Some(&request), &access).await;
    let pods = pods::connect(cx, entry.as_ref()).await.map_err(Problem::NotFound)?;
    let (pod, events) = tokio::join!(pods.pod(namespace, name), pods.events(namespace, name));
    if events.is_err() {
        cx.personal.disconnect();
    }
    let pod = pod.map_err(|error| Problem::NotFound(errors::describe(&error)))?;
    let spec = pod.spec.unwrap_or_default();
    let status = pod.status.unwrap_or_default();
    let containers: Vec<_> =
        [status.init_container_statuses, status.container_statuses].into_iter().flatten().flatten().collect();
    let logs = containers.iter().take(MAX_CONTAINERS).map(|container| log(&pods, namespace, name, container));
    let logs = futures::future::join_all(logs).await;
    let facts = [
        ("Cluster", links::request(cluster[0], cluster[1])),
        ("Phase", ui::text(&status.phase.unwrap_or_default())),
        ("Node", ui::text(&spec.node_name.unwrap_or_default())),
        ("Created", ui::time(cx, pod.metadata.creation_timestamp.map(|time| time.0))),
    ];
    let body = html! {
        (ui::card("Details", ui::facts(facts)))
        @if !containers.is_empty() {
            (ui::card("Containers", ui::table(&["Container", "State", "Restarts", "Image"], containers.iter().map(container))))
        }
        (ui::card("Events", ui::or_problem(&events.map_err(Problem::from), |events| event_table(cx, events))))
        @for log in logs { (log) }
        (ui::copyable(html! { "kubectl logs " (name) " -n " (namespace) }))
    };
    Ok(Page::new(name, body).subtitle(format!("Pod in namespace {namespace}")))
}

fn container(status: &ContainerStatus) -> Vec<Markup> {
    let state = status.state.clone().unwrap_or_default();
    let (tone, text, message) = match (state.waiting, state.terminated) {
        (Some(waiting), _) => (Tone::Warning, waiting.reason.unwrap_or_default(), waiting.message),
        (_, Some(ended)) => (
            if ended.exit_code == 0 { Tone::Neutral } else { Tone::Bad },
            format!("Exited with {}", ended.exit_code),
            ended.reason,
        ),
        _ if status.ready => (Tone::Good, "Running".to_owned(), None),
        _ => (Tone::Warning, "Not ready".to_owned(), None),
    };
    let state = html! { (ui::badge(tone, &text)) @if let Some(message) = message { div.muted.small { (message) } } };
    cells![status.name, state, status.restart_count, status.image]
}

fn event_table(cx: &Context, events: &[Event]) -> Markup {
    if events.is_empty() {
        return ui::empty("No Events", "Events are kept for an hour.");
    }
    let time =
        |event: &Event| event.last_timestamp.as_ref().or(event.metadata.creation_timestamp.as_ref()).map(|it| it.0);
    let mut events: Vec<_> = events.iter().collect();
    events.sort_by_key(|event| std::cmp::Reverse(time(event)));
    let row = |event: &Event| {
        let tone = if event.type_.as_deref() == Some("Warning") { Tone::Warning } else { Tone::Neutral };
        let [reason, message] = [&event.reason, &event.message].map(|text| text.as_deref().unwrap_or_default());
        cells![ui::badge(tone, reason), message, ui::time(cx, time(event))]
    };
    ui::table(&["Reason", "Message", "Last seen"], events.into_iter().map(row))
}

/// A container that waits for its restart has only the log of its last run.
async fn log(pods: &Pods, namespace: &str, name: &str, container: &ContainerStatus) -> Markup {
    let is_waiting = container.state.as_ref().is_none_or(|state| state.waiting.is_some());
    if is_waiting && container.last_state.as_ref().is_none_or(|state| state.terminated.is_none()) {
        return html! {};
    }
    let body = match pods.log(namespace, name, &container.name, is_waiting).await {
        Ok(log) if log.is_empty() => ui::empty("The log is empty", ""),
        Ok(log) => html! { div.yaml { pre { (log) } } },
        Err(error) => ui::empty("The log is unavailable", ui::sentence(&errors::describe(&error))),
    };
    let aside = format!("The last {MAX_LOG_LINES} lines{}", if is_waiting { " of the previous run" } else { "" });
    ui::card_with(&format!("Log of {}", container.name), aside, body)
}
