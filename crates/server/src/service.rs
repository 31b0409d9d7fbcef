//! The API server's listener.

use std::sync::Arc;

use allotment_apiserver::listener::{self, Limits, RequestHandler};
use allotment_apiserver::server::ApiServer;
use allotment_apiserver::service::ApiService;
use allotment_framework::Tasks;
use allotment_system::net::Listener;
use tracing::{error, warn};

/// File descriptors reserved for the store, the listener and the runtime.
const RESERVED_DESCRIPTORS: u64 = 128;
/// The lowest connection limit at which the server is usable.
const MIN_CONNECTIONS: u64 = 64;

/// Serves the API on `listener` until `tasks` end.
pub(crate) fn serve(tasks: &Tasks, listener: Listener, config: Arc<rustls::ServerConfig>, server: &ApiServer) {
    let mut limits = limits();
    let by_memory = server.share_limits().max_connections().unwrap_or(usize::MAX);
    limits.connections = limits.connections.min(by_memory.max(MIN_CONNECTIONS as usize));
    spawn(tasks, listener, config, ApiService::new(server.clone()), limits);
}

/// Like [`serve`], with any handler.
pub(crate) fn serve_handler(
    tasks: &Tasks,
    listener: Listener,
    config: Arc<rustls::ServerConfig>,
    service: impl RequestHandler,
) {
    spawn(tasks, listener, config, service, limits());
}

fn spawn(
    tasks: &Tasks,
    listener: Listener,
    config: Arc<rustls::ServerConfig>,
    service: impl RequestHandler,
    limits: Limits,
) {
    let stop = tasks.stopping();
    tasks.spawn_draining(async move {
        if let Err(error) = listener::serve(listener.socket, Some(config), service, limits, stop).await {
            error!(%error, "the API listener failed");
        }
    });
}

/// Limits connections so that clients cannot use up the store's file descriptors.
fn limits() -> Limits {
    let mut limits = Limits::default();
    let descriptors = allotment_system::net::raise_open_file_limit();
    let connections = connections(descriptors, limits.connections);
    if connections < limits.connections {
        warn!(connections, "reduced the connection limit; raise the open-file limit (ulimit -n) to allow more");
    }
    limits.connections = connections;
    limits
}

/// Returns the connection limit for a file descriptor limit, where `None` means unlimited.
fn connections(descriptors: Option<u64>, default: usize) -> usize {
    let available = descriptors.map(|all| all.saturating_sub(RESERVED_DESCRIPTORS).max(MIN_CONNECTIONS));
    available.map_or(default, |available| usize::try_from(available).unwrap_or(default).min(default))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserves_descriptors_for_the_store() {
        let check = |descriptors, expect| assert_eq!(connections(descriptors, 4096), expect, "{descriptors:?}");
        check(None, 4096);
        check(Some(1_048_576), 4096);
        check(Some(1024), 896);
        check(Some(100), 64);
        check(Some(0), 64);
    }
}
