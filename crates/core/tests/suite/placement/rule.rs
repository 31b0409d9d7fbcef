//! The filters, the bindings, the strategies and their reports.

use allotment_api::placement::{CONFIG_PROFILES_ANNOTATION, CONFIG_PURPOSE_LABEL, EMERGENCY_STOP_ANNOTATION};
use allotment_api::reasons::PlacementReason::*;
use allotment_api::tenancy::names::{COPIED_FROM, LOCKED};
use allotment_core::placement::views::{Diagram, PlacementMap};
use allotment_core::placement::{SchedulerConfig, Strategy, bound_status, pending_status, status_events};
use k8s_openapi::api::core::v1::ConfigMap;

use super::*;

fn in_region(region: &str) -> Value {
    json!({"spec": {"provider": {"region": region}}})
}

fn with_seeds(names: &[&str]) -> Snapshot {
    let mut snapshot = platform();
    names.iter().for_each(|name| add_seed(&mut snapshot, name, &json!({})));
    snapshot
}

fn reach(snapshot: &Snapshot, namespace: &str) -> String {
    feasible(snapshot, &shoot(namespace, "s", &json!({}))).concat()
}

#[test]
fn each_filter_has_its_reason() {
    let tainted = |taint: Value| json!({"spec": {"taints": [taint]}});
    let tolerates = |value: Option<&str>| json!({"tolerations": [{"key": "k", "value": value}]});
    let zonal = json!({"controlPlane": {"highAvailability": {"failureTolerance": {"type": "zone"}}}});
    let restricted = json!({"accessRestrictions": [{"name": "eu-only"}]});
    for (seed, spec, expected) in [
        (json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}), json!({}), Some(NoReadySeed)),
        (json!({"spec": {"settings": {"scheduling": {"visible": false}}}}), json!({}), Some(SeedNotVisible)),
        (json!({"status": null}), json!({}), Some(SeedNotReady)),
        (json!({}), json!({"cloudProfileName": "other"}), Some(ProfileNotFound)),
        (json!({}), json!({"seedSelector": {"matchLabels": {"id": "y"}}}), Some(SelectorMismatch)),
        (json!({}), json!({"seedSelector": {"matchLabels": {"name.seed.gardener.cloud/x": "true"}}}), None),
        (json!({}), json!({"seedSelector": {"providerTypes": ["gcp"]}}), Some(SelectorMismatch)),
        (json!({"spec": {"provider": {"type": "gcp"}}}), json!({}), Some(ProviderMismatch)),
        (json!({}), restricted.clone(), Some(AccessRestrictionMissing)),
        (json!({"spec": restricted}), restricted, None),
        (json!({"spec": {"provider": {"zones": ["a", "b"]}}}), zonal.clone(), Some(TooFewZones)),
        (json!({"spec": {"provider": {"zones": ["a", "b", "c"]}}}), zonal, None),
        (tainted(json!({"key": "k"})), json!({}), Some(TaintNotTolerated)),
        (tainted(json!({"key": "k"})), tolerates(Some("v")), None),
        (tainted(json!({"key": "k", "value": "v"})), tolerates(None), Some(TaintNotTolerated)),
        (tainted(json!({"key": "k", "value": "v"})), tolerates(Some("v")), None),
        (tainted(json!({"key": "seedbinding.allotment.dev/stale"})), json!({}), None),
        (json!({"status": {"allocatable": {"shoots": "0"}}}), json!({}), Some(CapacityExhausted)),
        (in_region("us"), json!({}), Some(RegionMismatch)),
        (in_region("us"), json!({"purpose": "testing"}), None),
        // Earlier releases stored these fields without a schema.
        (json!({}), json!({"purpose": 5, "tolerations": "all", "seedName": []}), None),
    ] {
        let mut snapshot = platform();
        add_seed(&mut snapshot, "x", &seed);
        let reason = place(&snapshot, &shoot("team", "s", &spec)).err().map(|refusal| refusal.reason);
        assert_eq!(reason, expected, "{seed} {spec}");
    }
}

#[test]
fn scheduler_keeps_to_the_provider_of_the_shoot() {
    let mut snapshot = platform();
    snapshot.set_profile("central", Some(decode(json!({"providerTypes": ["*"]}))));
    add_seed(&mut snapshot, "a", &json!({"spec": {"provider": {"type": "gcp"}}}));
    let plain = shoot("team", "s", &json!({}));
    let testing = shoot("team", "s", &json!({"purpose": "testing"}));
    assert_eq!(place(&snapshot, &plain).map_err(|refusal| refusal.reason), Err(ProviderMismatch));

    snapshot.config.strategy = Strategy::MinimalDistance;
    assert_eq!(place(&snapshot, &plain).ok(), Some("a"));
    assert_eq!(place(&snapshot, &testing).ok(), None);
    add_seed(&mut snapshot, "b", &in_region("eu-west-2"));
    assert_eq!(place(&snapshot, &plain).ok(), Some("b"));
}

