//! The cards about virtual clusters: the hosts with their checks, and a cluster's quota on its host.

use allotment_api::hosts::HostConfig;
use allotment_views::host::{Check, HostSummary, HostUsage};
use maud::{Markup, html};

use super::summaries::ClusterRow;
use crate::cache::Objects;
use crate::context::Context;
use crate::ui::{self, Tone, cells};

/// Renders the hosts. The result is empty if there are none, or if the user cannot list them.
pub(super) async fn card(cx: &Context, clusters: Option<&Objects<ClusterRow>>) -> Markup {
    let mut hosts: Vec<_> =
        cx.list::<HostConfig>().await.iter().flat_map(Objects::iter).map(HostSummary::new).collect();
    if let Some(clusters) = clusters.filter(|clusters| clusters.is_complete) {
        for host in &mut hosts {
            host.count(clusters.iter().map(|it| (it.summary.provider.as_str(), it.summary.profile.as_str())));
        }
    }
    let (page, pager) = ui::paged(cx, "hosts", &hosts);
    let rows = page.iter().map(|host| {
        let tone = match (host.failure(), host.problem()) {
            (Some(_), _) => Tone::Bad,
            (None, Some(_)) => Tone::Warning,
            (None, None) => Tone::Good,
        };
        let checks = html! { @for check in &host.checks { div { (result(check)) } } };
        let name = html! { (host.name) div.muted.small { (host.source) } };
        cells![name, ui::badge(tone, host.state()), checks, host.occupancy()]
    });
    let table = html! { (ui::table(&["Host", "Status", "Checks", "Clusters"], rows)) (pager) };
    html! { @if !hosts.is_empty() { (ui::card("Hosts", table)) } }
}

fn result(check: &Check) -> Markup {
    html! { span.muted[check.passed == Some(true)] { (check.describe()) } }
}

/// Renders each limit of a virtual cluster with its use.
pub(super) fn quota(usage: &HostUsage) -> Markup {
    let rows = usage.hard.keys().map(|resource| cells![resource, usage.ratio(resource)]);
    ui::card("Pods and quota", ui::table(&["Resource", "Used of limit"], rows))
}
