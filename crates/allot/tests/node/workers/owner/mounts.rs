//! Pods use a directory of the machine.

use serde_json::{Value, json};

use crate::workers::user::{Laptop, ORDINARY_USER, commands_of};

const PAGE: &str = "docs/tasks/mount-source-code.md";
const PLATFORM: &str = "kubectl --kubeconfig $HOME/.local/share/allot/kubeconfig";
/// Prints the content, owners, modes and times of the mounted directory.
const FINGERPRINT: &str = "cd $HOME; find src -printf '%p %U %G %m %T@ %C@ %l\\n' | sort; cat src/mounts/page.txt";
const EVENTS: &str = "kubectl get events";

/// Returns a Pod that has each `hostPath` at `/0`, `/1` and so on.
fn pod(name: &str, host_paths: &[Value]) -> Value {
    let mut volumes = Vec::new();
    let mut mounts = Vec::new();
    for (index, host_path) in host_paths.iter().enumerate() {
        volumes.push(json!({"name": format!("v{index}"), "hostPath": host_path}));
        mounts.push(json!({"name": format!("v{index}"), "mountPath": format!("/{index}")}));
    }
    let container =
        json!({"name": "main", "image": "busybox:1.37.0", "command": ["sleep", "1d"], "volumeMounts": mounts});
    let spec = json!({"terminationGracePeriodSeconds": 1, "containers": [container], "volumes": volumes});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})
}

fn create(object: &Value) -> String {
    format!("echo '{object}' | kubectl create -f -")
}

fn path(path: &str) -> Value {
    json!({"path": path})
}

/// Checks the mount `./src:/src` of the cluster `dev`. It leaves the Pod `mounts-reader` running.
pub(super) fn works(laptop: &Laptop) {
    laptop.run(
        "cd $HOME; echo secret > mounts-secret; mkdir -p src/mounts; cd src/mounts; echo first > page.txt
        ln -s $HOME outside; mkdir -m 775 output",
    );
    let before = laptop.run(FINGERPRINT);
    let file = json!({"path": "/src/mounts/page.txt", "type": "File"});
    let mut reader = pod("mounts-reader", &[path("/src"), file, path("/src/mounts/output")]);
    reader["spec"]["securityContext"] = json!({"runAsUser": 1000, "runAsGroup": 0, "fsGroup": 3000});
    laptop.run(&create(&reader));
    laptop.run(&create(&pod("mounts-link", &[path("/src/mounts/outside")])));
    laptop.run(&create(&pod("mounts-missing", &[json!({"path": "/src/mounts/missing", "type": "File"})])));
    laptop.fails(&create(&pod("mounts-other", &[path("/mnt/allot")])), &["no mount of this cluster", "--mount"]);

    laptop.wait_for("kubectl exec mounts-reader -- cat /0/mounts/page.txt", "first");
    laptop.wait_for(EVENTS, "leaves the mount");
    laptop.wait_for(EVENTS, "does not exist in");
    laptop.fails("kubectl exec mounts-reader -- cat /0/mounts/outside/mounts-secret", &["No such file"]);
    laptop.fails("kubectl exec mounts-reader -- cat /0/../mounts-secret", &["No such file"]);
    laptop.run("kubectl delete pod mounts-link mounts-missing");
    assert_eq!(laptop.run(FINGERPRINT), before);

    laptop.run("echo second > $HOME/src/mounts/page.txt");
    assert_eq!(laptop.run("kubectl exec mounts-reader -- cat /0/mounts/page.txt /1"), "second\nsecond");
    laptop.run("kubectl exec mounts-reader -- sh -c 'umask 077; mkdir -p /2/a/b; touch /2/a/b/c; chmod 1700 /2/a'");
    laptop.wait_for("rm -r $HOME/src/mounts/output/a && echo deleted", "deleted");
}

/// Checks that the Pod of [`works`] has lost the directory, and that no other gets it.
pub(super) fn is_withdrawn(laptop: &Laptop) {
    laptop.fails("kubectl exec mounts-reader -- cat /0/mounts/page.txt", &[]);
    laptop.wait_for(EVENTS, "MountWithdrawn");
    laptop.fails(&create(&pod("mounts-again", &[path("/src")])), &["spec.owner.keep"]);
    laptop.wait_for("allot explain cluster dev", "gives its clusters no mounts");
    let pools = format!("{PLATFORM} get nodepools -n allot-planes -o jsonpath='{{..local.mounts}}'");
    assert!(!laptop.run(&pools).contains("/mnt/allot"));
}

