//! One profile, as `allot explain cloudprofile`, `explain privatecloudprofile` and `catalog diff` describe it.

use allotment_api::catalog::{CachedNamespacedProfile, CachedProfile, CloudProfile, Conflict, Stored};
use allotment_client::catalog::profiles;
use allotment_core::catalog::{Change, Difference, Expiring, IndexedCloudProfile, PrivateKind, ProfileKey};
use allotment_core::write::ObjectKey;
use allotment_views::catalog::{CatalogView, expiring_versions};
use allotment_views::comparison::{Comparison, format_value};
use allotment_views::profile::{CloudProfileReport, PrivateProfileReport};
use jiff::Timestamp;
use kube::api::ObjectMeta;
use maud::{Markup, html};
use serde_json::Value;

use super::profiles::{additions, problem_badges, shoot_count};
use super::reader::CacheReader;
use super::scope::Scope;
use super::{lists, shoots, timeline};
use crate::context::Context;
use crate::links;
use crate::problem::Problem;
use crate::ui::{self, Page, Tone, View, cells};

pub(crate) async fn cloud(cx: &Context, name: &str) -> View {
    let stored = cx.get::<Stored<CloudProfile>>("", name).await?;
    let indexed = IndexedCloudProfile::new(decoded("CloudProfile", &stored)?);
    let scope = Scope::of(cx).await?;
    let reader = CacheReader::new(cx);
    let view = profiles::observe_cloud_profile(&reader, &indexed, scope.namespace()).await?;
    let shoots =
        shoots_card(cx, scope.namespace(), &scope.qualify("Shoots"), &ProfileKey::Cloud(name.to_owned())).await;
    let report = CloudProfileReport::new(&indexed, &view, scope.namespace(), cx.now);
    let spec = indexed.parent.spec();
    let count = |names: &[String], is_visible| html! { @if is_visible { (names.len()) } @else { "not visible" } };
    let kubernetes = spec.kubernetes.as_ref().map(|kubernetes| kubernetes.versions.as_slice()).unwrap_or_default();
    let offer = [
        ("Type", html! { (spec.type_) }),
        ("Kubernetes", lists::inline(kubernetes, |entry| html! { (entry.version) })),
        ("Machine images", lists::inline(&spec.machine_images, |entry| html! { (entry.name) })),
        ("Machine types", lists::inline(&spec.machine_types, |entry| html! { (entry.name) })),
        ("Regions", lists::inline(&spec.regions, |entry| html! { (entry.name) })),
    ];
    let private = [report.children.as_slice(), report.namespaced.as_slice()].concat();
    let dependents = [
        ("Private profiles", count(&private, view.private_listed || view.namespaced_listed)),
        ("Shoots", count(&report.shoots, view.shoots_listed)),
        ("Shoots of private profiles", count(&report.shoots_of_children, view.shoots_listed && view.private_listed)),
    ];
    let dependents = html! { (ui::facts(dependents)) (deletion(&report.deletion())) };
    let versions = versions(cx, &view, expiring_versions(&view, cx.now, Timestamp::MAX), &report.versions);
    let body = html! {
        (reader.caveats())
        div.columns { (ui::card("Content", ui::facts(offer))) (ui::card(&scope.qualify("Dependents"), dependents)) }
        (versions)
        @if !private.is_empty() { (ui::card(&scope.qualify("Private profiles"), children(cx, &view, name))) }
        (shoots)
        (ui::card("Conditions", ui::conditions(cx, &indexed.status.conditions)))
        (scope.command(cx, &["allot", "explain", "cloudprofile", name]))
    };
    Ok(Page::new(name, body)
        .subtitle("CloudProfile")
        .badges(terminating(&indexed.metadata))
        .actions(scope.switcher(cx)))
}

