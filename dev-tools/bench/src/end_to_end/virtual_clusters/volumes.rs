//! The speed and the memory of volume transfers, and the time to the first query in a copy of a database.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use serde_json::json;

use super::bench::{Bench, IMAGE, POLL_INTERVAL};
use crate::end_to_end::platform::NAMESPACE;
use crate::end_to_end::pods::output;
use crate::end_to_end::rest::wait_until;
use crate::figure::{grouped, growth, kibibytes, megabytes, p50};
use crate::row::{Ratio, Row};
use crate::scale::scaled;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/node");
const ROUNDS: usize = 5;
const FILE_MEGABYTES: [usize; 2] = [200, 2000];
const SMALL_FILES: usize = 50_000;
const MAX_GROWTH_KIB: u64 = 64 << 10;
const ARCHIVE_SIZE: &str = "kubectl exec source -- busybox sh -c 'busybox tar c -C /volume . | busybox wc -c'";
/// The end of an archive is lost if its command ends too soon. So the command stays, and `head` ends the pipe at `$SIZE`.
const PIPE: &str = "head -c $SIZE < <(
        exec kubectl exec source -- busybox sh -c 'busybox tar c -C /volume .; busybox sleep 600' 2> /dev/null
    ) |
    kubectl exec --stdin target -- busybox sh -c 'busybox tar x -C /volume && busybox sync -f /volume'";

#[tokio::main]
pub(crate) async fn transfers(binary: &Path) -> Result<()> {
    let bench = Bench::start(binary).await?;
    for size in FILE_MEGABYTES.map(scaled) {
        let write = format!("busybox dd if=/dev/urandom of=large bs=1000000 count={size}");
        measure_transfer(&bench, &format!("one file of {}", megabytes(size as u64)), &write).await?;
    }
    let count = scaled(SMALL_FILES);
    let write = format!("for n in $(busybox seq {count}); do printf %1024d $n > $n; done");
    measure_transfer(&bench, &format!("{} files of 1 KiB", grouped(count)), &write).await
}

#[tokio::main]
pub(crate) async fn first_query(binary: &Path) -> Result<()> {
    let bench = Bench::start(binary).await?;
    output(Command::new(format!("{SCRIPTS}/postgres.sh")).arg("import"))?;
    let mut seeded = Vec::new();
    let mut copied = Vec::new();
    for round in 0..scaled(ROUNDS) {
        let base = format!("base-{round}");
        let started = Instant::now();
        bench.create_cluster(&base, " --pods").await?;
        shell(&bench.dir.path().join(&base), &format!("kubectl apply -f {SCRIPTS}/database.yaml"))?;
        wait_for_rows(&bench, &base).await?;
        seeded.push(started.elapsed());
        shell(&bench.dir.path().join(&base), "kubectl wait --for condition=Complete job/seed")?;
        take_snapshot(&bench, &base).await?;

        let copy = format!("copy-{round}");
        let started = Instant::now();
        bench.create_cluster(&copy, " --from golden").await?;
        wait_for_rows(&bench, &copy).await?;
        copied.push(started.elapsed());
        delete_copy(&bench, &copy).await?;
    }
    let name = format!("From the command to the first query in a copy of PostgreSQL, p50 of {}", copied.len());
    Row::new(name, p50(&copied)).beside("a new database with the same 100,000 rows", p50(&seeded)).report()
}

