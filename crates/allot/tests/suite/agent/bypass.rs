//! Shoots, SeedBindings, groups and private profiles that were changed while the webhooks were missing.

use allotment_api::tenancy::names::PROJECT_UIDS;
use allotment_fields::Fields as _;
use serde_json::{Value, json};

use super::certificates::{check_members, check_refusal, request_certificate};
use super::fixture::{Garden, example, wait_until_on};
use crate::garden::Verb::{Create, Delete, Get, Merge};
use crate::garden::{User, binding, manifest};
use crate::harness::{Server, TestEnv, eventually, external_only};
use crate::webhook_callers::{delete_webhooks, wait_for_signed_objects};

const BYPASSED: &str = "AdmissionBypassed";

fn shoot(namespace: &str, name: &str, spec: &Value) -> Value {
    let mut shoot = example("shoot").remove(0);
    allotment_core::write::merge_apply(&mut shoot, &json!({"spec": spec}));
    shoot["metadata"] = json!({"namespace": namespace, "name": name});
    shoot
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn unsigned_changes_are_held_until_they_are_reverted_or_accepted() {
    external_only!("embedded mode has no webhooks");
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let garden = Garden::create(&env).await;
    let admin = User(garden.admin.clone());
    garden.apply_example("shoot").await;
    let web = json!(wait_until_on(&garden.shoots("blog"), "web", "vault").await);
    garden.add_second_seed().await;
    let [vault, annex] = ["vault", "annex"].map(|name| manifest("Seed", name, json!({})));
    admin.can(Merge(json!({"metadata": {"labels": {"owner": "finance"}}})), &annex).await;
    let group = admin.can(Get, &manifest("ProjectGroup", "finance", json!({}))).await;
    let reservation = binding("gardenprojectgroup-finance/own", true, json!({"owner": "finance"}));
    let profile = manifest("PrivateCloudProfile", "default/own", json!({"parent": {"name": "sandbox"}}));
    let namespaced = manifest("NamespacedCloudProfile", "default/own", profile["spec"].clone());
    for object in [&reservation, &profile, &namespaced] {
        admin.can(Create, object).await;
    }
    let taints = admin.wait_for(&annex, |seed| seed["spec"]["taints"].is_array()).await["spec"]["taints"].take();
    let blog = admin.can(Get, &manifest("Project", "blog", json!({}))).await;
    wait_for_signed_objects(&garden.admin).await;
    check_members(&env, &garden, &web["metadata"]["uid"]).await;

    assert!(server.interrupt().await.success());
    delete_webhooks(&garden.admin).await;
    let on_annex = json!({"seedName": "annex"});
    let intruder = crate::garden::deletable(shoot("garden-blog", "intruder", &on_annex));
    eventually(async || admin.send(&Create, &intruder).await).await;
    request_certificate(&garden.admin, "unsigned", &web["metadata"]["uid"]).await.expect("nothing checks it");
    admin.can(Merge(json!({"spec": {"seedName": "annex", "kubernetes": {"version": "1.36.3"}}})), &web).await;
    let grab = binding("garden-blog/grab", true, json!({"department": "finance"}));
    admin.can(Create, &grab).await;
    admin.can(Merge(json!({"taintSeed": false})), &reservation).await;
    let images = json!([{"name": "own", "versions": [{"version": "1.0.0"}]}]);
    admin.can(Merge(json!({"spec": {"machineImages": images}})), &profile).await;
    admin.can(Merge(json!({"spec": {"limits": {"maxNodesTotal": 9000}}})), &namespaced).await;
    let members = json!({"blog": {"uid": blog["metadata"]["uid"], "since": "2020-01-01T00:00:00.000000Z"}});
    let metadata = json!({"annotations": {PROJECT_UIDS: members.to_string()}});
    admin.can(Merge(json!({"metadata": metadata, "spec": {"projects": ["blog"]}})), &group).await;

    let _server = Server::start(&env).await;
    for (object, condition) in [
        (&web, "Scheduled"),
        (&intruder, "Scheduled"),
        (&grab, "Ready"),
        (&reservation, "Ready"),
        (&profile, "Rendered"),
        (&namespaced, "Rendered"),
    ] {
        let status = admin.wait_for_reason(object, condition, BYPASSED).await["status"].take();
        assert!(status.to_string().contains("admission-signature=accept") && status["cloudProfile"].is_null());
    }
    check_refusal(&garden.admin, "unsigned", "the request was written without").await;
    let is_held = |shoot: &Value| shoot["status"]["lastOperation"]["description"].to_string().contains("not created");
    let status = admin.wait_for(&web, is_held).await["status"].take();
    assert_eq!([&status["seedName"], &status["kubernetes"]["version"]], ["vault", "1.35.4"]);
    admin.wait_for_reason(&web, "APIServerAvailable", "Running").await;
    admin.cannot(Create, &shoot("default", "s", &on_annex), &["is reserved by SeedBinding own"]).await;
    let private = json!({"cloudProfile": {"kind": "PrivateCloudProfile", "name": "own"}});
    admin.cannot(Create, &shoot("default", "s", &private), &["images of PrivateCloudProfile \"own\""]).await;
    assert_eq!(admin.can(Get, &annex).await["spec"]["taints"], taints);
    assert!(admin.can(Get, &vault).await.list("spec.taints").is_empty());

    admin.can(Delete, &grab).await;
    admin.can(Merge(json!({"taintSeed": true})), &reservation).await;
    admin.wait_for_reason(&reservation, "Ready", "Reconciled").await;
    admin.cannot(Create, &shoot("garden-blog", "s", &on_annex), &["is closed to ProjectGroup finance"]).await;
    for object in [&web, &profile] {
        let accept = json!({"metadata": {"annotations": {"allotment.dev/admission-signature": "accept"}}});
        admin.can(Merge(accept), object).await;
    }
    admin.wait_for_reason(&profile, "Rendered", "AllGood").await;
    admin.wait_for_reason(&web, "Scheduled", "Scheduled").await;
    wait_until_on(&garden.shoots("blog"), "web", "annex").await;
    assert_eq!(admin.can(Get, &intruder).await["status"]["technicalID"], Value::Null);
    admin.can(Delete, &intruder).await;
    admin.wait_for(&intruder, Value::is_null).await;
}
