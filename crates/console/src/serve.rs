//! Connects to the platform and starts the console.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use allotment_client::connection::{PlatformClient, Target, has_kubeconfig_variable};
use allotment_client::dry_run::DryRun;
use allotment_system::exit::Outcome;
use allotment_system::signal::stop_signal;
use allotment_system::{net, terminal};
use futures::future::LocalBoxFuture;
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use kube::Api;
use kube::api::PostParams;
use tokio::sync::Mutex;
use tokio::task::LocalSet;

use crate::cache::Cache;
use crate::guard::Guard;
use crate::server;
use crate::shell::Shell;
use crate::state::Console;

/// Serves the console until a stop signal arrives.
pub fn run(target: &Target, listen: SocketAddr, mut namespaces: Vec<String>) -> LocalBoxFuture<'_, Outcome> {
    Box::pin(async move {
        // A warning would be printed again at every refresh.
        let platform = PlatformClient::connect_with_warnings(target, Box::new(|_| {})).await?;
        let listener = net::bind(listen).await?;
        let address = listener.address;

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
            terminal::note(
                "warning: other machines can reach the console, and it does not encrypt its token or kubeconfigs",
            );
        }
        terminal::note(&format!("Serving the console for {} until you press Ctrl-C. Open:", console.platform.server));
        terminal::data(&console.guard.url())?;
        // One thread renders the views of one user. The watches run on the others.
        LocalSet::new().run_until(server::serve(listener.socket, Rc::new(console), stop)).await;
        Ok(())
    })
}

async fn user_name(platform: &PlatformClient) -> Option<String> {
    let api = Api::<SelfSubjectReview>::all(platform.client.clone());
    api.create(&PostParams::default(), &SelfSubjectReview::default()).await.ok()?.status?.user_info?.username
}
