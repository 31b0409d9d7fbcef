//! Tests for the role bindings of people who have left.

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_api::names::{CREATED_BY, LOCAL_FINALIZER, SIGN_INS, UNDELETED_BY};
use allotment_api::requests::{UserBlock, UserBlockSpec};
use allotment_api::tenancy::Project;
use allotment_core::access::departures::{DepartureSource, record_departures};
use allotment_core::write::ObjectKey;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::fixture::{Fixture, access, cluster_of, fixture, pods};
use crate::store::request;

const GRANTED: (&str, &str) = ("Granted", "Success");
const KIM: &str = "invited:shop:kim";

/// Returns a logical cluster that `ann` and `bob` have used through the group `staff`, a member of its team.
fn shared_with_group() -> Fixture {
    let mut fixture = fixture();
    make_logical(&mut fixture);
    set_members(&mut fixture, json!([{"kind": "Group", "name": "staff", "role": "admin"}]));

    let sign_in = json!({"at": fixture.store.time()});
    let mut request = share("Group", "staff");
    request["metadata"]["annotations"] = json!({SIGN_INS: json!({"ann": sign_in, "bob": sign_in}).to_string()});
    fixture.store.put(request);
    fixture.expect("team", "staff", GRANTED);
    fixture
}

fn make_logical(fixture: &mut Fixture) {
    let reference = cluster_of(fixture, "own");
    let [namespace, name] = ["namespace", "name"].map(|field| reference[field].as_str().expect("a reference"));
    let mut cluster = fixture.store.get("Cluster", namespace, name).expect("the Cluster").clone();
    cluster["metadata"]["finalizers"].as_array_mut().expect("a list").push(LOCAL_FINALIZER.into());
    fixture.store.put(cluster);
}

fn share(kind: &str, name: &str) -> Value {
    let spec = json!({"requestRef": {"name": "own"}, "subject": {"kind": kind, "name": name},
        "permissions": [{"rules": pods(&["get"])}]});
    access("team", name, spec)
}

fn set_members(fixture: &mut Fixture, members: Value) {
    let project = json!({"metadata": {"name": "team"}, "spec": {"namespace": "team", "members": members}});
    fixture.scheduler.index.set_team("team", Some(Arc::new(serde_json::from_value(project).expect("a Project"))), true);
}

fn unbindings(fixture: &Fixture) -> Vec<&str> {
    fixture.actions.iter().filter_map(|action| action.strip_prefix("unbind ")).collect()
}

#[test]
fn block_takes_only_that_person_out_of_the_bindings() {
    let mut fixture = shared_with_group();

    let block = UserBlockSpec::new("bob", Vec::new());
    fixture.scheduler.index.set_block(&ObjectKey::new("team", "block"), Some(&block));
    fixture.expect("team", "staff", GRANTED);

    assert_eq!(unbindings(&fixture), ["bob"]);
}

#[test]
fn removal_of_the_group_unbinds_its_people_unless_they_have_other_access() {
    let mut fixture = shared_with_group();
    fixture.store.put(share("User", "ann"));
    fixture.expect("team", "ann", GRANTED);

    set_members(&mut fixture, json!([]));
    fixture.expect("team", "staff", ("Denied", "NotAllowed"));

    assert_eq!(unbindings(&fixture), ["bob"]);
}

#[test]
fn departure_from_an_unreachable_cluster_is_not_dropped() {
    let mut fixture = shared_with_group();
    fixture.unreachable.extend(fixture.remote.keys().cloned());

    set_members(&mut fixture, json!([]));
    fixture.expect("team", "staff", ("Denied", "NotAllowed"));

    assert_eq!(unbindings(&fixture), ["ann bob"]);
}

fn own_cluster(fixture: &Fixture) -> ObjectKey {
    let reference = cluster_of(fixture, "own");
    let [namespace, name] = ["namespace", "name"].map(|field| reference[field].as_str().expect("a reference"));
    ObjectKey::new(namespace, name)
}

/// Returns the Project `shop` with one invitation of [`KIM`] for each code and state.
fn shop(invitations: &[(&str, &str)]) -> Project {
    let render = |(code, state): &(&str, &str)| json!({"user": KIM, "codeDigest": code, "state": state});
    let spec = json!({"invitations": Vec::from_iter(invitations.iter().map(render))});
    serde_json::from_value(json!({"metadata": {"name": "shop", "uid": "u"}, "spec": spec})).expect("a Project")
}

fn applied_annotations(source: &impl DepartureSource) -> Option<BTreeMap<String, String>> {
    let patch: Value = serde_json::from_str(&source.mark_applied()).expect("JSON");
    serde_json::from_value(patch["metadata"]["annotations"].clone()).expect("annotations")
}

fn block_of_eve(uid: &str) -> UserBlock {
    let metadata = json!({"namespace": "team", "name": "block", "uid": uid});
    serde_json::from_value(json!({"metadata": metadata, "spec": {"user": "eve"}})).expect("a UserBlock")
}

