//! The tenancy decisions under crashes, drift and races that admission cannot exclude.

mod blocks;
mod fixture;

use allotment_api::tenancy::names::{ADOPTED_NAMESPACE, KEEP_NAMESPACE, LOCKED, MANUAL_TOLERATIONS, PROJECT_UIDS};
use allotment_core::access::departures::DepartureSource as _;
use allotment_core::tenancy::Resource::{
    ClusterRole, ClusterRoleBinding, Namespace, Project, ProjectGroup, RoleBinding, Seed, SeedBinding,
};
use allotment_core::tenancy::{Action, Affected, Precondition};
use serde_json::{Value, from_value, json};

use fixture::Fixture;

const ORIGINAL: &str = "gardenprojectgroup-bank/vault";
const COPY: &str = "garden-loans/vault";

/// Runs a scenario with and without crashes. The group `bank` contains `loans` and reserves the Seed `private`.
fn check(scenario: fn(&mut Fixture)) {
    for crashes in [false, true] {
        let mut api = Fixture::default();
        api.crashes = crashes;
        for name in ["private", "common"] {
            api.put(
                Seed,
                name,
                json!({"metadata": {"labels": {name: "yes"}}, "spec": {"taints": [{"key": "manual"}]}}),
            );
        }
        for name in ["loans", "rival"] {
            api.put(Project, name, json!({"spec": {"owner": {"kind": "User", "name": name}}}));
        }
        api.put(ProjectGroup, "bank", group("loans", 2020));
        api.put(SeedBinding, ORIGINAL, binding(true, "private"));
        api.converge();
        assert_eq!(api.get(ProjectGroup, "bank")["status"]["projects"][0]["state"], "Ready");
        assert_eq!(taint_of(&api, "private"), "seedbinding.allotment.dev/vault");
        scenario(&mut api);
    }
}

fn group(project: &str, year: u32) -> Value {
    let records = json!({project: {"uid": project, "since": format!("{year}-01-01T00:00:00.000000Z")}});
    json!({"metadata": {"annotations": {PROJECT_UIDS: records.to_string()}},
        "spec": {"projects": [project], "owner": {"kind": "User", "name": project}}})
}

fn binding(taint_seed: bool, label: &str) -> Value {
    json!({"taintSeed": taint_seed, "seedSelector": {"matchLabels": {label: "yes"}}})
}

fn taint_of(api: &Fixture, seed: &str) -> Value {
    api.get(Seed, seed)["spec"]["taints"][1]["key"].clone()
}

#[track_caller]
fn assert_reports(object: &Value, type_: &str, text: &str) {
    let condition = object["status"]["conditions"].as_array().into_iter().flatten().find(|it| it["type"] == type_);
    assert!(condition.is_some_and(|it| it["message"].to_string().contains(text)), "{object:#}");
}

#[test]
fn damaged_records_do_not_free_a_project_from_its_group() {
    check(|api| {
        api.put(ProjectGroup, "bank", json!({"metadata": {"annotations": {PROJECT_UIDS: "{"}}}));
        api.converge();
        assert_reports(api.get(ProjectGroup, "bank"), "Ready", "is damaged");
        let mut policy = allotment_core::placement::Policy::default();
        policy.set_project("loans", Some(&from_value(api.get(Project, "loans").clone()).unwrap()));
        policy.set_group("bank", Some(&from_value(api.get(ProjectGroup, "bank").clone()).unwrap()));
        assert_eq!(policy.group_of("loans"), Some("bank"));

        api.put(ProjectGroup, "bank", group("loans", 2020));
        api.converge();
        assert_eq!(api.get(ProjectGroup, "bank")["status"]["projects"][0]["state"], "Ready");
    });
}

#[test]
fn drift_and_wiped_statuses_are_repaired() {
    check(|api| {
        let before = api.objects.clone();
        for (resource, name, patch) in [
            (SeedBinding, COPY, binding(false, "common")),
            (Seed, "private", json!({"spec": {"taints": [{"key": "manual"}]}})),
            (Project, "loans", json!({"spec": {"tolerations": null}})),
            (ClusterRole, "allotment:project:loans:owner", json!({"rules": [{"verbs": ["*"]}]})),
            (RoleBinding, "garden-loans/allotment:project:loans:admin", json!({"subjects": []})),
        ] {
            api.put(resource, name, patch);
            api.converge();
        }
        for (resource, key) in before.keys() {
            api.put(*resource, &key.to_string(), json!({"status": null}));
        }
        api.converge();
        assert_eq!(api.objects, before);
    });
}

