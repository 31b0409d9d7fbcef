//! API throughput next to kube-apiserver, measured with `kubeload`. It needs `ALLOTMENT_KUBERNETES` and `KUBELOAD`.
//!
//! The servers take turns, each with a new store. Every write is synced to disk.

use std::ffi::OsString;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::config::Kubeconfig;
use serde_json::Value;
use tempfile::tempdir;

use super::kubernetes::{KUBE_APISERVER, start_etcd, start_kubernetes};
use super::rounds::in_turns;
use super::server::Server;
use crate::figure::{Figure, grouped, per_second, seconds};
use crate::row::{Ratio, Row};
use crate::scale::{scaled, shortened};

const ROUNDS: usize = 3;
const PERIOD: Duration = Duration::from_millis(1500);
/// The shortest period in which the CPU time in `/proc` has enough ticks.
const MIN_PERIOD: Duration = Duration::from_millis(200);
const LISTED_OBJECTS: usize = 5000;

struct Workload {
    name: String,
    arguments: String,
    /// The location of the rate in kubeload's report.
    pointer: &'static str,
    /// The operation by which kubeload divides the CPU time.
    operation: &'static str,
    /// The embedded store's target, as a multiple of kube-apiserver's rate.
    target: f64,
}

fn workloads() -> [Workload; 5] {
    let new = |name: &str, arguments: &str| Workload {
        name: name.to_owned(),
        arguments: arguments.to_owned(),
        pointer: "/ops_per_sec",
        operation: "request",
        target: 10.0,
    };
    let objects = scaled(LISTED_OBJECTS);
    let watch = new("Events to 50 watchers", "watch --watchers 50 --concurrency 4 --count 20000");
    [
        new("GETs", "get"),
        new("Updates", "update"),
        new(&format!("Lists of {}", grouped(objects)), &format!("list --objects {objects} --concurrency 4")),
        Workload {
            pointer: "/extra/events delivered per sec",
            operation: "write with its 50 events",
            target: 5.0,
            ..watch
        },
        new("Creates", "create"),
    ]
}

#[derive(Clone, Copy)]
enum Side<'a> {
    Embedded(&'a Path),
    OnEtcd(&'a Path),
    Upstream,
    NoOp,
}

/// Compares the embedded store with kube-apiserver and with a no-op server.
#[tokio::main]
pub(crate) async fn embedded(binary: &Path) -> Result<()> {
    let sides = [Side::Embedded(binary), Side::Upstream, Side::NoOp];
    let results = in_turns(&sides, ROUNDS, measure).await?;
    for (index, Workload { name, arguments, operation, target, .. }) in workloads().into_iter().enumerate() {
        let [rates, cpu] = columns(&results, index);
        let row = Row::new(format!("{name}, embedded store"), rates[0])
            .versus(KUBE_APISERVER, rates[1], Ratio::AtLeast(target))
            .versus("a no-op server", rates[2], Ratio::AtLeast(0.6));
        let row = if arguments == "create" { row.headline("Creating ConfigMaps, on the default store") } else { row };
        row.report()?;
        Row::new(format!("CPU time for each {operation}"), cpu[0]).beside(KUBE_APISERVER, cpu[1]).report()?;
    }
    Ok(())
}

/// Compares the etcd engine with kube-apiserver, both on an etcd with the same flags.
#[tokio::main]
pub(crate) async fn on_etcd(binary: &Path) -> Result<()> {
    let sides = [Side::OnEtcd(binary), Side::Upstream];
    let results = in_turns(&sides, ROUNDS, measure).await?;
    for (index, workload) in workloads().into_iter().enumerate() {
        let [rates, cpu] = columns(&results, index);
        let row = Row::new(format!("{}, on etcd", workload.name), rates[0]).versus(
            KUBE_APISERVER,
            rates[1],
            Ratio::AtLeast(2.0),
        );
        let row = if workload.arguments == "create" { row.headline("Creating ConfigMaps, on etcd") } else { row };
        row.report()?;
        Row::new(format!("CPU time for each {}", workload.operation), cpu[0])
            .beside(KUBE_APISERVER, cpu[1])
            .report()?;
    }
    Ok(())
}

/// Returns the rates and the CPU times of all sides for one workload.
fn columns(results: &[Vec<Figure>], workload: usize) -> [Vec<Figure>; 2] {
    [2 * workload, 2 * workload + 1].map(|index| results.iter().map(|side| side[index]).collect())
}

async fn measure(side: Side<'_>) -> Result<Vec<Figure>> {
    let dir = tempdir()?;
    match side {
        Side::Embedded(binary) => {
            let server = Server::start(binary, dir.path()).await?;
            run_workloads(&admin_flags(&server, dir.path())?, &[server.child.id()])
        }
        Side::OnEtcd(binary) => {
            let etcd = start_etcd(dir.path()).await?;
            let server = Server::start_with(binary, dir.path(), &["--etcd-servers", &etcd.etcd_url()]).await?;
            run_workloads(&admin_flags(&server, dir.path())?, &[server.child.id(), etcd.etcd_id()])
        }
        Side::Upstream => {
            let kubernetes = start_kubernetes(dir.path()).await?;
            let flags = [
                "--server".into(),
                format!("https://{}", kubernetes.target().address).into(),
                "--ca".into(),
                kubernetes.dir().join("ca.crt").into(),
                "--token-file".into(),
                kubernetes.dir().join("token").into(),
            ];
            let pid = kubernetes.api_server_id().context("kube-apiserver is not running")?;
            run_workloads(&flags, &[pid, kubernetes.etcd_id()])
        }
        Side::NoOp => {
            let (ceiling, flags) = Ceiling::start(dir.path())?;
            run_workloads(&flags, &[ceiling.0.id()])
        }
    }
}

/// Returns two figures for each workload: its rate, and the CPU time of `pids` for each request.
fn run_workloads(flags: &[OsString], pids: &[u32]) -> Result<Vec<Figure>> {
    let period = shortened(PERIOD).max(MIN_PERIOD).as_secs_f64().to_string();
    let mut figures = Vec::new();
    for Workload { arguments, pointer, .. } in workloads() {
        let mut command = kubeload()?;
        command.args(arguments.split(' ')).args(flags).args(["--seconds", &period, "--keep", "--json"]);
        let output = command.args(pids.iter().map(|pid| format!("--pid={pid}"))).output()?;
        ensure!(output.status.success(), "kubeload {arguments}: {}", String::from_utf8_lossy(&output.stderr));
        let report: Value = serde_json::from_slice(&output.stdout)?;
        let measured = report.pointer(pointer).and_then(Value::as_f64).context("kubeload reported no rate")?;
        let processes = report["processes"].as_array().into_iter().flatten();
        let cpu: Option<f64> = processes.map(|process| process["cpu_secs_per_1000_ops"].as_f64()).sum();
        figures.extend([per_second(measured), seconds(cpu.context("kubeload reported no CPU time")?).per(1000)]);
    }
    Ok(figures)
}

fn kubeload() -> Result<Command> {
    Ok(Command::new(std::env::var_os("KUBELOAD").context("KUBELOAD is not set")?))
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

/// kubeload's no-op server. Dropping it stops the process.
struct Ceiling(Child);

impl Ceiling {
    fn start(dir: &Path) -> Result<(Ceiling, Vec<OsString>)> {
        let ca = dir.join("ceiling.crt");
        let mut command = kubeload()?;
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
