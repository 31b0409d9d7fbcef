//! A name returns only after it has left the clusters' role bindings, also if the platform crashes in between.

use std::process::Stdio;
use std::time::Duration;

use allotment_api::names::APPLIED_DEPARTURES;
use allotment_api::requests::{UserBlock, UserBlockSpec};
use allotment_api::tenancy::Project;
use allotment_pki::login::block_name;
use k8s_openapi::api::admissionregistration::v1::{ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding};
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;

use super::{Fixture, arguments_of};
use crate::harness::{
    client, client_from, client_without_retries, code, create, eventually, external_only, kube_apiserver_in_soak,
};

const KIM: &str = "invited:shop:kim";
const OMAR: &str = "oidc:omar";
const POLICY: &str = "stall-departures";

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn unblock_and_login_wait_for_a_departure_that_a_crash_has_interrupted() {
    external_only!("an admission policy must refuse the platform's own writes");
    let fixture = Fixture::new().await;
    let admin = client_without_retries(&std::fs::read_to_string(fixture.env.kubeconfig()).expect("a file")).await;
    fixture.member("kim", "--team shop");
    let kubeconfig = fixture.operate("create cluster dev -n garden-shop --static --write-kubeconfig -", "Created");
    let bindings = Api::<RoleBinding>::default_namespaced(client_from(&kubeconfig).await);
    let subjects = [KIM, OMAR, "colleague"].map(|name| json!({"kind": "User", "name": name}));
    let role = json!({"kind": "ClusterRole", "name": "admin"});
    create(&bindings, json!({"metadata": {"name": "theirs"}, "roleRef": role, "subjects": subjects})).await;

    let blocks = Api::<UserBlock>::namespaced(admin.clone(), "garden-shop");
    let block = UserBlock::new(&block_name(OMAR), UserBlockSpec::new(OMAR, Vec::new()));
    fixture.person("kim").can("logout", "");
    stall_departures(&admin, &blocks, &block).await;
    create(&blocks, json!(block)).await;
    let invitation = fixture.operate("invite kim --team shop", "Invited");

    assert_eq!(code(blocks.delete(&block.name_any(), &DeleteParams::default()).await), 429);
    let mut login = fixture.person("namesake").command();
    login.args(arguments_of(&invitation).split(' ')).stdout(Stdio::null()).stderr(Stdio::null());
    let mut login = tokio::process::Command::from(login).spawn().expect("the command starts");
    let finished = tokio::time::timeout(Duration::from_secs(2), login.wait()).await;
    assert!(finished.is_err(), "the login did not wait: {finished:?}");
    login.kill().await.expect("the command ends");

    let fixture = fixture.crash().await;
    let policies = Api::<ValidatingAdmissionPolicyBinding>::all(admin);
    policies.delete(POLICY, &DeleteParams::default()).await.expect("delete succeeds");
    fixture.operate_until(&format!("unblock {OMAR} --team shop"), 0, "Lifted").await;
    fixture.person("namesake").sees(arguments_of(&invitation), "Logged in").await;

    eventually(async || {
        let remaining = bindings.get("theirs").await.map_err(|error| error.to_string())?.subjects.unwrap_or_default();
        let names = Vec::from_iter(remaining.into_iter().map(|subject| subject.name));
        (names == ["colleague"]).then_some(()).ok_or(format!("{names:?}"))
    })
    .await;
}

#[tokio::test]
async fn only_the_platform_says_that_a_teams_departures_are_applied() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let owner = fixture.member("kim", "--team shop --role owner");
    let projects = Api::<Project>::all(client(&owner.kubeconfig()).await);

    let forged = Patch::Merge(json!({"metadata": {"annotations": {APPLIED_DEPARTURES: "forged"}}}));
    let stored = eventually(async || projects.patch("shop", &PatchParams::default(), &forged).await).await;
    assert_eq!(stored.annotations().get(APPLIED_DEPARTURES), None);
}

/// Keeps the controller from finishing any departure, by refusing each write that changes its annotation.
async fn stall_departures(admin: &Client, blocks: &Api<UserBlock>, block: &UserBlock) {
    let applied = |object: &str| format!("{object}.?metadata.?annotations[?'{APPLIED_DEPARTURES}'].orValue('')");
    let expression = format!("{} == (oldObject == null ? '' : {})", applied("object"), applied("oldObject"));
    let rule = json!({"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE", "UPDATE"],
        "resources": ["projects", "userblocks"]});
    let spec = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": expression}]});
    create(&Api::<ValidatingAdmissionPolicy>::all(admin.clone()), json!({"metadata": {"name": POLICY}, "spec": spec}))
        .await;
    let binding = json!({"metadata": {"name": POLICY}, "spec": {"policyName": POLICY, "validationActions": ["Deny"]}});
    create(&Api::<ValidatingAdmissionPolicyBinding>::all(admin.clone()), binding).await;

    let mut probe = block.clone();
    probe.annotations_mut().insert(APPLIED_DEPARTURES.to_owned(), "probe".to_owned());
    let dry_run = PostParams { dry_run: true, field_manager: None };
    eventually(async || match blocks.create(&dry_run, &probe).await {
        Err(error) if error.to_string().contains(POLICY) => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
}