#[test]
fn status_of_a_group_affects_only_its_delayed_status_update() {
    check(|api| {
        api.put(ProjectGroup, "bank", json!({"metadata": {"resourceVersion": "2"}, "status": {"projects": null}}));
        let Affected { teams, group_statuses, .. } = api.snapshot.take_affected();
        assert_eq!((teams.len(), group_statuses), (0, ["bank".to_owned()].into()));

        api.put(ProjectGroup, "bank", json!({"spec": {"owner": {"name": "next"}}, "status": null}));
        assert!(api.snapshot.take_affected().teams.iter().any(|team| team.name == "bank"), "roles must not wait");
    });
}

#[test]
fn group_is_deleted_after_everything_that_it_shared() {
    check(|api| {
        api.delete(ProjectGroup, "bank");
        api.converge();
        assert_reports(api.get(ProjectGroup, "bank"), "Ready", ORIGINAL);
        assert!(api.get(SeedBinding, COPY).is_object());
        api.put(SeedBinding, ORIGINAL, json!({"taintSeed": false}));
        let writes = api.converge().into_iter().filter(|plan| !matches!(plan.action, Action::PatchStatus(_)));
        let order: Vec<_> = writes.map(|plan| plan.resource).collect();
        assert_eq!(order, [SeedBinding, Project, Seed, Namespace, ClusterRole, ClusterRoleBinding, ProjectGroup]);
        assert_eq!(api.get(Seed, "private")["spec"]["taints"], json!([{"key": "manual"}]));
    });
}

#[test]
fn recreated_project_is_not_a_member() {
    check(|api| {
        api.put(Project, "loans", json!({"metadata": {"uid": "new"}}));
        let confirmed = Some(Precondition::ProjectsGone(vec![("loans".to_owned(), "loans".to_owned())]));
        assert!(api.converge().iter().any(|plan| plan.precondition == confirmed));
        assert_eq!(api.get(ProjectGroup, "bank")["spec"]["projects"], json!([]));
        assert!(api.get(SeedBinding, COPY).is_null() && api.get(Project, "loans")["spec"]["tolerations"].is_null());
    });
}

#[test]
fn former_owner_only_reads_until_the_name_is_reused() {
    check(|api| {
        api.delete(Project, "rival");
        api.converge();
        let role = api.get(ClusterRole, "allotment:project:rival:owner");
        assert_eq!(role["rules"][0]["verbs"], json!(["get", "list", "watch"]));
        api.put(Project, "rival", json!({"spec": {"owner": {"kind": "User", "name": "successor"}}}));
        let writes = api.converge().into_iter().filter(|plan| plan.key.name.ends_with(":owner"));
        let deletions: Vec<_> = writes.map(|plan| matches!(plan.action, Action::Delete(_))).collect();
        assert_eq!(deletions, [true, true, false, false]);
    });
}

#[test]
fn forced_deletion_leaves_no_roles() {
    check(|api| {
        api.put(Project, "rival", json!({"metadata": {"finalizers": null}}));
        api.delete(Project, "rival");
        api.converge();
        assert!(!api.objects.keys().any(|(_, key)| key.name.contains(":rival:")));
    });
}

#[test]
fn deletion_waits_until_the_invited_names_have_left_the_clusters() {
    check(|api| {
        let login = json!({"user": "invited:rival:kim", "codeDigest": "a", "state": "Accepted"});
        api.put(Project, "rival", json!({"spec": {"invitations": [login]}}));
        api.delete(Project, "rival");
        api.converge();
        let waiting: allotment_api::tenancy::Project = from_value(api.get(Project, "rival").clone()).expect("it stays");

        api.put(Project, "rival", serde_json::from_str(&waiting.mark_applied()).expect("JSON"));
        api.converge();
        assert!(api.get(Project, "rival").is_null());
    });
}

