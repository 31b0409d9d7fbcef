//! Lists of Shoots.

use std::sync::Arc;

use allotment_api::catalog::{Shoot, Stored};
use allotment_api::reasons::ConditionType;
use allotment_core::catalog::{CachedShoot, ProfileKey};
use allotment_core::conditions::find;
use allotment_core::placement::ShootEntry;
use allotment_core::write::ObjectKey;
use maud::{Markup, html};

use super::{lists, seeds};
use crate::cache::{Cached, Objects};
use crate::context::Context;
use crate::links;
use crate::problem::Problem;
use crate::ui::{self, Tone, cells};

/// The columns of one Shoot, and the profile entries that it uses.
pub(super) struct ShootSummary {
    pub(super) usage: Arc<CachedShoot>,
    pub(super) seed: Option<String>,
    pub(super) state: ShootState,
    region: Option<String>,
}

/// The placement of a Shoot, as its status reports it.
pub(super) struct ShootState {
    pub(super) label: &'static str,
    pub(super) tone: Tone,
    /// The message of the condition that reports a problem.
    pub(super) problem: Option<String>,
}

impl Cached for ShootSummary {
    type Object = Stored<Shoot>;

    fn from_object(shoot: Stored<Shoot>) -> Self {
        let (usage, region, is_decodable) = match &shoot {
            Stored::Read(shoot) => (CachedShoot::read(shoot), shoot.spec.region.clone(), true),
            Stored::Unread(shoot) => (CachedShoot::from_undecodable(shoot), None, false),
        };
        let entry = ShootEntry::from(shoot);
        let invalid =
            || ShootState { label: "Invalid", tone: Tone::Bad, problem: Some("the spec cannot be decoded".into()) };
        let state = if is_decodable { ShootState::of(&entry) } else { invalid() };
        ShootSummary { usage: Arc::new(usage), seed: entry.seed, state, region }
    }
}

impl ShootState {
    pub(super) fn of(shoot: &ShootEntry) -> Self {
        let message = |type_, status: &str| {
            let condition = find(&shoot.status.conditions, type_).filter(|condition| condition.status == status);
            condition.map(|condition| condition.message.clone())
        };
        let unscheduled = message(ConditionType::Scheduled, "False");
        let violation =
            message(ConditionType::OutOfPolicy, "True").or_else(|| message(ConditionType::ExclusivityViolated, "True"));
        let (label, tone, problem) = match &shoot.seed {
            _ if !shoot.is_active => ("Terminating", Tone::Neutral, None),
            None if shoot.is_pending() => ("Pending", Tone::Warning, unscheduled),
            None => ("Delegated", Tone::Neutral, None),
            Some(_) if violation.is_some() => ("Out of policy", Tone::Bad, violation),
            Some(_) if unscheduled.is_some() => ("Not scheduled", Tone::Warning, unscheduled),
            Some(_) if shoot.migration_source().is_some() => ("Migrating", Tone::Info, None),
            Some(_) => ("Bound", Tone::Good, None),
        };
        ShootState { label, tone, problem }
    }

    pub(super) fn needs_attention(&self) -> bool {
        matches!(self.tone, Tone::Warning | Tone::Bad)
    }
}

/// Returns the Shoots in one namespace or all.
pub(super) async fn list(cx: &Context, namespace: Option<&str>) -> Result<Objects<ShootSummary>, Problem> {
    match namespace {
        Some(namespace) => cx.list_in(namespace).await,
        None => cx.list().await,
    }
}

/// Renders the Shoots that match the filter, starting with those that need attention.
pub(super) fn table<'a>(cx: &Context, shoots: impl Iterator<Item = (&'a ObjectKey, &'a ShootSummary)>) -> Markup {
    let is_match = |(key, shoot): &(&ObjectKey, &ShootSummary)| {
        let [seed, region, problem] =
            [&shoot.seed, &shoot.region, &shoot.state.problem].map(|text| text.as_deref().unwrap_or(""));
        ui::matches(cx, &[&key.to_string(), shoot.state.label, seed, region, problem])
    };
    let mut shoots: Vec<_> = shoots.filter(is_match).collect();
    shoots.sort_by_key(|(_, shoot)| !shoot.state.needs_attention());
    let empty = lists::empty(cx, "No Shoots", "A project member or the gardener provider can create one.");
    let headings = ["Shoot", "Placement", "Seed", "Region", "Profile"];
    lists::table(cx, "page", &shoots, &headings, |(key, shoot)| row(cx, key, shoot), empty)
}

fn row(cx: &Context, key: &ObjectKey, shoot: &ShootSummary) -> Vec<Markup> {
    let ShootState { label, tone, problem } = &shoot.state;
    cells![
        links::shoot(&key.namespace, &key.name),
        html! {
            (ui::badge(*tone, label))
            @if let Some(problem) = problem {
                @if *tone == Tone::Warning { p { "It waits for a Seed. Open it to see why." } }
                div.small.muted { (ui::sentence(problem)) }
            }
        },
        lists::optional(shoot.seed.as_ref().map(|seed| seeds::link(cx, seed))),
        lists::optional(shoot.region.as_ref()),
        lists::optional(shoot.usage.profile.as_ref().map(profile_link)),
    ]
}

pub(super) fn profile_link(profile: &ProfileKey) -> Markup {
    match profile {
        ProfileKey::Cloud(name) => links::profile("", name),
        ProfileKey::Private(key) => links::profile(&key.namespace, &key.name),
    }
}
