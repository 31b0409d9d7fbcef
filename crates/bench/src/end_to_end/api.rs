//! API throughput next to kube-apiserver, measured with `kubeload`. It needs `ALLOTMENT_KUBERNETES` and `KUBELOAD`.
//!
//! The servers take turns, each with a new store. Every write is synced to disk.

use std::ffi::OsString;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use allotment_testkit::kubernetes::{Kubernetes, Options};
use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::config::Kubeconfig;
use tempfile::tempdir;

use super::ROUNDS;
use super::server::Server;

const WORKLOADS: [&str; 5] = [
    "get",
    "update",
    "list --objects 5000 --concurrency 4",
    "watch --watchers 50 --concurrency 4 --count 20000",
    "create",
];

/// Compares the embedded store with kube-apiserver and with a no-op server.
pub(crate) async fn embedded(binary: &Path) -> Result<()> {
    let results = Results::new()?;
    for _ in 0..ROUNDS {
        let dir = tempdir()?;
        let server = Server::start(binary, dir.path()).await?;
        results.measure("allotment", &admin_flags(&server, dir.path())?, &[server.child.id()])?;
        drop(server);
        measure_kubernetes(&results).await?;
        let (ceiling, flags) = Ceiling::start(&results.kubeload, dir.path())?;
        results.measure("ceiling", &flags, &[ceiling.0.id()])?;
    }
    results.print(&["kube-apiserver", "allotment", "--ceiling", "ceiling"])
}

/// Compares the etcd engine with kube-apiserver, both on an etcd with the same flags.
pub(crate) async fn on_etcd(binary: &Path) -> Result<()> {
    let results = Results::new()?;
    for _ in 0..ROUNDS {
        let dir = tempdir()?;
        let kubernetes = start_etcd(dir.path()).await?;
        let server = Server::start_with(binary, dir.path(), &["--etcd-servers", &kubernetes.etcd_url()]).await?;
        results.measure("allotment", &admin_flags(&server, dir.path())?, &[server.child.id(), kubernetes.etcd_id()])?;
        drop((server, kubernetes));
        measure_kubernetes(&results).await?;
    }
    results.print(&["kube-apiserver", "allotment"])
}

/// Starts an etcd member with the flags that kube-apiserver's has in these benchmarks.
pub(crate) async fn start_etcd(dir: &Path) -> Result<Kubernetes> {
    let mut kubernetes = start_kubernetes(dir).await?;
    kubernetes.kill_apiserver();
    Ok(kubernetes)
}

async fn start_kubernetes(dir: &Path) -> Result<Kubernetes> {
    let programs = std::env::var_os("ALLOTMENT_KUBERNETES").context("ALLOTMENT_KUBERNETES is not set")?.into();
    let dir = dir.join("kubernetes");
    Kubernetes::start(&Options { programs, dir, controllers: false, quotas: false, durable: true, flags: Vec::new() })
        .await
}

async fn measure_kubernetes(results: &Results) -> Result<()> {
    let dir = tempdir()?;
    let kubernetes = start_kubernetes(dir.path()).await?;
    let flags = [
        "--server".into(),
        format!("https://{}", kubernetes.target().address).into(),
        "--ca".into(),
        kubernetes.dir().join("ca.crt").into(),
        "--token-file".into(),
        kubernetes.dir().join("token").into(),
    ];
    let pids = [kubernetes.api_server_id().context("kube-apiserver is not running")?, kubernetes.etcd_id()];
    results.measure("kube-apiserver", &flags, &pids)
}

/// Writes the administrator's credentials to `dir`, and returns the flags that make kubeload use them.
fn admin_flags(server: &Server, dir: &Path) -> Result<Vec<OsString>> {
    let kubeconfig = serde_json::to_value(Kubeconfig::read_from(&server.kubeconfig)?)?;
    let field = |pointer: &str| {
        let value = kubeconfig.pointer(pointer).and_then(|value| value.as_str());
        value.with_context(|| format!("the kubeconfig has no {pointer}"))
    };
    let mut flags = vec!["--server".into(), field("/clusters/0/cluster/server")?.into()];
    for (flag, pointer) in [
        ("ca", "/clusters/0/cluster/certificate-authority-data"),
        ("client-cert", "/users/0/user/client-certificate-data"),
        ("client-key", "/users/0/user/client-key-data"),
    ] {
        std::fs::write(dir.join(flag), STANDARD.decode(field(pointer)?)?)?;
        flags.extend([format!("--{flag}").into(), dir.join(flag).into()]);
    }
    Ok(flags)
}

/// A directory with one file of kubeload reports per server.
struct Results {
    kubeload: PathBuf,
    dir: tempfile::TempDir,
}

impl Results {
    fn new() -> Result<Results> {
        let kubeload = std::path::absolute(std::env::var_os("KUBELOAD").context("KUBELOAD is not set")?)?;
        Ok(Results { kubeload, dir: tempdir()? })
    }

    fn measure(&self, server: &str, flags: &[OsString], pids: &[u32]) -> Result<()> {
        for workload in WORKLOADS {
            let mut command = Command::new(&self.kubeload);
            command.args(workload.split(' ')).args(flags).args(["--seconds", "4", "--keep", "--out", server]);
            self.run(command.args(pids.iter().map(|pid| format!("--pid={pid}"))))?;
        }
        Ok(())
    }

    fn print(&self, servers: &[&str]) -> Result<()> {
        println!("A is {}, and B is {}.", servers[0], servers[1]);
        print!("{}", self.run(Command::new(&self.kubeload).arg("compare").args(servers))?);
        Ok(())
    }

    fn run(&self, command: &mut Command) -> Result<String> {
        let output = command.current_dir(&self.dir).stderr(Stdio::inherit()).output()?;
        let stdout = String::from_utf8(output.stdout)?;
        ensure!(output.status.success(), "kubeload exited with {}:\n{stdout}", output.status);
        Ok(stdout)
    }
}

/// kubeload's no-op server. Dropping it stops the process.
struct Ceiling(Child);

impl Ceiling {
    fn start(kubeload: &Path, dir: &Path) -> Result<(Ceiling, Vec<OsString>)> {
        let ca = dir.join("ceiling.crt");
        let mut command = Command::new(kubeload);
        let mut ceiling = Ceiling(command.args(["ceiling", "--ca-out"]).arg(&ca).stdout(Stdio::piped()).spawn()?);
        let mut line = String::new();
        BufReader::new(ceiling.0.stdout.as_mut().context("kubeload has no stdout")?).read_line(&mut line)?;
        let url =
            line.split([' ', ',']).find(|word| word.starts_with("https://")).context("kubeload printed no URL")?;
        Ok((ceiling, vec!["--server".into(), url.into(), "--ca".into(), ca.into()]))
    }
}

impl Drop for Ceiling {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
