//! Tests the decisions of a Shoot's maintenance.

use allotment_fields::Fields as _;
use serde_json::{Value, json};

use super::*;

const ON: Automation = Automation { kubernetes: true, images: true };
const OFF: Automation = Automation { kubernetes: false, images: false };
const PAST: &str = "2020-01-01T00:00:00Z";

fn profile(strategy: &str, images: &Value) -> CloudProfileSpec {
    let versions = json!([
        {"version": "1.33.1", "expirationDate": "2030-02-01T00:00:00Z"},
        {"version": "1.33.2", "expirationDate": "2030-03-01T00:00:00Z"},
        {"version": "1.34.1"}, {"version": "1.34.2", "classification": "deprecated"},
        {"version": "1.34.3", "classification": "preview"}, {"version": "1.35.0"},
    ]);
    let spec = json!({"kubernetes": {"versions": versions},
        "machineImages": [{"name": "linux", "updateStrategy": strategy, "versions": images}],
        "machineTypes": [{"name": "small"}, {"name": "arm", "architecture": "arm64"}]});
    serde_json::from_value(spec).unwrap()
}

/// Returns a Shoot whose window is open at midnight.
fn shoot(version: &str, follows_releases: bool) -> Value {
    let maintenance = json!({"timeWindow": {"begin": "230000+0100", "end": "020000+0100"},
        "autoUpdate": {"kubernetesVersion": follows_releases, "machineImageVersion": follows_releases}});
    json!({"metadata": {"namespace": "team", "name": "shop"},
        "spec": {"kubernetes": {"version": version}, "maintenance": maintenance}})
}

fn with_pool(mut shoot: Value, machine: &str, image: &str) -> Value {
    let machine = json!({"type": machine, "image": {"name": "linux", "version": image}});
    shoot["spec"]["provider"] = json!({"workers": [{"name": "web", "machine": machine}]});
    shoot
}

fn time(text: &str) -> Timestamp {
    format!("2030-{text}:00:00Z").parse().unwrap()
}

fn plan_on(profile: &CloudProfileSpec, shoot: &Value, automation: Automation, now: &str) -> MaintenancePlan {
    Maintenance::of(&serde_json::from_value(shoot.clone()).unwrap()).decide(profile, automation, time(now))
}

fn plan(shoot: &Value, automation: Automation, now: &str) -> MaintenancePlan {
    plan_on(&profile("major", &json!([])), shoot, automation, now)
}

fn reasons(plan: &MaintenancePlan) -> Vec<&str> {
    plan.notices.iter().map(|notice| notice.reason).collect()
}

fn image_update(plan: &MaintenancePlan) -> Option<&str> {
    plan.image_updates.first().map(|update| update.version.as_str())
}

#[test]
fn reports_an_expiration_two_weeks_ahead() {
    let report = |version, now| plan(&shoot(version, false), OFF, now);
    assert_eq!(report("1.33.1", "01-01T00"), MaintenancePlan { again: Some(time("01-18T00")), ..Default::default() });
    assert_eq!(reasons(&report("1.33.1", "01-18T00")), ["VersionExpiresSoon"]);
    let expired = report("1.33.1", "02-01T00");
    assert!(expired.upgrade.is_none() && expired.notices[0].message.ends_with("version to 1.33.2"));
    assert!(report("1.33", "02-01T00").notices.is_empty());
}

#[test]
fn upgrades_patches_on_request_and_expired_versions_always() {
    for (version, follows_releases, now, expected) in [
        ("1.33.1", false, "01-01T00", None),
        ("1.33.1", true, "01-01T00", Some("1.33.2")),
        ("1.33.2", true, "01-01T00", None),
        ("1.33.1", false, "02-01T00", Some("1.33.2")),
        ("1.33.1", true, "03-01T00", Some("1.34.1")),
        ("1.33", false, "03-01T00", Some("1.34.1")),
        ("1.34.1", true, "03-01T00", Some("1.34.2")),
    ] {
        let shoot = shoot(version, follows_releases);
        assert_eq!(plan(&shoot, ON, now).upgrade.as_deref(), expected, "{version} at {now}");
        assert_eq!(plan(&shoot, Automation { kubernetes: false, images: true }, now).upgrade, None);
    }
}

