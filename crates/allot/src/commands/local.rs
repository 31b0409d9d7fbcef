//! `allot up --detach`, `allot status`, `allot logs` and `allot down`.

use std::ffi::OsString;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read as _, Seek as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use allotment_client::connection::{self, Discovered, PlatformClient, Target};
use allotment_client::doctor::health_problem;
use allotment_controllers::instance::read_instance;
use allotment_processes::assets::Assets;
use allotment_processes::{control_planes, nodes};
use allotment_system::daemon::{Daemon, Start, address_change, data_dir_flag, quote_flags, start_command};
use allotment_system::data_dir::DataDir;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::paths;
use allotment_system::shell::quote_path;
use anyhow::anyhow;
use serde::Serialize;

use crate::cli::{Down, ExplainFormat, Logs, Settings, Status};
use crate::output::{self, note};

pub(super) const LOCAL_NODES_FLAG: &str = "--local-nodes";
const SUSPENSION_ADVICE: &str = "the platform was restored from a backup; review its access with \
    `allot confirm-access --dry-run`, and then run `allot confirm-access`";
const FOLLOW_INTERVAL: Duration = Duration::from_millis(100);

/// Runs the current `allot up` command again in the background.
pub(super) async fn detach(daemon: &Daemon, settings: &Settings) -> Outcome {
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    let has_settings = arguments.iter().any(|argument| is_setting(&argument.to_string_lossy()));
    let start = start(daemon, arguments).await?;
    let url = daemon.url().unwrap_or_default();
    let flag = data_dir_flag(daemon);
    match start {
        Start::AlreadyRunning if has_settings => {
            let message = format!("the platform is already running; to apply flags, run `allot down{flag}` first");
            return Err(Failure::new(Code::DataDirInUse, message));
        }
        Start::AlreadyRunning => note(&format!("The platform is already running at {url}.")),
        Start::Started => {
            report_settings(settings);
            note(&format!("Started the platform at {url}. To stop it, run `allot down{flag}`.\n"));
        }
    }
    // Commands find only the default platform without a kubeconfig.
    if !flag.is_empty() {
        note(&format!("  export KUBECONFIG={}", quote_path(&daemon.kubeconfig())));
    }
    if start == Start::Started {
        note("  allot create cluster dev");
    }
    Ok(())
}

/// Returns whether a word of `allot up --detach` is a flag that a running server would ignore.
fn is_setting(word: &str) -> bool {
    word.starts_with("--") && word != "--detach" && !word.starts_with("--data-dir")
}

/// Connects to the configured platform, or else to the default one, which it starts if necessary.
pub(super) async fn connect_or_start(target: &Target) -> Result<PlatformClient, Failure> {
    start_and_connect(connection::discover(target).await?, false).await
}

/// Connects to a platform. If that is a stopped local one, starts it first.
pub(super) async fn start_and_connect(
    discovered: Discovered,
    needs_local_nodes: bool,
) -> Result<PlatformClient, Failure> {
    if let Discovered::Local(daemon) = &discovered {
        let flags = Settings::after_restart(daemon);
        let lacks_flag = needs_local_nodes && !flags.iter().any(|flag| flag == LOCAL_NODES_FLAG);
        if needs_local_nodes {
            check_machine(&flags)?;
            if let Some(warning) = nodes::pull_warning(&assets(&flags)) {
                note(&format!("warning: {warning}"));
            }
        }
        if lacks_flag && daemon.is_in_use() {
            let restart =
                format!("allot down{} && {} {LOCAL_NODES_FLAG}", data_dir_flag(daemon), start_command(daemon));
            return Err(anyhow!("the platform runs without {LOCAL_NODES_FLAG}; restart it with `{restart}`").into());
        }
        let extra_flag = lacks_flag.then_some(LOCAL_NODES_FLAG);
        ensure_running(daemon, extra_flag).await?;
    }
    Ok(discovered.connect().await?)
}

/// Fails with the alternative if a platform with these flags cannot run local nodes on this machine.
pub(super) fn check_machine(flags: &[String]) -> anyhow::Result<()> {
    let hint = "to use an existing cluster, run `allot create host NAME --host-kubeconfig FILE`, and then \
                `allot create cluster dev --pods`";
    nodes::check_machine(&assets(flags)).map_err(|problem| anyhow!("{problem}\nhint: {hint}"))
}

/// Returns the programs that a platform with these flags finds.
pub(super) fn assets(flags: &[String]) -> Assets {
    let dir = flags.iter().find_map(|flag| flag.strip_prefix("--assets="));
    Assets::new(dir.map(PathBuf::from))
}