#[test]
fn older_membership_applies_and_both_groups_report_it() {
    check(|api| {
        api.put(ProjectGroup, "another", group("loans", 2021));
        api.converge();
        for (name, text) in [("bank", "this one applies"), ("another", "that one applies")] {
            assert_reports(api.get(ProjectGroup, name), "MembershipConflict", text);
        }
        assert!(api.get(SeedBinding, COPY).is_object());
    });
}

#[test]
fn younger_group_gets_nothing_from_a_taken_namespace() {
    check(|api| {
        let (before, mut thief) = (api.objects.clone(), group("rival", 2019));
        thief["spec"]["namespace"] = json!("gardenprojectgroup-bank");
        api.put(ProjectGroup, "another", thief);
        assert!(api.converge().iter().all(|it| matches!(it.resource, ProjectGroup | ClusterRole | ClusterRoleBinding)));
        assert_reports(api.get(ProjectGroup, "another"), "Ready", "belongs to an older ProjectGroup;");
        api.is_later = true;
        api.delete(ProjectGroup, "another");
        api.converge();
        assert_eq!(api.objects, before);
    });
}

#[test]
fn younger_binding_with_a_taken_name_has_no_effect() {
    check(|api| {
        api.delete(SeedBinding, COPY);
        api.put(SeedBinding, COPY, binding(true, "common"));
        api.converge();
        assert_reports(api.get(SeedBinding, COPY), "NameTaken", "an older one has its name");
        assert_reports(api.get(ProjectGroup, "bank"), "NameConflict", COPY);
        assert_eq!(taint_of(api, "common"), Value::Null);
        api.delete(SeedBinding, ORIGINAL);
        api.converge();
        assert_eq!(taint_of(api, "common"), "seedbinding.allotment.dev/vault");
    });
}

#[test]
fn seed_that_matches_later_stays_with_its_holder() {
    check(|api| {
        api.put(SeedBinding, "garden-rival/late", binding(true, "wanted"));
        api.converge();
        api.put(Seed, "private", json!({"metadata": {"labels": {"wanted": "yes"}}}));
        api.converge();
        assert_reports(api.get(SeedBinding, "garden-rival/late"), "Conflict", "private (by vault)");
        assert_reports(api.get(SeedBinding, "garden-rival/late"), "Ready", "already reserved");
        assert_eq!(taint_of(api, "private"), "seedbinding.allotment.dev/vault");
        api.delete(SeedBinding, ORIGINAL);
        api.converge();
        assert_eq!(taint_of(api, "private"), "seedbinding.allotment.dev/late");
    });
}

#[test]
fn only_shoots_outside_their_policy_cause_work() {
    check(|api| {
        api.bind("garden-loans/inside", "private");
        api.bind("garden-rival/inside", "common");
        api.put(Seed, "private", json!({"metadata": {"annotations": {"example.com/used": "1"}}}));
        assert_eq!(api.snapshot.take_affected(), Affected::default());
        for (shoot, seed) in [("garden-loans/outside", "common"), ("garden-rival/outside", "private")] {
            api.bind(shoot, seed);
            assert_eq!(api.converge().len(), 1);
        }
        let status = &api.get(SeedBinding, ORIGINAL)["status"];
        assert_eq!(status["outOfPolicyShoots"], json!({"count": 1, "names": ["garden-loans/outside"]}));
        assert!(status["foreignShoots"] == 1 && !status.to_string().contains("rival"), "{status}");
        api.put(ProjectGroup, "bank", group("rival", 2021));
        api.converge();
        assert_reports(api.get(SeedBinding, ORIGINAL), "OutOfPolicy", "garden-rival/inside");
    });
}

#[test]
fn annotated_namespace_outlives_its_project_without_roles_and_copies() {
    check(|api| {
        api.put(Namespace, "garden-loans", json!({"metadata": {"annotations": {KEEP_NAMESPACE: "True"}}}));
        api.put(SeedBinding, "garden-loans/own", binding(false, "private"));
        api.delete(Project, "loans");
        api.is_later = true;
        api.converge();
        assert!(api.get(Project, "loans").is_null() && api.get(SeedBinding, COPY).is_null());
        assert!(api.get(Namespace, "garden-loans").is_object() && api.get(SeedBinding, "garden-loans/own").is_object());
        assert!(!api.objects.keys().any(|(_, key)| key.name.contains(":loans:")));
    });
}

