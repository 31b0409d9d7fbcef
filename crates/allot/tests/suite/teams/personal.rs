//! Each person's own access to a cluster.

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{ListParams, PostParams, WatchParams};
use kube::{Api, Client};
use serde_json::Value;

use super::{Fixture, name_in, read, wait_for_rejection};
use crate::harness::{
    TIMEOUT, TestEnv, client, client_from, client_with_token, code, eventually, kube_apiserver_in_soak,
};

async fn write(cluster: &Client, name: &str) -> u16 {
    let mut object = ConfigMap::default();
    object.metadata.name = Some(name.to_owned());
    code(Api::default_namespaced(cluster.clone()).create(&PostParams::default(), &object).await)
}

#[tokio::test]
async fn teammates_have_their_own_names_and_roles_until_they_are_removed() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let log = env.path().join("audit.log");
    let fixture = Fixture::start(env, &[&format!("--audit-log-path={}", log.display())]).await;
    let [jane, omar] = ["jane", "omar"].map(|name| fixture.member(name, "--team shop"));
    let (as_jane, as_omar) = (jane.cluster("dev").await, omar.connect("dev --role view").await);
    assert_eq!([name_in(&as_jane).await, name_in(&as_omar).await], ["invited:shop:jane", "invited:shop:omar"]);
    assert_eq!([write(&as_jane, "of-jane").await, write(&as_omar, "of-omar").await], [200, 403]);
    eventually(async || {
        let text = std::fs::read_to_string(&log).unwrap_or_default();
        let events = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let mut writes = events.filter(|it| it["objectRef"]["resource"] == "configmaps" && it["verb"] == "create");
        writes.any(|it| it["user"]["username"] == "invited:shop:jane").then_some(()).ok_or("no event names jane")
    })
    .await;

    let secrets = Api::<Secret>::namespaced(client(&omar.kubeconfig()).await, "garden-shop");
    assert_eq!(secrets.list(&ListParams::default()).await.expect("a list").items, []);
    let kubeconfig = jane.can("get kubeconfig dev", "");
    let platform_token = jane.renew_concurrently(&jane.kubeconfig());
    assert_eq!(read(&client_with_token(&kubeconfig, &platform_token).await).await, 401);
    let janes = jane.kubeconfig().display().to_string();
    assert!(kubeconfig.contains(&janes), "{kubeconfig}");
    let copied = kubeconfig.replace(&janes, &omar.kubeconfig().display().to_string());
    let copied = kube::config::Kubeconfig::from_yaml(&copied).expect("a kubeconfig");
    let plugin = copied.auth_infos[0].auth_info.as_ref().and_then(|it| it.exec.as_ref()?.args.clone());
    omar.cannot(&plugin.expect("a plugin").join(" "), "names another user");

    let shared = omar.connect("dev --static --role view").await;
    let maps = Api::<ConfigMap>::default_namespaced(as_omar.clone());
    let watch = maps.watch(&WatchParams::default(), "0").await.expect("a watch");
    let to_replace = fixture.operate("team remove shop --user omar", "their access to cluster dev");
    assert_eq!(to_replace, "");
    tokio::time::timeout(TIMEOUT, watch.count()).await.expect("the removal ends the watch");
    wait_for_rejection(&as_omar).await;
    omar.sees("get clusters", "the login has ended").await;
    let failure = omar.command().args(["get", "clusters"]).output().expect("the command runs");
    let advice = String::from_utf8_lossy(&failure.stderr);
    assert!(advice.contains("--kubeconfig") && !advice.contains("allot logout"), "{advice}");
    assert_eq!(read(&as_jane).await, 200);
    wait_for_rejection(&shared).await;
}

#[tokio::test]
async fn cluster_is_shared_with_another_team_without_a_file() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    fixture.operate("create team blog", "Created");
    let (jane, guest) = (fixture.member("jane", "--team shop"), fixture.member("guest", "--team blog"));
    let own = jane.cluster("dev").await;
    guest.cannot("get kubeconfig dev -n garden-shop", "");
    jane.cannot("share cluster dev --group system:authenticated", "reserved prefix");

    jane.can("share cluster dev --user invited:blog:guest", "(role view");
    guest.can("get clusters", "garden-shop");
    let shared = client_from(&guest.can("get kubeconfig dev -n garden-shop", "")).await;
    assert_eq!(name_in(&shared).await, "invited:blog:guest");
    assert_eq!([read(&shared).await, write(&shared, "of-guest").await], [200, 403]);
    guest.cannot("delete cluster dev -n garden-shop", "");

    fixture.wipe_status("AccessRequest").await;
    guest.sees("get kubeconfig dev -n garden-shop", "--login").await;
    assert_eq!(read(&shared).await, 200, "a lost status ends no token");

    jane.can("share cluster dev --user invited:blog:guest --revoke", "Revoked");
    wait_for_rejection(&shared).await;
    assert_eq!(read(&own).await, 200);

    jane.can("share cluster dev --group contractors", "is not a member of team shop");
    fixture.operate("team remove shop --group contractors", "their access to cluster dev");
    jane.cannot("share cluster dev --group contractors --revoke", "is not shared with");

    fixture.operate("delete cluster dev -n garden-shop --yes", "");
    fixture.operate("delete team shop", "");
    jane.sees("whoami", "the login has ended").await;
    guest.can("whoami", "invited:blog:guest");
}

#[tokio::test]
async fn sharing_neither_lowers_an_admin_nor_leaves_a_token() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let [jane, omar] = ["jane", "omar"].map(|name| fixture.member(name, "--team shop"));
    let (viewer, own) = (fixture.member("viewer", "--team shop --role viewer"), jane.cluster("dev").await);
    omar.cannot("share cluster dev --user jane", "already has their own access");
    assert_eq!(write(&own, "of-jane").await, 200);
    omar.can("share cluster dev --user jnae", "is not a member of team shop");
    viewer.cannot("create cluster dev", "allot connect cluster dev");
    viewer.cannot("connect cluster dev", "allot share cluster dev --user invited:shop:viewer");
    viewer.cannot("connect cluster dev", "and then run `allot get kubeconfig dev");
    jane.can("share cluster dev --user Viewer", "with user invited:shop:viewer");
    viewer.can("get kubeconfig dev --merge", "allot:garden-shop/dev");
    omar.can("share cluster dev --user viewer --role edit", "Shared");

    let token = omar.connect("dev --static").await;
    jane.can("share cluster dev --user omar --revoke", "they can get access again");
    wait_for_rejection(&token).await;
    fixture
        .remove_partly("team add shop --user omar --role viewer", "invited:shop:viewer, which they may have changed");
}
