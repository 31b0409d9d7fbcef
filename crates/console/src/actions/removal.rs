//! The action that ends a person's or a group's access to a team, and the previews of a removal and a revocation.

use allotment_api::requests::AccessRequest;
use allotment_client::access::revocation;
use allotment_client::calls::scope::Scope;
use allotment_client::teams::offboarding::{Completion, Leftover, Plan};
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
/// The field that confirms the name of an unknown user, although a known one is similar.
const ALLOW_UNKNOWN: &str = "allow-unknown";
const UNKNOWN_USER: &str = "There is no record of this user, so the block ends no existing access.";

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
            @if plan.blocks() {
                p { "This also blocks them in the team, even if a group includes them, until you select Unblock." }
            }
            @if !plan.is_known() { p { (UNKNOWN_USER) } }
            @if let Some(question) = plan.suggest_names() {
                (warnings(&[question]))
                (checkbox(ALLOW_UNKNOWN, "true", false, "Block exactly this name", "The others keep their access."))
            }
            (section("This gets new tokens in your name", &plan.replaces))
            (section("This stops working", &plan.stops))
            (warnings(&[plan.warnings.as_slice(), &plan.gaps].concat()))
            @if !plan.leftovers.is_empty() {
                (leftovers(&plan.leftovers))
            }
            @if plan.can_cascade() {
                (checkbox("cascade", "true", false, "Also end what they set up for others", cascade_hint))
            }
        }
    }))
}

/// Shows the webhooks and token Secrets that would stop with an AccessRequest.
pub(super) async fn preview_revocation(scope: &Scope, access: &AccessRequest) -> Result<Reply, Problem> {
    let preview = revocation::preview(scope, access).await?;
    Ok(Reply::html(html! {
        (section("This stops working", &preview.stops))
        (warnings(&preview.warnings))
    }))
}

pub(super) async fn remove(cx: &Context, form: &Form) -> Result<Reply, Problem> {
    let mut plan = plan(cx, form).await?;
    if form.get(PLANNED) != fingerprint(&plan) {
        return Err(Problem::Invalid("Wait for the plan, and review it first.".to_owned()));
    }
    if let Some(question) = plan.suggest_names()
        && form.get(ALLOW_UNKNOWN) != "true"
    {
        return Err(Problem::Invalid(format!("There is no record of {}; {question}", plan.subject)));
    }
    if form.get("cascade") == "true" {
        plan.cascade()?;
    }
    plan.apply().await?;

    let subject = plan.subject.to_string();
    let intro = html! {
        @if plan.is_known() {
            p { "Removed " (subject) " from team " (form.get("team")) "." }
        } @else {
            p { "Blocked " (subject) " in team " (form.get("team")) ". " (UNKNOWN_USER) }
        }
        @if plan.blocks() { p { "They stay blocked in the team until you select Unblock, or add them again." } }
    };
    let title = if !plan.is_known() {
        "Blocked an unknown user"
    } else if plan.warnings.is_empty() {
        "Access has ended"
    } else {
        "Removed, with warnings"
    };
    Ok(report(&plan, title, &intro))
}

/// Shows the result of a removal or a demotion. It has `title` only if all access has ended.
pub(super) fn report(plan: &Plan, title: &str, intro: &Markup) -> Reply {
    let title = match plan.completion() {
        Completion::Ended => title,
        Completion::Partial | Completion::Unconfirmed => "Access has not fully ended",
    };
    let unconfirmed = html! { @for cause in &plan.unconfirmed { (ui::sentence(cause)) } };
    let body = html! {
        (intro)
        @if !plan.unconfirmed.is_empty() { (ui::notice(Tone::Bad, "This has not ended yet", unconfirmed)) }
        (section("This has ended", &plan.ends))
        (section("This has new tokens, so its users need a new kubeconfig", &plan.replaces))
        (section("This stops with the access", &plan.stops))
        (warnings(&[plan.warnings.as_slice(), &plan.gaps].concat()))
        @if !plan.leftovers.is_empty() { (leftovers(&plan.leftovers)) }
    };
    Reply::report(title, body)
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

fn leftovers(leftovers: &[Leftover]) -> Markup {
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
