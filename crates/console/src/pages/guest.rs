//! The clusters that other teams have shared with the user, who cannot read their ClusterRequests.

use allotment_core::write::ObjectKey;
use maud::{Markup, html};

use super::{access, lists, pods};
use crate::context::Context;
use crate::links;
use crate::personal::PersonalCluster;
use crate::problem::Problem;
use crate::ui::{self, Page, Tone, View, cells};

/// Shows `page`, or what a guest can see if the user may not read the request.
pub(crate) async fn show_or(cx: &Context, namespace: &str, name: &str, page: impl Future<Output = View>) -> View {
    let forbidden = match page.await {
        Err(problem @ Problem::Forbidden(_)) => problem,
        view => return view,
    };
    let key = ObjectKey::new(namespace, name);
    let listing = cx.personal_access().await;
    let Some(cluster) = listing.clusters.get(&key) else { return Err(forbidden) };
    let facts = [
        ("Shared by", ui::text(&cluster.shared_by)),
        ("Your role", ui::text(cluster.role)),
        ("Namespace in the cluster", ui::text(cluster.namespace.as_deref().unwrap_or("All"))),
    ];
    let contents = pods::cards_for_guest(cx, &key).await;
    let body = html! {
        (ui::card("Details", ui::facts(facts)))
        (contents)
        (ui::command(cx, &["allot", "get", "kubeconfig", name, "-n", namespace]))
    };
    Ok(Page::new(name, body)
        .subtitle(format!("Cluster in namespace {namespace}"))
        .badges(ui::badge(Tone::Info, "Shared with you"))
        .actions(access::download_personal(cx, &key, &listing))
        .serving_guests())
}

/// Renders the clusters that match the filter.
pub(super) fn card(cx: &Context, all: &[(&ObjectKey, &PersonalCluster)]) -> Markup {
    let found: Vec<_> = all.iter().filter(|(key, it)| ui::matches(cx, &[&key.to_string(), &it.shared_by])).collect();
    let row = |(key, cluster): &&(&ObjectKey, &PersonalCluster)| {
        cells![links::request(&key.namespace, &key.name), cluster.role, cluster.shared_by]
    };
    let empty = lists::empty(cx, "No shared clusters", "");
    ui::card("Shared with you", lists::table(cx, "shared", &found, &["Name", "Your role", "Shared by"], row, empty))
}