#[test]
fn root_profile_selects_seeds_and_provider_types() {
    let mut snapshot = with_seeds(&["x"]);
    add_seed(&mut snapshot, "y", &json!({"spec": {"provider": {"type": "gcp"}}}));
    snapshot.set_parent(&ObjectKey::new("team", "own"), Some("central".to_owned()));
    snapshot.config.strategy = Strategy::MinimalDistance;
    let shoot = shoot("team", "s", &json!({"cloudProfile": {"kind": "PrivateCloudProfile", "name": "own"}}));
    for (selector, expected) in [
        (json!({"providerTypes": ["gcp"]}), "y"),
        (json!({"providerTypes": ["*"]}), "xy"),
        (json!({"matchLabels": {"id": "y"}}), ""),
    ] {
        snapshot.set_profile("central", Some(decode(selector)));
        assert_eq!(feasible(&snapshot, &shoot).concat(), expected);
    }
}

#[test]
fn bindings_unite_within_a_source_and_intersect_across_sources() {
    let mut snapshot = with_seeds(&["x", "y", "z"]);
    add_binding(&mut snapshot, GROUP, "one", 0, false, &["x"]);
    add_binding(&mut snapshot, GROUP, "two", 0, false, &["y"]);
    add_binding(&mut snapshot, "garden-a", "own", 0, false, &["y", "z"]);
    let copy = json!({"metadata": {"labels": {COPIED_FROM: "acme"}}, "taintSeed": true, "seedSelector": {}});
    snapshot.policy.set_binding(&ObjectKey::new("garden-a", "forged"), Some(&decode(copy)));
    assert_eq!(["garden-a", "garden-b", "team"].map(|namespace| reach(&snapshot, namespace)), ["y", "xy", "xyz"]);

    add_project(&mut snapshot, "b", "recreated");
    assert_eq!(reach(&snapshot, "garden-b"), "xyz", "a new project with the same name is no member");
}

#[test]
fn oldest_binding_holds_a_seed_and_a_name() {
    let mut snapshot = with_seeds(&["x", "y"]);
    add_binding(&mut snapshot, "garden-c", "later", 2, true, &["x"]);
    add_binding(&mut snapshot, GROUP, "older", 1, true, &["x"]);
    add_binding(&mut snapshot, "garden-c", "older", 3, true, &["y"]);
    assert_eq!(["garden-a", "garden-c", "team"].map(|namespace| reach(&snapshot, namespace)), ["x", "", "y"]);
    assert_eq!(snapshot.policy.prospective_holder(snapshot.policy.seed("x").unwrap()), snapshot.policy.holder("x"));
    snapshot.policy.set_binding(&ObjectKey::new(GROUP, "older"), None);
    assert_eq!(["garden-a", "garden-c"].map(|namespace| reach(&snapshot, namespace)), ["", "xy"]);
}

#[test]
fn refusal_counts_seeds_and_names_the_furthest_reason() {
    let mut snapshot = with_seeds(&["x", "y"]);
    add_seed(&mut snapshot, "z", &in_region("us"));
    add_binding(&mut snapshot, GROUP, "private", 0, true, &["x", "y"]);
    let refusal = place(&snapshot, &shoot("team", "s", &json!({}))).unwrap_err();
    assert_eq!(refusal.to_string(), "RegionMismatch: 3 seeds: 2 SeedReserved (by private), 1 RegionMismatch");
}

#[test]
fn fewest_shoots_win_and_the_name_breaks_ties() {
    let mut snapshot = with_seeds(&["x", "y", "z"]);
    store(&mut snapshot, &shoot("team", "bound", &json!({"seedName": "x"})));
    let mut scheduler = Scheduler::new(&snapshot, NOW);
    assert_eq!(["1", "2", "3"].map(|name| scheduler.place(&shoot("team", name, &json!({}))).unwrap()), ["y", "z", "x"]);
}

#[test]
fn minimal_distance_prefers_the_region_map_to_similar_names() {
    let mut snapshot = platform();
    for region in ["ap-west-1", "eu-north-1", "us-east-2"] {
        add_seed(&mut snapshot, region, &in_region(region));
    }
    for (profiles, distances, expected, errors) in [
        ("other, central", "us-east-2: 10\nap-west-1: 20", "us-east-2", 0),
        ("other", "us-east-2: 10", "eu-north-1", 0),
        ("central", "nowhere: 1", "eu-north-1", 0),
        ("central", "us-east-2: near", "eu-north-1", 1),
    ] {
        let maps: [ConfigMap; 2] = decode(json!([
            {"metadata": {"name": "allotment-scheduler"}, "data": {"strategy": "MinimalDistance"}},
            {"metadata": {"labels": {CONFIG_PURPOSE_LABEL: "region-config"},
                "annotations": {CONFIG_PROFILES_ANNOTATION: profiles}}, "data": {"eu-west-1": distances}}]));
        snapshot.config = SchedulerConfig::read(Strategy::SameRegion, &maps);
        assert_eq!(place(&snapshot, &shoot("team", "s", &json!({}))), Ok(expected), "{distances}");
        assert_eq!(snapshot.config.errors.len(), errors);
    }
}