#[test]
fn adopted_namespace_is_kept_unless_its_annotation_says_otherwise() {
    check(|api| {
        api.put(Project, "loans", json!({"metadata": {"annotations": {ADOPTED_NAMESPACE: "true"}}}));
        for name in ["garden-rival", "gardenprojectgroup-bank"] {
            api.put(Namespace, name, json!({"metadata": {"creationTimestamp": "1970-01-01T00:00:00Z"}}));
        }
        api.put(Namespace, "gardenprojectgroup-bank", json!({"metadata": {"annotations": {KEEP_NAMESPACE: "false"}}}));
        api.delete(SeedBinding, ORIGINAL);
        for (resource, name) in [(Project, "loans"), (Project, "rival"), (ProjectGroup, "bank")] {
            api.delete(resource, name);
            api.converge();
            assert!(api.get(resource, name).is_null(), "{name}");
        }
        let left = api.objects.keys().filter(|(resource, _)| *resource == Namespace).map(|(_, key)| key.name.as_str());
        assert_eq!(left.collect::<Vec<_>>(), ["garden-loans", "garden-rival"]);
    });
}

#[test]
fn locked_binding_is_copied_as_locked_and_blocks_the_deletion_of_its_team() {
    check(|api| {
        let lock = |value: Value| json!({"taintSeed": false, "metadata": {"annotations": {LOCKED: value}}});
        api.put(SeedBinding, "garden-rival/own", binding(false, "common"));
        for value in [json!("true"), Value::Null, json!("true")] {
            api.put(SeedBinding, ORIGINAL, lock(value.clone()));
            api.converge();
            assert_eq!(api.get(SeedBinding, COPY)["metadata"]["annotations"][LOCKED], value);
        }
        api.put(SeedBinding, "garden-rival/own", lock(json!("true")));
        api.delete(ProjectGroup, "bank");
        api.delete(Project, "rival");
        api.converge();
        assert_reports(api.get(ProjectGroup, "bank"), "Ready", ORIGINAL);
        assert_reports(api.get(Project, "rival"), "Ready", "garden-rival/own");
        assert!(api.get(SeedBinding, COPY).is_object(), "the binding still applies");
        api.delete(Project, "loans");
        api.converge();
        assert!(api.get(Project, "loans").is_null(), "a copy blocks nothing");
    });
}

#[test]
fn controller_adds_and_removes_only_its_own_tolerations() {
    check(|api| {
        let entries = json!([{"key": "seedbinding.allotment.dev/vault"}]);
        let manual = json!({"whitelist": entries});
        let metadata = json!({"annotations": {MANUAL_TOLERATIONS: manual.to_string()}});
        api.put(Project, "loans", json!({"metadata": metadata, "spec": {"tolerations": {"defaults": null}}}));
        api.converge();
        assert_eq!(
            api.get(Project, "loans")["spec"]["tolerations"],
            json!({"defaults": entries, "whitelist": entries})
        );
        api.delete(SeedBinding, ORIGINAL);
        api.converge();
        assert_eq!(api.get(Project, "loans")["spec"]["tolerations"], manual);
    });
}

#[test]
fn held_member_does_not_hold_a_revocation() {
    check(|api| {
        let set_admin = |api: &mut Fixture, name: &str| {
            api.put(Project, "loans", json!({"spec": {"members": [{"kind": "User", "name": name, "role": "admin"}]}}));
            api.converge();
        };
        let admins = |api: &Fixture| api.get(RoleBinding, "garden-loans/allotment:project:loans:admin").to_string();
        set_admin(api, "alice");
        assert!(admins(api).contains("alice"));

        api.is_closed = true;
        set_admin(api, "bob");
        assert!(api.objects.values().all(|object| !object["subjects"].to_string().contains("alice")));
        assert!(!admins(api).contains("bob"));

        api.is_closed = false;
        set_admin(api, "carol");
        assert!(admins(api).contains("carol"));
    });
}
