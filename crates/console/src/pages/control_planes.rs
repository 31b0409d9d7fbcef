//! The list of control planes.

use allotment_api::controlplanes::{NestedControlPlane, names};
use allotment_core::write::ObjectKey;
use allotment_views::control_plane::{not_ready, phase};
use jiff::Timestamp;
use kube::ResourceExt;
use maud::{Markup, html};

use super::lists;
use crate::cache::Cached;
use crate::context::Context;
use crate::links;
use crate::ui::{self, Page, Tone, View, cells};

/// The columns of one control plane.
pub(super) struct ControlPlaneSummary {
    phase: Option<String>,
    runtime: Option<String>,
    version: Option<String>,
    /// The reason why the control plane is not ready.
    pub(super) problem: Option<String>,
    is_rotating: bool,
    pub(super) resource_version: String,
    created: Option<Timestamp>,
}

impl Cached for ControlPlaneSummary {
    type Object = NestedControlPlane;

    fn from_object(ncp: NestedControlPlane) -> Self {
        let status = ncp.status.as_ref().map(|status| &status.common);
        ControlPlaneSummary {
            phase: status.and_then(phase).map(str::to_owned),
            runtime: ncp.annotations().get(names::RUNTIME).cloned(),
            version: status.and_then(|status| status.version.clone()),
            problem: not_ready(&ncp),
            is_rotating: ncp.annotations().contains_key(names::ROTATE),
            resource_version: ncp.resource_version().unwrap_or_default(),
            created: ncp.creation_timestamp().map(|time| time.0),
        }
    }
}

pub(crate) async fn list(cx: &Context) -> View {
    let planes = cx.list::<ControlPlaneSummary>().await?;
    let is_match = |(key, plane): &(&ObjectKey, &ControlPlaneSummary)| {
        let [phase, runtime, version, problem] =
            [&plane.phase, &plane.runtime, &plane.version, &plane.problem].map(|text| text.as_deref().unwrap_or(""));
        ui::matches(cx, &[&key.to_string(), phase, runtime, version, problem])
    };
    let all: Vec<_> = planes.entries().filter(is_match).collect();
    let (ready, others): (Vec<_>, Vec<_>) = all.iter().copied().partition(|(_, plane)| plane.problem.is_none());
    let tabs = [("", "All", all.len()), ("not-ready", "Not ready", others.len()), ("ready", "Ready", ready.len())];
    let shown = match cx.param("state") {
        "ready" => ready,
        "not-ready" => others,
        _ => [others, ready].concat(),
    };
    let hint = "The nested provider creates one for each of its Clusters. You can also apply a NestedControlPlane.";
    let table = lists::table(
        cx,
        "page",
        &shown,
        &["Control plane", "Phase", "Version", "Runtime", "Problem", "Created"],
        |(key, plane)| row(cx, key, plane),
        lists::empty(cx, "No control planes", hint),
    );
    let body = html! {
        (lists::card(html! { (ui::tabs(cx, "state", &tabs)) (ui::filter(cx, "Filter control planes")) }, table))
        @if planes.is_complete { (ui::command(cx, &["kubectl", "get", "ncp", "-A"])) }
        @else { (ui::command(cx, &["kubectl", "get", "ncp"])) }
    };
    Ok(Page::new("Control planes", body).subtitle("Components, versions and certificates"))
}

fn row(cx: &Context, key: &ObjectKey, plane: &ControlPlaneSummary) -> Vec<Markup> {
    let phase = html! {
        div.row { (phase_badge(plane.phase.as_deref())) @if plane.is_rotating { (ui::badge(Tone::Info, "Rotating")) } }
    };
    cells![
        links::control_plane(&key.namespace, &key.name),
        phase,
        lists::optional(plane.version.as_ref()),
        lists::optional(plane.runtime.as_ref()),
        lists::optional(plane.problem.as_deref().map(ui::sentence)),
        ui::time(cx, plane.created),
    ]
}

pub(super) fn phase_badge(phase: Option<&str>) -> Markup {
    let tone = match phase {
        Some("Ready") => Tone::Good,
        Some("NotReady") => Tone::Bad,
        Some("Pending") => Tone::Warning,
        Some("Provisioning") => Tone::Info,
        _ => Tone::Neutral,
    };
    ui::badge(tone, &ui::words(phase.unwrap_or("Unknown")))
}
