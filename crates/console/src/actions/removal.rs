//! The action that ends a person's or a group's access to a team, and the plan that precedes it.

use allotment_client::teams::offboarding::{Leftover, Plan};
use kube::ResourceExt as _;
use maud::{Markup, html};
use serde_json::json;

use super::form::Form;
use super::reply::Reply;
use crate::context::Context;
use crate::pages::request_form::checkbox;
use crate::problem::Problem;
use crate::ui::{self, Tone};

/// The field with which a displayed plan names its subject.
const PLANNED: &str = "planned";

/// Shows what the removal would end, and what would keep working.
pub(super) async fn preview(cx: &Context, form: &Form) -> Result<Reply, Problem> {
    if form.member().is_err() && form.get("person").is_empty() {
        return Ok(Reply::html(html! {}));
    }
    let plan = plan(cx, form).await?;
    let cascade_hint = "Pipelines and people that depend on it lose their access.";
    Ok(Reply::html(html! {
        div.stack {
            input type="hidden" name=(PLANNED) value=(fingerprint(&plan));
            (section(&format!("This ends for {}", plan.subject), &plan.ends))
            (section("This stops working", &plan.stops))
            (warnings(&plan.warnings))
            @if !plan.leftovers.is_empty() {
                (leftovers(&plan.leftovers))
            }
            @if plan.leftovers.iter().any(Leftover::cascades) {
                (checkbox("cascade", "true", false, "Also end what they set up for others", cascade_hint))
            }
        }
    }))
}

pub(super) async fn remove(cx: &Context, form: &Form) -> Result<Reply, Problem> {
    let mut plan = plan(cx, form).await?;
    if form.get(PLANNED) != fingerprint(&plan) {
        return Err(Problem::Invalid("Wait for the plan, and review it first.".to_owned()));
    }
    plan.apply().await?;
    // The removal has happened, so a later failure must not hide its result.
    let cascaded = if form.get("cascade") == "true" { plan.cascade().await } else { Ok(Vec::new()) };
    let cascaded = cascaded.map_err(Problem::from);
    let title = if !plan.leftovers.is_empty() || cascaded.is_err() {
        "Access has not fully ended"
    } else if !plan.warnings.is_empty() {
        // A warning can mean that the user could not see everything that remains.
        "Removed, with warnings"
    } else {
        "Access has ended"
    };
    let body = html! {
        p { "Removed " (plan.subject.to_string()) " from team " (form.get("team")) "." }
        @match &cascaded {
            Ok(ended) => (section("This has also ended", ended)),
            Err(problem) => (ui::notice(Tone::Bad, problem.title(), ui::sentences(&problem.to_string()))),
        }
        (warnings(&plan.warnings))
        @if !plan.leftovers.is_empty() { (leftovers(&plan.leftovers)) }
    };
    Ok(Reply::report(title, body))
}

async fn plan(cx: &Context, form: &Form) -> Result<Plan, Problem> {
    let team = form.team(cx).await?.name_any();
    Ok(Plan::for_team(&cx.platform, &team, &form.member()?).await?)
}

/// A short name can resolve to another person by the time of the confirmation. JSON keeps any name intact in a field.
fn fingerprint(plan: &Plan) -> String {
    json!(plan.subject).to_string()
}

fn section(title: &str, lines: &[String]) -> Markup {
    html! { @if !lines.is_empty() { div.plan data-key=(title) { h3 { (title) } ul { @for line in lines { li { (line) } } } } } }
}

pub(super) fn warnings(warnings: &[String]) -> Markup {
    let list = html! { @for warning in warnings { (ui::sentence(warning)) } };
    html! { @if !warnings.is_empty() { (ui::notice(Tone::Warning, "Note", list)) } }
}

pub(super) fn leftovers(leftovers: &[Leftover]) -> Markup {
    html! {
        div.plan data-key="leftovers" {
            h3 { "These keep working until you replace them" }
            @for leftover in leftovers {
                div.plan {
                    (ui::sentence(&leftover.reason))
                    (ui::copyable(&leftover.command))
                }
            }
        }
    }
}
