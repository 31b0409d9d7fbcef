//! Runs provider executables as child processes.
//!
//! `admit` checks the executable, `credentials` writes its kubeconfig, `lock` prevents duplicate instances, `child`
//! supervises the process and `output` logs what it prints.

mod admit;
mod child;
mod credentials;
pub mod guard;
mod output;

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use allotment_controllers::providers::{Removal, RunSpec, Runner, RunnerError, StateCallback};
use allotment_core::providers::{PackageRef, Refusal, Run};
use allotment_framework::Tasks;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_macros::async_impl;
use allotment_system::exit::{Code, Failure};
use kube::Client;
use tokio_util::sync::CancellationToken;

pub(crate) use child::PROVIDER_STOP_TIMEOUT;

/// The configuration shared by all provider processes.
pub struct ChildrenConfig {
    /// The directory of allowed executables. If unset, none may run.
    pub provider_dir: Option<PathBuf>,
    /// The parent of the providers' working directories.
    pub dir: PathBuf,
    /// A client that can request tokens for the providers' ServiceAccounts.
    pub client: Client,
    /// The platform's URL.
    pub url: String,
    /// The platform's CA certificate.
    pub root_ca_pem: Arc<str>,
    /// The value of `--environment`.
    pub environment: String,
    /// The task group that owns the supervisors. Stopping it stops the providers.
    pub tasks: Tasks,
}

/// A [`Runner`] that runs providers as child processes.
pub struct Children {
    config: Arc<ChildrenConfig>,
    children: Mutex<BTreeMap<String, Child>>,
    on_change: Arc<Mutex<Option<StateCallback>>>,
}

/// A handle to a supervised provider. It stays valid across restarts.
struct Child {
    order: RunSpec,
    stop: CancellationToken,
    /// The provider's current state.
    run: Arc<Mutex<Run>>,
    /// Whether the supervisor has finished.
    ended: Arc<AtomicBool>,
}

impl fmt::Debug for Children {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Children").field("provider_dir", &self.config.provider_dir).finish_non_exhaustive()
    }
}

/// Validates `--provider-dir` and returns its canonical path.
pub fn provider_dir(path: &Path) -> Result<PathBuf, Failure> {
    let invalid = |cause: String| Failure::new(Code::Usage, format!("--provider-dir {}: {cause}", path.display()));
    let resolved = path.canonicalize().map_err(|error| invalid(error.to_string()))?;
    if resolved.is_dir() { Ok(resolved) } else { Err(invalid("not a directory".to_owned())) }
}

impl Children {
    pub fn new(config: ChildrenConfig) -> Self {
        Children { config: Arc::new(config), children: Mutex::default(), on_change: Arc::default() }
    }

    fn children(&self) -> MutexGuard<'_, BTreeMap<String, Child>> {
        self.children.lock().ignore_poison()
    }

    fn start(&self, order: &RunSpec) -> Child {
        let stop = self.config.tasks.stopping().child_token();
        let run = Arc::new(Mutex::new(Run::Running));
        let ended = Arc::new(AtomicBool::new(false));
        let supervisor = child::Supervisor {
            config: self.config.clone(),
            order: order.clone(),
            stop: stop.clone(),
            run: run.clone(),
            on_change: self.on_change.clone(),
        };
        let finished = ended.clone();
        let on_change = self.on_change.clone();
        let name = order.provider.clone();
        self.config.tasks.spawn_draining(async move {
            supervisor.supervise().await;
            finished.store(true, Ordering::Release);
            notify(&on_change, &name);
        });
        Child { order: order.clone(), stop, run, ended }
    }
}

fn notify(on_change: &Mutex<Option<StateCallback>>, provider: &str) {
    let on_change = on_change.lock().ignore_poison().clone();
    if let Some(on_change) = on_change {
        on_change(provider);
    }
}

#[async_impl]
impl Runner for Children {
    fn admit(&self, package: PackageRef<'_>) -> Result<(), Refusal> {
        match (package, &self.config.provider_dir) {
            (PackageRef::Image(image), _) => Err(Refusal::needs_kubernetes(image)),
            (PackageRef::Executable(path) | PackageRef::BuiltIn(path), None) => Err(Refusal::no_provider_dir(path)),
            (PackageRef::Executable(path) | PackageRef::BuiltIn(path), Some(dir)) => {
                admit::resolve(dir, path).map(drop).map_err(Refusal::unusable_file)
            }
        }
    }

    fn tell(&self, on_change: StateCallback) {
        *self.on_change.lock().ignore_poison() = Some(on_change);
    }

    async fn ensure(&self, order: &RunSpec) -> Result<Run, RunnerError> {
        let mut children = self.children();
        match children.get(&order.provider) {
            Some(child) if child.ended.load(Ordering::Acquire) => {}
            Some(child) => {
                if child.order != *order {
                    // When the old process exits, the provider is requeued and the next call starts the new one.
                    child.stop.cancel();
                }
                return Ok(child.run.lock().ignore_poison().clone());
            }
            None => {}
        }
        children.insert(order.provider.clone(), self.start(order));
        Ok(Run::Running)
    }

    async fn end(&self, provider: &str) -> Result<Removal, RunnerError> {
        let mut children = self.children();
        let Some(child) = children.get(provider) else { return Ok(Removal::Gone) };
        child.stop.cancel();
        if !child.ended.load(Ordering::Acquire) {
            return Ok(Removal::Going);
        }
        children.remove(provider);
        Ok(Removal::Gone)
    }

    async fn forget(&self, provider: &str) -> Result<(), RunnerError> {
        let failed =
            |error| RunnerError { what: "clean up after", provider: provider.to_owned(), source: Box::new(error) };
        credentials::forget(&self.config.dir, provider).map_err(failed)
    }
}
