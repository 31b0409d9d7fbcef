//! A temporary copy of one release's recorded files, and an `allot` running on it.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use allotment_api::requests::AccessRequest;
use allotment_testkit::platform::{Server, isolated};
use allotment_testutil::polling::eventually;
use flate2::read::GzDecoder;
use jiff::Timestamp;
use kube::api::ListParams;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Client, Config};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

pub(crate) const ALLOT: &str = env!("CARGO_BIN_EXE_allot");
pub(crate) const RECORDINGS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compat");
const SERVER_LOG: &str = "server.log";

pub(crate) struct Fixture {
    /// The server and the lock on its address. Declared before `dir`, so that it stops before its data is removed.
    server: Option<(Server, File)>,
    dir: TempDir,
    /// The `allot` that runs the next server and the commands.
    program: PathBuf,
    address: String,
}

impl Fixture {
    /// Copies the recordings in the directory `release`.
    pub(crate) fn new(release: &str) -> Self {
        let recordings = Path::new(RECORDINGS).join(release);
        let address = fs::read_to_string(recordings.join("data/address")).expect("the recorded address");
        let fixture = Self::empty(Path::new(ALLOT), address.trim());
        fixture.copy(&recordings, fixture.dir.path()).expect("copy the recordings");
        fixture
    }

    /// Returns an empty directory, in which `program` can create a platform at `address`.
    pub(crate) fn empty(program: &Path, address: &str) -> Self {
        rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
        let dir = TempDir::new().expect("a temporary directory");
        Self { server: None, dir, program: program.to_owned(), address: address.to_owned() }
    }

    /// Runs `allot up` with `flags`, and waits until it has renewed the recorded AccessRequests' expired tokens.
    pub(crate) async fn start(self, flags: &str) -> Self {
        let fixture = self.serve(&format!("up {flags}")).await;
        let api = Api::<AccessRequest>::all(fixture.client("admin").await);
        eventually(async || {
            let requests = api.list(&ListParams::default()).await.map_err(|error| error.to_string())?;
            // A person gets each token from their login.
            requests.iter().filter(|request| request.spec.subject.is_none()).try_for_each(check_token)
        })
        .await;
        fixture
    }

    /// Runs a command that serves a platform, and waits until it is ready.
    pub(crate) async fn serve(mut self, command: &str) -> Self {
        // The tokens name the recorded address as their issuer, so the tests take turns listening on it.
        let name = format!("allot-compat-{}.lock", self.address().replace(':', "-"));
        let path = std::env::temp_dir().join(name);
        // Another user may own the file.
        let lock = File::open(&path).or_else(|_| File::create(&path)).expect("open the lock file");
        lock.lock().expect("lock the address");
        let server = Server::start(&mut self.command(command), &self.path("pid"), &self.path(SERVER_LOG)).await;
        self.server = Some((server, lock));
        self
    }

    /// Stops the server, if one runs, and continues with `program`.
    pub(crate) async fn switch_to(mut self, program: impl Into<PathBuf>) -> Self {
        if let Some((server, _)) = &mut self.server {
            // A killed leader would keep its lease.
            kill_process(Pid::from_child(server.child()), Signal::TERM).expect("signal the server");
            let status = server.wait_for_exit().await;
            assert!(status.success(), "the server exited with {status}");
            assert!(!self.path("pid").exists(), "the server left its pid file");
        }
        (self.server, self.program) = (None, program.into());
        self
    }

    /// Returns the address that the recorded kubeconfigs name.
    pub(crate) fn address(&self) -> String {
        self.address.clone()
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect(name)
    }

    /// Parses a file with one JSON value per line, which must not be empty.
    pub(crate) fn json_lines(&self, name: &str) -> Vec<Value> {
        let lines: Vec<Value> = self.read(name).lines().map(|line| serde_json::from_str(line).expect(name)).collect();
        assert!(!lines.is_empty(), "{name} is empty");
        lines
    }

    pub(crate) fn run(&self, arguments: &str) -> Output {
        self.command(arguments).env("KUBECONFIG", "admin.kubeconfig").output().expect("run allot")
    }

    #[track_caller]
    pub(crate) fn assert_runs(&self, arguments: &str) {
        self.output(arguments);
    }

    /// Runs a command that must succeed, and returns its standard output.
    #[track_caller]
    pub(crate) fn output(&self, arguments: &str) -> String {
        let output = self.run(arguments);
        assert!(output.status.success(), "allot {arguments}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Writes `NAME.kubeconfig` with a token for a cluster in the namespace `default`, and returns its client.
    pub(crate) async fn connect(&self, name: &str) -> Client {
        self.assert_runs(&format!("connect cluster {name} --static --write-kubeconfig {name}.kubeconfig --timeout 1m"));
        self.client(name).await
    }

    pub(crate) async fn client(&self, name: &str) -> Client {
        Client::try_from(self.config(name).await).expect(name)
    }

    pub(crate) async fn config(&self, name: &str) -> Config {
        let kubeconfig = Kubeconfig::read_from(self.path(&format!("{name}.kubeconfig"))).expect(name);
        let mut config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await.expect(name);
        config.proxy_url = None;
        config
    }

    pub(crate) fn command(&self, arguments: &str) -> Command {
        let mut command = isolated(&self.program, self.dir.path());
        command.args(arguments.split(' ')).current_dir(&self.dir);
        command
    }

    /// Copies a tree, unpacks `*.gz`, restores the private modes that git drops, and points the kubeconfigs at the copy.
    fn copy(&self, from: &Path, to: &Path) -> io::Result<()> {
        if from.is_dir() {
            fs::create_dir_all(to)?;
            for entry in from.read_dir()? {
                let name = entry?.file_name();
                // The release's other platforms have their own fixtures.
                if from.join(&name).join("admin.kubeconfig").exists() {
                    continue;
                }
                self.copy(&from.join(&name), &to.join(name.to_string_lossy().trim_end_matches(".gz")))?;
            }
            return fs::set_permissions(to, Permissions::from_mode(0o700));
        }
        // The kubeconfig of a login has no extension.
        match from.extension().or(from.file_name()).and_then(|extension| extension.to_str()) {
            Some("kubeconfig") => {
                let text = fs::read_to_string(from)?;
                fs::write(to, text.replace("$ALLOT", ALLOT).replace("$DIR", &self.dir.path().to_string_lossy()))?;
            }
            Some("gz") => _ = io::copy(&mut GzDecoder::new(File::open(from)?), &mut File::create(to)?)?,
            _ => _ = fs::copy(from, to)?,
        }
        fs::set_permissions(to, Permissions::from_mode(0o600))
    }
}

impl Drop for Fixture {
    #[expect(clippy::print_stderr, reason = "the harness shows the output only for a failed test")]
    fn drop(&mut self) {
        eprint!("{}", fs::read_to_string(self.path(SERVER_LOG)).unwrap_or_default());
    }
}

fn check_token(request: &AccessRequest) -> Result<(), String> {
    let request = serde_json::to_value(request).expect("AccessRequests serialize");
    let expiry = request["status"]["access"]["notAfter"].as_str().and_then(|time| time.parse::<Timestamp>().ok());
    if expiry.is_some_and(|expiry| expiry > Timestamp::now()) {
        return Ok(());
    }
    Err(format!("AccessRequest {} has no valid token: {}", request["metadata"]["name"], request["status"]))
}
