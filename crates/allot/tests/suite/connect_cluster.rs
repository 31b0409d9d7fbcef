//! `allot connect cluster`, and the warning for a kubeconfig that replaces that of another cluster.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::api::{ListParams, PostParams};
use serde_json::Value;

use crate::harness::{allot, client_from, code, kube_apiserver_in_soak};
use crate::teams::Fixture;

#[tokio::test]
async fn teammate_connects_without_creating_a_cluster() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let jane = fixture.member("jane", "--team shop");
    let omar = fixture.member("omar", "--team shop");
    jane.can("create cluster dev", "Created cluster dev");

    omar.cannot("connect cluster dve", "cluster dve does not exist");
    assert!(!omar.can("get clusters -o name", "dev").contains("dve"));

    let kubeconfig = omar.can("connect cluster dev --role view --write-kubeconfig -", "Connected to cluster dev");
    let maps = Api::<ConfigMap>::default_namespaced(client_from(&kubeconfig).await);
    let mut map = ConfigMap::default();
    map.metadata.name = Some("of-omar".to_owned());
    assert_eq!(code(maps.list(&ListParams::default()).await), 200);
    assert_eq!(code(maps.create(&PostParams::default(), &map).await), 403);

    // Connecting again must not widen the role.
    let output = omar.can("connect cluster dev -o json", "It was created by invited:shop:jane");
    let summary: Value = serde_json::from_str(&output).expect("JSON");
    assert_eq!(summary["role"], "view");
    assert_eq!(summary["context"], "allot:garden-shop/dev");

    let viewer = fixture.member("vera", "--team shop --role viewer");
    viewer.cannot("connect cluster dev", "your role cannot request access");
}

#[tokio::test]
async fn replacing_the_kubeconfig_of_another_cluster_warns() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let write = |line: &str| {
        let mut command = allot(&fixture.env);
        command.current_dir(fixture.env.path()).env("KUBECONFIG", fixture.env.kubeconfig());
        command.args(line.split(' ')).args(["--write-kubeconfig", "ci.kubeconfig"]);
        let output = command.output().expect("the command runs");
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    assert!(!write("create cluster one").contains("has been replaced"));
    assert!(!write("connect cluster one").contains("has been replaced"));
    assert!(write("create cluster two").contains("was the kubeconfig of cluster default/one, and has been replaced"));
    assert!(write("connect cluster one").contains("was the kubeconfig of cluster default/two, and has been replaced"));
}
