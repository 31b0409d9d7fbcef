//! One control plane, as `allot explain controlplane` and `allot certs` describe it.

use allotment_api::controlplanes::{Component, NestedAPIServer, NestedControllerManager, NestedEtcd, names};
use allotment_client::calls::errors;
use allotment_client::clusters::certificates::{SecretSummary, read_certificates};
use allotment_client::clusters::control_planes::read_components;
use allotment_core::controlplanes::cluster_name;
use allotment_machinery::printable::counted;
use allotment_views::control_plane::{Settings, is_outdated, manager, member_state, not_ready, phase};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use kube::core::PartialObjectMeta;
use maud::{Markup, html};

use super::control_planes::{ControlPlaneSummary, phase_badge};
use super::lists;
use super::reader::CacheReader;
use crate::context::Context;
use crate::ui::{self, Page, Tone, View, cells};

/// The remaining lifetime below which a certificate is highlighted. Managed ones are renewed earlier.
const EXPIRY_WARNING: SignedDuration = SignedDuration::from_hours(14 * 24);
const OUTDATED: &str = "The latest spec has not been reconciled yet.";

pub(crate) async fn show(cx: &Context, namespace: &str, name: &str) -> View {
    // These watches only trigger the next rendering. Without them, the periodic refresh shows the changes.
    let _ = tokio::join!(
        cx.list_in::<PartialObjectMeta<NestedEtcd>>(namespace),
        cx.list_in::<PartialObjectMeta<NestedAPIServer>>(namespace),
        cx.list_in::<PartialObjectMeta<NestedControllerManager>>(namespace),
    );
    let ncp = cx.get_complete::<ControlPlaneSummary>(namespace, name).await?;
    let reader = CacheReader::new(cx);
    let (components, secrets) =
        tokio::join!(read_components(&reader, &ncp), read_certificates(&cx.platform.client, &ncp));
    let components = components?;
    let status = ncp.status.clone().unwrap_or_default().common;
    let endpoint = ncp.spec.control_plane_endpoint.as_ref().map(|endpoint| html! { code { (endpoint.url()) } });
    let mut facts = vec![
        ("Version", lists::optional(status.version.as_ref())),
        ("Runtime", lists::optional(ncp.annotations().get(names::RUNTIME))),
        ("Cluster name", html! { (cluster_name(&ncp)) }),
        ("Created", ui::time(cx, ncp.creation_timestamp().map(|time| time.0))),
        ("Endpoint", lists::optional(endpoint)),
    ];
    if ncp.metadata.deletion_timestamp.is_some() {
        facts.push(("Finalizers", lists::inline(ncp.finalizers(), |finalizer| html! { (finalizer) })));
    }
    let certificates = match &secrets {
        Ok(secrets) => certificates(cx, secrets),
        Err(error) => ui::empty("The certificates cannot be read", errors::describe(error)),
    };
    let body = html! {
        (reader.caveats())
        @if let Some(cause) = not_ready(&ncp) { (ui::notice(Tone::Warning, "This control plane is not ready", ui::sentence(&cause))) }
        @if is_outdated(&ncp.metadata, &status) { (ui::notice(Tone::Info, "This status is outdated", OUTDATED)) }
        @if let Some(target) = ncp.annotations().get(names::ROTATE) {
            (ui::notice(Tone::Info, "Rotating", format!("A rotation of {target} is in progress.")))
        }
        (ui::card("Details", ui::facts(facts)))
        div.components { @for component in &components { (component_card(component, Settings::new(&ncp, component))) } }
        (ui::card("Conditions", ui::conditions(cx, &status.conditions)))
        (ui::command(cx, &["allot", "explain", "controlplane", name, "-n", namespace]))
        (ui::card("Certificates", certificates))
        (ui::command(cx, &["allot", "certs", name, "-n", namespace]))
    };
    Ok(Page::new(name, body)
        .subtitle(format!("NestedControlPlane in namespace {namespace}"))
        .badges(phase_badge(phase(&status))))
}

fn component_card(component: &Component, settings: Settings) -> Markup {
    let status = component.status.clone().unwrap_or_default().common;
    let mut facts = vec![
        ("Name", html! { (component.name()) }),
        ("Replicas", html! { (settings.replicas) }),
        ("Version", lists::optional(status.version.as_ref())),
    ];
    facts.extend(settings.requested_version.map(|version| ("Requested", html! { (version) })));
    facts.extend(manager(component).map(|manager| ("Managed by", html! { (manager) })));
    facts.extend(settings.patches.map(|patches| ("Patches", html! { (patches) })));
    let body = html! {
        (ui::facts(facts))
        ul.remarks {
            @if is_outdated(&component.metadata, &status) { li { (OUTDATED) } }
            @for condition in &status.conditions {
                @let code = format!("{}={} ({})", condition.type_, condition.status, condition.reason);
                li { (ui::explained(&condition.message, &code)) }
            }
            @for member in &status.members { li { strong { "Member" } " " (member_state(member)) } }
        }
    };
    ui::card_with(component.kind.kind(), phase_badge(phase(&status)), body)
}

/// Renders one row for each certificate, earliest expiry first, and one for each Secret without any.
fn certificates(cx: &Context, secrets: &[SecretSummary]) -> Markup {
    let mut rows = Vec::new();
    for secret in secrets {
        for certificate in &secret.certificates {
            let end = certificate.not_after;
            let names = lists::inline(&certificate.sans, |name| html! { (name) });
            let subject =
                html! { (certificate.subject) @if !certificate.sans.is_empty() { div.small.muted { (names) } } };
            rows.push((end, cells![secret.name, expiry(cx, end), secret.source(), subject]));
        }
        if secret.certificates.is_empty() {
            let (expires, subject) = match secret.key_ids.len() {
                0 => (ui::badge(Tone::Bad, "Unreadable"), "no readable certificate".to_owned()),
                count => (html! { span.muted { "never" } }, counted(count, "key")),
            };
            rows.push((Timestamp::MAX, cells![secret.name, expires, secret.source(), subject]));
        }
    }
    rows.sort_by_key(|(end, _)| *end);
    match rows.is_empty() {
        true => ui::empty("No certificates yet", "The controller issues them when the control plane starts."),
        false => ui::table(&["Secret", "Expires", "Source", "Subject"], rows.into_iter().map(|(_, row)| row)),
    }
}

fn expiry(cx: &Context, end: Timestamp) -> Markup {
    html! {
        div.row {
            (ui::time(cx, Some(end)))
            @if end < cx.now { (ui::badge(Tone::Bad, "Expired")) }
            @else if cx.now.duration_until(end) < EXPIRY_WARNING { (ui::badge(Tone::Warning, "Expires soon")) }
        }
    }
}
