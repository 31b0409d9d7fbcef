//! One Cluster: its tenants, their storage usage, and who has which access until when.

use allotment_api::requests::{Cluster, ClusterProvider, DeletionPolicy};
use allotment_client::overview;
use allotment_core::quota::{FULL_PERCENT, QuotaUsage};
use allotment_core::write::ObjectKey;
use allotment_views::format;
use allotment_views::overview::ClusterSummary;
use allotment_views::team::TeamSummary;
use kube::ResourceExt as _;
use maud::{Markup, html};

use super::summaries::{self, AccessRow, ClusterRow, RequestRow};
use super::{access, clusters, hosts, pods, providers};
use crate::cache::{Cached as _, Objects};
use crate::context::Context;
use crate::links;
use crate::ui::{self, Page, Tone, View, cells};

pub(crate) async fn show(cx: &Context, namespace: &str, name: &str) -> View {
    let cluster = cx.get_complete::<ClusterRow>(namespace, name).await?;
    // A dedicated Cluster has the page of its request.
    if let Some((namespace, name)) = ClusterSummary::new(&cluster).request.as_deref()
        && cx.get::<RequestRow>(namespace, name).await.is_ok()
    {
        return Box::pin(super::request::show(cx, namespace, name)).await;
    }
    let (access, purposes) = tokio::join!(cx.list::<AccessRow>(), summaries::purposes(cx, None));
    let key = ObjectKey::new(namespace, name);
    let ClusterRow { summary, message, deleted_at, .. } = ClusterRow::from_object(cluster.clone());
    let deletion = match (deleted_at, cluster.spec.deletion_policy) {
        (Some(_), _) => html! { (ui::time(cx, deleted_at)) ", if it stays idle" },
        (None, Some(DeletionPolicy::WhenIdle)) => html! { "When idle" },
        (None, Some(DeletionPolicy::Retain) | None) => html! { "Only by hand" },
    };
    let facts = [
        ("Purposes", ui::text(&summary.purposes.join(", "))),
        ("Tenants", clusters::tenants(&summary, &purposes.unwrap_or_default())),
        ("Profile", html! { (summary.provider) "/" (summary.profile) }),
        ("Version", ui::text(&summary.version)),
        ("Created", ui::time(cx, summary.created)),
        ("Deletion", deletion),
    ];
    let details = ui::facts(facts.into_iter().chain(ui::labels(cluster.labels())));
    let usage = usage(cx, &summary, None).await;
    let conditions = cluster.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let is_current = |access: &AccessRow| access.live_in.as_ref().is_none_or(|uid| *uid == summary.uid);
    let named = access.iter().flat_map(Objects::entries).filter(|(_, access)| access.cluster.as_ref() == Some(&key));
    let rows: Vec<_> = named.filter(|(_, access)| is_current(access)).collect();
    access::review(cx, &rows).await;
    let runs_pods = runs_pods(cx, &key, &summary).await;
    let pods = if summary.health == "Ready" {
        pods::cards(cx, runs_pods, &rows).await
    } else {
        html! {}
    };
    let body = html! {
        @if !message.is_empty() { (ui::notice(summaries::tone(summary.health), "This cluster is not ready", ui::sentence(&message))) }
        (ui::card("Details", details))
        (hosts::urls(&summary.urls))
        (ui::card("Tenants", tenants(cx, &cluster)))
        (ui::card("Access", ui::or_problem(&access, |all| {
            let table = access::table(cx, &rows, None, "Tenants request access on the pages of their requests.");
            html! {
                @if !all.is_complete { p.pad.muted { "There may be other access in namespaces that you cannot read." } }
                @if all.is_complete || !rows.is_empty() { (table) }
            }
        })))
        (pods)
        (usage)
        (ui::folded("Conditions", ui::conditions(cx, conditions)))
    };
    Ok(Page::new(name, body)
        .subtitle(format!("Cluster in namespace {namespace}"))
        .badges(clusters::badges(&summary, runs_pods)))
}

/// Renders what a Cluster uses of the platform's storage, and of its host's quota or that of its `team`.
pub(super) async fn usage(cx: &Context, cluster: &ClusterSummary, team: Option<&TeamSummary>) -> Markup {
    let report = overview::read_storage(&cx.platform.client).await;
    let quotas = report.iter().flatten().flat_map(|report| &report.quotas);
    let quotas: Vec<&QuotaUsage> = quotas.filter(|quota| quota.cluster == cluster.name).collect();
    html! {
        (super::usage::of_cluster(cluster.host_usage.as_deref(), team))
        @if !quotas.is_empty() { (ui::card("Storage", storage_usage(cx, &quotas))) }
    }
}

/// Returns whether the Cluster runs Pods. A user who cannot read its provider learns that from a request.
async fn runs_pods(cx: &Context, key: &ObjectKey, cluster: &ClusterSummary) -> Option<bool> {
    if let Ok(providers) = cx.list::<ClusterProvider>().await {
        return providers::runs_pods(&providers, cluster);
    }
    let requests = cx.list::<RequestRow>().await.ok()?;
    requests.iter().find(|request| request.cluster.as_ref() == Some(key))?.runs_pods
}

fn tenants(cx: &Context, cluster: &Cluster) -> Markup {
    if cluster.spec.tenants.is_empty() {
        return ui::empty("No tenants", "No request is bound to this cluster.");
    }
    let (page, pager) = ui::paged(cx, "tenants", &cluster.spec.tenants);
    let rows = page.iter().map(|tenant| {
        let (request, state) = match tenant.released {
            true => (html! { (tenant.namespace) "/" (tenant.name) }, ui::badge(Tone::Neutral, "Released")),
            false => (links::request(&tenant.namespace, &tenant.name), ui::badge(Tone::Good, "Active")),
        };
        cells![request, ui::text(&tenant.prefix), state]
    });
    html! { (ui::table(&["Request", "Name prefix", "Status"], rows)) (pager) }
}

fn storage_usage(cx: &Context, quotas: &[&QuotaUsage]) -> Markup {
    let (page, pager) = ui::paged(cx, "storage", quotas);
    let rows = page.iter().map(|quota| {
        let tone = if quota.percent() >= FULL_PERCENT { Tone::Bad } else { Tone::Info };
        cells![
            quota.request.as_deref().unwrap_or("Objects without a tenant"),
            ui::percent_bar(tone, quota.percent(), format!("{}%", quota.percent())),
            format!("{} / {}", quota.objects, quota.limits.max_objects),
            format!("{} / {}", format::size(quota.bytes), format::size(quota.limits.max_bytes)),
        ]
    });
    html! { (ui::table(&["Quota", "Used", "Objects", "Bytes"], rows)) (pager) }
}
