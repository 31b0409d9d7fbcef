//! Deleting and restoring a cluster in the console, and taking the name of a teammate's request.

use kube::ResourceExt as _;
use serde_json::json;

use super::Console;
use super::views::Page;
use crate::harness::{client, embedded_only};
use crate::teams::Fixture;

#[tokio::test(flavor = "multi_thread")]
async fn member_restores_a_deleted_cluster_and_cannot_take_over_a_denied_request() {
    embedded_only!("the console behaves the same in both modes");
    let fixture = Fixture::new().await;
    let jane = fixture.member("jane", "--team shop");
    jane.can("create cluster dev", "Created");
    let console = Console::start(&fixture.env, &jane.kubeconfig(), &[]).await;
    let page = Page::next(&mut console.watch("/requests/garden-shop/dev").await, "Delete garden-shop/dev?").await;
    page.part("dialog", "Delete garden-shop/dev?").has("You can restore it for 5m").lacks("cannot undo");

    let admin = client(&fixture.env.kubeconfig()).await;
    let requests = kube::Api::<allotment_api::requests::ClusterRequest>::namespaced(admin, "garden-shop");
    let uid = requests.get("dev").await.expect("the request").uid();
    let (code, reply) = console.act("delete", json!({"namespace": "garden-shop", "name": "dev", "uid": uid})).await;
    assert!(code == 200 && !reply.to_string().contains('`'), "{reply}");
    let list = Page::next(&mut console.watch("/requests").await, "Deleted clusters").await;
    list.part("section", "Deleted clusters").has("dev").has("Restore");

    let fields = json!({"namespace": "garden-shop", "name": "old", "deleted": "dev"});
    assert_eq!(console.act("undelete", fields).await.1["location"], "/requests/garden-shop/old");
    jane.can("get clusters old", "Ready");

    let omar = fixture.member("omar", "--team shop --role creator");
    omar.is_denied("create cluster test --pods", "is Denied");
    let fields = json!({"namespace": "garden-shop", "name": "test", "purpose": "mcp", "role": "view"});
    let (code, reply) = console.act("request", fields).await;
    assert!(code == 422 && reply.to_string().contains("A cluster with this name exists"), "{reply}");
}