#[test]
fn status_changes_only_with_its_text() {
    let (mut snapshot, mut shoot) = (platform(), shoot("garden-a", "s", &json!({})));
    let refusal = place(&snapshot, &shoot).unwrap_err();
    shoot.status = pending_status(&shoot, &refusal, NOW);
    assert_eq!(pending_status(&shoot, &refusal, Timestamp::MAX), shoot.status);

    add_seed(&mut snapshot, "x", &json!({"spec": {"taints": [{"key": "k"}]}}));
    add_binding(&mut snapshot, "garden-c", "private", 0, true, &["x"]);
    let bound = bound_status(&snapshot, &shoot, "x", NOW);
    let events = status_events(&shoot.status, &bound);
    let events: Vec<_> = events.iter().map(|(type_, condition)| format!("{type_} {}", condition.reason)).collect();
    assert_eq!(events, ["Normal Scheduled", "Warning TaintNotTolerated", "Warning SeedReserved"]);
    assert_eq!(bound.last_operation, None);
    shoot.status = bound;
    assert_eq!(bound_status(&snapshot, &shoot, "x", Timestamp::MAX), shoot.status);
}

#[test]
fn diagrams_group_seeds_and_escape_text() {
    let mut snapshot = with_seeds(&["x", "y"]);
    add_seed(&mut snapshot, "z", &in_region("<b>\""));
    add_binding(&mut snapshot, GROUP, "private", 0, true, &["x", "y"]);
    let diagram = Diagram::new(&PlacementMap::new(&snapshot, None));
    for (text, edge) in [(diagram.to_dot(), "->"), (diagram.to_svg(), "<path")] {
        assert_eq!(text.matches(edge).count(), 2, "{text}");
        assert!(text.contains("reserved by private") && text.contains("&#60;b&#62;&#34;"), "{text}");
    }
}

#[test]
fn other_bindings_narrow_a_locked_binding_but_cannot_widen_it() {
    let mut snapshot = with_seeds(&["x", "y", "z"]);
    let locked = json!({"metadata": {"annotations": {LOCKED: "true"}},
        "seedSelector": {"matchExpressions": [{"key": "id", "operator": "In", "values": ["x", "y"]}]}});
    snapshot.policy.set_binding(&ObjectKey::new(GROUP, "imposed"), Some(&decode(locked)));
    add_binding(&mut snapshot, GROUP, "own", 1, false, &["y", "z"]);
    assert_eq!(reach(&snapshot, "garden-a"), "y");
    let pinned = Explanation::new(&snapshot, shoot("garden-a", "s", &json!({"seedName": "z"})), false, NOW);
    assert!(json!(pinned)["message"].as_str().is_some_and(|it| it.ends_with("change the locked binding")));

    let group = json!({"metadata": {"name": "acme", "deletionTimestamp": "2026-01-02T00:00:00Z", "annotations":
        {PROJECT_UIDS: json!({"a": {"uid": "a", "since": "2026-01-01T00:00:00.000000Z"}}).to_string()}},
        "spec": {"projects": ["a"]}});
    snapshot.policy.set_group("acme", Some(&decode(group)));
    assert_eq!(reach(&snapshot, "garden-a"), "y", "a terminating group still restricts");
}

#[test]
fn shoot_that_serves_another_project_gets_no_reserved_seed() {
    let (mut snapshot, shoot) = (with_seeds(&["x"]), shoot("garden-a", "s", &json!({})));
    add_binding(&mut snapshot, GROUP, "private", 1, true, &["x"]);
    store(&mut snapshot, &shoot);
    for (tenant, expected) in [("garden-c", Err(SeedReserved)), ("default", Err(SeedReserved)), ("garden-b", Ok("x"))] {
        assert!(snapshot.set_tenants(&shoot.key, vec!["garden-a".to_owned(), tenant.to_owned()]));
        assert_eq!(place(&snapshot, &shoot).map_err(|refusal| refusal.reason), expected, "{tenant}");
    }
}

fn used_by(namespaces: &[&str], spec: &Value) -> ShootEntry {
    shoot("garden-a", "s", spec).with_tenants(Vec::from_iter(namespaces.iter().copied().map(str::to_owned)).into())
}

