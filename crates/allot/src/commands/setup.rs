//! Prepares this machine for local nodes in one step: checks it, asks once, installs the programs and restarts the platform.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use allotment_client::access::merge;
use allotment_client::connection::{self, Discovered, PlatformClient, Target};
use allotment_core::controlplanes::Channels;
use allotment_processes::assets::{Download, Installer, Package, Source, default_dir, load_channels};
use allotment_processes::nodes;
use allotment_system::daemon::Daemon;
use allotment_system::exit::Failure;
use allotment_views::format;
use anyhow::{Context as _, anyhow};
use tokio::task::spawn_blocking;

use super::{assets, local};
use crate::cli::Settings;
use crate::output::note;

const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// The room for each downloaded byte, since programs are unpacked and copied into images.
const SPACE_FACTOR: u64 = 3;
const RESUME: &str = "correct that and run this command again, which keeps what is installed";

/// Whether a command may change this machine.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Consent {
    Given,
    Ask,
}

impl Consent {
    /// Returns `None` for a script that has not passed `--yes`.
    pub(super) fn of(yes: bool) -> Option<Self> {
        if yes { Some(Consent::Given) } else { merge::can_prompt().then_some(Consent::Ask) }
    }
}

/// Connects like [`local::connect_or_start`], and first offers to set up a local platform that cannot run local nodes.
pub(super) async fn connect_with_nodes(target: &Target, yes: bool) -> Result<PlatformClient, Failure> {
    let discovered = connection::discover(target).await?;
    if let (Discovered::Local(daemon), Some(consent)) = (&discovered, Consent::of(yes))
        && !ensure(daemon, consent, &[]).await?
    {
        return Err(anyhow!("nothing was changed").into());
    }
    local::start_and_connect(discovered, true).await
}

/// Makes the default platform run with local nodes. `then` lists the caller's next steps, which need the consent too.
/// Returns false if the user declines.
pub(super) async fn ensure(daemon: &Daemon, consent: Consent, then: &[String]) -> Result<bool, Failure> {
    let flags = Settings::after_restart(daemon);
    let value = |name: &str| flags.iter().find_map(|flag| flag.strip_prefix(name)).map(Path::new);
    let programs = local::assets(&flags);
    let mirror = assets::mirror()?;
    let dir = value("--assets=").map(Path::to_owned).or_else(default_dir).context("there is no home directory")?;
    let channels = value("--channels=").map(load_channels).transpose()?.map_or_else(Channels::embedded, Arc::new);
    if !then.is_empty() {
        nodes::check_for_setup(&programs).map_err(anyhow::Error::new)?;
    }
    let source = mirror.clone().map_or(Source::Upstream, Source::Mirror);
    let planned = spawn_blocking(move || programs.plan_local_nodes(&channels, mirror.as_deref())).await;
    let downloads = planned.map_err(anyhow::Error::new)?.map_err(|error| {
        anyhow!("{error:#}\nhint: check the network, set {}, or run `allot assets install --from DIR`", assets::MIRROR)
    })?;
    if !downloads.is_empty() {
        nodes::check_for_setup(&local::assets(&flags)).map_err(anyhow::Error::new)?;
        check_space(&dir, total(&downloads) * SPACE_FACTOR)?;
    }
    let lacks_flag = !flags.iter().any(|flag| flag == local::LOCAL_NODES_FLAG);
    let restarts = lacks_flag && daemon.is_in_use();
    let lines = describe(&downloads, &dir, restarts, then);
    if !lines.is_empty() {
        match consent {
            Consent::Given => note(&lines.join("\n")),
            Consent::Ask if merge::confirm(&lines)? => {}
            Consent::Ask => return Ok(false),
        }
    }

    let kubernetes = downloads.iter().find(|it| it.package == Package::Kubernetes).map(|it| it.version.to_string());
    if !downloads.is_empty() {
        let installed = spawn_blocking(move || {
            let installer = Installer::open(&dir)?;
            downloads.iter().try_for_each(|it| installer.install(it.package, &it.version, &source))
        });
        installed.await.map_err(anyhow::Error::new)?.map_err(|error| anyhow!("{error:#}\nhint: {RESUME}"))?;
    }
    local::check_machine(&flags)?;
    if restarts {
        daemon.stop(STOP_TIMEOUT, async { Ok(0) }).await?;
    }
    local::ensure_running(daemon, lacks_flag.then_some(local::LOCAL_NODES_FLAG)).await?;
    if let Some(version) = kubernetes {
        assets::wait_until_offered(&Target { kubeconfig: Some(daemon.kubeconfig()), context: None }, &version).await;
    }
    Ok(true)
}

/// Returns the plan, or nothing if there is nothing to do.
fn describe(downloads: &[Download], dir: &Path, restarts: bool, then: &[String]) -> Vec<String> {
    let mut lines = Vec::new();
    if !downloads.is_empty() {
        lines.push(format!("- Download {} to {}:", format::size(total(downloads)), dir.display()));
        lines.extend(downloads.iter().map(|Download { package, version, bytes }| {
            format!("    {package} {version} ({})", bytes.map_or_else(|| "size unknown".to_owned(), format::size))
        }));
    }
    lines.extend(
        restarts.then(|| format!("- Restart the platform in the background, with {}.", local::LOCAL_NODES_FLAG)),
    );
    lines.extend(then.iter().map(|step| format!("- {step}")));
    if !lines.is_empty() {
        lines.insert(0, "To run Pods on this machine, Allotment will:".to_owned());
        lines.extend(nodes::limits_warning().map(|warning| format!("warning: {warning}")));
    }
    lines
}

fn total(downloads: &[Download]) -> u64 {
    downloads.iter().filter_map(|download| download.bytes).fold(0, u64::saturating_add).min(u64::MAX / SPACE_FACTOR)
}

fn check_space(dir: &Path, needed: u64) -> anyhow::Result<()> {
    let Some(disk) = dir.ancestors().find_map(|dir| rustix::fs::statvfs(dir).ok()) else { return Ok(()) };
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    let [needed_text, free_text] = [needed, free].map(format::size);
    anyhow::ensure!(
        free >= needed,
        "the set-up needs {needed_text} in {}, but its disk has {free_text}; free some space, or set XDG_DATA_HOME",
        dir.display()
    );
    Ok(())
}
