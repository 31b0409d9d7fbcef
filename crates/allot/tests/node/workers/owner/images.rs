//! Each cluster runs the image that was loaded for it, and unused images can be deleted.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use allotment_processes::nodes::ProgramImage;

use crate::workers::user::{Laptop, ORDINARY_USER, as_root, commands_of};

const PAGE: &str = "docs/tasks/load-an-image.md";
/// The name of every build. Its tag is `latest`, so Pods have the pull policy `Always`.
const IMAGE: &str = "build";
const NODES: &str = "home/.local/share/allot/control-planes/*/nodes";
const NO_GRACE: &str = r#"--overrides '{"spec": {"terminationGracePeriodSeconds": 0}}'"#;
const PARALLEL_JOBS: usize = 20;

/// Writes the archive of an image that prints `build-NAME`, and then sleeps for the seconds in its argument.
fn write_build(laptop: &Laptop, name: &str) -> String {
    let file = format!("build-{name}.tar");
    let image = ProgramImage {
        name: IMAGE.to_owned(),
        programs: vec!["/bin/sh".into(), "/bin/sleep".into()],
        scripts: &[],
        entry_point: vec!["sh".to_owned(), "-c".to_owned(), format!("echo build-{name}; exec sleep $0")],
        user: 1,
    };
    let path = laptop.dir.join(&file);
    image.write(&path).expect("the image is built");
    fs::set_permissions(path, Permissions::from_mode(0o644)).expect("the archive exists");
    file
}

/// Returns the commands that run a Pod with [`IMAGE`] to its end, and print its log.
fn run_once(pod: &str) -> String {
    format!(
        "kubectl run {pod} --image {IMAGE} --restart Never -- 0
        kubectl wait pod/{pod} --for jsonpath={{.status.phase}}=Succeeded --timeout 10m; kubectl logs {pod}"
    )
}

/// Returns the command of a CI job that loads and runs its own build.
fn job(archive: &str) -> String {
    format!("allot run --pods -- sh -ec 'allot load image {archive}; {}'", run_once("job"))
}

#[track_caller]
fn assert_runs(laptop: &Laptop, script: &str, build: &str) {
    let output = laptop.run(script);
    assert!(output.lines().any(|line| line == format!("build-{build}")), "{output}");
}

/// Returns how many copies of a build's configuration the store and the node's containerd have.
fn count_copies(laptop: &Laptop, build: &str) -> usize {
    // A search of a whole machine would fail whenever the kubelet deletes a Pod's directory.
    let dirs = format!("{NODES}/images {NODES}/machines/*/*/var/lib/containerd/*.content/blobs");
    let find = format!("find {dirs} -type f -size -16k -exec grep -qs 'echo build-{build};' {{}} ';' -print");
    as_root(&format!("cd {}; {find}", laptop.dir.display())).lines().count()
}

pub(super) fn works(laptop: &Laptop) {
    let loaded = laptop.run(&format!("allot load image {}", write_build(laptop, "dev")));
    assert!(loaded.starts_with("Loaded docker.io/library/build:latest into 1 node."), "{loaded}");
    assert!(!loaded.contains("warning"), "{loaded}");
    assert_runs(laptop, &job(&write_build(laptop, "job")), "job");
    assert_runs(laptop, &run_once("images-own"), "dev");
    let names = laptop.run("kubectl get pod images-own -o 'jsonpath={.spec..image} {.status..image}'");
    assert_eq!(names, "build build");

    // The job's cluster is gone, so nothing uses its image.
    assert_eq!(count_copies(laptop, "job"), 2);
    laptop.wait_for("allot delete images --unused", "Deleted docker.io/library/build:latest");
    assert_eq!(count_copies(laptop, "job"), 0);
    laptop.fails("allot delete images build", &["stays for cluster default/dev"]);
}

/// A cluster's images are no freedom, so they stay when the host serves tenants.
pub(super) fn is_withdrawn(laptop: &Laptop) {
    laptop.run(&format!("allot load image {} --cluster local", write_build(laptop, "host")));
    assert_runs(laptop, &run_once("images-shared"), "dev");
}