/// Starts the default platform with the flags of its last start and `extra_flag`, unless it is running.
pub(super) async fn ensure_running(daemon: &Daemon, extra_flag: Option<&str>) -> Outcome {
    let flags = Settings::after_restart(daemon);
    let mut arguments: Vec<OsString> = vec!["up".into(), "--data-dir".into(), daemon.data_dir().into()];
    arguments.extend(extra_flag.map(OsString::from));
    let previous = daemon.address();
    let is_new = previous.is_none();
    let ip = previous.map_or(Ipv4Addr::LOCALHOST.into(), |address| address.ip());
    let has_fixed_address = flags.iter().any(|flag| flag.starts_with("--listen="));
    // The default or previous port may belong to another user or CI job. An address that other machines use must stay.
    if ip.is_loopback() && !has_fixed_address {
        arguments.push(format!("--listen={}", SocketAddr::new(ip, 0)).into());
    }
    match start(daemon, arguments).await {
        Ok(Start::Started) => {
            let action = if is_new { "Started a local platform" } else { "Restarted the local platform" };
            let settings = describe_start_flags(&flags, extra_flag);
            note(&format!("{action} in the background{settings}. To stop it, run `allot down`."));
            Ok(())
        }
        Ok(Start::AlreadyRunning) => Ok(()),
        Err(failure) if failure.code == Code::AddressInUse => {
            let hint = format!("to change the address, run `{} --listen IP:PORT`", start_command(daemon));
            Err(with_hint(&failure, &hint))
        }
        Err(failure) => {
            let settings = Settings::of(&["allot".into(), "up".into()]).ok();
            let hint = settings.and_then(|settings| settings.hint());
            Err(with_settings_hint(failure, hint))
        }
    }
}

/// Returns the end of a sentence about a start, such as `, with its previous flags`.
fn describe_start_flags(previous: &[String], extra_flag: Option<&str>) -> String {
    let mut parts = Vec::new();
    if !previous.is_empty() {
        parts.push("its previous flags");
    }
    parts.extend(extra_flag);
    if parts.is_empty() {
        return String::new();
    }
    format!(", with {}", parts.join(" and "))
}

/// Adds a hint about the settings to a failure that they can have caused.
pub(super) fn with_settings_hint(failure: Failure, hint: Option<String>) -> Failure {
    match (failure.code, hint) {
        (Code::Failed | Code::Usage, Some(hint)) => with_hint(&failure, &hint),
        _ => failure,
    }
}

fn with_hint(failure: &Failure, hint: &str) -> Failure {
    Failure::new(failure.code, format!("{:#}\nhint: {hint}", failure.error))
}

/// Names the previous flags that a server has started with.
pub(super) fn report_settings(settings: &Settings) {
    if !settings.kept.is_empty() {
        note(&format!("Kept the previous flags{}", quote_flags(&settings.kept)));
    }
}

/// Starts the platform in the background, and warns if its address has changed.
async fn start(daemon: &Daemon, arguments: Vec<OsString>) -> Result<Start, Failure> {
    let previous = daemon.address();
    let start = daemon.start(arguments).await?;
    if let Some(previous) = previous
        && let Some(current) = daemon.address()
        && previous != current
    {
        note(&format!("warning: {}", address_change(previous, current)));
    }
    Ok(start)
}

/// Stops the platform.
pub(super) async fn down(target: &Target, arguments: Down) -> Outcome {
    let daemon = select(target, arguments.data_dir)?;
    let was_running = daemon.stop(arguments.timeout, stop_processes(daemon.data_dir())).await?;
    if was_running {
        note(&format!("Stopped the platform and kept its data. To start it again, run `{}`.", start_command(&daemon)));
    } else {
        note(&format!("No platform is running in {}.", daemon.data_dir().display()));
    }
    // These control planes can include the platform Cluster, so cleaning up after a bootstrap must not stop them.
    if let Ok(moved) = DataDir::inspect(daemon.data_dir()).map(|dir| dir.moved_controllers())
        && moved.is_dir()
    {
        note(&format!(
            "Its landscape has moved. To stop its control planes on this machine, stop `allot controllers` and run \
             `allot down --data-dir {}`.",
            quote_path(&moved)
        ));
    }
    Ok(())
}

/// Stops the nodes and control planes that outlive a server. Returns how many were running.
pub(super) async fn stop_processes(data_dir: &Path) -> Result<usize, Failure> {
    // A node that fails to stop must not keep the control planes running, so its error comes last.
    let stopped_nodes = nodes::stop_all(data_dir).await;
    let stopped_control_planes = control_planes::stop_all(data_dir).await?;
    Ok(stopped_control_planes + stopped_nodes?)
}

/// Prints the log of a detached platform.
pub(super) async fn logs(target: &Target, arguments: Logs) -> Outcome {
    let daemon = select(target, arguments.data_dir)?;
    let path = daemon.log();
    let mut file = File::open(&path).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            anyhow!("{} does not exist; only a platform in the background writes it", path.display())
        }
        _ => anyhow!("cannot read {}: {error}", path.display()),
    })?;
    let mut tail = arguments.tail;
    let mut pending = Vec::new();
    loop {
        // Check first, so that the last read includes everything that the server wrote.
        let is_last = !arguments.follow || !daemon.is_in_use();
        if file.metadata()?.len() < file.stream_position()? {
            // The log was rotated.
            file.rewind()?;
        }
        file.read_to_end(&mut pending)?;
        let mut lines = take_lines(&mut pending, is_last);
        // `--tail` applies only to the lines that existed at the start.
        if let Some(count) = tail.take() {
            lines.drain(..lines.len().saturating_sub(count));
        }
        if !lines.is_empty() {
            output::data(&(output::lines(&lines) + "\n"))?;
        }
        if is_last || !output::is_stdout_open() {
            return Ok(());
        }
        tokio::time::sleep(FOLLOW_INTERVAL).await;
    }
}