#[test]
fn steps_through_an_expired_minor_version() {
    let versions = json!([{"version": "1.33.1", "expirationDate": PAST}, {"version": "1.34.1", "expirationDate": PAST},
        {"version": "1.34.2", "expirationDate": PAST}, {"version": "1.35.0"}]);
    let profile = serde_json::from_value(json!({"kubernetes": {"versions": versions}})).unwrap();
    let upgrade = |version| plan_on(&profile, &shoot(version, false), ON, "02-02T00").upgrade;
    assert_eq!(upgrade("1.33.1").as_deref(), Some("1.34.2"));
    assert_eq!(upgrade("1.34.2").as_deref(), Some("1.35.0"));
}

#[test]
fn upgrades_only_in_the_window() {
    let mut shoot = shoot("1.33.1", false);
    let early = plan(&shoot, ON, "02-02T21");
    assert_eq!((early.upgrade, early.again), (None, Some(time("02-02T22"))));
    for (now, is_open) in [("02-02T22", true), ("02-03T00", true), ("02-03T01", false)] {
        assert_eq!(plan(&shoot, ON, now).upgrade.is_some(), is_open, "{now}");
    }

    // A stored Shoot without settings has the default window, and does not follow releases.
    shoot.take_field("spec.maintenance");
    let open_hours = |day| (0..24).filter(|hour| plan(&shoot, ON, &format!("{day}T{hour:02}")).has_updates()).count();
    assert_eq!(open_hours("02-02"), 1);
    assert_eq!(open_hours("01-02"), 0);
}

#[test]
fn stored_mistake_prevents_every_update() {
    let window = |begin: Value, end: &str| json!({"timeWindow": {"begin": begin, "end": end}});
    for (maintenance, expected) in [
        (window(json!("040000+0000"), "030000+0000"), "but lasts 23h00m; swap begin and end"),
        (window(json!("030000+0000"), "030000+0000"), "but lasts 0h00m; change begin or end"),
        (window(json!("23:00"), "030000+0000"), "timeWindow.begin: Invalid value: \"23:00\": must have the form"),
        (window(json!(230_000), "030000+0000"), "timeWindow.begin: Invalid value: 230000: must be a string"),
        (window(Value::Null, "030000+0000"), "timeWindow.begin: Required value"),
        (json!({"timewindow": {}}), "spec.maintenance.timewindow: Forbidden: unknown field; use timeWindow"),
        (json!({"timeWindow": null, "begin": "x"}), "spec.maintenance.begin: Forbidden: unknown field; remove it"),
        (json!({"timeWindow": "night"}), "must be an object with the fields begin and end"),
        (json!({"autoUpdate": {"kubernetesVersion": "false"}}), "must be true or false"),
        (json!({"a\nb": 1}), "spec.maintenance.a\\nb"),
        (json!([]), "spec.maintenance: Invalid value: []"),
    ] {
        let mut shoot = shoot("1.33.1", true);
        shoot["spec"]["maintenance"] = maintenance;
        for hour in 0..24 {
            let plan = plan(&shoot, ON, &format!("02-02T{hour:02}"));
            assert!(!plan.has_updates(), "{expected}");
            assert_eq!(reasons(&plan), ["InvalidMaintenance", "VersionExpired"]);
            assert!(plan.notices[0].message.contains(expected), "{}", plan.notices[0].message);
        }
    }
}

#[test]
fn window_has_gardeners_limits_but_a_stored_one_still_applies() {
    for (end, is_valid) in [("002959", false), ("003000", true), ("060000", true), ("060001", false), ("120000", false)]
    {
        let mut shoot = shoot("1.34.1", true);
        shoot["spec"]["maintenance"]["timeWindow"] = json!({"begin": "000000+0000", "end": format!("{end}+0000")});
        let plan = plan(&shoot, ON, "02-02T00");
        assert!(plan.has_updates(), "{end}");
        assert_eq!(reasons(&plan), if is_valid { vec![] } else { vec!["WindowOutsideLimits"] }, "{end}");
    }
}

