//! Enters a machine's namespaces, sets them up, and runs its programs.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{self, Command};
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context as _, Result};
use rustix::fs::Mode;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit, umask};
use tokio::time::sleep;

use super::containerd::Containerd;
use super::images::Importer;
use super::{cgroup, directories, root, service, volumes};
use crate::control_planes::directory;
use crate::nodes::layout::{self, BOOT, BOOTING, Boot, FAILURES, KUBECONFIG, KUBELET_CONFIG};
use crate::nodes::network::{self, MTU, Router};

/// The shell stays the first process, and reaps orphans. When it exits, the kernel kills the whole machine.
const INIT_SCRIPT: &str = r#""$0" local-node; exit"#;
/// Some programs allocate memory for every possible file descriptor.
const MAX_OPEN_FILES: u64 = 1024 * 1024;
const MAX_HOSTNAME_BYTES: usize = 64;
/// Interval at which a new machine looks for its credentials. A user waits for the kubelet.
const CREDENTIALS_INTERVAL: Duration = Duration::from_millis(25);

/// Runs the machine of the working directory until a signal ends this process.
///
/// # Errors
/// Fails if the machine cannot be set up.
pub async fn run_machine() -> Result<()> {
    let boot: Boot = layout::load(Path::new(BOOT))?.context("this command is internal; create a NodePool instead")?;
    // In the new PID namespace, the host's /proc shows another PID for this process.
    if fs::read_link("/proc/self")? == Path::new(&process::id().to_string()) {
        return enter_namespaces(&boot);
    }
    umask(Mode::from_raw_mode(0o022));
    let limit = getrlimit(Resource::Nofile).maximum.map(|limit| limit.min(MAX_OPEN_FILES));
    setrlimit(Resource::Nofile, Rlimit { current: limit, maximum: limit })?;
    rustix::system::sethostname(&boot.name.as_bytes()[..boot.name.len().min(MAX_HOSTNAME_BYTES)])?;
    connect(&boot).await?;
    let trees = directories::clone_trees()?;
    root::enter(&boot)?;
    fs::write("/proc/sys/net/ipv4/ip_forward", "1").context("cannot enable forwarding")?;
    let containerd = Containerd::configure(boot.has_cgroups).await?;
    directories::attach(trees)?;
    let mut importer = Importer::announce(&containerd)?;
    directory::remove(Path::new(FAILURES))?;
    layout::delete(Path::new(BOOTING))?;

    let node = async {
        import_until_credentials_exist(&mut importer).await;
        tokio::join!(importer.watch(), run_kubelet(&boot));
    };
    tokio::join!(containerd.run(), node, volumes::watch_disk());
    Ok(())
}

/// Replaces this process with one that runs the same command in new namespaces.
fn enter_namespaces(boot: &Boot) -> Result<()> {
    if boot.has_cgroups {
        cgroup::enter()?;
    }
    let mut command = Command::new("unshare");
    command.args(["--kill-child", "--pid", "--mount", "--net", "--uts", "--ipc", "sh", "-c", INIT_SCRIPT]);
    Err(command.arg(env::current_exe()?).exec()).context("cannot run unshare")
}

async fn connect(boot: &Boot) -> Result<()> {
    let router = Router { namespace: boot.router.clone(), ranges: boot.ranges };
    let port = format!("node{}", boot.slot);
    let address = boot.ranges.machine(boot.slot);
    // The kernel may not have removed the previous machine's link yet.
    let _ = router.ip(&format!("link delete {port}")).await;
    let mac = network::mac(address);
    let gateway = boot.ranges.bridge().addr();
    let namespace = &router.namespace;
    let lines = format!(
        "link set lo up
         link add eth0 address {mac} mtu {MTU} up type veth peer name {port} mtu {MTU} netns {namespace}
         address add {address} dev eth0
         route add default via {gateway}"
    );
    network::ip(&lines).await?;
    router.ip(&format!("link set {port} master nodes up")).await
}

/// Returns once the kubelet can start. The server withholds its first credentials until the API server responds.
async fn import_until_credentials_exist(importer: &mut Importer<'_>) {
    loop {
        // The server adds the images before the credentials, so an import after this check finds all of them. A Pod
        // whose image is still missing would wait for the kubelet's backoff.
        let has_credentials = Path::new(KUBECONFIG).exists();
        importer.import_all().await;
        if has_credentials {
            return;
        }
        sleep(CREDENTIALS_INTERVAL).await;
    }
}

async fn run_kubelet(boot: &Boot) {
    let mut command = service::command("kubelet");
    command.args([
        format!("--config=/{KUBELET_CONFIG}"),
        format!("--kubeconfig=/{KUBECONFIG}"),
        format!("--hostname-override={}", boot.name),
        format!("--node-ip={}", boot.ranges.machine(boot.slot).addr()),
    ]);
    service::supervise("kubelet", command, KUBECONFIG).await;
}
