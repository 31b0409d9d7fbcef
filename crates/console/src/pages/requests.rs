//! The list of ClusterRequests.

use allotment_api::reasons::Verdict;
use allotment_core::write::ObjectKey;
use maud::{Markup, html};

use super::summaries::{self, ClusterRow, RequestRow};
use crate::context::Context;
use crate::links;
use crate::ui::{self, Page, View, cells};

pub(crate) async fn list(cx: &Context) -> View {
    let (requests, clusters) = tokio::join!(cx.list::<RequestRow>(), cx.list::<ClusterRow>());
    let requests = requests?;
    let mut found: Vec<_> = requests.entries().filter(|(key, request)| matches(cx, key, request)).collect();
    let count = |verdict: Verdict| found.iter().filter(|(_, request)| request.verdict() == verdict.as_str()).count();
    let mut tabs = vec![("", "All", found.len())];
    tabs.extend([Verdict::Pending, Verdict::Denied, Verdict::Granted].map(|it| (it.as_str(), it.as_str(), count(it))));
    found.retain(|(_, request)| ["", request.verdict()].contains(&cx.param("status")));
    found.sort_by_key(|(_, request)| request.not_granted.is_none());

    let (page, pager) = ui::paged(cx, "page", &found);
    let rows = page.iter().map(|(key, request)| {
        let result = match &request.cluster {
            Some(cluster) => summaries::cluster_link(clusters.as_ref().ok(), cluster),
            None => html! { (request.reason()) },
        };
        let (name, state) = (links::request(&key.namespace, &key.name), summaries::state(&request.state));
        cells![name, state, request.purposes.join(", "), result, ui::time(cx, request.created)]
    });
    let body = html! {
        div.card {
            div.toolbar { (ui::tabs(cx, "status", &tabs)) (ui::filter(cx, "Filter requests")) }
            @if requests.iter().next().is_none() {
                (ui::empty("No requests yet", html! {
                    p { "A request gets your team a shared or dedicated cluster." }
                    (new_button())
                }))
            } @else if page.is_empty() {
                (ui::empty("No requests match", "Change the filter or select another status."))
            } @else {
                (ui::table(&["Request", "Status", "Purposes", "Cluster or reason", "Created"], rows))
                (pager)
            }
        }
    };
    Ok(Page::new("Requests", body).subtitle("The clusters that teams have asked for").actions(new_button()))
}

pub(super) fn matches(cx: &Context, key: &ObjectKey, request: &RequestRow) -> bool {
    cx.param("q").is_empty()
        || ui::matches(cx, &[&key.to_string(), &request.state, request.reason(), &request.purposes.join(" ")])
}

pub(super) fn new_button() -> Markup {
    html! { a.button.primary href="/requests/new" { "Request a cluster" } }
}
