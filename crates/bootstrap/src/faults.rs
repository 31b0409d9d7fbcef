//! Kills the process or fails a request at a chosen write, so that tests can interrupt the command anywhere.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use kube::Client;
use kube::client::Body;
use rustix::process::{Signal, getpid, kill_process};

/// The faults to inject, and the count of writes to both API servers. Clones share the count.
#[derive(Clone, Debug)]
pub struct Faults {
    kill_after: Option<String>,
    fail_at: Option<String>,
    writes: Arc<AtomicUsize>,
    has_failed: Arc<AtomicBool>,
}

impl Faults {
    /// Each fault names a write by its number, or by the end of its path.
    pub fn new(kill_after: Option<String>, fail_at: Option<String>) -> Self {
        Faults { kill_after, fail_at, writes: Arc::default(), has_failed: Arc::default() }
    }

    /// Returns a client whose writes count. Without a fault, that is `client` itself.
    pub(crate) fn layer(&self, client: Client) -> Client {
        if self.kill_after.is_none() && self.fail_at.is_none() {
            return client;
        }
        let faults = self.clone();
        let service = tower::service_fn(move |request| faults.clone().send(client.clone(), request));
        Client::new(service, "default")
    }

    async fn send(self, client: Client, request: http::Request<Body>) -> kube::Result<http::Response<Body>> {
        if request.method() == http::Method::GET {
            return client.send(request).await;
        }
        let number = self.writes.fetch_add(1, Ordering::SeqCst) + 1;
        let path = request.uri().path().to_owned();
        let selects = |write: &String| write.parse().map_or_else(|_| path.ends_with(write), |it: usize| it == number);
        if self.fail_at.as_ref().is_some_and(selects) && !self.has_failed.swap(true, Ordering::SeqCst) {
            return Err(kube::Error::Service("injected failure".into()));
        }
        let response = client.send(request).await;
        if self.kill_after.as_ref().is_some_and(selects) {
            kill_process(getpid(), Signal::KILL).map_err(|error| kube::Error::Service(error.into()))?;
        }
        response
    }
}
