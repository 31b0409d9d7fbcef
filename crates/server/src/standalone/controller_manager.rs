//! `allot controller-manager`: the substitute for kube-controller-manager
//! (docs/adr/control-planes.md#built-in-substitutes).
//!
//! The built-in controllers work directly on the store, so they run inside `allot apiserver`. This command renews the
//! `lease` that makes the `host` run them, and is healthy only while the host confirms that it does.

mod host;
mod lease;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use allotment_apiserver::ResponseBody;
use allotment_apiserver::listener::RequestHandler;
use allotment_apiserver::tls::{ServingCertificates, server_config};
use allotment_framework::{Tasks, error_chain};
use allotment_pki::{CertificateAuthority, KeySource as _, RandomKeys};
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::net::bind_flag;
use allotment_system::signal::stop_signal;
use anyhow::{Context as _, ensure};
use futures::future::LocalBoxFuture;
use http::{Request, Response, StatusCode};
use hyper::body::Incoming;
use kube::Client;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::env::system_env;
use crate::service::serve_handler;

pub(crate) use host::ControllerHost;

/// The interval between renewals of the Lease, as in kube-controller-manager.
const RENEW_INTERVAL: Duration = Duration::from_secs(2);
/// The interval between attempts while the controllers do not run.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The limit for one renewal. It leaves time for another attempt before the Lease expires.
const RENEW_TIMEOUT: Duration = Duration::from_secs(5);
/// The limit for the release at shutdown. Otherwise the Lease expires.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
/// The lifetime of the self-signed certificate, which probes do not verify.
const CERTIFICATE_LIFETIME_SECS: i64 = 365 * 24 * 3600;

/// The error for an API server that has no built-in controllers to run.
#[derive(Debug, thiserror::Error)]
#[error(
    "--kubeconfig: the API server is not `allot apiserver --built-in-controllers`; add that flag, or use \
     kube-controller-manager with kube-apiserver"
)]
struct UnsupportedServer;

/// Runs until it receives a stop signal.
pub fn run(client: Client, address: SocketAddr) -> LocalBoxFuture<'static, Outcome> {
    Box::pin(async move {
        let key = RandomKeys.generate()?;
        let now = system_env().now().as_second();
        let certificate = CertificateAuthority::new("localhost", key, now, CERTIFICATE_LIFETIME_SECS)?;
        let tls = server_config(Arc::new(ServingCertificates::new(certificate.pair())?))?;
        let stop = stop_signal()?;
        let socket = bind_flag("--secure-port", address).await?;
        let tasks = Tasks::default();
        let health = Health::default();
        serve_handler(&tasks, socket, tls, health.clone());
        tokio::select! {
            biased;
            () = stop => {}
            error = keep_running(&client, &health) => return Err(Failure::new(Code::Failed, error.to_string())),
        }
        if !matches!(timeout(RELEASE_TIMEOUT, lease::release(&client)).await, Ok(Ok(()))) {
            warn!("failed to release the Lease; the controllers stop when it expires");
        }
        Ok(())
    })
}

/// Renews the Lease and updates `health`. Returns only if that can never succeed.
async fn keep_running(client: &Client, health: &Health) -> UnsupportedServer {
    let mut logged = None;
    loop {
        let result = timeout(RENEW_TIMEOUT, renew(client)).await.context("the API server does not respond");
        let problem = match result.and_then(|renewed| renewed) {
            Ok(()) => None,
            Err(error) if error.is::<UnsupportedServer>() => return UnsupportedServer,
            Err(error) => Some(error_chain(&*error)),
        };
        health.0.store(problem.is_none(), Ordering::Relaxed);
        if logged.as_ref() != Some(&problem) {
            match &problem {
                None => info!("the built-in controllers are running"),
                Some(cause) => warn!(%cause, "waiting for the built-in controllers"),
            }
        }
        sleep(if problem.is_none() { RENEW_INTERVAL } else { RETRY_INTERVAL }).await;
        logged = Some(problem);
    }
}

/// Renews the Lease, and fails unless the controllers run.
async fn renew(client: &Client) -> anyhow::Result<()> {
    // This comes first, so that the Lease of another server's controller manager is never touched.
    let state = match client.request_text(Request::get(host::STATE_PATH).body(Vec::new())?).await {
        Ok(state) if [host::RUNNING, host::PAUSED].contains(&state.as_str()) => state,
        Ok(_) => return Err(UnsupportedServer.into()),
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => return Err(UnsupportedServer.into()),
        Err(error) => return Err(error.into()),
    };
    lease::renew(client, system_env().now()).await?;
    ensure!(state == host::RUNNING, "the API server has not started them yet");
    Ok(())
}

/// The handler of `/healthz`. It holds whether the controllers run.
#[derive(Clone, Default)]
struct Health(Arc<AtomicBool>);

impl RequestHandler for Health {
    async fn answer(&self, request: Request<Incoming>) -> Response<ResponseBody> {
        let (status, text) = match request.uri().path() {
            "/healthz" if self.0.load(Ordering::Relaxed) => (StatusCode::OK, "ok"),
            "/healthz" => (StatusCode::INTERNAL_SERVER_ERROR, "the built-in controllers are not running\n"),
            _ => (StatusCode::NOT_FOUND, "404 page not found\n"),
        };
        let mut response = Response::new(ResponseBody::full(text));
        *response.status_mut() = status;
        response
    }
}
