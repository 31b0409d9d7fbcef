//! Assembles a machine's root directory. It borrows the host's programs, and no write reaches their files.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::{env, io};

use allotment_core::nodes::{MACHINE_ADDRESS, MACHINE_NAME};
use anyhow::{Context as _, Result};
use rustix::mount::{MountPropagationFlags, UnmountFlags, mount_change, unmount};

use super::cgroup;
use super::mounts::{bind, bind_read_only, make_read_only, mount, mount_read_only, overlay};
use crate::nodes::cgroup::MOUNT;
use crate::nodes::host::LIBRARY_VARIABLES;
use crate::nodes::layout::{self, Boot, IMAGES, ROOT, STATIC_PODS};

pub(super) const BIN_DIR: &str = "/run/allot/bin";
pub(super) const IMAGE_DIR: &str = "/run/allot/images";
const SYSTEM_DIRS: [&str; 5] = ["/usr", "/bin", "/sbin", "/lib", "/lib64"];
/// The host's settings that apply to machines too, where they exist.
const SHARED_SETTINGS: [&str; 8] = [
    "/etc/alternatives",
    "/etc/ca-certificates",
    "/etc/containerd/certs.d",
    "/etc/ld.so.cache",
    "/etc/os-release",
    "/etc/pki",
    "/etc/protocols",
    "/etc/ssl/certs",
];
/// The kubelet insists on writing these sysctls, which have no namespace. It gets ordinary files instead.
const GLOBAL_SYSCTLS: [&str; 6] = [
    "kernel/keys/root_maxbytes",
    "kernel/keys/root_maxkeys",
    "kernel/panic",
    "kernel/panic_on_oops",
    "vm/overcommit_memory",
    "vm/panic_on_oom",
];

/// Makes the machine's directory the root and the working directory, and detaches the host's file systems.
pub(super) fn enter(boot: &Boot) -> Result<()> {
    let root = Path::new(ROOT);
    bind(root, root)?;
    mount("tmpfs", &inside("/run"), "mode=755")?;
    write_files(boot).context("cannot write the machine's files")?;
    mount_system()?;
    mount_programs(boot)?;
    mount_kernel(boot)?;
    bind_read_only(&Path::new("../..").join(IMAGES), &inside(IMAGE_DIR))?;

    env::set_current_dir(root)?;
    rustix::process::pivot_root(".", ".").context("cannot change the root directory")?;
    unmount(".", UnmountFlags::DETACH)?;
    env::set_current_dir("/")?;
    // Volumes with mount propagation need this. The mounts were private until now, so none propagates to the host.
    Ok(mount_change("/", MountPropagationFlags::SHARED | MountPropagationFlags::REC)?)
}

/// Returns the place of one of the machine's paths before the root directory changes.
fn inside(path: impl AsRef<Path>) -> PathBuf {
    Path::new(ROOT).join(path.as_ref().strip_prefix("/").unwrap_or(path.as_ref()))
}

fn write_files(boot: &Boot) -> Result<()> {
    for (dir, mode) in [("/", 0o755), ("/etc", 0o755), ("/tmp", 0o1777), ("/var/log", 0o755), ("/opt/cni/bin", 0o755)] {
        fs::create_dir_all(inside(dir))?;
        fs::set_permissions(inside(dir), Permissions::from_mode(mode))?;
    }
    fs::create_dir_all(inside(STATIC_PODS))?;
    link(Path::new("../run"), &inside("/var/run"))?;
    for name in ["containerd.log", "kubelet.log"] {
        link(&inside("/var/log").join(name), Path::new(name))?;
    }
    let name = &boot.name;
    let address = boot.ranges.machine(boot.slot).addr();
    let machine = format!("{MACHINE_ADDRESS} {MACHINE_NAME}");
    for (file, text) in [
        ("group", "root:x:0:".to_owned()),
        ("hosts", format!("127.0.0.1 localhost\n::1 localhost\n{address} {name}\n{machine}")),
        ("machine-id", [name, &address.to_string()].map(|part| layout::fingerprint(part)).concat()),
        ("passwd", "root:x:0:0::/:/bin/sh".to_owned()),
        ("resolv.conf", format!("nameserver {}", boot.ranges.resolver())),
    ] {
        fs::write(inside("/etc").join(file), text + "\n")?;
    }
    // These are copies, because the installers of other Pod networks overwrite them.
    for (name, plugin) in &boot.cni_plugins {
        fs::copy(plugin, inside("/opt/cni/bin").join(name))?;
    }
    Ok(())
}

