//! Runs kubectl against the test node, and deploys the controllers there.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub(crate) use allotment_testkit::platform::Process;
use allotment_testutil::polling::poll_blocking;
use tempfile::NamedTempFile;

pub(crate) use crate::command::output;
use crate::command::output_within;
use crate::helm;

/// The default name of the image that `cargo xtask image` builds.
pub(crate) const IMAGE: &str = concat!("allot:", env!("CARGO_PKG_VERSION"));
pub(crate) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
pub(crate) const ALLOT: &str = env!("CARGO_BIN_EXE_allot");

/// The time after which a command that is repeated anyway gives way to the next attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(120);

/// A namespace of the test node, or a cluster that it hosts.
pub(crate) struct Kubectl {
    pub(crate) namespace: &'static str,
    kubeconfig: Option<Box<dyn AsRef<Path> + Send + Sync>>,
}

impl Kubectl {
    /// Deploys the controllers on first use. Returns `None` outside the test node, so no other cluster is touched.
    pub(crate) fn node(namespace: &'static str) -> Option<Self> {
        static DEPLOYED: Once = Once::new();
        Kubectl::host()?;
        DEPLOYED.call_once(deploy_controllers);
        Some(Kubectl::at(namespace))
    }

    /// Like [`Self::node`], without the controllers.
    pub(crate) fn host() -> Option<Self> {
        if std::env::var_os("ALLOTMENT_NODE").is_none() {
            allotment_skip::skip("it runs only under `cargo xtask node --test`");
            return None;
        }
        if has_earlier_test_failed() {
            allotment_skip::postpone("a failed test has left its Pods on this node");
            return None;
        }
        Some(Kubectl::at("default"))
    }

    /// Selects another namespace. The caller must have called [`Self::node`].
    pub(crate) fn at(namespace: &'static str) -> Self {
        Kubectl { namespace, kubeconfig: None }
    }

    /// Runs `allot` in this namespace.
    pub(crate) fn allot(&self, arguments: &str) -> String {
        allot(&format!("{arguments} -n {}", self.namespace))
    }

    /// Connects with the text of a kubeconfig.
    pub(crate) fn connect(kubeconfig: &str) -> Self {
        let mut file = NamedTempFile::new().expect("a temporary file");
        file.write_all(kubeconfig.as_bytes()).expect("the write succeeds");
        Kubectl { namespace: "default", kubeconfig: Some(Box::new(file)) }
    }

    pub(crate) fn with_file(kubeconfig: PathBuf) -> Self {
        Kubectl { namespace: "default", kubeconfig: Some(Box::new(kubeconfig)) }
    }

    /// Points a program at this cluster.
    pub(crate) fn configure(&self, mut command: Command) -> Command {
        command.envs(self.kubeconfig.as_deref().map(|file| ("KUBECONFIG", file.as_ref())));
        command
    }

    /// Runs kubectl with space-separated arguments and this standard input.
    pub(crate) fn try_run(&self, arguments: &str, input: &str) -> Result<String, String> {
        output(&mut self.command(arguments), input)
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = self.configure(Command::new("kubectl"));
        command.args(["--request-timeout=30s", "--namespace", self.namespace]).args(arguments.split(' '));
        command
    }

    /// Runs kubectl, which must succeed at the first attempt.
    #[track_caller]
    pub(crate) fn run(&self, arguments: &str) -> String {
        self.try_run(arguments, "").expect(arguments)
    }

    /// Repeats a command until it succeeds and prints `expected`.
    #[track_caller]
    pub(crate) fn wait_for(&self, arguments: &str, expected: &str) {
        self.wait_until(arguments, "", |printed| printed == expected);
    }

