//! The API server's part in running Pods: their deletion, their admission and the `kubernetes` Service.

mod api_service;
mod defaults;
mod deletion;
mod host_admission;
mod security;
mod subresources;

use std::sync::Arc;

use allotment_apiserver::server::ServerOptions;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_store::{HistoryLimits, Memory};

use crate::fixture::{FixedClock, Fixture, TestHost};

const PODS: &str = "/api/v1/namespaces/default/pods";

/// Returns a host for the platform tenant's Pods.
fn host() -> Arc<TestHost> {
    Arc::new(TestHost { includes_platform: true, ..TestHost::default() })
}

async fn start(configure: impl FnOnce(&mut ServerOptions)) -> Fixture {
    let mut options = ServerOptions::default();
    configure(&mut options);
    Fixture::with_options(Memory::new(0, HistoryLimits::default()), Arc::new(FixedClock), options).await
}

async fn hosted() -> Fixture {
    start(|options| options.pod_host = Some(host())).await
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