#[test]
fn returned_user_waits_until_the_cluster_has_lost_their_name() {
    let mut fixture = shared_with_group();
    let key = own_cluster(&fixture);
    let mut plan = fixture.scheduler.index.plan_departures(&block_of_eve("u").departures());
    let due = plan.remove(&key).expect("the team's cluster");

    for (remaining, waits) in [(due, true), (Default::default(), false)] {
        let cluster = fixture.scheduler.index.cluster(&key).expect("the Cluster");
        let write = record_departures(cluster, &remaining).expect("a change");
        fixture.store.apply(&write).expect("no concurrent writes");
        fixture.expect("team", "staff", GRANTED);
        assert_eq!(fixture.scheduler.index.awaits_unbinding(&key, "eve"), waits);
        assert!(!fixture.scheduler.index.awaits_unbinding(&key, "ann"));
    }
}

#[test]
fn applied_block_does_not_count_for_a_later_one() {
    let mut block = block_of_eve("first");
    assert_eq!(block.pending_departures().len(), 1);
    block.metadata.annotations = applied_annotations(&block);
    assert_eq!(block.pending_departures(), []);

    let mut later = block_of_eve("second");
    later.metadata.annotations = block.metadata.annotations;
    assert_eq!(later.pending_departures().len(), 1);
}

#[test]
fn each_departure_of_an_invited_name_is_pending_until_it_is_applied() {
    let mut annotations = None;
    for invitations in [
        &[("a", "Ended")][..],
        &[("a", "Ended"), ("b", "Pending")],
        &[("b", "Ended")],
        &[("b", "Ended"), ("c", "Pending")],
        &[("b", "Ended"), ("d", "Pending")],
    ] {
        let mut project = shop(invitations);
        project.metadata.annotations = annotations;
        let pending = project.pending_departures();
        assert!(matches!(&pending[..], [departure] if departure.covers(KIM)), "{invitations:?}: {pending:?}");

        annotations = applied_annotations(&project);
        project.metadata.annotations.clone_from(&annotations);
        assert_eq!(project.pending_departures(), [], "{invitations:?}");
    }
}

#[test]
fn other_teams_clusters_lose_a_name_only_when_it_can_pass_to_another_person() {
    for (states, is_deleted, expected) in [
        (&["Ended"][..], false, false),
        (&["Ended", "Pending"], false, true),
        (&["Ended", "Accepted", "Pending"], false, false),
        (&["Pending"], false, false),
        (&["Pending"], true, false),
        (&["Accepted"], true, true),
    ] {
        let mut fixture = shared_with_group();
        let key = own_cluster(&fixture);
        let index = &mut fixture.scheduler.index;
        let mut project = shop(&Vec::from_iter(states.iter().map(|state| (*state, *state))));
        project.metadata.deletion_timestamp = is_deleted.then_some(Time(Timestamp::UNIX_EPOCH));

        let departures = project.departures();
        let due = index.plan_departures(&departures).remove(&key).unwrap_or_default();
        assert_eq!(!due.is_empty(), expected, "{states:?} {is_deleted}");
        assert!(departures.iter().all(|departure| departure.covers(KIM) && !departure.covers("invited:blog:kim")));

        // A new leader repeats them, because the cluster may come from an older backup.
        index.set_team("shop", Some(Arc::new(project)), true);
        let cluster = index.cluster(&key).expect("the Cluster").clone();
        assert_eq!(index.current_departures(&cluster), due);
        index.set_team("shop", None, true);
        assert!(index.current_departures(&cluster).is_empty());
    }
}

#[test]
fn persons_access_passes_only_to_a_later_cluster_of_its_requester() {
    let denied = ("Denied", "NotAllowed");
    for (authors, expected) in [
        (json!({CREATED_BY: "ann"}), GRANTED),
        (json!({CREATED_BY: "bob"}), denied),
        (json!({CREATED_BY: "bob", UNDELETED_BY: "ann"}), GRANTED),
        (json!({CREATED_BY: "ann", UNDELETED_BY: "bob"}), denied),
    ] {
        let mut fixture = fixture();
        make_logical(&mut fixture);
        let job = access("team", "job", json!({"requestRef": {"name": "own"}, "permissions": []}));
        for mut access in [share("User", "guest"), job] {
            access["spec"]["requestedBy"] = json!({"username": "ann"});
            fixture.store.put(access);
        }
        fixture.expect("team", "guest", GRANTED);

        fixture.store.delete(&("ClusterRequest".to_owned(), ObjectKey::new("team", "own")));
        fixture.converge_requests();
        fixture.expect("team", "guest", ("Pending", "RequestNotFound"));
        fixture.converge_requests();

        fixture.store.now += 1;
        let mut later = request("team", "own", json!({"purposes": ["mcp"]}));
        later["metadata"]["annotations"] = authors;
        fixture.store.put(later);
        fixture.converge_requests();
        fixture.store.provision();
        fixture.converge_requests();
        make_logical(&mut fixture);

        fixture.expect("team", "guest", expected);
        fixture.expect("team", "job", GRANTED);
    }
}
