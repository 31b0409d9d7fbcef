//! The list of ClusterRequests. A tenant sees it as "My clusters".

use allotment_api::reasons::Verdict;
use allotment_core::write::ObjectKey;
use maud::{Markup, html};

use super::request_actions;
use super::summaries::RequestRow;
use crate::context::Context;
use crate::links;
use crate::permissions::Action;
use crate::ui::{self, Page, View, cells};

pub(crate) async fn list(cx: &Context) -> View {
    let requests = cx.list::<RequestRow>().await?;
    let mut found: Vec<_> = requests.entries().filter(|(key, request)| matches(cx, key, request)).collect();
    let count = |verdict: Verdict| found.iter().filter(|(_, request)| request.verdict() == verdict.as_str()).count();
    let mut tabs = vec![("", "All", found.len())];
    tabs.extend([Verdict::Pending, Verdict::Denied, Verdict::Granted].map(|it| (it.as_str(), it.as_str(), count(it))));
    found.retain(|(_, request)| ["", request.verdict()].contains(&cx.param("status")));
    found.sort_by_key(|(_, request)| request.not_granted.is_none());

    let (page, pager) = ui::paged(cx, "page", &found);
    let expiring = page.iter().filter(|(_, request)| request.deadline.is_some());
    cx.review(expiring.map(|(key, _)| key.namespace.as_str()).collect()).await;
    let rows = page.iter().map(|(key, request)| {
        let state = html! {
            (request.badges())
            @if let Some(it) = &request.not_granted { div.small { (ui::explained(&it.message, &it.reason)) } }
        };
        let expiry = html! {
            div.row.unbroken {
                (request.expiry(cx))
                @if request.deadline.is_some() && cx.may(Action::PATCH, &key.namespace) {
                    (request_actions::extend(cx, key, &request.uid))
                }
            }
        };
        let (name, version) = (links::request(&key.namespace, &key.name), ui::text(&request.version));
        cells![name, state, request.purposes.join(", "), version, expiry, ui::time(cx, request.created)]
    });
    let (title, subtitle, noun) = match requests.is_complete {
        true => ("Requests", "The clusters that teams have asked for", "requests"),
        false => ("My clusters", "Open a cluster to get its kubeconfig, or to share, copy or delete it", "clusters"),
    };
    let button = new_button(cx).await;
    let body = html! {
        div.card {
            div.toolbar { (ui::tabs(cx, "status", &tabs)) (ui::filter(cx, &format!("Filter {noun}"))) }
            @if requests.iter().next().is_none() {
                (ui::empty(&format!("No {noun} yet"), html! {
                    p { "A request gets your team a shared or dedicated cluster." }
                    (button)
                }))
            } @else if page.is_empty() {
                (ui::empty(&format!("No {noun} match"), "Change the filter or select another status."))
            } @else {
                (ui::table(&["Name", "Status", "Purposes", "Version", "Expires", "Created"], rows))
                (pager)
            }
        }
    };
    Ok(Page::new(title, body).subtitle(subtitle).actions(button))
}

pub(super) fn matches(cx: &Context, key: &ObjectKey, request: &RequestRow) -> bool {
    cx.param("q").is_empty()
        || ui::matches(cx, &[&key.to_string(), &request.state, request.reason(), &request.purposes.join(" ")])
}

pub(super) async fn new_button(cx: &Context) -> Markup {
    let is_allowed = cx.may_request().await;
    html! { @if is_allowed { a.button.primary href="/requests/new" { "Request a cluster" } } }
}