/// Uses overlays, because Pods create host paths such as `/lib/modules`.
fn mount_system() -> Result<()> {
    // An overlay does not show the mounts below its lower directory.
    let table = String::from_utf8_lossy(&fs::read("/proc/self/mounts")?).into_owned();
    let mounts = table.lines().filter_map(|line| line.split(' ').nth(1));
    let own = env::current_dir()?;
    let paths = mounts.chain(SYSTEM_DIRS).map(Path::new).filter(|path| is_system(path) && !path.starts_with(&own));
    for (index, path) in paths.collect::<BTreeSet<_>>().into_iter().enumerate() {
        let scratch = inside(format!("/run/allot/overlays/{index}"));
        if let Ok(target) = fs::read_link(path) {
            link(&target, &inside(path))?;
        } else if path.exists() {
            overlay(path, &scratch, &inside(path)).or_else(|_| bind_read_only(path, &inside(path)))?;
        }
    }
    let mut settings = SHARED_SETTINGS.into_iter().map(Path::new).filter(|path| path.exists());
    settings.try_for_each(|path| bind_read_only(path, &inside(path)))
}

/// Keeps the paths of programs and libraries, because a program can look for libraries relative to itself.
fn mount_programs(boot: &Boot) -> Result<()> {
    let mut paths = BTreeSet::new();
    for list in LIBRARY_VARIABLES.into_iter().filter_map(env::var_os) {
        paths.extend(env::split_paths(&list).filter(|dir| dir.is_absolute() && dir.exists()));
    }
    fs::create_dir_all(inside(BIN_DIR))?;
    for (name, program) in &boot.programs {
        let program = program.canonicalize().with_context(|| format!("cannot read {}", program.display()))?;
        link(&program, &inside(BIN_DIR).join(name))?;
        let bin = program.parent().filter(|dir| dir.ends_with("bin") || dir.ends_with("sbin"));
        paths.extend(bin.map(|bin| bin.with_file_name("lib")).filter(|lib| lib.exists()));
        paths.insert(program);
    }
    paths.retain(|path| !is_system(path));
    // From version 1.2, runc executes itself again through an overlay of its directory. An overlay shows no mounts, so
    // runc would find the empty mount point. A mount of the whole directory would expose the user's other files.
    if let Some(runc) = boot.programs.get("runc").map(fs::canonicalize).transpose()?
        && paths.remove(&runc)
    {
        let copy = inside(&runc);
        fs::create_dir_all(copy.with_file_name(""))?;
        fs::copy(&runc, &copy).with_context(|| format!("cannot copy {}", runc.display()))?;
    }
    paths.iter().try_for_each(|path| bind_read_only(path, &inside(path)))
}

fn mount_kernel(boot: &Boot) -> Result<()> {
    bind(Path::new("/dev"), &inside("/dev"))?;
    mount("tmpfs", &inside("/dev/shm"), "mode=1777")?;
    // A user namespace cannot get a writable sysfs if the host's is read-only, as in a container.
    mount("sysfs", &inside("/sys"), "").or_else(|_| mount_read_only("sysfs", &inside("/sys")))?;
    make_read_only(&inside("/sys"))?;
    if boot.has_cgroups {
        cgroup::mount_hierarchies(&inside(MOUNT))?;
    } else {
        // The kubelet reads the hierarchies even if it cannot write them.
        bind(Path::new(MOUNT), &inside(MOUNT))?;
    }

    mount("proc", &inside("/proc"), "")?;
    let sysctls = inside("/proc/sys");
    bind(&sysctls, &sysctls)?;
    bind(&sysctls.join("net"), &sysctls.join("net"))?;
    make_read_only(&sysctls)?;
    for name in GLOBAL_SYSCTLS {
        if let Ok(value) = fs::read_to_string(sysctls.join(name)) {
            let copy = inside("/run/allot/sysctls").join(name);
            layout::write(&copy, &value)?;
            bind(&copy, &sysctls.join(name))?;
        }
    }
    Ok(())
}

fn is_system(path: &Path) -> bool {
    SYSTEM_DIRS.iter().any(|dir| path.starts_with(dir))
}

fn link(target: &Path, path: &Path) -> io::Result<()> {
    if path.is_symlink() { Ok(()) } else { symlink(target, path) }
}
