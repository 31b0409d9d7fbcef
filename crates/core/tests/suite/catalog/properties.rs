//! Property tests over random parents and private profiles.

use std::sync::Arc;

use allotment_api::catalog::{
    CachedProfile, CachedStatus, CloudProfile, CloudProfileSpec, Date, FINALIZER, PrivateCloudProfileSpec,
    RenderedProfile,
};
use allotment_core::catalog::{
    Catalog, Change, IndexedCloudProfile, Parent, ProfileKey, ProfilePlan, VersionKey, decide_profile, diff,
    expire_private_profile, later, render, required_verbs, validate_cloud_profile, validate_private_profile,
    without_expired,
};
use allotment_core::write::ObjectKey;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use proptest::prelude::*;
use proptest::sample::subsequence;
use serde_json::{Value, json};

use super::{at, create};

const NOW: &str = "2026-06-01T00:00:00Z";

/// Generates a date within a few years of [`NOW`], or no date.
fn date() -> impl Strategy<Value = Option<String>> {
    proptest::option::of((2024..2030).prop_map(|year: i32| format!("{year}-01-01T00:00:00Z")))
}

fn with_field(mut value: Value, name: &str, field: Option<impl Into<Value>>) -> Value {
    if let Some(field) = field {
        value[name] = field.into();
    }
    value
}

fn pick_names(names: &'static [&'static str], max: usize) -> impl Strategy<Value = Vec<&'static str>> {
    subsequence(names, 0..=max.min(names.len())).prop_shuffle()
}

fn versions(names: &'static [&'static str], is_image: bool) -> impl Strategy<Value = Vec<Value>> {
    let item = (date(), subsequence(vec!["amd64", "arm64"], 0..=2));
    (pick_names(names, names.len()), proptest::collection::vec(item, names.len())).prop_map(move |(names, rest)| {
        let entry = |(name, (date, architectures)): (&str, (Option<String>, Vec<&str>))| {
            let architectures = (is_image && !architectures.is_empty()).then(|| json!(architectures));
            with_field(with_field(json!({"version": name}), "expirationDate", date), "architectures", architectures)
        };
        names.into_iter().zip(rest).map(entry).collect()
    })
}

fn images() -> impl Strategy<Value = Vec<Value>> {
    let item = versions(&["1", "2.0", "18.04.1"], true);
    (pick_names(&["suse", "flat", "own"], 3), proptest::collection::vec(item, 3)).prop_map(|(names, versions)| {
        let images = names.into_iter().zip(versions).filter(|(_, versions)| !versions.is_empty());
        images.map(|(name, versions)| json!({"name": name, "versions": versions})).collect()
    })
}

fn machine_types() -> impl Strategy<Value = Vec<Value>> {
    let item = (subsequence(vec!["4", "4000m", "2"], 1), proptest::option::of(any::<bool>()));
    (pick_names(&["a", "b", "c", "d"], 4), proptest::collection::vec(item, 4)).prop_map(|(names, rest)| {
        let entry = |(name, (cpu, usable)): (&str, (Vec<&str>, Option<bool>))| {
            with_field(json!({"name": name, "cpu": cpu[0], "memory": "8Gi"}), "usable", usable)
        };
        names.into_iter().zip(rest).map(entry).collect()
    })
}

fn regions() -> impl Strategy<Value = Vec<Value>> {
    let zones =
        (pick_names(&["za", "zb", "zc"], 3), subsequence(vec!["a", "b"], 0..=2)).prop_map(|(names, unavailable)| {
            let zone = |name| json!({"name": name, "unavailableMachineTypes": unavailable});
            names.into_iter().map(zone).collect::<Vec<Value>>()
        });
    (pick_names(&["r", "s", "t"], 3), proptest::collection::vec(zones, 3)).prop_map(|(names, zones)| {
        let region = |(name, zones): (&str, Vec<Value>)| json!({"name": name, "zones": zones});
        names.into_iter().zip(zones).map(region).collect()
    })
}

/// Generates the fields that both kinds of profile have.
fn entries() -> impl Strategy<Value = Value> {
    let kubernetes = versions(&["1.30.1", "1.30.2", "1.31.0"], false);
    let limit = proptest::option::of(1..100i32);
    (kubernetes, images(), machine_types(), regions(), limit).prop_map(|(kubernetes, images, types, regions, limit)| {
        let spec = json!({"kubernetes": {"versions": kubernetes}, "machineImages": images, "machineTypes": types,
            "regions": regions});
        with_field(spec, "limits", limit.map(|max| json!({"maxNodesTotal": max})))
    })
}