#[test]
#[ignore = "soak(node): needs a sandbox with NODE_ADD_ONS=laptop"]
fn virtual_cluster_uses_a_directory_and_never_changes_it() {
    let Some(mut laptop) = Laptop::new(ORDINARY_USER, "laptop") else { return };
    let page = std::fs::read_to_string(format!("{}/{PAGE}", crate::harness::ROOT)).unwrap();
    let block = page.split("```sh\n").nth(1).and_then(|rest| rest.split("```").next()).expect("a block");
    let output = laptop.run(&format!("cd $HOME\n{}", block.replace("--pods", "--pods --yes")));
    assert!(output.ends_with("\nsecond"), "{output}");
    let export = commands_of(PAGE, "export").into_iter().find(|line| line.starts_with("export"));
    laptop.prelude = export.expect("a kubeconfig");
    works(&laptop);
    laptop.fails("allot create cluster dev --mount $HOME:/home", &["data directory"]);
    let before = laptop.run(FINGERPRINT);

    // A new mount restarts no Pod, and another cluster gets none of them.
    laptop.run("cd $HOME; mkdir data; allot create cluster dev --mount src:/src --mount data:/usr/data:ro");
    laptop.run(&create(&pod("viewer", &[path("/usr/data")])));
    laptop.wait_for("kubectl exec viewer -- touch /0/file || true", "Read-only");
    assert_eq!(laptop.run("kubectl get pod reader -o jsonpath={..restartCount}"), "0");
    let job = format!(
        "allot run --pods --mount $HOME/data:/data -- sh -c \"{}\"",
        create(&pod("a", &[path("/src")])).replace('"', "\\\"")
    );
    laptop.fails(&job, &["no mount of this cluster, which has /data"]);

    laptop.run("allot create snapshot golden --cluster dev; allot create cluster copy --from golden");
    laptop.wait_for("kubectl --kubeconfig $HOME/.kube/allot/copy.kubeconfig get events", "no mount of this cluster");
    laptop.run("allot delete cluster copy --now; allot sleep cluster dev; allot wake cluster dev");
    laptop.wait_for("kubectl exec reader -- cat /app/page.txt", "second");

    // After a restart, a Pod waits for a missing directory.
    laptop.run("allot down; rmdir $HOME/data; allot up --detach");
    laptop.wait_for("kubectl exec reader -- cat /app/page.txt", "second");
    laptop.wait_for("allot explain cluster dev", "does not exist on the platform's machine");
    laptop.fails("kubectl exec viewer -- true", &[]);
    laptop.run("mkdir $HOME/data; echo back > $HOME/data/file");
    laptop.wait_for("kubectl exec viewer -- cat /0/file", "back");

    laptop.wait_for("kubectl exec mounts-reader -- cat /1", "second");
    laptop.run("cd $HOME; allot share cluster dev --with colleague --yes");
    is_withdrawn(&laptop);
    laptop.run("unset KUBECONFIG; allot delete cluster dev --now; allot delete host local; allot uninstall --yes");
    assert_eq!(laptop.run(FINGERPRINT), before);
}

#[test]
#[ignore = "soak(node): needs a sandbox with NODE_ADD_ONS=laptop"]
fn cluster_with_nodes_uses_a_directory_and_never_changes_it() {
    let Some(mut laptop) = Laptop::new(ORDINARY_USER, "laptop") else { return };
    laptop.run("cd $HOME; mkdir -p src/mounts output; chmod 777 output; echo first > src/mounts/page.txt");
    let before = laptop.run(FINGERPRINT);
    laptop.run("cd $HOME; allot create cluster real --nodes 1 --yes --mount src:/src:ro");
    laptop.prelude = "export KUBECONFIG=$HOME/.kube/allot/real.kubeconfig".to_owned();
    let mut reader = pod("reader", &[path("/src/mounts"), path("/src")]);
    reader["spec"]["containers"][0]["volumeMounts"][1]["subPath"] = json!("mounts");
    // The cluster gets its default ServiceAccount shortly after its start.
    laptop.wait_for(&create(&reader), "created");
    laptop.wait_for("kubectl exec reader -- cat /0/page.txt", "first");
    laptop.fails("kubectl exec reader -- touch /0/new", &["Read-only"]);
    laptop.fails("kubectl exec reader -- touch /1/new", &["Read-only"]);
    laptop.fails("allot create cluster real --mount $HOME/src:/etc/app", &["the nodes need /etc"]);

    laptop.run("cd $HOME; allot create cluster real --mount src:/src:ro --mount output:/data/output");
    let mut writer = pod("writer", &[path("/data/output")]);
    writer["spec"]["securityContext"] = json!({"runAsUser": 1000, "runAsGroup": 1000});
    laptop.run(&create(&writer));
    laptop.wait_for("kubectl exec writer -- echo running", "running");
    assert_eq!(laptop.run("kubectl get pod reader -o jsonpath={..restartCount}"), "0");
    let shared = laptop.run("cd $HOME; allot share cluster real --with colleague");
    assert!(shared.contains("/src:/src:ro") && shared.contains("/output:/data/output"), "{shared}");

    // The last write comes just before the node stops.
    laptop.run("kubectl exec writer -- sh -c 'umask 077; mkdir /0/a; touch /0/a/b'; allot uninstall --yes");
    laptop.run("rm -r $HOME/output/a");
    assert_eq!(laptop.run(FINGERPRINT), before);
    laptop.wait_for("cat /proc/[0-9]*/comm | grep -c allot || true", "0");
}
