//! The part of `allot apiserver` that runs the built-in controllers while `allot controller-manager` holds its Lease.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use allotment_apiserver::ResponseBody;
use allotment_apiserver::listener::{Limits, RequestHandler};
use allotment_apiserver::server::ApiServer;
use allotment_apiserver::service::ApiService;
use allotment_store::{Key, Resource, Tenant};
use http::{Request, Response};
use hyper::body::Incoming;
use tokio::time::sleep;
use tracing::info;

use super::lease;

/// The path that responds with [`RUNNING`] or [`PAUSED`]. Like a probe, it needs no credentials.
pub(super) const STATE_PATH: &str = "/allotment/controllers";
pub(super) const RUNNING: &str = "running";
pub(super) const PAUSED: &str = "paused";
/// The interval between reads of the Lease, whose expiry causes no event.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// An API server whose built-in controllers depend on the Lease. As a handler, it adds [`STATE_PATH`] to the API.
#[derive(Clone)]
pub(crate) struct ControllerHost {
    server: ApiServer,
    api: ApiService,
    is_running: Arc<AtomicBool>,
}

impl ControllerHost {
    /// Pauses the controllers. Call it before the server has its tenant.
    pub(crate) fn paused(server: &ApiServer) -> Self {
        server.set_controllers_paused(&Tenant::platform(), true);
        ControllerHost { server: server.clone(), api: ApiService::new(server.clone()), is_running: Arc::default() }
    }

    /// Resumes and pauses the controllers until it is dropped.
    pub(crate) async fn watch_lease(self) {
        let key = Key {
            tenant: Tenant::platform(),
            resource: Resource::new("leases", "coordination.k8s.io"),
            namespace: lease::NAMESPACE.into(),
            name: lease::NAME.into(),
        };
        loop {
            // While the store is unavailable, the controllers can do nothing in either state.
            if let Ok(entry) = self.server.store().get(&key).await {
                let stored = entry.and_then(|entry| serde_json::from_slice(&entry.body()).ok());
                let is_held = stored.is_some_and(|stored| lease::is_held(&stored, self.server.clock().now()));
                self.server.set_controllers_paused(&key.tenant, !is_held);
                if self.is_running.swap(is_held, Ordering::Relaxed) != is_held {
                    info!("the built-in controllers are {}", self.state());
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn state(&self) -> &'static str {
        if self.is_running.load(Ordering::Relaxed) { RUNNING } else { PAUSED }
    }
}

impl RequestHandler for ControllerHost {
    async fn answer(&self, request: Request<Incoming>) -> Response<ResponseBody> {
        if request.uri().path() == STATE_PATH {
            return Response::new(ResponseBody::full(self.state()));
        }
        self.api.answer(request).await
    }

    fn listening(&self, limits: &Limits) {
        self.api.listening(limits);
    }
}
