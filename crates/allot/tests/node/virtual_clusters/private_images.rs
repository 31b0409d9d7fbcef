//! Two teams on one node, of which only one has the password of a registry.

use allotment_testkit::registry::{PASSWORD, Registry, USER};
use tempfile::TempDir;

use super::platform::{PlatformWithHost, node_assets};
use crate::harness::{Kubectl, ctr, import_image};

const WITH_SECRET: &str = r#"--overrides={"spec":{"imagePullSecrets":[{"name":"registry"}]}}"#;

#[test]
#[ignore = "soak(node): needs a kubelet"]
fn team_cannot_run_an_image_that_another_team_has_pulled() {
    let Some(platform) = PlatformWithHost::start() else { return };
    platform.configure_host(r#"{"allowUnisolated":true,"preloadedImages":null}"#);
    let provider = "get clusterprovider virtual -o json";
    platform.admin().wait_until(provider, "", |provider| !provider.contains("administrators-only"));
    let shop = create_team_cluster(&platform, "shop");
    let blog = create_team_cluster(&platform, "blog");

    let dir = TempDir::new().expect("a temporary directory");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let registry = runtime.block_on(Registry::start(dir.path())).expect("a registry");
    let image = format!("{}/shop/app:1", registry.address);
    publish(&image);

    create_pull_secret(&shop, &registry, PASSWORD);
    run_pod(&shop, "own", &format!("--image={image} {WITH_SECRET}"));
    shop.wait_for("logs own", "private");
    let image_id = shop.run("get pod own -o jsonpath={.status.containerStatuses[0].imageID}");
    let (_, digest) = image_id.split_once('@').expect("the digest of a pulled image");

    // The kubelet itself asks for no password, so only the platform can keep the other team from the cached image.
    let host = Kubectl::at("default");
    run_pod(&host, "cached", &format!("--image={image} --image-pull-policy=Never"));
    host.wait_for("logs cached", "private");
    host.run("delete pod cached");

    create_pull_secret(&blog, &registry, "wrong");
    let attempts = [
        ("default", format!("--image={image}")),
        ("never", format!("--image={image} --image-pull-policy=Never")),
        ("digest", format!("--image={image}@{digest}")),
        ("wrong-password", format!("--image={image} {WITH_SECRET}")),
    ];
    for (name, flags) in &attempts {
        run_pod(&blog, name, flags);
    }
    for (name, _) in attempts {
        blog.wait_until(&format!("get pod {name} -o jsonpath={{..waiting.message}}"), "", is_denied_by_registry);
    }

    for team in ["shop", "blog"] {
        platform.allot(&format!("delete cluster dev -n {team} --now --yes"));
    }
    platform.delete_clusters(&[]);
}

fn create_team_cluster(platform: &PlatformWithHost, team: &str) -> Kubectl {
    platform.admin().run(&format!("create namespace {team}"));
    let member = platform.add_member(team);
    let create = format!("create cluster dev -n {team} --pods --static --write-kubeconfig -");
    Kubectl::connect(&platform.allot(&format!("--kubeconfig {} {create}", member.display())))
}

/// Pushes an image, and leaves the node without its name.
fn publish(image: &str) {
    import_image(image, &node_assets().join("debian/bin/busybox"));
    ctr(&["images", "push", "--plain-http", "--user", &format!("{USER}:{PASSWORD}"), image]);
    ctr(&["images", "remove", image]);
}

fn create_pull_secret(cluster: &Kubectl, registry: &Registry, password: &str) {
    let login = format!("--docker-server={} --docker-username={USER} --docker-password={password}", registry.address);
    cluster.run(&format!("create secret docker-registry registry {login}"));
}

fn run_pod(cluster: &Kubectl, name: &str, flags: &str) {
    cluster.run(&format!("run {name} --restart=Never {flags} -- echo private"));
}

/// Recognizes containerd's messages for a missing password and for a wrong one.
fn is_denied_by_registry(message: &str) -> bool {
    message.contains("no basic auth credentials") || message.contains("401 Unauthorized")
}
