//! An ordinary user on a machine without a container runtime, with a download server and a registry.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use allotment_testutil::polling::eventually_blocking;

use crate::harness::{ALLOT, Kubectl, ROOT, has_add_ons, output};

pub(super) const ORDINARY_USER: u32 = 2000;
pub(super) const CREATE: &str = "allot create cluster shop --pods --yes";
/// Runs kubectl as the administrator, in the namespace of the node pools.
pub(super) const POOLS: &str = "kubectl --kubeconfig $HOME/.local/share/allot/kubeconfig --namespace allot-planes";
const LEFTOVERS: &str =
    "cat /proc/[0-9]*/comm | grep -E 'kube|etcd|containerd|pasta|passt|allot|redis'; find $HOME -type f; true";

/// The directory of `tests/node/laptop.sh`, and the user who works in it.
pub(super) struct Laptop {
    pub(super) dir: PathBuf,
    user: u32,
    /// The command that selects the cluster.
    pub(super) prelude: String,
}

impl Laptop {
    pub(super) fn new(user: u32, add_ons: &str) -> Option<Self> {
        Kubectl::host()?;
        if !has_add_ons(add_ons) {
            return None;
        }
        let dir = output(Command::new(format!("{ROOT}/tests/node/laptop.sh")).arg(ALLOT), "").expect("see laptop.log");
        Some(Laptop { dir: dir.into(), user, prelude: String::new() })
    }

    /// Runs a shell command as the user. Returns both of its streams.
    pub(super) fn try_run(&self, script: &str) -> Result<String, String> {
        let dir = self.dir.display();
        let user = self.user;
        let mut command = Command::new("setpriv");
        command.args([format!("--reuid={user}"), format!("--regid={user}")]).args(["--clear-groups", "sh", "-ec"]);
        command.arg(format!("exec 2>&1; {}\n{script}", self.prelude)).current_dir(&self.dir).env_clear();
        command.env("HOME", self.dir.join("home")).env("PATH", format!("{dir}/bin:/usr/bin:/bin"));
        let result = command.env("ALLOT_ASSETS_MIRROR", "http://192.0.2.1:8000").output().expect("the shell starts");
        let text = String::from_utf8_lossy(&result.stdout).trim().to_owned();
        if result.status.success() { Ok(text) } else { Err(text) }
    }

    #[track_caller]
    pub(super) fn run(&self, script: &str) -> String {
        self.try_run(script).unwrap_or_else(|error| panic!("{script}: {error}"))
    }

    #[track_caller]
    pub(super) fn fails(&self, script: &str, expected: &[&str]) {
        let error = self.try_run(script).expect_err(script);
        assert!(expected.iter().all(|part| error.contains(part)), "{error}");
    }

    #[track_caller]
    pub(super) fn wait_for(&self, script: &str, expected: &str) {
        eventually_blocking(|| {
            self.try_run(script).and_then(|it| if it.contains(expected) { Ok(()) } else { Err(it) })
        });
    }

    /// Returns the counter of the example's next successful response.
    #[track_caller]
    pub(super) fn visit(&self, url: &str) -> u32 {
        self.wait_for(&format!("curl --fail --silent --max-time 5 {url} > $HOME/visits; cat $HOME/visits"), "Visits");
        self.run("cut -d ' ' -f 2 $HOME/visits; rm $HOME/visits").parse().expect("a number")
    }

    /// Waits until the user has no file, and no process of the platform runs.
    #[track_caller]
    pub(super) fn wait_until_clean(&self) {
        self.wait_for(&format!("echo \"[$({LEFTOVERS})]\""), "[]");
    }
}

impl Drop for Laptop {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let state = self.try_run("allot doctor || true; kubectl get pods,events");
            let _ = fs::write("/var/log/state.log", state.unwrap_or_else(|error| error));
            let copy = ". -name *.log -type f -exec cp --parents --target-directory=/var/log {} +";
            let _ = Command::new("find").args(copy.split(' ')).current_dir(self.dir.join("home")).status();
        }
    }
}

/// Runs a shell command as the sandbox's root.
#[track_caller]
pub(super) fn as_root(script: &str) -> String {
    output(Command::new("sh").args(["-ec", script]), "").expect(script)
}

/// Returns the commands of the first code block of a page that contains `text`, without their comments.
pub(super) fn commands_of(page: &str, text: &str) -> Vec<String> {
    let page = fs::read_to_string(format!("{ROOT}/{page}")).expect(page);
    let mut blocks = page.split("```").skip(1).step_by(2);
    let block = blocks.find(|block| block.contains(text)).expect(text);
    block.lines().skip(1).filter_map(|line| Some(line.split('#').next()?.trim().to_owned())).collect()
}
