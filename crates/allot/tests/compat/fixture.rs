//! A temporary copy of the recorded files, and the current `allot` running on it.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use allotment_api::requests::AccessRequest;
use jiff::Timestamp;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::runtime::wait::await_condition;
use kube::{Api, Client, Config};
use tempfile::TempDir;

const ALLOT: &str = env!("CARGO_BIN_EXE_allot");
const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(crate) struct Fixture {
    dir: TempDir,
    server: Option<(Child, File)>,
}

impl Fixture {
    pub(crate) fn new() -> Self {
        let dir = TempDir::new().expect("a temporary directory");
        let fixture = Self { dir, server: None };
        let recorded = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/v0.1");
        fixture.copy(&recorded, fixture.dir.path()).expect("copy the recordings");
        fixture
    }

    /// Starts the platform and waits until it has renewed the recorded AccessRequests' expired tokens.
    pub(crate) async fn start() -> Self {
        let mut fixture = Self::new();
        // The tokens name the recorded address as their issuer, so the tests take turns listening on it.
        let lock = File::create(std::env::temp_dir().join("allot-compat.lock")).expect("create the lock file");
        lock.lock().expect("lock the address");
        let mut up = fixture.command("up --data-dir data --pid-file pid");
        fixture.server = Some((up.stdout(Stdio::null()).spawn().expect("start allot up"), lock));
        let ready = async {
            while !fixture.dir.path().join("pid").exists() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            let api = Api::namespaced(fixture.client("admin").await, "team-a");
            for name in ["build", "shop"] {
                await_condition(api.clone(), name, has_valid_token).await.expect("watch the AccessRequest");
            }
        };
        tokio::time::timeout(START_TIMEOUT, ready).await.expect("the platform becomes ready");
        fixture
    }

    pub(crate) fn run(&self, arguments: &str) -> Output {
        self.command(arguments).env("KUBECONFIG", "admin.kubeconfig").output().expect("run allot")
    }

    pub(crate) async fn client(&self, name: &str) -> Client {
        rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
        let kubeconfig = Kubeconfig::read_from(self.dir.path().join(format!("{name}.kubeconfig"))).expect(name);
        let mut config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await.expect(name);
        config.proxy_url = None;
        Client::try_from(config).expect(name)
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(ALLOT);
        command.args(arguments.split(' ')).current_dir(&self.dir).env("HOME", self.dir.path());
        command.env_remove("KUBECONFIG").env_remove("XDG_DATA_HOME");
        command
    }

    /// Copies a tree, restores the private modes that git drops, and points the kubeconfigs at this fixture.
    fn copy(&self, from: &Path, to: &Path) -> std::io::Result<()> {
        if from.is_dir() {
            fs::create_dir_all(to)?;
            for entry in from.read_dir()? {
                let name = entry?.file_name();
                self.copy(&from.join(&name), &to.join(&name))?;
            }
            return fs::set_permissions(to, Permissions::from_mode(0o700));
        }
        if from.extension().is_some_and(|extension| extension == "kubeconfig") {
            let text = fs::read_to_string(from)?;
            fs::write(to, text.replace("$ALLOT", ALLOT).replace("$DIR", &self.dir.path().to_string_lossy()))?;
        } else {
            fs::copy(from, to)?;
        }
        fs::set_permissions(to, Permissions::from_mode(0o600))
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        if let Some((server, _lock)) = &mut self.server {
            let _ = server.kill();
            let _ = server.wait();
        }
    }
}

fn has_valid_token(request: Option<&AccessRequest>) -> bool {
    let request = serde_json::to_value(request).expect("AccessRequests serialize");
    let expiry = request["status"]["access"]["notAfter"].as_str().and_then(|time| time.parse::<Timestamp>().ok());
    expiry.is_some_and(|expiry| expiry > Timestamp::now())
}