/// Removes the complete lines from `pending`. The server may still be writing the rest, unless this `is_last` read.
fn take_lines(pending: &mut Vec<u8>, is_last: bool) -> Vec<String> {
    let end = if is_last {
        pending.len()
    } else {
        pending.iter().rposition(|byte| *byte == b'\n').map_or(0, |index| index + 1)
    };
    let lines = String::from_utf8_lossy(&pending[..end]).lines().map(str::to_owned).collect();
    pending.drain(..end);
    lines
}

/// The output of `allot status`.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Report {
    /// `Ready`, `NotReady`, `Suspended` or `Stopped`.
    status: &'static str,
    message: Option<String>,
    server: Option<String>,
    kubeconfig: Option<PathBuf>,
    data_dir: Option<PathBuf>,
    pid: Option<i32>,
    /// The flags that a restart keeps.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    flags: Vec<String>,
}

/// Shows the platform's location and health.
pub(super) async fn status(target: &Target, arguments: Status) -> Outcome {
    let discovered = match &arguments.data_dir {
        Some(dir) => Discovered::Local(Daemon::new(Some(dir))?),
        None => connection::discover(target).await?,
    };
    let mut report = Report { status: "Stopped", ..Report::default() };
    if let Discovered::Local(daemon) = &discovered {
        report.data_dir = Some(daemon.data_dir().to_owned());
        report.pid = daemon.pid();
        report.flags = daemon.flags().unwrap_or_default();
        if !daemon.is_in_use() {
            report.message = Some(format!("start the platform with `{}`", start_command(daemon)));
            return report.print(arguments.output);
        }
    }
    let platform = discovered.connect().await?;
    report.message = health_problem(&platform).await?;
    report.status = if report.message.is_none() { "Ready" } else { "NotReady" };

    // Only an administrator can read the instance. A suspension already fails the health check of other users.
    let instance = if report.message.is_none() { read_instance(&platform.client).await.ok() } else { None };
    if instance.is_some_and(|instance| instance.is_access_suspended) {
        report.status = "Suspended";
        report.message = Some(SUSPENSION_ADVICE.to_owned());
    }

    report.server = Some(platform.server);
    report.kubeconfig = Some(platform.kubeconfig);
    report.print(arguments.output)
}

impl Report {
    /// Prints the report, and fails unless the platform is ready.
    fn print(&self, format: ExplainFormat) -> Outcome {
        output::report(format, self, || self.to_text())?;
        match self.message {
            // The report already names the problem.
            Some(_) => Err(Failure::silent(Code::Failed)),
            None => Ok(()),
        }
    }

    fn to_text(&self) -> String {
        let mut lines = Vec::new();
        let mut add = |name: &str, value: &dyn Display| lines.push(format!("{name:<12}{value}"));
        match &self.message {
            Some(message) => add("status", &format!("{}: {message}", self.status)),
            None => add("status", &self.status),
        }
        if let Some(server) = &self.server {
            add("server", server);
        }
        if let Some(kubeconfig) = &self.kubeconfig {
            add("kubeconfig", &kubeconfig.display());
        }
        if let Some(data_dir) = &self.data_dir {
            add("data", &data_dir.display());
        }
        if let Some(pid) = &self.pid {
            add("pid", pid);
        }
        if let Some(flags) = quote_flags(&self.flags).strip_prefix(' ') {
            add("flags", &flags);
        }
        output::lines(&lines)
    }
}

/// Selects a platform by its data directory. Ignoring `--kubeconfig` could stop a platform that the user did not mean.
pub(super) fn select(target: &Target, data_dir: Option<PathBuf>) -> Result<Daemon, Failure> {
    if data_dir.is_none() && (target.kubeconfig.is_some() || target.context.is_some()) {
        return Err(Failure::new(Code::Usage, "this command does not use a kubeconfig; pass --data-dir instead"));
    }
    let daemon = Daemon::new(data_dir.as_deref())?;
    if let Some(selected) = connection::selected_daemon(target)
        && data_dir.is_none()
        && selected.data_dir() != paths::resolve(daemon.data_dir())
    {
        let other = quote_path(selected.data_dir());
        let default = quote_path(daemon.data_dir());
        let message = format!(
            "your kubeconfig selects another platform than the default one; pass --data-dir {other} for it, or \
             --data-dir {default} for the default"
        );
        return Err(Failure::new(Code::Usage, message));
    }
    Ok(daemon)
}
