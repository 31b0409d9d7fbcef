//! Runs commands with the programs of the transfer image, in directories that stand for the mounts of containers.

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use allotment_fields::Fields as _;
use allotment_testutil::assets::transfer_image;
use async_trait::async_trait;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, Command};

use crate::{Chunks, Commands, Exec, Failure, Mount, Output, Outputs, Place, TransferPod};

/// The Pod whose runtime drops the unread output of a command that has ended.
pub(super) const HASTY: &str = "hasty";

/// Takes the image, the capabilities and the command. It first runs the file `mounts`, if the Pod has one.
const ENTER: &str = r#"set -e
image=$1 capabilities=$2
shift 2
[ ! -f mounts ] || . ./mounts
mount --rbind . "$image/transfer"
mount --rbind /dev "$image/dev"
exec setpriv --bounding-set "$capabilities" chroot "$image" "$@"
"#;

/// Runs each command in the directory that has the name of its Pod.
pub(super) struct Containers {
    root: tempfile::TempDir,
    /// The bytes that all commands have written so far.
    pub(super) written: Arc<AtomicUsize>,
}

struct Process {
    child: Child,
    drops_unread_output: bool,
    written: Arc<AtomicUsize>,
}

impl Containers {
    pub(super) fn create() -> Commands<Containers> {
        Commands(Containers { root: tempfile::tempdir().unwrap(), written: Arc::default() })
    }

    /// Returns the volume of a Pod.
    pub(super) fn volume(&self, pod: &str) -> PathBuf {
        let dir = self.root.path().join(pod);
        for mount in ["volume", "scratch", "activity"] {
            std::fs::create_dir_all(dir.join(mount)).unwrap();
        }
        dir.join("volume")
    }

    /// Runs a script of this machine in a Pod's volume.
    pub(super) async fn shell(&self, pod: &str, script: &str) {
        let output = Command::new("sh").args(["-ec", script]).current_dir(self.volume(pod)).output().await.unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    /// Sets the commands that mount a Pod's storage. They run before each of its commands, above the volume.
    pub(super) fn set_mounts(&self, pod: &str, script: &str) {
        std::fs::write(self.volume(pod).with_file_name("mounts"), script).unwrap();
    }
}

#[async_trait]
impl Exec for Containers {
    async fn run(&self, mount: &Mount, command: Vec<String>, input: Option<Chunks>) -> Result<Outputs, Failure> {
        let mut process = Command::new("unshare");
        process.args(["--mount", "--pid", "--fork", "--kill-child", "sh", "-c", ENTER, "enter"]);
        process.arg(transfer_image()).arg(capabilities(&mount.place)).args(command);
        process.current_dir(self.volume(&mount.pod).parent().unwrap()).kill_on_drop(true);
        let mut child = process.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();

        // The input stays open, as with version 4 of the protocol.
        let mut stdin = child.stdin.take().unwrap();
        let mut input = input.unwrap_or_else(|| stream::empty().boxed());
        let sending = async move {
            while let Some(chunk) = input.try_next().await? {
                _ = stdin.write_all(&chunk).await;
            }
            std::future::pending().await
        };
        let process = Process { child, drops_unread_output: mount.pod == HASTY, written: self.written.clone() };
        Ok(stream::select(stream::once(sending), stream::unfold(process, Process::next)).boxed())
    }
}

impl Process {
    async fn next(mut self) -> Option<(Result<Output, Failure>, Self)> {
        let mut data = vec![0; if self.drops_unread_output { 512 } else { 64 << 10 }];
        if self.drops_unread_output {
            tokio::time::sleep(std::time::Duration::from_millis(2)).await;
        }

        let is_dropped = self.drops_unread_output && self.child.try_wait().unwrap().is_some();
        let length = if is_dropped { 0 } else { self.child.stdout.as_mut()?.read(&mut data).await.unwrap() };
        if length > 0 {
            self.written.fetch_add(length, Ordering::Relaxed);
            data.truncate(length);
            return Some((Ok(Output::Data(data.into())), self));
        }

        let mut errors = Vec::new();
        self.child.stderr.take()?.read_to_end(&mut errors).await.unwrap();
        let code = self.child.wait().await.unwrap().code().unwrap().into();
        Some((Ok(Output::Exit { code, errors }), self))
    }
}

/// Returns the capabilities of a Pod that writes, as an argument of `setpriv`.
fn capabilities(place: &Place) -> String {
    let pod = TransferPod::trial(place).render("", "");
    let added = pod.list("spec.containers")[0].texts("securityContext.capabilities.add");
    format!("-all,+sys_chroot,+{}", added.join(",+").to_lowercase())
}

pub(super) fn mount(pod: &str) -> Mount {
    let place = Place { host: String::new(), namespace: String::new() };
    Mount { place, pod: pod.to_owned(), container: String::new(), claim: String::new() }
}
