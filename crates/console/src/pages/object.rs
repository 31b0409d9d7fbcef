//! The tabs that the page of every object has: its summary, its Events and its YAML.

use allotment_views::format;
use futures::future::LocalBoxFuture;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Event;
use kube::Api;
use kube::api::{ApiResource, DynamicObject, ListParams};
use maud::{Markup, html};

use super::lists;
use crate::context::Context;
use crate::problem::Problem;
use crate::ui::{self, Page, Tone, View, cells};

/// The values of the query parameter `tab`, with their labels.
const TABS: [(&str, &str); 3] = [("", "Summary"), ("events", "Events"), ("yaml", "YAML")];
/// Maximum number of Events to read. An object normally has a few, but tenants can add more.
const MAX_EVENTS: u32 = 200;

/// The object of a page.
pub(crate) struct Subject<'a> {
    pub(crate) resource: ApiResource,
    /// Empty for a cluster-scoped object.
    pub(crate) namespace: &'a str,
    pub(crate) name: &'a str,
}

/// Adds the tabs to `summary`, which must fail unless the object exists. Every tab has the summary's header.
pub(crate) async fn show(cx: &Context, subject: Subject<'_>, summary: LocalBoxFuture<'_, View>) -> View {
    let page = summary.await?;
    let content = match cx.param("tab") {
        "events" => ui::card("Events", ui::or_problem(&events(cx, &subject).await, Markup::clone)),
        "yaml" => yaml(read(cx, &subject).await?)?,
        _ => page.body,
    };
    let body = html! {
        nav.page-tabs aria-label="Object" {
            @for (value, label) in TABS {
                a data-key=(label) href=(cx.location.with(&[("tab", value)]))
                    aria-current=[(cx.param("tab") == value).then_some("true")] { (label) }
            }
        }
        (content)
    };
    Ok(Page { body, ..page })
}

/// Reads the object without a type, so that it keeps the fields that this build does not know.
async fn read(cx: &Context, subject: &Subject<'_>) -> Result<DynamicObject, Problem> {
    let api: Api<DynamicObject> = match subject.namespace {
        "" => Api::all_with(cx.platform.client.clone(), &subject.resource),
        namespace => Api::namespaced_with(cx.platform.client.clone(), namespace, &subject.resource),
    };
    Ok(api.get(subject.name).await?)
}

fn yaml(mut object: DynamicObject) -> Result<Markup, Problem> {
    object.metadata.managed_fields = None;
    let text = format::yaml(&object)?;
    Ok(html! { div.card.yaml { button type="button" data-copy { "Copy" } pre { code { (text) } } } })
}

async fn events(cx: &Context, subject: &Subject<'_>) -> Result<Markup, Problem> {
    let uid = read(cx, subject).await?.metadata.uid.unwrap_or_default();
    let namespace = if subject.namespace.is_empty() { "default" } else { subject.namespace };
    let params = ListParams::default().fields(&format!("involvedObject.uid={uid}")).limit(MAX_EVENTS);
    let mut list = Api::<Event>::namespaced(cx.platform.client.clone(), namespace).list(&params).await?;
    list.items.sort_by_key(|event| std::cmp::Reverse(last_seen(event)));
    let row = |event: &Event| {
        let [type_, message, reason] =
            [&event.type_, &event.message, &event.reason].map(|text| text.as_deref().unwrap_or_default());
        let badge = ui::badge(if type_ == "Warning" { Tone::Warning } else { Tone::Neutral }, type_);
        cells![ui::explained(message, reason), badge, event.count.unwrap_or(1), ui::time(cx, last_seen(event))]
    };
    let empty = ui::empty("No recent Events", "The API server keeps Events only for a limited time.");
    Ok(html! {
        (lists::table(cx, "events", &list.items, &["Event", "Type", "Count", "Last seen"], row, empty))
        @if list.metadata.continue_.is_some_and(|token| !token.is_empty()) {
            p.pad.muted { "The object may have more Events. To see all, run " code { "kubectl events" } "." }
        }
    })
}

fn last_seen(event: &Event) -> Option<Timestamp> {
    event.last_timestamp.as_ref().or(event.metadata.creation_timestamp.as_ref()).map(|time| time.0)
}
