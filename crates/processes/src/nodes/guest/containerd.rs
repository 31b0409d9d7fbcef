//! Configures and runs a machine's containerd, and imports the cluster's archives into it.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context as _, Result, ensure};
use rustix::mount::{UnmountFlags, unmount};
use tokio::net::UnixStream;
use tokio::process::Command;
use tokio::time::sleep;

use super::mounts::overlay;
use super::root::{BIN_DIR, IMAGE_DIR};
use super::service;
use crate::control_planes::directory;
use crate::nodes::host;
use crate::nodes::layout::{self, IMPORTS};
use crate::nodes::preload::{BUILT_IN_PREFIX, SANDBOX_IMAGE};

const CONFIG: &str = "/etc/containerd/config.toml";
const SOCKET: &str = "/run/containerd/containerd.sock";
/// The script that edits a container's configuration, and then runs runc. The machines of earlier releases lack it.
pub(super) const RUNC_WRAPPER: &str = "/run/allot/bin/runc-wrapper";
/// With the option `rw`, runc would make a read-only mount writable. Without it, a volume stays as the node has it.
/// The rule covers every volume, because its source can reach a mount through any link.
const KEEP_READ_ONLY: &str = r#"s/\("options":\["rbind"[^]]*\),"rw"/\1/g"#;
/// Hides a container's limits from runc, which would fail to apply them. Version 2 of containerd has no such setting.
/// A privileged container also gets a read-only sysfs, because such a host may have no other.
const WITHOUT_CGROUPS: &str = r#"s/"resources":{/"unusedResources":{/; s/"cgroupsPath":/"unusedPath":/g
s/\("source":"sysfs","options":\[[^]]*\)"rw"/\1"ro"/"#;
const CONNECT_INTERVAL: Duration = Duration::from_millis(20);
pub(super) const WATCH_INTERVAL: Duration = Duration::from_millis(250);
/// Delay before a failed import is repeated. The disk may have been full.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(30);

pub(super) struct Containerd {
    snapshotter: &'static str,
    /// From version 2, ctr needs this flag to import as earlier versions do. Version 1.6 lacks it.
    local_flag: Option<&'static str>,
}

impl Containerd {
    pub(super) async fn configure(has_cgroups: bool) -> Result<Self> {
        fs::write(RUNC_WRAPPER, render_wrapper(has_cgroups))?;
        fs::set_permissions(RUNC_WRAPPER, fs::Permissions::from_mode(0o755))?;
        let snapshotter = if supports_overlays()? { "overlayfs" } else { "native" };
        layout::write(Path::new(CONFIG), &render_config(snapshotter, RUNC_WRAPPER))?;
        let help = host::run(service::command("ctr").args(["images", "import", "--help"])).await?;
        Ok(Containerd { snapshotter, local_flag: Some("--local").filter(|flag| help.contains(flag)) })
    }

    pub(super) async fn run(&self) {
        let mut command = service::command("containerd");
        command.envs(host::PROXY_VARIABLES.into_iter().filter_map(|name| Some((name, env::var_os(name)?))));
        service::supervise("containerd", command, CONFIG).await;
    }

    /// Imports the new archives. A user's bad archive is no failure of the machine.
    pub(super) async fn import_archives(&self) {
        let archives = layout::archives(Path::new(IMAGE_DIR)).unwrap_or_default();
        let (built_in, loaded): (Vec<_>, Vec<_>) = archives.iter().partition(|file| file.starts_with(BUILT_IN_PREFIX));
        // containerd locks each file name of an archive while it reads the file, and these archives have the same
        // names. Concurrent imports would wait for each other with a random backoff.
        let mut result: Result<()> = Ok(());
        for file in built_in {
            let imported = self.ensure_imported(file).await;
            result = result.and(imported);
        }
        service::report("images", result.context("cannot import a built-in image"));
        // A later archive replaces the images of an earlier one.
        for file in loaded {
            // The receipt has the error.
            let _ = self.ensure_imported(file).await;
        }
    }

    async fn ensure_imported(&self, file: &str) -> Result<()> {
        let receipt = Path::new(IMPORTS).join(file);
        match fs::metadata(&receipt) {
            Ok(metadata) if metadata.len() == 0 => return Ok(()),
            Ok(metadata) if metadata.modified()?.elapsed().is_ok_and(|age| age < RETRY_INTERVAL) => {}
            _ => {
                let error = self.import(file).await.err().map(|error| format!("{error:#}"));
                layout::delete(&receipt)?;
                layout::write(&receipt, &error.unwrap_or_default())?;
            }
        }
        let error = fs::read_to_string(receipt)?;
        ensure!(error.is_empty(), error);
        Ok(())
    }

    async fn import(&self, file: &str) -> Result<()> {
        let mut command = self.import_command(&Path::new(IMAGE_DIR).join(file)).await;
        let output = command.output().await.context("cannot run ctr")?;
        ensure!(output.status.success(), host::last_line(&output.stderr));
        Ok(())
    }

    /// Returns the command that imports an archive. `-` stands for its standard input.
    pub(super) async fn import_command(&self, archive: &Path) -> Command {
        let mut command = ctr().await;
        command.args(["images", "import", "--snapshotter", self.snapshotter]).args(self.local_flag).arg(archive);
        command
    }
}

/// Waits until containerd listens, and returns a command for the kubelet's images and containers.
pub(super) async fn ctr() -> Command {
    while UnixStream::connect(SOCKET).await.is_err() {
        sleep(CONNECT_INTERVAL).await;
    }
    let mut command = service::command("ctr");
    command.arg("--namespace=k8s.io");
    command
}

/// Returns whether the machine's file system can hold the upper layer of an overlay. Another overlay, for example, cannot.
fn supports_overlays() -> Result<bool> {
    let scratch = Path::new("/var/lib/allot/probe");
    let target = scratch.join("merged");
    let is_supported = overlay(Path::new(BIN_DIR), scratch, &target).is_ok();
    if is_supported {
        unmount(&target, UnmountFlags::empty())?;
    }
    directory::remove(scratch)?;
    Ok(is_supported)
}

fn render_wrapper(has_cgroups: bool) -> String {
    let further_edits = if has_cgroups { "" } else { WITHOUT_CGROUPS };
    format!(
        r#"#!/bin/sh
for argument; do
    if [ "${{previous:-}}" = --bundle ]; then
        sed -i '{KEEP_READ_ONLY}
{further_edits}' "$argument/config.json" || exit
    fi
    previous=$argument
done
exec runc "$@"
"#
    )
}

/// Uses the format of containerd 1.6, which later versions convert.
fn render_config(snapshotter: &str, runtime: &str) -> String {
    format!(
        r#"version = 2
# This plugin would load a kernel module.
disabled_plugins = ["io.containerd.snapshotter.v1.aufs"]

[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{SANDBOX_IMAGE}"
enable_unprivileged_ports = true
# AppArmor profiles and low OOM scores would affect the whole host.
disable_apparmor = true
restrict_oom_score_adj = true
# With the default of 3, version 2 pulls through a service that ignores the snapshotter.
max_concurrent_downloads = 4

[plugins."io.containerd.grpc.v1.cri".containerd]
snapshotter = "{snapshotter}"

# Without this table, version 2 does not convert the snapshotter.
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"

[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
BinaryName = "{runtime}"

[plugins."io.containerd.grpc.v1.cri".registry]
config_path = "/etc/containerd/certs.d"
"#
    )
}