#[test]
fn performs_only_a_confirmed_operation_and_only_once() {
    let mut shoot = shoot("1.34.1", true);
    shoot["metadata"]["annotations"] = json!({OPERATION_ANNOTATION: "reconcile; maintain"});
    let old = plan(&shoot, ON, "02-02T12");
    assert!(!old.has_updates() && !old.consumes_operation);
    assert_eq!(reasons(&old), ["OperationNotConfirmed"]);

    shoot["metadata"]["annotations"][MAINTENANCE_REQUESTED] = json!("true");
    let off = plan(&shoot, OFF, "02-02T12");
    assert!(off.consumes_operation && off.skipped.unwrap().contains(AUTOMATIC_UPGRADES));

    let requested = plan(&shoot, ON, "02-02T12");
    let mut shoot: Shoot = serde_json::from_value(shoot).unwrap();
    assert!(requested.set_versions(&mut shoot)[0].message.ends_with("from 1.34.1 to 1.34.2"));
    requested.consume_operation(&mut shoot.metadata);
    assert_eq!(json!(shoot.metadata.annotations), json!({OPERATION_ANNOTATION: "reconcile"}));
    assert!(Maintenance::of(&shoot).follows(&plan(&json!(shoot), ON, "02-02T12")));
}

#[test]
fn image_update_follows_the_strategy_and_ends_after_one_step() {
    let images = json!([
        {"version": "1.0.0", "expirationDate": PAST}, {"version": "1.0.1"},
        {"version": "1.1.0", "expirationDate": PAST}, {"version": "1.2.0", "expirationDate": PAST},
        {"version": "1.3.0"}, {"version": "1.3.1"}, {"version": "1.4.0"}, {"version": "1.5.0", "expirationDate": PAST},
        {"version": "2.0.0"}, {"version": "2.1.0"}, {"version": "3.0.0"},
        {"version": "3.1.0", "classification": "deprecated"}, {"version": "4.0.0", "classification": "preview"},
    ]);
    for (strategy, version, follows_releases, expected) in [
        ("patch", "1.3.0", false, None),
        ("patch", "1.3.0", true, Some("1.3.1")),
        ("minor", "1.3.0", true, Some("1.4.0")),
        ("major", "1.3.0", true, Some("3.0.0")),
        ("major", "3.0.0", true, None),
        ("major", "1.0.0", false, Some("1.0.1")),
        ("major", "1.0.0", true, Some("3.0.0")),
        ("patch", "1.1.0", false, Some("1.3.1")),
        ("minor", "1.1.0", false, Some("1.4.0")),
        ("patch", "1.5.0", true, None),
        ("minor", "1.5.0", false, Some("2.1.0")),
        ("major", "1.5.0", false, Some("3.0.0")),
        ("major", "1.0", true, None),
        ("major", "", true, None),
        ("patch", "1.2", false, Some("1.3.1")),
    ] {
        let profile = profile(strategy, &images);
        let decide = |version, automation| {
            plan_on(&profile, &with_pool(shoot("1.35.0", follows_releases), "small", version), automation, "02-02T00")
        };
        assert_eq!(image_update(&decide(version, ON)), expected, "{strategy} from {version}");
        assert!(!decide(expected.unwrap_or(version), ON).has_updates(), "{strategy} from {version}");
        // The consent to Kubernetes upgrades is none to replace machines.
        assert!(!decide(version, Automation { kubernetes: true, images: false }).has_updates());
    }
}

