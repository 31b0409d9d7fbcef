//! The workloads of a cluster, and why the cluster rejects their Pods.

use allotment_client::clusters::pods::Pods;
use allotment_views::workload::{FAILED_CREATE, Workload, WorkloadState};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::Event;
use k8s_openapi::api::networking::v1::Ingress;
use kube::Resource;
use maud::{Markup, html};
use serde::de::DeserializeOwned;

use crate::context::Context;
use crate::ui::{self, Tone, cells};

/// The first workloads of one kind.
struct Part {
    workloads: Vec<Workload>,
    /// Whether the cluster has more, or the user cannot list the kind.
    is_partial: bool,
}

/// Renders the workloads, starting with the blocked ones. Renders nothing if there are none to show.
pub(super) async fn card(cx: &Context, cluster: &Pods, namespace: Option<&str>) -> Markup {
    let selector = format!("fieldSelector=reason={FAILED_CREATE}");
    let (deployments, stateful_sets, daemon_sets, cron_jobs, jobs, failures) = tokio::join!(
        read::<Deployment>(cluster, namespace),
        read::<StatefulSet>(cluster, namespace),
        read::<DaemonSet>(cluster, namespace),
        read::<CronJob>(cluster, namespace),
        read::<Job>(cluster, namespace),
        cluster.objects::<Event>(namespace, &selector),
    );
    let parts = [deployments, stateful_sets, daemon_sets, cron_jobs, jobs];
    let is_partial = parts.iter().any(|part| part.is_partial);
    let mut workloads: Vec<Workload> = parts.into_iter().flat_map(|part| part.workloads).collect();
    if workloads.is_empty() {
        return html! {};
    }
    let failures = failures.map(|list| list.items).unwrap_or_default();
    for workload in &mut workloads {
        workload.explain(&failures);
    }
    workloads.sort_by_key(|workload| !matches!(workload.state, WorkloadState::Blocked(_)));

    let (page, pager) = ui::paged(cx, "workloads", &workloads);
    let rows = page.iter().map(|it| {
        let key = format!("{} {}/{}", it.kind, it.namespace, it.name);
        let name = html! { strong data-key=(key) { span.muted { (it.namespace) "/" } wbr; (it.name) } };
        cells![name, it.kind, state(&it.state), it.progress, ui::time(cx, it.created)]
    });
    let table = ui::table(&["Workload", "Kind", "Status", "Ready", "Created"], rows);
    let aside = if is_partial { "There may be more, which kubectl lists" } else { "" };
    ui::card_with("Workloads", aside, html! { (table) (pager) })
}

/// Renders the host names of the Ingresses, for a user who cannot read the URLs that the platform reports.
pub(super) async fn host_names(cluster: &Pods, namespace: Option<&str>) -> Markup {
    let ingresses = cluster.objects::<Ingress>(namespace, "").await.map(|list| list.items).unwrap_or_default();
    let rules = ingresses.into_iter().filter_map(|ingress| ingress.spec?.rules).flatten();
    let names: std::collections::BTreeSet<String> = rules.filter_map(|rule| rule.host).collect();
    let list = html! { div.pad.row { @for name in &names { code.label { (name) } } } };
    html! { @if !names.is_empty() { (ui::card_with("Host names", "Of the cluster's Ingresses", list)) } }
}

async fn read<K>(cluster: &Pods, namespace: Option<&str>) -> Part
where
    K: Resource<DynamicType = ()> + DeserializeOwned + Clone + Into<Workload>,
{
    let Ok(list) = cluster.objects::<K>(namespace, "").await else {
        return Part { workloads: Vec::new(), is_partial: true };
    };
    let is_partial = list.metadata.continue_.is_some_and(|token| !token.is_empty());
    Part { workloads: list.items.into_iter().map(Into::into).collect(), is_partial }
}

fn state(state: &WorkloadState) -> Markup {
    match state {
        WorkloadState::Blocked(cause) => {
            html! { (ui::badge(Tone::Bad, "Blocked")) div.small { div.explained { (cause) } } }
        }
        WorkloadState::Ready => ui::badge(Tone::Good, "Ready"),
        WorkloadState::NotReady => ui::badge(Tone::Warning, "Not ready"),
        WorkloadState::Running => ui::badge(Tone::Info, "Running"),
        WorkloadState::Complete => ui::badge(Tone::Neutral, "Complete"),
        WorkloadState::Failed => ui::badge(Tone::Bad, "Failed"),
        WorkloadState::Scheduled => ui::badge(Tone::Neutral, "Scheduled"),
        WorkloadState::Suspended => ui::badge(Tone::Neutral, "Suspended"),
    }
}