fn parent() -> impl Strategy<Value = Parent> {
    entries().prop_map(|spec| {
        let spec = with_field(with_field(spec, "type", Some("t")), "providerConfig", Some(json!({"kept": [1, "x"]})));
        Parent::new("central", serde_json::from_value(spec).expect("a profile"))
    })
}

fn private() -> impl Strategy<Value = PrivateCloudProfileSpec> {
    entries().prop_map(|spec| serde_json::from_value(with_field(spec, "parent", Some("central"))).expect("a profile"))
}

fn dates(spec: &CloudProfileSpec) -> Vec<(VersionKey<'_>, Option<&Date>)> {
    let kubernetes = spec.kubernetes.iter().flat_map(|kubernetes| &kubernetes.versions);
    let kubernetes = kubernetes.map(|item| (VersionKey::Kubernetes(&item.version), item.expiration_date.as_ref()));
    let images = spec.machine_images.iter().flat_map(|image| {
        image.versions.iter().map(|item| (VersionKey::Image(&image.name, &item.version), item.expiration_date.as_ref()))
    });
    kubernetes.chain(images).collect()
}

/// Returns the private profile with its images, machine types and regions reversed.
fn reversed(private: &PrivateCloudProfileSpec) -> PrivateCloudProfileSpec {
    let mut value = serde_json::to_value(private).expect("JSON");
    for list in ["machineImages", "machineTypes", "regions"] {
        if let Some(list) = value.get_mut(list).and_then(Value::as_array_mut) {
            list.reverse();
        }
    }
    serde_json::from_value(value).expect("a profile")
}

fn set_parent(catalog: &mut Catalog, parent: &Parent) {
    let indexed = IndexedCloudProfile::new(CloudProfile::new(parent.name(), parent.spec().clone()));
    catalog.set_profile(parent.name(), Some(Arc::new(indexed)));
}

fn set_private(catalog: &mut Catalog, generation: i64, spec: &PrivateCloudProfileSpec, status: CachedStatus) {
    let metadata = ObjectMeta {
        name: Some("p".to_owned()),
        namespace: Some("team".to_owned()),
        generation: Some(generation),
        finalizers: Some(vec![FINALIZER.to_owned()]),
        ..ObjectMeta::default()
    };
    let profile = CachedProfile { metadata, spec: spec.clone(), status };
    catalog.set_private(&ObjectKey::new("team", "p"), Some(Arc::new(profile)));
}

