//! The hosts of virtual clusters with their checks, and a cluster's URLs.

use allotment_api::hosts::{Freedom, HostConfig};
use allotment_client::hosts::opening;
use allotment_framework::ObjectKey;
use allotment_machinery::quantity::Quantity;
use allotment_views::host::{ADD_HOST, Check, HostSummary};
use allotment_views::overview::ClusterSummary;
use allotment_views::team::Amounts;
use maud::{Markup, html};

use super::lists;
use super::reader::CacheReader;
use super::request_form::checkbox;
use super::summaries::ClusterRow;
use super::usage;
use crate::context::Context;
use crate::links;
use crate::problem::Problem;
use crate::ui::{self, Button, Page, Tone, View, cells};

pub(crate) async fn list(cx: &Context) -> View {
    let hosts = read(cx).await?;
    let body = html! { div.card { (table(cx, &hosts)) } (ui::command(cx, &["allot", "get", "hosts"])) };
    Ok(Page::new("Hosts", body).subtitle("The clusters that run the Pods of virtual clusters"))
}

pub(crate) async fn show(cx: &Context, name: &str) -> View {
    let config = cx.get::<HostConfig>("", name).await?;
    let mut host = HostSummary::new(&config);
    count_clusters(cx, std::slice::from_mut(&mut host)).await;
    let facts = [
        ("Reached through", ui::text(&host.source)),
        ("Provider", links::object(&["providers"], "", &host.provider)),
        ("Version", lists::optional(host.version.as_ref())),
        ("Clusters", ui::text(&host.occupancy())),
        ("Created", ui::time(cx, host.created)),
    ];
    let conditions = config.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let all = cx.list_all::<ClusterRow>().await;
    let is_own = |cluster: &ClusterSummary| cluster.provider == host.provider && cluster.profile == name;
    let clusters: Vec<_> = all
        .iter()
        .flat_map(|all| all.entries())
        .map(|(key, it)| (key, &it.summary))
        .filter(|(_, it)| is_own(it))
        .collect();
    let capacity = config.status.as_ref().map(|status| status.capacity.clone()).unwrap_or_default();
    let total = |index: usize, resource| {
        let used = clusters.iter().filter_map(|(_, cluster)| cluster.host_usage.as_ref()?.amounts()[index].used);
        let used = Some(
            used.filter(|used| used.nanos() > 0).reduce(|sum, used| sum.plus(&used)).unwrap_or(Quantity::from_units(0)),
        );
        Amounts { resource, used, limit: capacity.get(resource).and_then(|amount| amount.parse().ok()) }
    };
    let totals = [total(0, "pods"), total(1, "cpu"), total(2, "memory"), total(3, "storage")];
    let row = |(key, cluster): &(&ObjectKey, &ClusterSummary)| {
        let amounts = cluster.host_usage.as_ref().map(|usage| usage.amounts());
        let [pods, cpu, memory] =
            [0, 1, 2].map(|index| amounts.as_ref().map_or_else(ui::none, |it| usage::bar(&it[index])));
        cells![super::clusters::link(key, cluster), pods, cpu, memory]
    };
    let empty = ui::empty("No clusters", ui::sentence("Request one with `allot create cluster NAME --pods`."));
    let table = lists::table(cx, "clusters", &clusters, &["Cluster", "Pods", "CPU", "Memory"], row, empty);
    let body = html! {
        @if let Some(problem) = host.problem() {
            (ui::notice(tone(&host), "This host does not serve every request", ui::sentence(&problem)))
        }
        (ui::card("Details", ui::facts(facts)))
        @if all.is_ok() { (usage::card("Usage", "Of all virtual clusters, against the capacity of the nodes", &totals)) }
        (ui::card_with("Clusters", "Against each cluster's quota", ui::or_problem(&all, |_| table)))
        (ui::card("Conditions", ui::conditions(cx, conditions)))
    };
    Ok(Page::new(name, body).subtitle("Host").badges(badge(&host)).actions(actions(
        cx,
        name,
        config.spec.is_cordoned(),
    )))
}

