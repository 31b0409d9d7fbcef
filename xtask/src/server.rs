//! Runs `allot up` as a child process for tests with real clients.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use base64::Engine as _;
use tempfile::TempDir;

use crate::artifacts;
use crate::run::{output, root, run, server_dir};

/// Time allowed for the server to write its kubeconfig, generous enough for slow machines.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A server on a free loopback port. Dropping it stops the server and removes its data.
pub(crate) struct Server {
    child: Child,
    /// Directory for the server's data, log and credentials.
    pub(crate) dir: TempDir,
    /// The administrator's kubeconfig.
    pub(crate) kubeconfig: PathBuf,
}

/// Connection details from the kubeconfig.
pub(crate) struct Access {
    /// URL.
    pub(crate) server: String,
    /// File with the CA.
    pub(crate) ca: PathBuf,
    /// Files with client certificate and key.
    pub(crate) client: Option<(PathBuf, PathBuf)>,
    /// File with the token.
    pub(crate) token: Option<PathBuf>,
}

/// A logical cluster of a running server.
pub(crate) struct Tenant {
    /// The URL path prefix, `/clusters/<id>`.
    pub(crate) prefix: String,
    /// Paths of the admin certificate and key.
    pub(crate) client: (PathBuf, PathBuf),
}

/// Builds `allot` and returns its path.
pub(crate) fn build() -> Result<PathBuf> {
    artifacts::program("allot")
}

impl Server {
    /// Starts `allot up` in a temporary directory.
    pub(crate) fn start(binary: &Path, name: &str) -> Result<Server> {
        Server::start_in(binary, server_dir(name)?, &[])
    }

    /// Starts `allot up` with additional flags.
    pub(crate) fn start_in(binary: &Path, dir: TempDir, flags: &[&str]) -> Result<Server> {
        let kubeconfig = dir.path().join("kubeconfig");
        let log = std::fs::File::create(dir.path().join("log"))?;
        let child = Command::new(binary)
            .args(["up", "--listen", "127.0.0.1:0", "--data-dir"])
            .arg(dir.path().join("data"))
            .arg("--kubeconfig")
            .arg(&kubeconfig)
            .args(flags)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("cannot start {}", binary.display()))?;
        let mut server = Server { child, dir, kubeconfig };
        server.wait()?;
        Ok(server)
    }

    fn wait(&mut self) -> Result<()> {
        let started = Instant::now();
        while !self.kubeconfig.is_file() {
            if let Some(status) = self.child.try_wait()? {
                bail!("the server exited with {status}:\n{}", self.log());
            }
            if started.elapsed() > START_TIMEOUT {
                bail!("the server wrote no kubeconfig within {START_TIMEOUT:?}:\n{}", self.log());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }

    /// Returns the server's output so far.
    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default()
    }

    /// Requests a logical cluster and issues a `system:masters` client certificate for it, matching the platform's
    /// admin.
    pub(crate) fn tenant(&self, kubectl: &Path) -> Result<Tenant> {
        let kubectl = |arguments: &[&str]| {
            let mut command = Command::new(kubectl);
            output(command.current_dir(root()).arg("--kubeconfig").arg(&self.kubeconfig).args(arguments))
        };
        kubectl(&["apply", "-f", "examples/request.yaml"])?;
        kubectl(&["wait", "--for=condition=Ready", "--timeout=60s", "clusterrequest/build", "-n", "team-a"])?;
        let secrets = kubectl(&["get", "secrets", "-n", "allot-planes", "-o", "json"])?;
        let secrets: serde_json::Value = serde_json::from_str(&secrets)?;
        let data = &secrets["items"][0]["data"];
        let entry = |name: &str| -> Result<Vec<u8>> {
            let text = data[name].as_str().with_context(|| format!("the control plane's Secret has no key {name}"))?;
            Ok(base64::engine::general_purpose::STANDARD.decode(text)?)
        };
        let dir = self.dir.path().join("tenant");
        std::fs::create_dir_all(&dir)?;
        for name in ["ca.crt", "ca.key"] {
            std::fs::write(dir.join(name), entry(name)?)?;
        }
        let mut issue = Command::new(artifacts::program("client_certificate")?);
        run(issue.arg(&dir).args(["admin", "system:masters"]))?;
        let id = String::from_utf8(entry("tenant")?)?;
        Ok(Tenant { prefix: format!("/clusters/{id}"), client: (dir.join("client.crt"), dir.join("client.key")) })
    }

    /// Extracts the connection details from the kubeconfig with kubectl.
    pub(crate) fn access(&self, kubectl: &Path) -> Result<Access> {
        let field = |path: &str| {
            let template = format!("jsonpath={{{path}}}");
            output(
                Command::new(kubectl)
                    .arg("--kubeconfig")
                    .arg(&self.kubeconfig)
                    .args(["config", "view", "--raw", "--minify", "-o", &template]),
            )
        };
        let file = |name: &str, data: String| -> Result<Option<PathBuf>> {
            if data.is_empty() {
                return Ok(None);
            }
            let path = self.dir.path().join(name);
            std::fs::write(&path, base64::engine::general_purpose::STANDARD.decode(data)?)?;
            Ok(Some(path))
        };
        let certificate = file("client.crt", field(".users[0].user.client-certificate-data")?)?;
        let key = file("client.key", field(".users[0].user.client-key-data")?)?;
        let token = field(".users[0].user.token")?;
        let token = if token.is_empty() {
            None
        } else {
            let path = self.dir.path().join("token");
            std::fs::write(&path, token)?;
            Some(path)
        };
        Ok(Access {
            server: field(".clusters[0].cluster.server")?,
            ca: file("ca.crt", field(".clusters[0].cluster.certificate-authority-data")?)?
                .context("the kubeconfig has no certificate-authority-data")?,
            client: certificate.zip(key),
            token,
        })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
