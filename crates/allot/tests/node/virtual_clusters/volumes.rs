//! Transfers of a PostgreSQL database with two claims, on node-local volumes: concurrent copies, a crash and a full disk.

use std::process::Command;

use super::platform::PlatformWithHost;
use crate::database::{self, COUNT_ROWS, INSERT_ROW, SEEDED_ROWS, VERIFY, WAIT_FOR_SEED};
use crate::harness::{Kubectl, Process, has_add_ons, output};

const SNAPSHOT: &str = "create snapshot golden --cluster base --with-volumes";
/// The directory in which the provisioner creates volumes.
const DISK: &str = "/var/lib/local-path";
const COPIES: usize = 8;

#[test]
#[ignore = "soak(node): needs NODE_ADD_ONS=volumes,second-node"]
fn eight_concurrent_copies_start_on_two_nodes_after_their_source_is_gone() {
    if !has_add_ons("volumes,second-node") {
        return;
    }
    let Some(platform) = PlatformWithHost::start() else { return };
    seed(&platform);
    platform.allot(SNAPSHOT);
    platform.allot("delete cluster base --now");

    let names: Vec<String> = (0..COPIES).map(|number| format!("copy-{number}")).collect();
    let copies: Vec<Kubectl> = std::thread::scope(|scope| {
        let platform = &platform;
        let threads: Vec<_> = names.iter().map(|name| scope.spawn(move || copy(platform, name))).collect();
        threads.into_iter().map(|thread| thread.join().expect("the copy succeeds")).collect()
    });
    let mut nodes = Vec::new();
    for copy in &copies {
        assert_eq!(count_verified_rows(copy), SEEDED_ROWS);
        shell(copy, INSERT_ROW);
        nodes.push(copy.run("get pod db-0 -o jsonpath={.spec.nodeName}"));
    }
    assert!(nodes.iter().any(|node| *node != nodes[0]), "no data has crossed to another node than {}", nodes[0]);

    platform.allot("delete snapshot golden");
    platform.delete_clusters(&names.iter().map(String::as_str).collect::<Vec<_>>());
}

#[test]
#[ignore = "soak(node): needs NODE_ADD_ONS=volumes"]
fn source_survives_a_full_disk_and_a_killed_platform() {
    if !has_add_ons("volumes") {
        return;
    }
    let Some(mut platform) = PlatformWithHost::start() else { return };
    let disk = Disk::mount();
    let base = seed(&platform);
    // The file makes a transfer last long enough to be interrupted. It stays below the transfer Pod's memory limit,
    // which includes what the Pod writes to a tmpfs.
    base.run("exec db-0 -- dd if=/dev/urandom of=/data/filler bs=1M count=120");
    let checksum = base.run("exec db-0 -- md5sum /data/filler");

    disk.resize("250M");
    let error = platform.try_allot(SNAPSHOT).expect_err("the disk has no room for a second copy");
    assert!(error.contains("free space"), "{error}");
    assert_eq!(count_verified_rows(&base), SEEDED_ROWS);
    disk.resize("2G");

    let second_attempt = format!("{SNAPSHOT} --replace");
    crash_during(&mut platform, &second_attempt, 2);
    // The snapshot goes on without its command.
    let ready = "get clustersnapshot golden -o jsonpath={.status.conditions[?(@.type==\"Ready\")].status}";
    platform.admin().wait_for(ready, "True");
    assert_eq!(count_verified_rows(&base), SEEDED_ROWS);

    crash_during(&mut platform, "create cluster copy --from golden --static", 3);
    let copy = copy(&platform, "copy");
    assert_eq!(count_verified_rows(&copy), SEEDED_ROWS);
    for cluster in [&base, &copy] {
        assert_eq!(cluster.run("exec db-0 -- md5sum /data/filler"), checksum);
    }

    platform.allot("delete snapshot golden");
    platform.delete_clusters(&["base", "copy"]);
}

/// Creates the cluster `base`, and waits until its database is seeded.
fn seed(platform: &PlatformWithHost) -> Kubectl {
    database::provide_image("import");
    let base = platform.create_cluster("base");
    shell(&base, &format!("{}\n{WAIT_FOR_SEED}", database::install()));
    base
}

fn copy(platform: &PlatformWithHost, name: &str) -> Kubectl {
    let create = format!("create cluster {name} --from golden --timeout 15m --static --write-kubeconfig -");
    Kubectl::connect(&platform.allot(&create))
}

/// Runs a command, kills the platform as soon as this many volumes have the file `filler`, and starts it again.
fn crash_during(platform: &mut PlatformWithHost, arguments: &str, fillers: usize) {
    let command = platform.command().args(arguments.split(' ')).spawn().expect("the command starts");
    let command = Process(command);
    let wait = format!("until [ $(find {DISK} -name filler | wc -l) = {fillers} ]; do sleep 0.05; done");
    output(Command::new("timeout").args(["300", "sh", "-c", &wait]), "").expect("the transfer starts");
    platform.kill();
    drop(command);
    platform.restart();
}

#[track_caller]
fn shell(cluster: &Kubectl, script: &str) -> String {
    output(cluster.configure(Command::new("sh")).args(["-ec", script]), "").expect(script)
}

#[track_caller]
fn count_verified_rows(cluster: &Kubectl) -> String {
    shell(cluster, &format!("{VERIFY}\n{COUNT_ROWS}"))
}

/// A file system of a chosen size at [`DISK`], in the test node's mount namespace.
struct Disk;

impl Disk {
    fn mount() -> Self {
        let arguments = ["--mkdir", "--types", "tmpfs", "--options", "size=2G", "volumes", DISK];
        output(Command::new("mount").args(arguments), "").expect("the mount succeeds");
        Disk
    }

    fn resize(&self, size: &str) {
        let options = format!("remount,size={size}");
        output(Command::new("mount").args(["--options", &options, DISK]), "").expect("the disk changes its size");
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = Command::new("umount").args(["--lazy", DISK]).status();
    }
}
