//! The logins of `allot login` (docs/adr/access.md#logins). Each platform has a private directory with the login, a
//! kubeconfig for the platform API, and the cached tokens of its clusters.

mod browser;
mod creation;
mod id_token;
mod issuer;
mod server;
mod tokens;

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use allotment_api::tenancy::login::{Endpoint, LoginIssuer};
use allotment_system::files::{create_private_dir, write_private};
use allotment_system::paths;
use anyhow::Context as _;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use self::creation::{Method, SignIn};
pub use self::id_token::{IdToken, size_problem};
pub use self::issuer::{Challenge, Issuer, IssuerError, IssuerOptions, Revocation, Tokens, read_flag_file};
pub(crate) use self::server::call;
pub use self::server::login_command;
pub(crate) use self::tokens::SIGN_IN_REPORT_TIMEOUT;

const STATE: &str = "login.json";
const KUBECONFIG: &str = "kubeconfig";
/// The file with the name of the default platform's directory.
const CURRENT: &str = "current";

/// The login to one platform.
pub struct Login {
    dir: PathBuf,
    state: State,
}

#[derive(Serialize, Deserialize)]
struct State {
    /// The server of the login's routes and of the logical clusters.
    server: Endpoint,
    /// The name that the platform API reports.
    user: String,
    source: Source,
    token: Option<tokens::Cached>,
}

/// Where new tokens of the platform API come from.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Source {
    Invitation {
        secret: String,
    },
    Issuer {
        issuer: LoginIssuer,
        subject: String,
        #[serde(default)]
        grant: String,
        refresh: Option<String>,
    },
    File(PathBuf),
    Command(String),
}

impl Login {
    /// Returns the login that commands use by default.
    pub fn current() -> Option<Login> {
        let root = directory()?;
        Login::open(&root.join(fs::read_to_string(root.join(CURRENT)).ok()?.trim()))
    }

    /// Returns the login whose kubeconfig this is.
    pub fn of_kubeconfig(path: &Path) -> Option<Login> {
        if !path.ends_with(KUBECONFIG) {
            return None;
        }
        Login::open(path.parent()?)
    }

    /// Returns the login to the platform at a URL.
    pub fn to(url: &str) -> Option<Login> {
        Login::open(&directory_of(url).ok()?)
    }

    /// Returns the logins to all platforms.
    pub fn all() -> Vec<Login> {
        let entries = directory().and_then(|root| fs::read_dir(root).ok()).into_iter().flatten().flatten();
        entries.filter_map(|entry| Login::open(&entry.path())).collect()
    }

    pub fn user(&self) -> &str {
        &self.state.user
    }

    pub fn server(&self) -> &Endpoint {
        &self.state.server
    }

    /// Returns whether only a new invitation could bring the login back.
    pub fn is_invited(&self) -> bool {
        matches!(self.state.source, Source::Invitation { .. })
    }

    pub fn kubeconfig(&self) -> PathBuf {
        self.dir.join(KUBECONFIG)
    }

    /// Deletes the login's files, without telling the platform.
    pub fn forget(self) -> anyhow::Result<()> {
        if Login::current().is_some_and(|current| current.dir == self.dir) {
            fs::remove_file(self.dir.with_file_name(CURRENT))?;
        }
        fs::remove_dir_all(&self.dir).with_context(|| format!("cannot delete {}", self.dir.display()))
    }

    fn open(dir: &Path) -> Option<Login> {
        Some(Login { dir: dir.to_owned(), state: read(&dir.join(STATE))? })
    }

    fn save(&self) -> anyhow::Result<()> {
        write(&self.dir.join(STATE), &self.state)
    }

    /// Waits until no other process renews this login, and reads what that process has stored.
    fn lock(&mut self) -> anyhow::Result<File> {
        let lock = File::open(&self.dir).and_then(|dir| dir.lock().map(|()| dir));
        let lock = lock.with_context(|| format!("cannot lock {}", self.dir.display()))?;
        self.state = read(&self.dir.join(STATE)).context("the login has ended; run `allot login`")?;
        Ok(lock)
    }
}

/// An underscore distinguishes this directory from a namespace.
fn directory() -> Option<PathBuf> {
    Some(paths::cluster_kubeconfigs()?.join("_logins"))
}

fn directory_of(url: &str) -> anyhow::Result<PathBuf> {
    let name = url.trim_start_matches("https://").replace(|it: char| !it.is_ascii_alphanumeric() && it != '-', "_");
    Ok(directory().context("cannot find your home directory")?.join(name))
}

fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

fn write(path: &Path, value: &impl Serialize) -> anyhow::Result<()> {
    let bytes = serde_json::to_vec(value)?;
    let written = create_private_dir(&path.with_file_name("")).and_then(|()| write_private(path, &bytes));
    written.with_context(|| format!("cannot write {}", path.display()))
}
