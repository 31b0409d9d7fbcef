//! Bars of usage against a quota or a capacity.

use allotment_views::team::Amounts;
use maud::{Markup, html};

use crate::ui::{self, Tone};

const WARNING_PERCENT: u64 = 80;

/// Renders a bar, or only the amount if it has no limit.
pub(super) fn bar(amounts: &Amounts) -> Markup {
    let Some((used, limit)) = amounts.used.zip(amounts.limit) else { return html! { (amounts.to_string()) } };
    let percent = u64::try_from(used.nanos().saturating_mul(100) / limit.nanos().max(1)).unwrap_or(u64::MAX);
    let tone = match percent {
        100.. => Tone::Bad,
        WARNING_PERCENT.. => Tone::Warning,
        _ => Tone::Info,
    };
    ui::percent_bar(tone, percent, amounts.to_string().replace('/', " of "))
}

pub(super) fn card(title: &str, aside: &str, all: &[Amounts]) -> Markup {
    let label = |resource| match resource {
        "clusters" => "Clusters",
        "pods" => "Pods",
        "cpu" => "Requested CPU",
        "memory" => "Requested memory",
        _ => "Requested storage",
    };
    ui::card_with(title, aside, ui::facts(all.iter().map(|amounts| (label(amounts.resource), bar(amounts)))))
}
