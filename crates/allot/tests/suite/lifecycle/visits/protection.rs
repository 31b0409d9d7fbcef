//! Annotations that the host forces on every Ingress.

use k8s_openapi::api::networking::v1::Ingress;
use serde_json::json;

use super::preview::{GATEWAY_API, Preview, add_host, ingress};
use crate::garden::{User, Verb};
use crate::harness::{kube_apiserver_in_soak, until};
use crate::lifecycle::{values, wait_for_event};
use crate::teams::Fixture;

const SIGN_IN: &str = "example.com/sign-in";

#[tokio::test(flavor = "multi_thread")]
async fn forced_annotation_guards_a_sleeping_preview_and_nothing_bypasses_it() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let host = add_host(&fixture, "lab").await;
    fixture.member("jane", "--team shop");
    let preview = Preview::asleep(&fixture, &host, "web").await;

    fixture.operate(&format!("create host lab --force-annotation {SIGN_IN}=staff"), "is ready");
    fixture.operate_until("create host lab --load-balancers 1", 1, "would bypass spec.forcedAnnotations").await;
    let routes = json!({"apiVersion": GATEWAY_API, "kind": "HTTPRoute", "metadata": {}});
    until("only the protected Ingress is published", async || {
        let copy = preview.ingress_copy(&host).await;
        let routes = User(host.client.clone()).can(Verb::List, &routes).await;
        copy["metadata"]["annotations"][SIGN_IN] == "staff" && !routes.to_string().contains(&preview.host_name)
    })
    .await;
    let copy = preview.ingress_copy(&host).await;
    assert_eq!(copy["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["name"], "visits");

    preview.user.can(Verb::Merge(json!({"metadata": {"annotations": {SIGN_IN: "nobody"}}})), &ingress("web")).await;
    wait_for_event(&preview.user.0, "the host forces another value").await;
    until("the Ingress is not published", async || {
        !values::<Ingress>(&host.client, "/spec/rules/0/host").await.contains(&json!(preview.host_name))
    })
    .await;
}
