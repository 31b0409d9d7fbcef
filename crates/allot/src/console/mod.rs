//! `allot console`: a web console that calls the API with the caller's kubeconfig.
//!
//! The server renders every view as HTML, and streams it again when the objects that it shows change.
//!
//! # Guarantees
//! - Only a request with the token gets data or performs an action.
//! - The caller's credentials never reach the browser, and Secrets are never cached.
//! - Objects leave the cache within one access check after the caller loses the permission to list them.

mod actions;
mod cache;
mod certificates;
mod context;
mod guard;
mod layout;
mod links;
mod location;
mod problem;
mod reflector;
mod routes;
mod server;
mod shell;
mod store;
mod ui;
mod views;

use std::rc::Rc;
use std::sync::Arc;

use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use kube::Api;
use kube::api::PostParams;
use tokio::sync::Mutex;
use tokio::task::LocalSet;

use crate::cli::{self, Target};
use crate::client::{Platform, has_kubeconfig_variable};
use crate::commands::dry_run::DryRun;
use crate::commands::up::stop_signal;
use crate::exit::Outcome;
use crate::{output, platform};
use cache::Cache;
use certificates::Certificates;
use context::Context;
use guard::Guard;
use location::Location;
use shell::Shell;

/// The state that all requests share.
struct Console {
    platform: Platform,
    /// The caller's user name, if the API server reports it.
    user: Option<String>,
    guard: Guard,
    cache: Arc<Cache>,
    certificates: Arc<Certificates>,
    shell: Arc<Shell>,
    dry_run: Mutex<DryRun>,
}

impl Console {
    fn context(&self, location: Location) -> Context {
        Context::new(self, location)
    }
}

/// Serves the console until a stop signal arrives.
pub(crate) async fn run(target: &Target, arguments: cli::Console) -> Outcome {
    // A warning would be printed again at every refresh.
    let platform = Platform::connect_with_warnings(target, |_: &str| {}).await?;
    let listener = platform::bind(arguments.listen).await?;
    let address = listener.local_addr()?;
    let mut namespaces = arguments.namespaces;
    namespaces.push(platform.namespace.clone());
    let is_explicit = target.kubeconfig.is_some() || target.context.is_some() || has_kubeconfig_variable();
    let console = Console {
        user: user_name(&platform).await,
        guard: Guard::new(address)?,
        cache: Arc::new(Cache::new(platform.client.clone(), &namespaces)),
        certificates: Arc::default(),
        shell: Arc::new(Shell::new(&platform, is_explicit)),
        dry_run: Mutex::new(DryRun::new(&platform)?),
        platform,
    };
    let stop = stop_signal()?;
    if !address.ip().is_loopback() {
        output::note("warning: other machines can reach the console, and it does not encrypt its token or kubeconfigs");
    }
    output::note(&format!("Serving the console for {} until you press Ctrl-C. Open:", console.platform.server));
    output::data(&console.guard.url())?;
    // One thread renders the views of one user. The watches run on the others.
    LocalSet::new().run_until(server::serve(listener, Rc::new(console), stop)).await;
    Ok(())
}

async fn user_name(platform: &Platform) -> Option<String> {
    let api = Api::<SelfSubjectReview>::all(platform.client.clone());
    api.create(&PostParams::default(), &SelfSubjectReview::default()).await.ok()?.status?.user_info?.username
}
