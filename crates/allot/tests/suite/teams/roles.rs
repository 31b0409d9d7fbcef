//! The commands that change a member's role report what applies afterwards, and to whom.

use serde_json::json;

use super::Fixture;
use crate::garden::{User, Verb, manifest};
use crate::harness::{client, kube_apiserver_in_soak};

#[tokio::test(flavor = "multi_thread")]
async fn demotion_applies_and_a_grant_needs_the_exact_name() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let admin = User(client(&fixture.env.kubeconfig()).await);
    let project = manifest("Project", "blog", json!({}));
    fixture.operate("create team blog --owner boss", "Created");
    fixture.operate_until("team add blog --user boss --role viewer", 1, "boss is the only owner").await;
    fixture.operate("team add blog --group contractors:admins --role viewer", "Added");
    fixture.operate("team add blog --group admins --role owner", "group contractors:admins is another member");
    fixture.operate(
        "team add blog --user boss --role viewer",
        "if they are in group admins, they still have the role owner",
    );

    let spec = admin.can(Verb::Get, &project).await["spec"].take();
    assert_eq!(spec["owner"]["name"], "admins");
    let members = spec["members"].as_array().expect("a list").iter();
    let roles: Vec<_> = members.map(|member| json!([member["name"], member["role"]])).collect();
    assert_eq!(json!(roles), json!([["contractors:admins", "viewer"], ["admins", "owner"], ["boss", "viewer"]]));
}

#[tokio::test(flavor = "multi_thread")]
async fn block_of_an_only_owner_can_be_repeated() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    fixture.operate("create team blog --owner boss", "Created");
    for _ in 0..2 {
        fixture.operate("block boss", "team blog still lists them: user boss is the only owner");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn namesake_is_reported_and_inherits_no_share() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let jane = fixture.member("jane", "--team shop");
    fixture.member("carl", "--team shop --role viewer");
    jane.can("create cluster dev", "Created");
    jane.can("share cluster dev --user carl --role edit", "Shared");
    fixture.operate("create team blog --owner boss", "Created");
    fixture.operate("team add blog --user carl", "Added");
    fixture.operate("block carl --dry-run", "user invited:shop:carl has a similar name, and is not affected");

    fixture.operate("team remove shop --user carl", "Removed user invited:shop:carl");
    let plan = fixture.operate("team remove shop --user jane --dry-run", "Nothing has changed");
    assert!(!plan.contains("can be granted again"), "{plan}");
    fixture.operate("team add shop --user invited:shop:carl --role viewer", "they have no login");
    fixture.operate("team remove shop --user carl", "Removed");

    let successor = fixture.member("carl", "--team shop --role viewer");
    successor.cannot("get kubeconfig dev", "");
    jane.can("share cluster dev --user carl", "role view");
    successor.can("get kubeconfig dev", "");
}

#[tokio::test(flavor = "multi_thread")]
async fn adding_a_member_again_keeps_their_role() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    fixture.operate("team add shop --user carl --role viewer", "Added user carl to team shop as viewer");
    fixture.operate("team add shop --user carl", "already has user carl as viewer");
}

#[tokio::test(flavor = "multi_thread")]
async fn share_with_a_blocked_user_stores_nothing() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let jane = fixture.member("jane", "--team shop");
    jane.can("create cluster dev", "Created");
    jane.can("share cluster dev --user guest", "Shared");
    fixture.operate("block guest", "Blocked");

    jane.is_denied("share cluster dev --user guest", "is blocked on this platform");
    jane.cannot("share cluster dev --user guest --revoke", "is not shared with");
}

#[tokio::test(flavor = "multi_thread")]
async fn name_with_a_line_break_is_rejected() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    fixture.operate_until("team add shop --user guest\necho", 1, "must not contain control characters").await;
    let jane = fixture.member("jane", "--team shop");
    jane.can("create cluster dev", "Created");
    jane.cannot("share cluster dev --user guest\necho", "must not contain control characters");
}
