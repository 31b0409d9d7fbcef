//! Pods run the images of the local registry.

use std::net::TcpListener;

use crate::workers::user::{Laptop, ORDINARY_USER, POOLS, as_root, commands_of};

const PAGE: &str = "docs/tasks/use-tilt-or-skaffold.md";
const ANNOUNCEMENT: &str = "kubectl --namespace kube-public get configmap local-registry-hosting -o jsonpath={.data}";
/// Pushes `web.tar` as `pushed:1` to the registry at `$port`.
const PUSH: &str = r#"url=http://localhost:$port/v2/pushed curl='curl --fail --silent --show-error'
    for blob in $(tar -tf web.tar | grep 'sha256/.'); do
        upload=$($curl --request POST --write-out '%header{location}' $url/blobs/uploads/)
        tar -xOf web.tar $blob | $curl --upload-file - "$upload&digest=sha256:${blob##*/}"
    done
    digest=$(tar -xOf web.tar ./index.json | grep -o 'sha256:[0-9a-f]*')
    tar -xOf web.tar ./blobs/sha256/${digest#*:} |
        $curl --header 'Content-Type: application/vnd.oci.image.manifest.v1+json' --upload-file - $url/manifests/1"#;
/// Loads the build that [`PUSH`] pushes, under a name that no registry has.
const LOAD: &str = "allot load image web.tar --name loaded:1";
/// Keeps Tilt inside the sandbox. No variable turns off its check for updates, so that goes to the sandbox's own server.
const TILT_SETTINGS: &str = "export TILT_DISABLE_ANALYTICS=1 TILT_CLOUD_ADDRESS=192.0.2.1:8000 \
                             DOCKER_HOST=unix://$HOME/no-docker.sock";

pub(super) fn works(laptop: &Laptop) {
    let node_processes = "cat $HOME/.local/share/allot/control-planes/*/nodes/machines/*/machine.pid";
    let before = laptop.run(node_processes);
    let enabled = laptop.run("allot create host local --registry");
    assert!(enabled.contains("serves at localhost:5001"), "{enabled}");
    assert_eq!(laptop.run(node_processes), before, "the node has restarted");
    laptop.wait_for(ANNOUNCEMENT, "localhost:5001");

    laptop.run(&format!("port=5001; {PUSH}"));
    start_pod(laptop, "pushed", 5001);
    laptop.run(LOAD);
    run_loaded_image(laptop, "loaded");
    // `host.allot.internal` leads to every port of the machine but the registry's.
    let from_pod = "kubectl exec pushed -- timeout 2 wget -qO- http://host.allot.internal:5001/v2/_catalog";
    laptop.fails(from_pod, &["command terminated"]);
}

pub(super) fn is_withdrawn(laptop: &Laptop) {
    laptop.wait_for(&format!("! {ANNOUNCEMENT}"), "NotFound");
    laptop.wait_for("! kubectl get pod pushed", "NotFound");
    laptop.wait_for("kubectl get events --field-selector involvedObject.name=pushed", "local registry");
    for image in ["localhost:5001/pushed:1", "127.0.0.1:5001/pushed:1", "sha256:a"] {
        laptop.fails(&format!("kubectl run cached --image {image} --image-pull-policy Never"), &["local registry"]);
    }
    laptop.wait_for("! curl --silent --show-error http://127.0.0.1:5001/v2/", "Failed to connect");
    run_loaded_image(laptop, "loaded-later");
}

/// Runs the image of [`LOAD`] to its end. The kubelet must not take it for the one that it has pulled.
fn run_loaded_image(laptop: &Laptop, name: &str) {
    laptop.run(&format!("kubectl run {name} --image loaded:1 --restart Never -- cat /hello.txt"));
    laptop.wait_for(&format!("kubectl logs {name}"), "Hello from my own image");
}

/// Starts a Pod with the pushed image, and waits until it runs.
fn start_pod(laptop: &Laptop, name: &str, port: u16) {
    laptop.run(&format!(
        r#"kubectl run {name} --image localhost:{port}/pushed:1 --image-pull-policy Always \
            --overrides '{{"spec": {{"terminationGracePeriodSeconds": 1}}}}' -- sleep 1d"#
    ));
    laptop.wait_for(&format!("kubectl exec {name} -- cat /hello.txt"), "Hello from my own image");
}

/// Runs the page's block of commands that contains `text`.
fn follow_page(laptop: &Laptop, text: &str) -> String {
    // The sandbox cannot reach Docker Hub, so the base image comes from the sandbox's own registry.
    let commands = commands_of(PAGE, text).join("\n");
    laptop.run(&commands.replace("copy busybox:", "copy --insecure 192.0.2.1:5000/library/busybox:"))
}

#[test]
#[ignore = "soak(node): needs a sandbox with NODE_ADD_ONS=laptop,tilt"]
fn tilt_deploys_through_the_registry() {
    let Some(mut laptop) = Laptop::new(ORDINARY_USER, "laptop,tilt") else { return };
    let [create, export] = &commands_of(PAGE, "--pods --registry")[..] else { panic!("{PAGE} has other commands") };
    laptop.fails("allot create cluster dev --registry", &["add --pods or --nodes 1"]);
    laptop.run("allot create cluster dev --pods --yes");
    laptop.prelude = format!("{export}; {TILT_SETTINGS}");
    laptop.fails(ANNOUNCEMENT, &["NotFound"]);
    works(&laptop);

    laptop.run(create);
    assert!(follow_page(&laptop, "crane copy").ends_with("Hello"));
    as_root(&format!(
        "echo 'version_settings(check_updates=False)' >> {}/examples/tilt/Tiltfile",
        laptop.dir.display()
    ));
    let deployed = follow_page(&laptop, "tilt ci");
    assert!(deployed.contains("localhost:5001/site:") && deployed.ends_with("Hello from Tilt"), "{deployed}");

    // Another program takes the port while the platform is down.
    laptop.run("kubectl delete deployment site; allot down");
    let taken = TcpListener::bind("127.0.0.1:5001").unwrap();
    laptop.run("allot up --detach");
    laptop.wait_for("allot get clusters", "cannot listen on 127.0.0.1:5001: address in use");
    laptop.fails(create, &["spec.network.registryPort", "edit nodepool"]);
    laptop.wait_for(&format!("! {ANNOUNCEMENT}"), "NotFound");
    drop(taken);
    laptop.wait_for(create, "serves at localhost:5001");
    assert!(laptop.run(ANNOUNCEMENT).contains("localhost:5001"));
    start_pod(&laptop, "restarted", 5001);

    laptop.run("cd $HOME; allot share cluster dev --with colleague --yes");
    is_withdrawn(&laptop);
    laptop.fails(create, &["lacks the freedom `registry`"]);

    laptop.run("cd $HOME; allot share cluster dev --with colleague --revoke");
    laptop.wait_for("allot create host local --owner-only --yes", "is ready");
    laptop.wait_for(ANNOUNCEMENT, "localhost:5001");
    laptop.run("crane digest localhost:5001/pushed:1");
    follow_page(&laptop, "rm -rf");
    laptop.fails("crane digest localhost:5001/pushed:1", &["UNKNOWN"]);
}

#[test]
#[ignore = "soak(node): needs a sandbox with NODE_ADD_ONS=laptop"]
fn every_node_pulls_from_the_registry_at_its_port() {
    let Some(mut laptop) = Laptop::new(0, "laptop") else { return };
    let create = "allot create cluster real --nodes 2 --registry --yes";
    let _taken = TcpListener::bind("127.0.0.1:5001").unwrap();
    laptop.fails(create, &["cannot listen on 127.0.0.1:5001: address in use", "spec.network.registryPort"]);
    laptop.prelude = "export KUBECONFIG=~/.kube/allot/real.kubeconfig".to_owned();
    laptop.fails(ANNOUNCEMENT, &["NotFound"]);

    let patch = r#"{"spec": {"network": {"registryPort": 5002}}}"#;
    laptop.run(&format!("{POOLS} patch $({POOLS} get nodepools -o name) --type merge --patch '{patch}'"));
    laptop.run(create);
    assert!(laptop.run(ANNOUNCEMENT).contains("localhost:5002"));
    laptop.run(&format!("port=5002; {PUSH}"));
    // The first node runs the registry, so the Pods must use the second.
    laptop.run("kubectl cordon $(kubectl get nodes -o name | grep -- '-1$')");
    start_pod(&laptop, "pushed", 5002);
    laptop.run(LOAD);
    run_loaded_image(&laptop, "loaded");

    let patch = r#"{"spec": {"addOns": {"disabled": ["registry"]}}}"#;
    laptop.run(&format!("{POOLS} patch $({POOLS} get nodepools -o name) --type merge --patch '{patch}'"));
    laptop.wait_for(&format!("! {ANNOUNCEMENT}"), "NotFound");
    laptop.run("allot uninstall --yes; rm -r $HOME/.kube/cache");
    laptop.wait_until_clean();
}