#[test]
#[ignore = "soak(node): needs a sandbox with NODE_ADD_ONS=laptop"]
fn clusters_keep_their_images() {
    let Some(laptop) = create_dev() else { return };
    works(&laptop);
    assert_load_changes_only_new_containers(&laptop);

    // From here on, the tag stands for another build on the host.
    laptop.run("allot create snapshot golden --cluster dev");
    laptop.run(&format!("allot load image {} --cluster local", write_build(&laptop, "other")));
    laptop.run("allot sleep cluster dev; allot delete images --unused; allot down; allot up --detach");
    laptop.wait_for("allot wake cluster dev", "awake");
    assert_runs(&laptop, &run_once("woken"), "next");
    // A cluster that has not loaded the tag `latest` would pull it.
    let borrower = run_once("borrower").replace("--restart", "--image-pull-policy Never --restart");
    assert_runs(&laptop, &format!("allot run --pods -- sh -ec '{borrower}'"), "other");

    laptop.run(&format!("allot load image {}; allot delete images --unused", write_build(&laptop, "dev")));
    assert_runs(&laptop, &format!("allot run --from golden -- sh -ec '{}'", run_once("copy")), "next");

    laptop.run(&commands_of(PAGE, "allot load image").join("\n"));
    let listed = laptop.run(&commands_of(PAGE, "allot get images").join("\n"));
    assert!(listed.contains("cluster default/dev") && listed.contains("snapshot default/golden"), "{listed}");
    let removed = laptop.run(&commands_of(PAGE, "allot delete images web:1").join("\n"));
    assert!(removed.contains("Removed docker.io/library/web:1 from the cluster"), "{removed}");

    laptop.run("allot share cluster dev --with colleague --write-kubeconfig $HOME/colleague");
    is_withdrawn(&laptop);
}

#[test]
#[ignore = "soak(node): needs a sandbox with NODE_ADD_ONS=laptop"]
fn parallel_jobs_run_their_own_builds() {
    let Some(laptop) = create_dev() else { return };
    let archives: Vec<String> = (0..PARALLEL_JOBS).map(|number| write_build(&laptop, &number.to_string())).collect();
    std::thread::scope(|scope| {
        for (number, archive) in archives.iter().enumerate() {
            let laptop = &laptop;
            scope.spawn(move || assert_runs(laptop, &job(archive), &number.to_string()));
        }
    });
    laptop.wait_for("allot delete images --unused > /dev/null 2>&1; echo [$(allot get images -o name)]", "[]");
}

fn create_dev() -> Option<Laptop> {
    let mut laptop = Laptop::new(ORDINARY_USER, "laptop")?;
    laptop.run("allot create cluster dev --pods --yes");
    laptop.prelude = "export KUBECONFIG=$HOME/.kube/allot/dev.kubeconfig".to_owned();
    Some(laptop)
}

/// Leaves the build `next` as the image of the cluster.
fn assert_load_changes_only_new_containers(laptop: &Laptop) {
    laptop.run(&format!("kubectl run server --image {IMAGE} {NO_GRACE} -- 86400"));
    laptop.wait_for("kubectl logs server", "build-dev");
    let next = write_build(laptop, "next");
    laptop.run(&format!("allot load image {next}; allot load image {next} --name {IMAGE}:2"));
    laptop.run(&format!(
        "kubectl debug server --image {IMAGE} --container debug --profile baseline --arguments-only -- 0"
    ));
    laptop.wait_for("kubectl logs server --container debug", "build-next");
    let state = "kubectl get pod server -o 'jsonpath={.status..image} {.status.containerStatuses[0].restartCount}'";
    laptop.wait_for(state, "build build 0");
    let deleted = laptop.run("allot delete images --unused");
    assert!(!deleted.contains("Deleted"), "the Pod still needs the earlier build: {deleted}");

    laptop.run(&format!("kubectl set image pod/server server={IMAGE}:2"));
    laptop.wait_for("kubectl logs server --container server", "build-next");
    laptop.wait_for(state, "build:2 build 1");
    laptop.run("kubectl delete pod server");
}