/// Reconciles the private profile at a time before any expiration, and returns its status.
fn reconcile(catalog: &mut Catalog) -> CachedStatus {
    let key = ObjectKey::new("team", "p");
    for _ in 0..3 {
        let plan = decide_profile(catalog, &ProfileKey::Private(key.clone()), at("2020-01-01T00:00:00Z"));
        let cached = catalog.private(&key).expect("the object exists").clone();
        match plan {
            ProfilePlan::Done { .. } => return cached.status.clone(),
            ProfilePlan::WriteStatus { write, .. } => {
                set_private(catalog, cached.metadata.generation.unwrap_or(0), &cached.spec, write.kept);
            }
            other => panic!("{other:?}"),
        }
    }
    panic!("reconciliation did not converge");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn empty_profile_renders_to_parent(parent in parent()) {
        let rendered = render(&parent, &PrivateCloudProfileSpec::default());
        prop_assert_eq!(&rendered.spec, parent.spec());
        prop_assert_eq!((rendered.conflicts.len(), rendered.faults.len()), (0, 0));
    }

    #[test]
    fn rendering_is_idempotent(parent in parent(), private in private()) {
        let once = render(&parent, &private);
        prop_assert_eq!(&render(&parent, &private), &once, "rendering is deterministic");
        let twice = render(&Parent::new("central", once.spec.clone()), &private);
        prop_assert_eq!(&twice.spec, &once.spec);
        prop_assert_eq!(&twice.conflicts, &once.conflicts, "an added entry does not conflict with itself");
        // The result also survives a JSON round trip.
        let stored = serde_json::to_vec(&RenderedProfile::new("p", once.spec.clone())).expect("JSON");
        let decoded: RenderedProfile = serde_json::from_slice(&stored).expect("a profile");
        prop_assert_eq!(decoded.spec, once.spec);
    }

    #[test]
    fn rendering_only_adds_entries_and_changes_dates_and_limits(parent in parent(), private in private()) {
        prop_assert_eq!(diff(parent.spec(), parent.spec()), []);
        let rendered = render(&parent, &private).spec;
        let differences = diff(parent.spec(), &rendered);
        prop_assert_eq!(differences.is_empty(), &rendered == parent.spec());
        for item in &differences {
            let is_changed = item.path.ends_with(".expirationDate") || item.path == "spec.limits.maxNodesTotal";
            match item.change {
                Change::Added { .. } => prop_assert!(item.path.ends_with(']') || is_changed, "{}", item.path),
                Change::Changed { .. } => prop_assert!(is_changed, "{}", item.path),
                Change::Removed { .. } => prop_assert!(false, "{} was removed", item.path),
            }
        }
        // Each path is reported once.
        let paths: std::collections::BTreeSet<&str> = differences.iter().map(|item| item.path.as_str()).collect();
        prop_assert_eq!(paths.len(), differences.len());
        // A decoded copy shares no entries with the parent, but has the same diff.
        let again: CloudProfileSpec = serde_json::from_value(serde_json::to_value(&rendered).expect("JSON")).expect("a profile");
        prop_assert_eq!(diff(parent.spec(), &again), differences);
    }

    #[test]
    fn rendered_profile_is_valid(parent in parent(), private in private()) {
        prop_assert_eq!(validate_cloud_profile(parent.spec(), None, at(NOW)).errors, []);
        prop_assert_eq!(validate_cloud_profile(&render(&parent, &private).spec, None, at(NOW)).errors, []);
    }

    #[test]
    fn preserves_parent_order_and_never_shortens_dates(parent in parent(), private in private()) {
        let rendered = render(&parent, &private).spec;
        let after: std::collections::BTreeMap<_, _> = dates(&rendered).into_iter().collect();
        for (key, base) in dates(parent.spec()) {
            let date = *after.get(&key).expect("the parent's version is rendered");
            prop_assert_eq!(later(base, date), date, "{}", key);
            prop_assert!(base.is_some() || date.is_none(), "{key} has a date although the parent has none");
        }
        let base = parent.spec();
        prop_assert!(rendered.machine_types.starts_with(&base.machine_types));
        for (base, rendered) in base.regions.iter().zip(&rendered.regions) {
            prop_assert_eq!(&base.name, &rendered.name);
            prop_assert!(rendered.zones.starts_with(&base.zones));
        }
        for (base, rendered) in base.machine_images.iter().zip(&rendered.machine_images) {
            let names = |image: &allotment_api::catalog::MachineImage| {
                image.versions.iter().map(|item| item.version.clone()).collect::<Vec<_>>()
            };
            prop_assert!(names(rendered).starts_with(&names(base)));
        }
    }

    #[test]
    fn conflicts_are_independent_of_entry_order(parent in parent(), private in private()) {
        let (forward, backward) = (render(&parent, &private), render(&parent, &reversed(&private)));
        prop_assert_eq!(&forward.conflicts, &backward.conflicts);
        prop_assert!(forward.conflicts.is_sorted());
        prop_assert_eq!(forward.faults.len(), backward.faults.len());
    }

    #[test]
    fn status_is_independent_of_update_order(
        before in parent(), after in parent(), old_spec in private(), new_spec in private(),
    ) {
        let status = |is_parent_first: bool| {
            let mut catalog = Catalog::default();
            set_parent(&mut catalog, &before);
            set_private(&mut catalog, 1, &old_spec, CachedStatus::default());
            for is_parent in [is_parent_first, !is_parent_first] {
                let previous = reconcile(&mut catalog);
                match is_parent {
                    true => set_parent(&mut catalog, &after),
                    false => set_private(&mut catalog, 2, &new_spec, previous),
                }
            }
            reconcile(&mut catalog)
        };
        let first = status(true);
        prop_assert_eq!(first.observed_generation, Some(2));
        prop_assert_eq!(first, status(false));
    }

    #[test]
    fn expiry_is_idempotent(parent in parent(), private in private()) {
        let expiry = expire_private_profile(&private, &parent, |_, _| Vec::new(), at(NOW));
        let remaining = expiry.spec.clone().unwrap_or_else(|| private.clone());
        let again = expire_private_profile(&remaining, &parent, |_, _| Vec::new(), at(NOW));
        prop_assert_eq!((again.spec, again.removed.len(), again.next), (None, 0, expiry.next));
        prop_assert!(expiry.next.is_none_or(|next| next > at(NOW)));
        // Reapplying the original manifest yields the same spec and requires no custom verb.
        let mut write = create(&parent, NOW);
        write.old = Some(&remaining);
        write.removed = &expiry.removed;
        let applied = without_expired(&private, &write).unwrap_or_else(|| private.clone());
        let previous = without_expired(&remaining, &write).unwrap_or_else(|| remaining.clone());
        prop_assert_eq!(required_verbs(Some(&previous), &applied), []);
        let errors = validate_private_profile(&applied, &write).errors;
        let in_the_past = errors.iter().find(|error| error.to_string().contains("in the past"));
        prop_assert_eq!(in_the_past, None);
    }
}
