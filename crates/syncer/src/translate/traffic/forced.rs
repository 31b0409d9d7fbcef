//! Applies the annotations that an administrator forces on every Ingress. What cannot get them is not published.

use allotment_fields::Fields as _;
use allotment_machinery::field::Path;
use allotment_workloads::{Kind, Object};

use super::{Controllers, Publication};
use crate::names::PASSED_ANNOTATIONS;
use crate::settings::Settings;
use crate::views::Metadata;

pub(super) fn apply(settings: &Settings, kind: Kind, source: &Object, result: &mut Publication) {
    if settings.forced_annotations.is_empty() {
        return;
    }
    let Some(mut copy) = result.copy.take() else { return };

    if let Some(note) = find_obstacle(settings, kind, source) {
        // The first note becomes the reason in a route's status. No other setting would publish the object.
        result.notes.insert(0, note);
        result.needs.clear();
        return;
    }

    // The list lets an update remove an annotation that is no longer forced.
    let passed = Metadata(&copy).annotation(PASSED_ANNOTATIONS).unwrap_or_default().to_owned();
    let mut keys: Vec<&str> = passed.split_whitespace().collect();
    for (key, value) in &settings.forced_annotations {
        copy.set_entry("metadata.annotations", key, value.as_str());
        keys.push(key);
    }
    copy.set_entry("metadata.annotations", PASSED_ANNOTATIONS, keys.join(" "));
    result.copy = Some(copy);
}

fn find_obstacle(settings: &Settings, kind: Kind, source: &Object) -> Option<String> {
    if kind != Kind::Ingress {
        let detail = "the route is not published, because the host protects visits with annotations that only an \
                      Ingress can have; use an Ingress";
        return Some(format!("{}: {detail}", Path::new("kind")));
    }

    // Replacing the tenant's value could remove a protection of its own. Traefik ignores the case of a key.
    let is_conflict = |(key, value): &(&str, &str)| {
        let mut forced = settings.forced_annotations.iter();
        forced.any(|(forced_key, forced_value)| forced_key.eq_ignore_ascii_case(key) && forced_value != value)
    };
    let (key, _) = Metadata(source).annotations().find(is_conflict)?;
    let path = Path::new("metadata").child("annotations").key(key);
    Some(format!("{path}: the Ingress is not published, because the host forces another value; remove the annotation"))
}

/// Returns why the controller of an Ingress's class would serve it without the protection.
pub(crate) fn describe_unread(settings: &Settings, controllers: &Controllers) -> Option<String> {
    let keys: Vec<&str> = settings.forced_annotations.keys().map(String::as_str).collect();
    controllers.ignores_all(&keys).then(|| {
        "the annotations that the host forces are meant for another ingress controller; choose another class".to_owned()
    })
}

pub(super) fn permits_copy(settings: &Settings, kind: Kind, copy: &Object) -> bool {
    let mut forced = settings.forced_annotations.iter();
    forced.all(|(key, value)| kind == Kind::Ingress && copy.annotation(key) == Some(value))
}
