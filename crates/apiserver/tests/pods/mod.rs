//! The API server's part in running Pods: their deletion, their admission and the `kubernetes` Service.

mod api_service;
mod deletion;
mod host_admission;
mod security;

use std::sync::{Arc, Mutex};

use allotment_apiserver::server::{ApiServiceAddresses, PodHost, ServerOptions};
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_store::{HistoryLimits, Memory, Tenant};

use crate::fixture::{FixedClock, Fixture};

const PODS: &str = "/api/v1/namespaces/default/pods";

/// A host for the platform tenant's Pods.
#[derive(Debug, Default)]
struct Host(Mutex<Option<ApiServiceAddresses>>);

impl PodHost for Host {
    fn runs_pods(&self, tenant: &Tenant) -> bool {
        *tenant == Tenant::platform()
    }

    fn api_service(&self, _tenant: &Tenant) -> Option<ApiServiceAddresses> {
        *self.0.lock().expect("not poisoned")
    }
}

async fn start(configure: impl FnOnce(&mut ServerOptions)) -> Fixture {
    let mut options = ServerOptions::default();
    configure(&mut options);
    Fixture::with_options(Memory::new(0, HistoryLimits::default()), Arc::new(FixedClock), options).await
}

async fn hosted() -> Fixture {
    start(|options| options.pod_host = Some(Arc::new(Host::default()))).await
}

/// Builds a Pod that is bound to `node`, unless that is empty.
fn pod(metadata: Value, node: &str) -> Value {
    json!({"metadata": metadata, "spec": {"nodeName": node, "containers": [{"name": "c", "image": "i"}]}})
}

/// Sends a request that must succeed, and returns its warnings.
async fn warnings(fixture: &Fixture, method: &str, path: &str, body: &Value) -> Vec<String> {
    let response = fixture.raw(fixture.request(method, path, body)).await;
    assert!(response.status().is_success(), "{method} {path}: {}", response.status());
    let texts =
        response.headers().get_all("warning").iter().filter_map(|header| header.as_bytes().strip_prefix(b"299 - "));
    texts.filter_map(|quoted| json::parse(quoted).ok()?.as_str().map(str::to_owned)).collect()
}