/// Renders what access for another person would expose, for the dialogs that give such access.
pub(super) async fn opening_notice(cx: &Context) -> Markup {
    // The users of a shared console sign in at an issuer, so no host serves only its owner.
    if cx.is_shared {
        return html! {};
    }
    let exposures = opening::exposures(&CacheReader::new(cx)).await;
    html! {
        @for exposure in &exposures {
            @let body = html! {
                p { (exposure.summary()) }
                ul.caveats {
                    @for freedom in Freedom::ALL {
                        li { strong { (freedom.as_str()) } " (" (exposure.fate(*freedom)) "): " (exposure.describe(*freedom)) }
                    }
                }
                p { "To keep some, first run:" }
                (ui::command(cx, &["allot", "create", "host", &exposure.host, "--keep", "FREEDOM"]))
            };
            (ui::notice(Tone::Warning, "A host serves only you", body))
        }
    }
}

fn actions(cx: &Context, name: &str, is_cordoned: bool) -> Markup {
    let fields = [("name", name)];
    let dialog = |label, action, body: Markup| {
        let button = Button { label, action, fields: &fields, is_destructive: action == "drain" };
        let body = html! { (body) (ui::command(cx, &["allot", "host", action, name])) };
        ui::dialog(action, &button, &format!("{label} host {name}"), body)
    };
    let drain = html! {
        p { "This moves all clusters to other hosts. Their Pods restart, and their Services get new addresses." }
        (ui::field("to", "New host", "By default, the best one for each cluster.", html! { input id="to" name="to"; }))
        (checkbox("copy", "true", false, "Copy the volumes", "The Pods stop meanwhile. Select none of the others."))
        (checkbox("volumes", "true", false, "Accept empty volumes", "This host keeps the old ones for seven days."))
        (checkbox("older", "true", false, "Accept older volumes", "The new host has them from an earlier stay."))
        (checkbox("lost", "true", false, "The host is lost", "If its Pods still run, they run on both hosts."))
        p.small.muted { "With the same settings as flags, this command also says why a cluster does not move:" }
    };
    html! {
        @if is_cordoned {
            (dialog("Uncordon", "uncordon", html! { p { "The host gets new clusters again, and its drain ends." } }))
        } @else {
            (dialog("Cordon", "cordon", html! { p { "The host keeps its clusters, and gets no new ones." } }))
        }
        (dialog("Drain", "drain", drain))
    }
}

pub(super) async fn read(cx: &Context) -> Result<Vec<HostSummary>, Problem> {
    let mut hosts: Vec<_> = cx.list::<HostConfig>().await?.iter().map(HostSummary::new).collect();
    count_clusters(cx, &mut hosts).await;
    Ok(hosts)
}

async fn count_clusters(cx: &Context, hosts: &mut [HostSummary]) {
    let Ok(clusters) = cx.list_all::<ClusterRow>().await else { return };
    for host in hosts {
        host.count(clusters.iter().map(|it| (it.summary.provider.as_str(), it.summary.profile.as_str())));
    }
}

pub(super) fn table(cx: &Context, hosts: &[HostSummary]) -> Markup {
    let row = |host: &HostSummary| {
        let name = html! { (links::object(&["hosts"], "", &host.name)) div.muted.small { (host.source) } };
        cells![name, badge(host), html! { @for check in &host.checks { (result(check)) } }, host.occupancy()]
    };
    let empty = ui::empty("No hosts", ui::sentence(&format!("Virtual clusters run their Pods on a host. {ADD_HOST}")));
    lists::table(cx, "hosts", hosts, &["Host", "Status", "Checks", "Clusters"], row, empty)
}

fn badge(host: &HostSummary) -> Markup {
    ui::badge(tone(host), &ui::words(host.state()))
}

fn tone(host: &HostSummary) -> Tone {
    match (host.failure(), host.problem()) {
        (Some(_), _) => Tone::Bad,
        (None, Some(_)) => Tone::Warning,
        (None, None) => Tone::Good,
    }
}

fn result(check: &Check) -> Markup {
    let has_failed = check.passed == Some(false);
    html! {
        div.muted[!has_failed] {
            (ui::words(check.name)) ": " (check.result())
            @if has_failed { (ui::sentence(&check.message)) }
        }
    }
}

/// Renders a virtual cluster's URLs, if it has any. A browser can open only some of them.
pub(super) fn urls(urls: &[String]) -> Markup {
    let is_link = |url: &str| (url.starts_with("http://") || url.starts_with("https://")) && !url.contains('*');
    let list = html! {
        @for url in urls {
            div { @if is_link(url) { a href=(url) target="_blank" rel="noopener noreferrer" { (url) } } @else { (url) } }
        }
    };
    html! { @if !urls.is_empty() { (ui::card("URLs", html! { div.pad { (list) } })) } }
}
