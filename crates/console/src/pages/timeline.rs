//! Draws the expiration dates of versions on a common time axis.

use allotment_api::catalog::Date;
use allotment_core::catalog::Expiring;
use allotment_views::versions::version_name;
use jiff::{SignedDuration, Timestamp};
use maud::{Markup, html};

use super::lists;
use crate::context::Context;
use crate::links;
use crate::ui::{self, Tone};

/// The remaining time below which a version is highlighted. It is the default of `allot catalog expiring`.
const EXPIRY_WARNING: SignedDuration = SignedDuration::from_hours(30 * 24);

/// Renders one page of versions as a table with a bar from now until each date.
///
/// The axis covers `period`, or else ends at the last date.
pub(super) fn render(
    cx: &Context,
    versions: &[Expiring],
    period: Option<SignedDuration>,
    are_shoots_visible: bool,
) -> Markup {
    let (page, pager) = ui::paged(cx, "versions", versions);
    let span = page
        .iter()
        .filter_map(expiry)
        .map(|at| cx.now.duration_until(at))
        .fold(period.unwrap_or(EXPIRY_WARNING), Ord::max);
    html! {
        table.timeline {
            thead {
                tr {
                    th scope="col" { "Version" }
                    th scope="col" { "Expires" }
                    th.axis scope="col" {
                        div { span { "Today" } span { (day(cx.now + span / 2)) } span { (day(cx.now + span)) } }
                    }
                    th scope="col" { "Profiles" }
                    th scope="col" { "Shoots" }
                }
            }
            tbody { @for version in page { (row(cx, version, span, are_shoots_visible)) } }
        }
        (pager)
    }
}

fn row(cx: &Context, version: &Expiring, span: SignedDuration, are_shoots_visible: bool) -> Markup {
    let at = expiry(version);
    let remaining = at.map(|at| cx.now.duration_until(at));
    let tone = match remaining {
        _ if version.expired => Tone::Bad,
        Some(remaining) if remaining <= EXPIRY_WARNING => Tone::Warning,
        Some(_) => Tone::Info,
        None => Tone::Good,
    };
    let percent = remaining.map_or(100, |remaining| remaining.as_secs().max(0) * 100 / span.as_secs());
    let shoot_link = |key: &String| {
        let (namespace, name) = key.split_once('/').unwrap_or(("", key));
        links::shoot(namespace, name)
    };
    html! {
        tr data-key={ (version.cloud_profile) (version.path) (at.map(day).unwrap_or_default()) } {
            td data-label="Version" { div { (version_name(version)) } }
            td data-label="Expires" {
                div {
                    @if let Some(at) = at {
                        time datetime=(at.to_string()) { (day(at)) }
                        div.small.muted { @if version.expired { "expired " } (ui::time(cx, Some(at))) }
                    } @else { "never" }
                }
            }
            td.track data-label="Remaining" {
                svg class=(tone.class()) aria-hidden="true" {
                    @for x in ["0", "50%", "100%"] { line x1=(x) x2=(x) y2="100%" {} }
                    rect y="7" width={ (percent) "%" } height="6" rx="3" {}
                    @if at.is_some() { circle cx={ (percent) "%" } cy="10" r="6" {} }
                }
            }
            td data-label="Profiles" {
                div { (lists::stacked(&version.profiles, |profile| links::profile_of_kind(profile.kind, &profile.namespace, &profile.name))) }
            }
            td data-label="Shoots" {
                div { @if are_shoots_visible { (lists::stacked(&version.shoots, shoot_link)) } @else { span.muted { "not visible" } } }
            }
        }
    }
}

fn expiry(version: &Expiring) -> Option<Timestamp> {
    version.expires.as_ref().and_then(Date::at)
}

fn day(at: Timestamp) -> String {
    at.strftime("%Y-%m-%d").to_string()
}
