//! Runs a command as a container runtime would: with the transfer image, the container's mounts and its capabilities.
//!
//! Each command gets its own mount, PID and network namespaces, and a root directory below the node's. The container's
//! own command does not run.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use allotment_fields::Fields as _;
use allotment_testutil::assets::transfer_image;
use anyhow::{Context as _, Result, bail, ensure};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

use super::Storage;

/// The capabilities that containerd grants by default, and that affect files.
const DEFAULT_CAPABILITIES: [&str; 7] = ["CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "MKNOD", "SETFCAP", "SETUID"];

/// Takes the root directory and its mode, the capabilities, a triple for each mount, `--` and the command.
///
/// A `thin` mount is ext4 on a loop device, whose pool has room for its metadata and for one more MiB. The kernel takes
/// further writes into its cache, and fails to write them back.
const ENTER: &str = r#"set -e
root=$1 root_mode=$2 capabilities=$3
shift 3
mount --bind "$root" "$root"
mount --types proc proc "$root/proc"
for device in null zero urandom; do mount --bind /dev/$device "$root/dev/$device"; done
while [ "$1" != -- ]; do
    if [ "$1" = full ]; then
        mount --types tmpfs --options size=4k,nr_inodes=1 full "$3"
    elif [ "$1" = thin ]; then
        mount --types tmpfs --options size=2m pool "$3"
        truncate --size 64m "$3/disk"
        mkfs.ext4 -q -b 4096 -N 256 -O ^has_journal "$3/disk"
        fallocate --length 1m "$3/disk"
        mount --options loop "$3/disk" "$3"
    else
        mount --bind --options "$1" "$2" "$3"
    fi
    shift 3
done
shift
mount --options "remount,bind,$root_mode" "$root"
exec setpriv --bounding-set "$capabilities" chroot "$root" /bin/env PATH=/bin "$@"
"#;

/// A container of a running Pod.
pub(super) struct Container {
    root: PathBuf,
    spec: Value,
    mounts: Vec<Mount>,
}

struct Mount {
    /// `ro`, `rw`, `full` for a file system without room, or `thin` for one whose disk fails to write.
    mode: &'static str,
    source: PathBuf,
    target: PathBuf,
}

impl Container {
    /// Creates the directories of a container. An empty `name` selects the Pod's only one.
    pub(super) async fn prepare(host: &Client, storage: &Storage, pod: &Value, name: &str) -> Result<Self> {
        let containers = pod.list("spec.containers");
        ensure!(!name.is_empty() || containers.len() == 1, "a container name must be specified");
        let spec = containers.iter().find(|container| name.is_empty() || container.text("name") == name);
        let spec = spec.with_context(|| format!("container {name} is not valid for the Pod"))?.clone();
        let pod_dir = storage.dir.join("pods").join(pod.text("metadata.uid"));
        let root = pod_dir.join("containers").join(spec.text("name"));
        create_root(&root)?;

        let mut mounts = vec![Mount { mode: "ro", source: transfer_image().join("usr"), target: root.join("usr") }];
        for mount in spec.list("volumeMounts") {
            let volume = pod.list("spec.volumes").iter().find(|volume| volume["name"] == mount["name"]);
            let volume = volume.context("a mount names no volume")?;
            let claim = volume.text("persistentVolumeClaim.claimName");
            let source = if claim.is_empty() {
                pod_dir.join("volumes").join(volume.text("name"))
            } else {
                find_volume(host, storage, pod.text("metadata.namespace"), claim).await?
            };
            let source = join_inside(&source, mount.text("subPath"))?;
            let target = join_inside(&root, mount.text("mountPath"))?;
            fs::create_dir_all(&source)?;
            fs::create_dir_all(&target)?;
            let is_new_volume = !claim.is_empty() && fs::read_dir(&source)?.next().is_none();
            let mode = if mount["readOnly"] == true || volume["persistentVolumeClaim"]["readOnly"] == true {
                "ro"
            } else if is_new_volume && storage.is_full() {
                "full"
            } else if is_new_volume && storage.fails_writes() {
                "thin"
            } else {
                "rw"
            };
            mounts.push(Mount { mode, source, target });
        }
        Ok(Container { root, spec, mounts })
    }

    /// Starts a command with piped streams. It ends with all of its children when the result is dropped.
    pub(super) fn spawn(&self, arguments: &[String]) -> Result<Child> {
        let is_read_only = self.spec["securityContext"]["readOnlyRootFilesystem"] == true;
        let mut command = Command::new("unshare");
        command.args(["--mount", "--net", "--pid", "--fork", "--kill-child", "sh", "-c", ENTER, "sh"]);
        command.arg(&self.root).arg(if is_read_only { "ro" } else { "rw" }).arg(self.bounding_set());
        for mount in &self.mounts {
            command.arg(mount.mode).arg(&mount.source).arg(&mount.target);
        }
        command.arg("--");
        for variable in self.spec.list("env") {
            command.arg(format!("{}={}", variable.text("name"), variable.text("value")));
        }
        command.args(arguments).env_clear().env("PATH", "/usr/bin:/bin:/usr/sbin:/sbin");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        command.spawn().context("cannot run unshare")
    }

    /// Returns the container's capabilities as an argument of `setpriv`.
    fn bounding_set(&self) -> String {
        let dropped = self.spec.list("securityContext.capabilities.drop");
        let added = self.spec.list("securityContext.capabilities.add");
        let mut set = "-all,+sys_chroot".to_owned();
        for name in DEFAULT_CAPABILITIES {
            let is_dropped = dropped.iter().any(|it| it == name || it == "ALL");
            if !is_dropped || added.iter().any(|it| it == name) {
                set = format!("{set},+{}", name.to_lowercase());
            }
        }
        set
    }
}

fn create_root(root: &Path) -> Result<()> {
    if root.exists() {
        return Ok(());
    }
    for dir in ["dev", "etc", "proc", "tmp", "usr"] {
        fs::create_dir_all(root.join(dir))?;
    }
    for dir in ["bin", "lib", "lib64"] {
        symlink(Path::new("usr").join(dir), root.join(dir))?;
    }
    for device in ["null", "zero", "urandom"] {
        fs::write(root.join("dev").join(device), "")?;
    }
    for (link, target) in [("fd", "fd"), ("stdin", "fd/0"), ("stdout", "fd/1"), ("stderr", "fd/2")] {
        symlink(Path::new("/proc/self").join(target), root.join("dev").join(link))?;
    }
    fs::write(root.join("etc/passwd"), "root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n")?;
    fs::write(root.join("etc/group"), "root:x:0:\nnobody:x:65534:\n")?;
    Ok(())
}

async fn find_volume(host: &Client, storage: &Storage, namespace: &str, claim: &str) -> Result<PathBuf> {
    let claim = json!(Api::<PersistentVolumeClaim>::namespaced(host.clone(), namespace).get(claim).await?);
    let name = claim.text("spec.volumeName");
    ensure!(!name.is_empty(), "the claim {} is not bound", claim.text("metadata.name"));
    Ok(storage.volume(name).path().to_owned())
}

fn join_inside(dir: &Path, path: &str) -> Result<PathBuf> {
    if path.split('/').any(|part| part == "..") {
        bail!("the path {path} leaves its directory");
    }
    Ok(dir.join(path.trim_start_matches('/')))
}