/// Copies the files that `write` creates, by hand on the host and then from a snapshot.
async fn measure_transfer(bench: &Bench<'_>, content: &str, write: &str) -> Result<()> {
    let fill = format!("{}\nkubectl exec source -- busybox sh -ec 'cd /volume; {write}'", start_pod("source"));
    let host = Path::new(&bench.host_kubeconfig);
    shell(host, &fill)?;
    let start = shell(host, &start_pod("target"))?;
    let size_file = bench.dir.path().join("size");
    shell(host, &format!("{ARCHIVE_SIZE} > {}", size_file.display()))?;
    let pipe = shell(host, &format!("SIZE=$(< {})\n{PIPE}", size_file.display()))?;
    shell(host, "kubectl delete pods,pvc source target")?;

    bench.create_cluster("base", " --pods").await?;
    shell(&bench.dir.path().join("base"), &fill)?;
    let before = bench.server.anonymous()?;
    take_snapshot(bench, "base").await?;

    let started = Instant::now();
    let create = format!("create cluster copy -n {NAMESPACE} --purpose figures --from golden --timeout 30m");
    let peak = peak_memory_during(bench, &create)?;
    Row::new(format!("Filling a copy's claim with {content}"), started.elapsed())
        .versus("a new Pod and `tar | tar`", Some((start + pipe).into()), Ratio::AtMost(1.25))
        .beside("`tar | tar` alone", Some(pipe.into()))
        .report()?;
    Row::new("Peak growth of the platform's anonymous memory", growth(before, peak))
        .under(kibibytes(MAX_GROWTH_KIB))
        .report()?;
    delete_copy(bench, "copy").await
}

/// Runs `allot`. Returns the platform's highest anonymous memory meanwhile, in KiB.
fn peak_memory_during(bench: &Bench<'_>, arguments: &str) -> Result<u64> {
    std::thread::scope(|scope| {
        let command = scope.spawn(|| bench.allot(arguments));
        let mut peak = bench.server.anonymous()?;
        while !command.is_finished() {
            std::thread::sleep(POLL_INTERVAL / 2);
            peak = peak.max(bench.server.anonymous()?);
        }
        command.join().map_err(|_| anyhow!("the command's thread panicked"))??;
        Ok(peak)
    })
}

/// Takes the snapshot `golden`, and deletes its source.
async fn take_snapshot(bench: &Bench<'_>, source: &str) -> Result<()> {
    bench.allot(&format!("create snapshot golden -n {NAMESPACE} --cluster {source} --with-volumes --timeout 30m"))?;
    bench.allot(&format!("delete cluster {source} -n {NAMESPACE} --now"))?;
    bench.wait_until_host_is_empty().await
}

/// Deletes a copy and its snapshot.
async fn delete_copy(bench: &Bench<'_>, name: &str) -> Result<()> {
    bench.allot(&format!("delete cluster {name} -n {NAMESPACE} --now"))?;
    bench.allot(&format!("delete snapshot golden -n {NAMESPACE}"))?;
    bench.wait_until_host_is_empty().await
}

async fn wait_for_rows(bench: &Bench<'_>, cluster: &str) -> Result<()> {
    let query = r#"[ "$(kubectl exec db-0 -- psql -Atc 'select count(*) from orders')" = 100000 ]"#;
    let kubeconfig = bench.dir.path().join(cluster);
    wait_until("the seeded rows", POLL_INTERVAL * 2, async || Ok(shell(&kubeconfig, query).is_ok())).await
}

/// Returns the commands that start a Pod with a new claim at `/volume`.
fn start_pod(name: &str) -> String {
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "3Gi"}}}});
    let container = json!({"name": "main", "image": IMAGE, "args": ["sleep", "1d"],
        "volumeMounts": [{"name": "data", "mountPath": "/volume"}]});
    let spec = json!({"containers": [container], "terminationGracePeriodSeconds": 1,
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec});
    format!("echo '{claim}{pod}' | kubectl create -f -; kubectl wait --for condition=Ready pod/{name} --timeout 5m")
}

/// Runs a script with a kubeconfig, and returns its duration.
fn shell(kubeconfig: &Path, script: &str) -> Result<Duration> {
    let started = Instant::now();
    let mut command = Command::new("bash");
    command.args(["-e", "-o", "pipefail", "-c", script]).env("KUBECONFIG", kubeconfig);
    output(&mut command)?;
    Ok(started.elapsed())
}
