//! One ClusterRequest: the decision, the rejected candidates, and the access to its cluster.

use allotment_api::reasons::Verdict;
use allotment_api::requests::{ClusterRequest, ClusterRequestGrant};
use allotment_api::traits::TraitEntry;
use allotment_client::hosts;
use allotment_core::write::ObjectKey;
use allotment_views::overview;
use allotment_views::rejection::Rejections;
use kube::ResourceExt as _;
use maud::{Markup, html};

use super::access;
use super::reader::CacheReader;
use super::summaries::{self, AccessRow, ClusterRow, RequestRow};
use crate::cache::Objects;
use crate::context::Context;
use crate::problem::Problem;
use crate::ui::{self, Button, Page, Tone, View, cells};

pub(crate) async fn show(cx: &Context, namespace: &str, name: &str) -> View {
    let request = cx.get_complete::<RequestRow>(namespace, name).await?;
    let (grant, clusters, access, own_access) = tokio::join!(
        cx.fetch::<ClusterRequestGrant>(namespace, name),
        cx.list::<ClusterRow>(),
        list_access(cx, namespace),
        cx.get::<AccessRow>(namespace, name),
    );
    let (key, grant) = (ObjectKey::new(namespace, name), grant.ok().map(|grant| grant.spec));
    let (spec, status) = (&request.spec, request.status.clone().unwrap_or_default());
    let (state, verdict) = (overview::request_state(&request), status.status.unwrap_or(Verdict::Pending));
    let is_for_request = |access: &AccessRow| access.request.as_ref() == Some(&key);
    let own_access = own_access.ok().filter(|own| is_for_request(own));
    let rejections = Rejections::of(&status);
    let host_advice = hosts::advice(&CacheReader::new(cx), spec, &status.reason).await;

    let cluster = status.cluster_ref.as_ref().map_or_else(ui::none, |cluster| {
        let key = ObjectKey::new(cluster.namespace.as_deref().unwrap_or(namespace), &cluster.name);
        summaries::cluster_link(clusters.as_ref().ok(), &key)
    });
    let sharing = match grant.as_ref().map(|grant| grant.resolved.dedicated).or(spec.dedicated) {
        Some(true) => "Dedicated",
        Some(false) => "Shared",
        None => "Set by the Purposes",
    };
    let prefix = grant.as_ref().map(|grant| grant.prefix.as_str()).or(spec.prefix.as_deref());
    let version = spec.kubernetes.as_ref().and_then(|kubernetes| kubernetes.version.as_deref());
    let traits: Vec<String> = spec.traits.iter().map(describe_trait).collect();
    let facts = [
        ("Purposes", html! { (spec.purposes.join(", ")) }),
        ("Cluster", cluster),
        ("Sharing", html! { (sharing) }),
        ("Name prefix", ui::text(prefix.unwrap_or_default())),
        ("Requested version", html! { (version.unwrap_or("Any")) }),
        ("Traits", ui::text(&traits.join(", "))),
        ("Priority", html! { (spec.priority.unwrap_or(0)) }),
        ("Created", ui::time(cx, request.creation_timestamp().map(|time| time.0))),
    ];
    let details = ui::facts(facts.into_iter().chain(ui::labels(request.labels())));
    let access_hint = match verdict == Verdict::Granted {
        true => "Request access to get a kubeconfig.",
        false => "Once the request is granted, you can request access and get a kubeconfig.",
    };
    let body = html! {
        @if status.observed_generation != request.metadata.generation {
            (ui::notice(Tone::Info, "Waiting for a decision", "The latest spec has not been scheduled yet."))
        } @else if verdict == Verdict::Granted {
            (ui::notice(summaries::tone(state), verdict.as_str(), &status.message))
        } @else {
            (ui::notice(summaries::tone(verdict.as_str()), &format!("{verdict}: {}", status.reason), &status.message))
        }
        @for line in &host_advice { (ui::notice(Tone::Info, "Hosts", line)) }
        @if !rejections.remedies.is_empty() { (ui::card("What would change the outcome", remedies(&rejections))) }
        @if !rejections.candidates.is_empty() { (ui::card("Rejected candidates", candidates(&rejections))) }
        (ui::card("Details", details))
        (ui::card_with(
            "Access",
            html! { @if verdict == Verdict::Granted { (access::request(cx, &request, own_access.as_deref())) } },
            ui::or_problem(&access, |all| {
                let rows: Vec<_> = all.entries().filter(|(_, access)| is_for_request(access)).collect();
                access::table(cx, &rows, access_hint)
            }),
        ))
        @if !status.conditions.is_empty() { (ui::card("Conditions", ui::conditions(cx, &status.conditions))) }
        (ui::command(cx, &["allot", "explain", "request", name, "-n", namespace]))
    };
    let subtitle = format!("ClusterRequest in namespace {namespace}");
    Ok(Page::new(name, body).subtitle(subtitle).badges(summaries::state(state)).actions(delete(cx, &request, &key)))
}

/// Lists the visible access. Fails unless that includes `namespace`, so that unreadable access is not shown as none.
async fn list_access(cx: &Context, namespace: &str) -> Result<Objects<AccessRow>, Problem> {
    cx.list_in::<AccessRow>(namespace).await?;
    cx.list::<AccessRow>().await
}

pub(super) fn remedies(rejections: &Rejections) -> Markup {
    html! {
        ul.remedies {
            @for (reason, remedy) in &rejections.remedies {
                li { (ui::badge(Tone::Neutral, reason)) span { (remedy) } }
            }
        }
    }
}

pub(super) fn candidates(rejections: &Rejections) -> Markup {
    let rows = rejections.candidates.chunk_by(|a, b| a.name == b.name).map(|findings| {
        let reasons = html! {
            @for finding in findings {
                div { (finding.reason) @if !finding.detail.is_empty() { span.muted { ": " (finding.detail) } } }
            }
        };
        cells![findings[0].name, reasons]
    });
    html! {
        (ui::table(&["Candidate", "Reasons"], rows))
        @if rejections.omitted > 0 { div.pager { span.muted { "and " (rejections.omitted) " more" } } }
    }
}

/// Formats a trait as `--trait` takes it, and an expression as JSON.
fn describe_trait(entry: &TraitEntry) -> String {
    let Some(name) = entry.key() else { return serde_json::json!(entry).to_string() };
    format!("{}{}{name}", if entry.is_optional() { "?" } else { "" }, if entry.is_negated() { "not:" } else { "" })
}

fn delete(cx: &Context, request: &ClusterRequest, key: &ObjectKey) -> Markup {
    let uid = request.uid().unwrap_or_default();
    let fields = access::identify(key, &uid);
    let button = Button { label: "Delete request", action: "delete", fields: &fields, is_destructive: true };
    let body = html! {
        p {
            "This revokes the access to the cluster and releases it. A dedicated cluster is deleted with all its data, "
            "unless its deletion policy retains it. You cannot undo this."
        }
        (ui::command(cx, &["allot", "delete", "cluster", &key.name, "-n", &key.namespace]))
    };
    ui::dialog("delete-request", &button, &format!("Delete request {key}?"), body)
}