pub(crate) async fn private(cx: &Context, kind: PrivateKind, namespace: &str, name: &str) -> View {
    let private: CachedProfile = match kind {
        PrivateKind::Private => decoded(kind.as_str(), &*cx.get::<Stored<CachedProfile>>(namespace, name).await?)?,
        _ => decoded(kind.as_str(), &*cx.get::<Stored<CachedNamespacedProfile>>(namespace, name).await?)?.into(),
    };
    let reader = CacheReader::new(cx);
    let noun = kind.as_str().to_lowercase();
    // `catalog diff` prefers a PrivateCloudProfile of the same name.
    let argument = if kind == PrivateKind::Private { name.to_owned() } else { format!("{noun}/{name}") };
    let view = profiles::observe_private_profile(&reader, &private).await?;
    let shoots = shoots_card(cx, Some(namespace), "Shoots", &ProfileKey::Private(PrivateKind::key_of(&private))).await;
    let report = PrivateProfileReport::new(&private, &view, cx.now);
    let status = &private.status;
    let parent = &private.spec.parent.name;
    let comparison = view.catalog.profile(parent).map(|indexed| Comparison::new(&private, &indexed.parent));
    let facts = [
        ("Parent", links::profile("", parent)),
        ("Shoots", html! { @if view.shoots_listed { (report.shoots.len()) } @else { "not visible" } }),
        ("Next expiry of its own versions", ui::time(cx, report.next)),
    ];
    let body = html! {
        (reader.caveats())
        @if status.observed_generation != private.metadata.generation {
            (ui::notice(Tone::Info, "The status is outdated", "The latest spec has not been reconciled yet."))
        }
        (ui::card("Details", html! { (ui::facts(facts)) (deletion(&report.deletion())) }))
        @if let Some(comparison) = &comparison {
            (comparison_cards(cx, comparison))
            (ui::command(cx, &["allot", "catalog", "diff", &argument, "-n", namespace]))
            (versions(cx, &view, report.dated_versions(), &report.versions))
        }
        (expired_entries(cx, &private))
        (shoots)
        (ui::card("Conditions", ui::conditions(cx, &status.conditions)))
        (ui::command(cx, &["allot", "explain", &noun, name, "-n", namespace]))
    };
    let badges = html! {
        @if let Some(comparison) = &comparison { (problem_badges(comparison)) }
        (terminating(&private.metadata))
    };
    Ok(Page::new(name, body).subtitle(format!("{} in namespace {namespace}", kind.as_str())).badges(badges))
}

/// Returns a copy of a stored object, unless its spec is undecodable.
pub(super) fn decoded<K: Clone>(kind: &str, stored: &Stored<K>) -> Result<K, Problem> {
    match stored {
        Stored::Read(object) => Ok(object.clone()),
        Stored::Unread(object) => {
            let key = ObjectKey::of(&object.metadata);
            let why = &object.why;
            Err(Problem::Failed(format!("{kind} {key} cannot be decoded: {why}. Fix its spec, or delete it.")))
        }
    }
}

fn terminating(metadata: &ObjectMeta) -> Markup {
    html! { @if metadata.deletion_timestamp.is_some() { (ui::badge(Tone::Warning, "Terminating")) } }
}

fn deletion(text: &str) -> Markup {
    html! { ul.remarks { li { strong { "Deletion" } " " (text) } } }
}

async fn shoots_card(cx: &Context, namespace: Option<&str>, title: &str, profile: &ProfileKey) -> Markup {
    let table = match shoots::list(cx, namespace).await {
        Ok(all) => shoots::table(cx, all.entries().filter(|(_, shoot)| shoot.usage.may_use(profile))),
        Err(problem) => html! { (problem) },
    };
    lists::card(html! { h2 { (title) } (ui::filter(cx, "Filter Shoots")) }, table)
}

/// Renders the versions that have an expiration date, followed by the other versions in use.
fn versions(cx: &Context, view: &CatalogView, mut dated: Vec<Expiring>, used: &[Expiring]) -> Markup {
    dated.extend(used.iter().filter(|version| version.expires.is_none()).cloned());
    let body = match dated.is_empty() {
        true => ui::empty("No versions to show", "Versions appear here if they have an expiration date or are in use."),
        false => timeline::render(cx, &dated, None, view.shoots_listed),
    };
    ui::card_with("Versions", "With an expiration date, or in use", body)
}

