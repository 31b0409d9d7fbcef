//! The search across all kinds that the console shows.

use allotment_api::catalog::{CloudProfile, NamespacedCloudProfile, PrivateCloudProfile, Shoot};
use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::placement::Seed;
use allotment_api::requests::ClusterSnapshot;
use allotment_core::write::ObjectKey;
use allotment_machinery::printable::counted;
use kube::core::PartialObjectMeta;
use maud::{Markup, html};

use super::summaries::{self, AccessRow, ClusterRow, RequestRow};
use super::{clusters, requests};
use crate::cache::{Cached, Objects};
use crate::context::Context;
use crate::links;
use crate::problem::Problem;
use crate::ui::{self, Page, View, cells};

/// A matching object. Only the hits on the current page are rendered.
struct Hit<'a> {
    kind: &'static str,
    key: &'a ObjectKey,
    link: fn(&str, &str) -> Markup,
    state: &'a str,
}

pub(crate) async fn show(cx: &Context) -> View {
    if cx.param("q").is_empty() {
        let hint = "Type part of a name, a namespace, a Purpose, a reason or a user.";
        return Ok(Page::new("Search", html! { div.card { (ui::empty("What are you looking for?", hint)) } }));
    }
    let (requests, clusters, access, snapshots, control_planes, shoots, seeds, profiles, private_profiles, namespaced) = tokio::join!(
        cx.list::<RequestRow>(),
        cx.list::<ClusterRow>(),
        cx.list::<AccessRow>(),
        cx.list::<ClusterSnapshot>(),
        cx.list::<PartialObjectMeta<NestedControlPlane>>(),
        cx.list::<PartialObjectMeta<Shoot>>(),
        cx.list::<PartialObjectMeta<Seed>>(),
        cx.list::<PartialObjectMeta<CloudProfile>>(),
        cx.list::<PartialObjectMeta<PrivateCloudProfile>>(),
        cx.list::<PartialObjectMeta<NamespacedCloudProfile>>(),
    );
    let mut hits = Vec::new();
    for (key, request) in entries(&requests).filter(|(key, request)| requests::matches(cx, key, request)) {
        hits.push(Hit { kind: "Request", key, link: links::request, state: &request.state });
    }
    for (key, cluster) in entries(&clusters).filter(|(_, cluster)| clusters::matches(cx, cluster)) {
        hits.push(Hit { kind: "Cluster", key, link: links::cluster, state: cluster.summary.health });
    }
    for (_, access) in entries(&access).filter(|(key, it)| ui::matches(cx, &[&key.to_string(), &it.requested_by])) {
        let hit = |key, link: fn(&str, &str) -> Markup| Hit { kind: "Access", key, link, state: access.state };
        let request = access.request.as_ref().map(|key| hit(key, links::request));
        hits.extend(request.or_else(|| access.cluster.as_ref().map(|key| hit(key, links::cluster))));
    }
    hits.extend(by_name(cx, &snapshots, "Snapshot", links::snapshot));
    hits.extend(by_name(cx, &control_planes, "Control plane", links::control_plane));
    hits.extend(by_name(cx, &shoots, "Shoot", links::shoot));
    hits.extend(by_name(cx, &seeds, "Seed", |_, name| links::object(&["placement", "seeds"], "", name)));
    hits.extend(by_name(cx, &profiles, "Cloud profile", links::profile));
    hits.extend(by_name(cx, &private_profiles, "Private cloud profile", links::profile));
    hits.extend(by_name(cx, &namespaced, "Namespaced cloud profile", |namespace, name| {
        links::profile_of_kind("NamespacedCloudProfile", namespace, name)
    }));
    hits.sort_by_key(|hit| hit.key.name != cx.param("q"));

    let (page, pager) = ui::paged(cx, "page", &hits);
    let rows = page.iter().map(|hit| {
        let state = html! { @if !hit.state.is_empty() { (summaries::state(hit.state)) } };
        cells![(hit.link)(&hit.key.namespace, &hit.key.name), hit.kind, state]
    });
    let body = html! {
        div.card {
            @if let Err(problem @ (Problem::Failed(_) | Problem::Unauthorized(_))) = &requests {
                (problem)
            } @else if hits.is_empty() {
                (ui::empty("Nothing found", "The search covers only the objects that you can list."))
            } @else {
                (ui::table(&["Name", "Kind", "Status"], rows))
                (pager)
            }
        }
    };
    Ok(Page::new("Search", body).subtitle(format!("{} for “{}”", counted(hits.len(), "result"), cx.param("q"))))
}

fn entries<T: Cached>(objects: &Result<Objects<T>, Problem>) -> impl Iterator<Item = (&ObjectKey, &T)> {
    objects.iter().flat_map(|objects| objects.entries())
}

fn by_name<'a, T: Cached>(
    cx: &Context,
    objects: &'a Result<Objects<T>, Problem>,
    kind: &'static str,
    link: fn(&str, &str) -> Markup,
) -> Vec<Hit<'a>> {
    let found = entries(objects).filter(|(key, _)| ui::matches(cx, &[&key.to_string()]));
    found.map(|(key, _)| Hit { kind, key, link, state: "" }).collect()
}
