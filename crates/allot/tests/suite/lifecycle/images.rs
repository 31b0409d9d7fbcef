//! The images that were loaded for a cluster stay with it, pass to its copies, and reach no other team.

use allotment_core::loaded_images::LOADED_IMAGES;
use allotment_core::nodes::pins;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::host::Host;
use super::{admin, cluster_of, pod_spec, run_pod, until, values, wait_for_event, wait_for_phase};
use crate::garden::Verb;
use crate::harness::kube_apiserver_in_soak;
use crate::teams::Fixture;

#[tokio::test(flavor = "multi_thread")]
async fn loaded_image_survives_a_sleep_an_undelete_and_a_copy() {
    kube_apiserver_in_soak!();
    let mut fixture = Fixture::new().await;
    let host = Host::add(&fixture, "lab").await;
    let admin = admin(&fixture).await;
    let dev = fixture.member("jane", "--team shop").cluster("dev --pods").await;
    let cluster = cluster_of(&admin, "dev").await;
    let annotate = |value: String| Verb::Merge(json!({"metadata": {"annotations": {LOADED_IMAGES: value}}}));
    let digest = |digit: &str| format!("sha256:{}", digit.repeat(64));
    // This is the write of `allot load image`, which needs real nodes.
    let load = |digit: &str| annotate(json!({"docker.io/library/web:1": digest(digit)}).to_string());
    let pinned = |digit: &str| Value::from(format!("web:1@{}", digest(digit)));
    let jane = fixture.person("jane");
    jane.cannot("load image web.tar --cluster dev", "only the platform's administrator");
    jane.cannot("delete images --unused --cluster dev", "only the platform's administrator");

    admin.can(load("a"), &cluster).await;
    jane.can("sleep cluster dev", "");
    run_pod(&dev, "web", pod_spec("web:1", "Always"), "Pending").await;
    jane.can("wake cluster dev", "is awake");
    wait_for_phase(&dev, "web", "Running").await;
    assert_eq!(web_images(&host).await, [pinned("a")]);
    assert!(values::<Pod>(&dev, "/spec/containers/0/image").await.contains(&json!("web:1")));

    jane.can("create snapshot golden --cluster dev", "Created snapshot");
    admin.can(load("b"), &cluster).await;
    fixture.wipe_status("ClusterSnapshot").await;
    fixture = fixture.crash().await;
    let jane = fixture.person("jane");
    jane.sees("get snapshots", "Ready").await;
    let copy = jane.cluster("copy --from golden").await;
    wait_for_phase(&copy, "web", "Running").await;
    assert_eq!(web_images(&host).await, [pinned("a"), pinned("a")], "a load changes no running Pod");

    jane.can("delete cluster dev", "allot undelete cluster");
    until("only the copy runs", async || web_images(&host).await.len() == 1).await;
    jane.can("undelete cluster dev", "");
    until("the cluster runs its last image", async || web_images(&host).await.contains(&pinned("b"))).await;

    // A damaged record must not let the Pod run the host's newest image.
    admin.can(annotate("{".to_owned()), &cluster_of(&admin, "copy").await).await;
    jane.can("sleep cluster copy", "");
    jane.can("wake cluster copy --no-wait", "");
    wait_for_event(&copy, "annotation allotment.dev/loaded-images").await;
    assert_eq!(web_images(&host).await, [pinned("b")]);
    fixture.operate("delete images web:1 --cluster dev -n garden-shop", "Removed docker.io/library/web:1");
}

#[tokio::test(flavor = "multi_thread")]
async fn another_team_must_pull_a_loaded_image() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let host = Host::add(&fixture, "lab").await;
    let admin = admin(&fixture).await;
    let dev = fixture.member("jane", "--team shop").cluster("dev --pods").await;
    let digest = format!("sha256:{}", "a".repeat(64));
    let record = json!({"docker.io/library/web:1": digest}).to_string();
    let load = Verb::Merge(json!({"metadata": {"annotations": {LOADED_IMAGES: record}}}));
    admin.can(load, &cluster_of(&admin, "dev").await).await;
    let pinned = format!("web:1@{digest}");

    // A file lacks the image, so the export is partial unless the user has chosen that.
    let jane = fixture.person("jane");
    jane.can("create snapshot golden --cluster dev", "Created");
    jane.is_partial("export snapshot golden partial", "the loaded images docker.io/library/web:1");
    jane.can("create snapshot restored --from-file partial", "1 loaded image");
    jane.can("export snapshot golden chosen --without-images", "Wrote chosen");

    fixture.operate("create team blog", "Created team");
    let other = fixture.member("omar", "--team blog").cluster("other --pods").await;
    let without_pull =
        |image: &str| json!({"containers": [{"name": "main", "image": image, "imagePullPolicy": "Never"}]});
    for (name, image) in [("tag", "web:1"), ("digest", &format!("web@{digest}")), ("id", "sha256:a")] {
        run_pod(&other, name, without_pull(image), "Running").await;
        assert_eq!(host.pull_policies(image).await, ["Always"], "{image}");
    }
    run_pod(&dev, "own", without_pull("web:1"), "Running").await;
    assert_eq!(host.pull_policies(&pinned).await, ["Never"]);

    // Every cluster may run the host's BusyBox from a node, and a Pod's pull policy cannot change.
    let busybox = pins::BUSYBOX.reference(pins::DEFAULT_REGISTRY);
    run_pod(&other, "changed", without_pull(&busybox), "Running").await;
    let change = Patch::Strategic(json!({"spec": {"containers": [{"name": "main", "image": pinned}]}}));
    let pods = Api::<Pod>::default_namespaced(other.clone());
    pods.patch("changed", &PatchParams::default(), &change).await.expect("an image can change");
    wait_for_event(&other, "container main keeps its image").await;
    assert_eq!(host.pull_policies(&pinned).await, ["Never"], "only the Pod of the first team has the image");
}

/// Returns the images of the host's Pods, apart from CoreDNS.
async fn web_images(host: &Host) -> Vec<Value> {
    host.pods().await.into_iter().filter(|image| image.as_str().is_some_and(|it| it.starts_with("web:"))).collect()
}