    /// Repeats a command with this standard input until it succeeds and `is_expected` accepts its output.
    #[track_caller]
    pub(crate) fn wait_until(&self, arguments: &str, input: &str, is_expected: impl Fn(&str) -> bool) {
        let result = poll_blocking(|| match output_within(ATTEMPT_TIMEOUT, &mut self.command(arguments), input) {
            Ok(Ok(printed)) if is_expected(&printed) => Ok(()),
            result => Err(format!("{result:?}")),
        });
        if let Err(result) = result {
            let state = self.try_run("get pods,pvc,events", "").unwrap_or_default();
            panic!("kubectl {arguments}: timed out with {result}\n{state}");
        }
    }
}

/// Returns whether a test has panicked since the first call. Each test of a shared node starts with such a call.
fn has_earlier_test_failed() -> bool {
    static HAS_PANICKED: AtomicBool = AtomicBool::new(false);
    static HOOK: Once = Once::new();

    HOOK.call_once(|| {
        let print = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            HAS_PANICKED.store(true, Ordering::SeqCst);
            print(panic);
        }));
    });
    HAS_PANICKED.load(Ordering::SeqCst)
}

/// Returns whether the test node has this add-on.
pub(crate) fn has_add_on(name: &str) -> bool {
    std::env::var("NODE_ADD_ONS").is_ok_and(|list| list.split(',').any(|it| it == name))
}

/// Returns whether the test node has these comma-separated add-ons, and reports a skip if not. The runner starts those
/// that the test's `#[ignore]` attribute names.
pub(crate) fn has_add_ons(list: &str) -> bool {
    let has_all = list.split(',').all(has_add_on);
    if !has_all {
        allotment_skip::skip(&format!("it needs a test node with NODE_ADD_ONS={list}"));
    }
    has_all
}

/// Returns the path of a program that xtask has built from `tests/kube`.
pub(crate) fn go_program(name: &str) -> PathBuf {
    Path::new(&std::env::var_os("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set")).join(name)
}

/// Imports an image that contains one program.
pub(crate) fn import_image(name: &str, program: &Path) {
    import_image_with(name, program, None);
}

/// Imports an image that can contain a second program.
pub(crate) fn import_image_with(name: &str, program: &Path, extra: Option<&Path>) {
    let mut command = Command::new(format!("{ROOT}/tests/node/image.sh"));
    command.arg(name).arg(program).envs(extra.map(|path| ("EXTRA_PROGRAM", path)));
    output(&mut command, "").expect("the import succeeds");
}

/// Runs containerd's client.
pub(crate) fn ctr(arguments: &[&str]) {
    output(Command::new("ctr").arg("--namespace=k8s.io").args(arguments), "").expect("ctr succeeds");
}

/// Sends a signal to one of the node's daemons.
pub(crate) fn signal_daemon(name: &str, signal: &str) {
    let kill = format!("kill -{signal} $(< /run/{name}.pid)");
    output(Command::new("bash").args(["-c", &kill]), "").expect("the daemon is running");
}

/// Runs `allot` with space-separated arguments.
pub(crate) fn allot(arguments: &str) -> String {
    output(Command::new(ALLOT).args(arguments.split(' ')), "").expect(arguments)
}

/// Imports the result of `cargo xtask image`, which does not run as root.
pub(crate) fn import_release_image(flags: &[&str]) {
    let image = NamedTempFile::new().expect("a temporary file");
    let mut xtask = Command::new(std::env::var_os("NODE_XTASK").expect("NODE_XTASK is set"));
    output(xtask.arg("image").args(flags).arg("--output").arg(image.path()), "").expect("the image is built");
    ctr(&["images", "import", image.path().to_str().expect("a UTF-8 path")]);
}

/// Follows the documented installation without retries: Ready must mean usable.
fn deploy_controllers() {
    import_release_image(&["--binary", ALLOT]);
    let system = Kubectl::at("allot-system");
    system.run("create namespace allot-system");
    system.run("label namespace allot-system pod-security.kubernetes.io/enforce=restricted");
    if helm::is_on_etcd() {
        helm::start_etcd(&system);
    }
    helm::install(&[]);
    system.run("apply -f examples/request.yaml -n team-a");
}
