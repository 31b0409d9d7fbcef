//! The form that requests a cluster, and its live dry run.

use allotment_api::reasons::Verdict;
use allotment_api::requests::{ClusterProvider, Purpose};
use allotment_client::request_spec::DEFAULT_PURPOSE;
use allotment_views::preview::Preview;
use kube::ResourceExt as _;
use maud::{Markup, html};

use super::{request, summaries};
use crate::context::Context;
use crate::problem::Problem;
use crate::ui::{self, Page, Tone, View};

/// Maximum number of suggestions for a field.
const MAX_SUGGESTIONS: usize = 200;

pub(crate) async fn show(cx: &Context) -> View {
    let (purposes, providers, namespaces) =
        tokio::join!(cx.list::<Purpose>(), cx.list::<ClusterProvider>(), cx.namespaces());
    let purposes = purposes?;
    // Requesters usually cannot read providers. The dry run then names the supported versions.
    let statuses = providers.iter().flat_map(|all| all.iter()).filter_map(|provider| provider.status.as_ref());
    let profiles: Vec<_> = statuses.flat_map(|status| &status.profiles).collect();
    let versions = profiles.iter().flat_map(|profile| &profile.supported_versions).map(|it| it.version.as_str());
    let traits = profiles.iter().flat_map(|profile| &profile.supported_traits).filter_map(|it| it.key());
    let text = |name: &str, label: &str, hint: &str| {
        ui::field(name, label, hint, html! { input id=(name) name=(name) list={ (name) "-list" } spellcheck="false"; })
    };
    let fields = html! {
        div.fields {
            (ui::field("name", "Name", "", html! { input id="name" name="name" required spellcheck="false"; }))
            (ui::field("namespace", "Namespace", "", html! {
                input id="namespace" name="namespace" required list="namespace-list" value=[namespaces.first()];
            }))
            (ui::field("purpose", "Purpose", "The class of cluster, as the operator defined it.", html! {
                select id="purpose" name="purpose" required {
                    @for purpose in purposes.iter() {
                        @let name = purpose.name_any();
                        option value=(name) data-key=(name) selected[name == DEFAULT_PURPOSE] {
                            (name)
                            @if purpose.spec.dedicated == Some(true) { " (dedicated)" } @else { " (shared)" }
                        }
                    }
                }
            }))
            (text("version", "Kubernetes version", "Such as 1.36. Empty accepts any."))
        }
        (text("trait", "Traits", "Separated by spaces. not:TRAIT excludes a trait, and ?TRAIT prefers one."))
        details {
            summary { "More options" }
            div.fields {
                (ui::field("dedicated", "Sharing", "", html! {
                    select id="dedicated" name="dedicated" {
                        option value="" { "Set by the Purpose" }
                        option value="true" { "Dedicated" }
                        option value="false" { "Shared" }
                    }
                }))
                (text("prefix", "Name prefix", "For your namespaces on a shared cluster, such as shop-."))
                (text("priority", "Priority", "Higher values go first."))
            }
        }
        (suggestions("namespace", namespaces.iter().map(String::as_str)))
        (suggestions("version", versions))
        (suggestions("trait", traits))
    };
    let body = html! {
        form.columns data-action="request" autocomplete="off" {
            (ui::card("Request", html! {
                div.pad.stack data-preview="preview-request" {
                    (fields)
                    div.outcome role="alert" data-keep {}
                    div.row { button.primary type="submit" { "Create request" } a.button href="/requests" { "Cancel" } }
                }
            }))
            (ui::card_with("Dry run", "Updates as you type", html! { div.preview aria-live="polite" data-keep {} }))
        }
    };
    Ok(Page::new("Request a cluster", body).subtitle("The dry run shows the decision before anything is created"))
}

fn suggestions<'a>(field: &str, values: impl Iterator<Item = &'a str>) -> Markup {
    let values: std::collections::BTreeSet<&str> = values.take(MAX_SUGGESTIONS).collect();
    html! { datalist id={ (field) "-list" } { @for value in values { option value=(value) {} } } }
}

/// Renders the result of a dry run, and the command that creates the request.
pub(crate) fn preview(cx: &Context, result: &Result<Preview, Problem>, command: Option<&[String]>) -> Markup {
    let command: Option<Vec<&str>> = command.map(|words| words.iter().map(String::as_str).collect());
    let rejections = result.as_ref().ok().map(Preview::rejections);
    html! {
        div.pad.stack {
            @match result {
                Ok(preview) => {
                    @let tone = summaries::tone(preview.verdict.unwrap_or(Verdict::Pending).as_str());
                    @let message = preview.message.as_deref().unwrap_or_default();
                    (ui::notice(tone, &format!("This request {}", preview.summary), message))
                    @if let Some(reason) = &preview.prefix {
                        (ui::notice(Tone::Warning, "The prefix would not be honored", reason))
                    }
                    @for warning in &preview.warnings { (ui::notice(Tone::Warning, "Warning", warning)) }
                }
                Err(problem) => { (ui::notice(Tone::Bad, "This request would be rejected", problem.to_string())) }
            }
            @if let Some(command) = &command { (ui::command(cx, command)) }
        }
        @if let Some(rejections) = &rejections {
            @if !rejections.remedies.is_empty() { (request::remedies(rejections)) }
            @if !rejections.candidates.is_empty() { (request::candidates(rejections)) }
        }
    }
}