#[test]
fn own_binding_of_a_tenant_is_only_a_preference_on_a_shared_shoot() {
    let mut snapshot = with_seeds(&["x", "y"]);
    let (shared, dedicated) = (used_by(&["garden-b", "garden-c"], &json!({})), used_by(&["garden-c"], &json!({})));
    for (selected, chosen, if_dedicated) in [("y", "y", "y"), ("none", "x", "")] {
        add_binding(&mut snapshot, "garden-c", "own", 1, false, &[selected]);
        assert_eq!(feasible(&snapshot, &shared).concat(), "xy");
        assert_eq!(place(&snapshot, &shared), Ok(chosen));
        assert_eq!(feasible(&snapshot, &dedicated).concat(), if_dedicated);
    }
}

#[test]
fn binding_of_an_operator_excludes_a_seed_for_a_shared_shoot() {
    let locked = json!({"metadata": {"annotations": {LOCKED: "true"}}});
    for (patch, is_admitted) in [(locked, true), (json!({"taintSeed": true}), true), (json!({}), false)] {
        let mut snapshot = with_seeds(&["x"]);
        let binding = decode(merged(json!({"seedSelector": {"matchLabels": {"id": "y"}}}), &patch));
        snapshot.policy.set_checked_binding(&ObjectKey::new("garden-c", "imposed"), Some(&binding), is_admitted);
        let shared = used_by(&["garden-b", "garden-c"], &json!({"seedName": "x"}));
        let explanation = Explanation::new(&snapshot, shared, false, NOW);
        assert!(explanation.seeds[0].failures[0].cause.contains("Project c"), "{patch}");
        let refusal = json!(explanation.outcome).to_string();
        assert!(refusal.contains("BindingSelectsNoSeed"), "{refusal}");
        assert!(["Project c", "garden-c", "imposed"].iter().all(|name| !refusal.contains(name)), "{refusal}");
    }
}

#[test]
fn zones_of_the_workers_and_the_control_plane_select_the_seed() {
    let spread = json!({"highAvailability": {"failureTolerance": {"type": "zone"}}, "zones": ["y"]});
    for (mode, workers, control_plane, expected) in [
        ("Enforce", &["y", "z"][..], json!({}), Ok("y")),
        ("Enforce", &["z"], json!({}), Err(TooFewZones)),
        ("Enforce", &[], json!({}), Ok("x")),
        ("Prefer", &["y"], json!({}), Ok("y")),
        ("Prefer", &["z"], json!({}), Ok("x")),
        ("", &["y"], json!({}), Ok("x")),
        ("Enforce", &["x"], json!({"zones": ["y"]}), Ok("y")),
        ("", &[], json!({"zones": ["x", "y"]}), Err(TooFewZones)),
        ("Enforce", &["z"], spread, Ok("x")),
    ] {
        let mut snapshot = platform();
        for name in ["x", "y"] {
            let spec = json!({"provider": {"zones": [name, "a", "b"]}, "settings": {"zoneSelection": {"mode": mode}}});
            add_seed(&mut snapshot, name, &json!({"spec": spec}));
        }
        let spec = json!({"provider": {"workers": [{"zones": workers}]}, "controlPlane": control_plane});
        assert_eq!(place(&snapshot, &shoot("team", "s", &spec)).map_err(|it| it.reason), expected, "{mode} {spec}");
    }
}

#[test]
fn emergency_stop_closes_a_seed_only_to_new_shoots() {
    let (mut snapshot, shoot) = (with_seeds(&["x"]), shoot("team", "s", &json!({})));
    let (open, status) = (snapshot.policy.seed("x").cloned(), bound_status(&snapshot, &shoot, "x", NOW));
    add_seed(&mut snapshot, "x", &json!({"metadata": {"annotations": {EMERGENCY_STOP_ANNOTATION: "true"}}}));
    assert_eq!(place(&snapshot, &shoot).map_err(|refusal| refusal.reason), Err(SeedNotReady));
    assert_eq!(bound_status(&snapshot, &shoot, "x", NOW), status);
    assert!(snapshot.set_seed("x", open), "the end of the stop retries the pending Shoots");
}

#[test]
fn explanation_of_a_bound_shoot_shows_the_region_of_other_seeds() {
    let mut snapshot = with_seeds(&["x"]);
    add_seed(&mut snapshot, "y", &in_region("us"));
    let on = |seed: &str| shoot("team", "s", &json!({"seedName": seed}));
    let failure = &Explanation::new(&snapshot, on("x"), true, NOW).seeds[1].failures[0];
    assert!(failure.reason == RegionMismatch && failure.remedy.contains("allot shoot migrate"), "{failure:?}");
    assert_eq!(feasible(&snapshot, &on("y")), ["y", "x"]);
}