fn children(cx: &Context, view: &CatalogView, parent: &str) -> Markup {
    let undecodable = view.catalog.undecodable_children(parent).map(|(key, _)| key);
    let keys: Vec<&ObjectKey> = view.catalog.children(parent).map(|(key, _)| key).chain(undecodable).collect();
    let row = |key: &&ObjectKey| {
        let shoots = shoot_count(view, &ProfileKey::Private(ObjectKey::clone(key)));
        cells![links::profile(&key.namespace, &key.name), additions(view, key), shoots]
    };
    lists::table(cx, "children", &keys, &["Profile", "Content", "Shoots"], row, html! {})
}

fn comparison_cards(cx: &Context, Comparison { differences, rendered, .. }: &Comparison) -> Markup {
    let conflict = |conflict: &Conflict| {
        let [parent, own] =
            [&conflict.parent_value, &conflict.child_value].map(|value| html! { code.path { (value) } });
        cells![html! { (path(&conflict.path)) div.small.muted { (conflict.reason) } }, parent, own]
    };
    let conflicts = lists::table(cx, "conflicts", &rendered.conflicts, &["Path", "Parent", "Here"], conflict, html! {});
    let faults = lists::table(
        cx,
        "faults",
        &rendered.faults,
        &["Path", "Reason"],
        |fault| cells![path(&fault.path.to_string()), fault.body()],
        html! {},
    );
    let same = ui::empty("No differences", "Shoots get exactly what the parent offers.");
    let differences = lists::table(cx, "differences", differences, &["Path", "Change", "Value"], difference_row, same);
    html! {
        @if !rendered.conflicts.is_empty() { (ui::card_with("Conflicts", "The parent takes precedence", conflicts)) }
        @if !rendered.faults.is_empty() { (ui::card_with("Ignored entries", "Not valid for this parent", faults)) }
        (ui::card("Differences from the parent", differences))
    }
}

fn difference_row(difference: &Difference) -> Vec<Markup> {
    let (badge, value) = match &difference.change {
        Change::Added { value } => (ui::badge(Tone::Good, "Added"), entry(value)),
        Change::Removed { value } => (ui::badge(Tone::Bad, "Removed"), entry(value)),
        Change::Changed { before, after } => {
            (ui::badge(Tone::Info, "Changed"), html! { del.muted { (nested(before)) } " → " (nested(after)) })
        }
    };
    cells![path(&difference.path), badge, html! { div.path { (value) } }]
}

/// Renders a value. An entry's name is left out, because its path has it.
fn entry(value: &Value) -> Markup {
    let Value::Object(fields) = value else { return nested(value) };
    let fields: Vec<_> = fields.iter().filter(|(name, _)| *name != "name").collect();
    lists::inline(&fields, |(name, value)| html! { span.muted { (name) ": " } (nested(value)) })
}

/// Renders a value inside an entry. An object with a name, such as a zone, starts with that name.
fn nested(value: &Value) -> Markup {
    match value {
        Value::Array(items) => html! {
            @for (index, item) in items.iter().enumerate() { @if index > 0 { ", " } (nested(item)) }
        },
        Value::Object(fields) => html! {
            @if let Some(name) = fields.get("name") { (format_value(name)) }
            @if fields.keys().any(|field| field != "name") { " (" (entry(value)) ")" }
        },
        _ => html! { (format_value(value)) },
    }
}

/// Renders the expired versions that the controller has kept or removed.
fn expired_entries(cx: &Context, private: &CachedProfile) -> Markup {
    let kept = private.status.expired_in_use.iter().map(|kept| {
        cells![path(&kept.path), kept.expired_at.text(), format!("Kept while used by {}", kept.shoots.join(", "))]
    });
    let removed = private.status.removed.iter().map(|removed| {
        cells![path(&removed.path), removed.expired_at.text(), format!("Removed at {}", removed.removed_at)]
    });
    let rows: Vec<_> = kept.chain(removed).collect();
    let table = lists::table(cx, "expired", &rows, &["Path", "Expired", "State"], Vec::clone, html! {});
    html! { @if !rows.is_empty() { (ui::card("Expired versions", table)) } }
}

fn path(path: &str) -> Markup {
    html! { code.path { (path) } }
}