#[test]
fn image_update_fits_the_pool() {
    let images = json!([
        {"version": "1.0.0", "expirationDate": PAST, "architectures": ["amd64", "arm64"]},
        {"version": "1.0.1", "architectures": ["arm64"]},
        {"version": "1.0.2", "cri": [{"name": "containerd", "containerRuntimes": [{"type": "gvisor"}]}]},
        {"version": "1.0.3"},
        {"version": "1.0.4", "kubeletVersionConstraint": ">= 1.36"},
    ]);
    let profile = profile("patch", &images);
    let decide = |shoot: &Value| plan_on(&profile, shoot, ON, "02-02T00");
    assert_eq!(image_update(&decide(&with_pool(shoot("1.35.0", false), "arm", "1.0.0"))), Some("1.0.1"));
    let mut shoot = with_pool(shoot("1.35.0", false), "small", "1.0.0");
    assert_eq!(image_update(&decide(&shoot)), Some("1.0.3"));
    shoot["spec"]["provider"]["workers"][0]["cri"] = images[2]["cri"][0].clone();
    assert_eq!(image_update(&decide(&shoot)), Some("1.0.2"));
}

#[test]
fn kubernetes_upgrade_needs_an_image_for_its_kubelet() {
    let profile =
        profile("major", &json!([{"version": "1.0.0", "kubeletVersionConstraint": "< 1.34"}, {"version": "2.0.0"}]));
    let held = plan_on(&profile, &with_pool(shoot("1.33.2", false), "small", "1.0.0"), ON, "03-02T00");
    assert!(!held.has_updates() && held.notices[0].message.contains("kubeletVersionConstraint"));
    let both = plan_on(&profile, &with_pool(shoot("1.33.2", true), "small", "1.0.0"), ON, "03-02T00");
    assert_eq!((both.upgrade.as_deref(), image_update(&both)), (Some("1.34.1"), Some("2.0.0")));
}

#[test]
fn kubernetes_upgrade_leaves_no_pool_too_far_behind() {
    let decide = |kubelet: &str| {
        let mut shoot = shoot("1.33.2", false);
        shoot["spec"]["provider"] = json!({"workers": [{"name": "web", "kubernetes": {"version": kubelet}}]});
        plan(&shoot, ON, "03-02T00")
    };
    assert_eq!(decide("1.31.0").upgrade.as_deref(), Some("1.34.1"));
    let held = decide("1.30.0");
    assert!(!held.has_updates() && held.notices[0].message.contains("raise it first"));
}

#[test]
fn image_condition_names_the_pool_and_keeps_other_conditions() {
    let images = json!([{"version": "1.0.0", "expirationDate": "2030-02-01T00:00:00Z"}, {"version": "1.0.1"}]);
    let shoot = with_pool(shoot("1.35.0", false), "small", "1.0.0");
    let decide = |now| plan_on(&profile("major", &images), &shoot, OFF, now);
    assert_eq!(decide("01-01T00").again, Some(time("01-18T00")));
    assert_eq!(reasons(&decide("01-18T00")), ["MachineImageExpiresSoon"]);

    let foreign = crate::conditions::build("EveryNodeReady", Some(true), "Ready", "", &[], None, time("01-01T00"));
    let mut conditions = vec![foreign.clone()];
    let expired = decide("02-01T00");
    assert_eq!(expired.set_conditions(&mut conditions, time("02-01T00")).len(), 1);
    assert_eq!(
        conditions[1].message,
        "worker pool web: machine image linux 1.0.0 expired at 2030-02-01T00:00:00Z; set machine.image.version to 1.0.1"
    );
    assert!(expired.set_conditions(&mut conditions, time("02-02T00")).is_empty());
    MaintenancePlan::default().set_conditions(&mut conditions, time("02-02T00"));
    assert_eq!(conditions, [foreign]);
}

#[test]
fn lists_the_expired_versions_whose_updates_are_on() {
    let profile = profile("major", &json!([{"version": "1.0.0", "expirationDate": PAST}, {"version": "1.1.0"}]));
    let shoot = with_pool(shoot("1.33.1", false), "small", "1.0.0");
    let spec = serde_json::from_value(shoot["spec"].clone()).unwrap();
    let image = "machine image linux 1.0.0 of worker pool web";
    assert_eq!(forced_updates(&spec, &profile, ON, time("01-01T00")), [image]);
    assert_eq!(forced_updates(&spec, &profile, ON, time("02-01T00")), ["Kubernetes 1.33.1", image]);
    assert!(forced_updates(&spec, &profile, OFF, time("02-01T00")).is_empty());
}
