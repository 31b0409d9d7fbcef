//! The `/livez`, `/readyz` and `/healthz` endpoints, and their results as metrics.

use std::fmt::Debug;
use std::time::Duration;

use allotment_store::StoreError;
use async_trait::async_trait;
use http::Response;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::body::ResponseBody;
use crate::metrics;
use crate::nonresource::plain;
use crate::query::Query;
use crate::server::{ApiServer, Context};
use crate::service::plain_not_found;

pub(crate) const ENDPOINTS: [&str; 3] = ["healthz", "livez", "readyz"];
const STORE_TIMEOUT: Duration = Duration::from_secs(2);

/// An additional readiness check, such as whether controller caches have synced.
#[async_trait]
pub trait ReadinessCheck: Debug + Send + Sync + 'static {
    /// Returns the name shown in `/readyz?verbose`.
    fn name(&self) -> &str;

    /// Runs the check. The error is visible to every client that can read the endpoint.
    async fn check(&self) -> Result<(), String>;
}

/// Handles a health endpoint, or a single check such as `/readyz/NAME`.
pub(crate) async fn handle(cx: &Context, segments: &[&str], query: &Query) -> Response<ResponseBody> {
    let endpoint = segments[0];
    let excluded: Vec<&str> = query.all("exclude").map(check_name).collect();
    let results = run_checks(&cx.server, endpoint).await;
    if let Some(name) = segments.get(1).copied().map(check_name) {
        return match results.iter().find(|(check, _)| check == name) {
            Some((_, Ok(()))) => plain(200, "ok"),
            Some((_, Err(reason))) => plain(500, format!("internal server error: {reason}\n")),
            None => plain_not_found(),
        };
    }
    let failed = results.iter().any(|(name, result)| result.is_err() && !excluded.contains(&name.as_str()));
    if !failed && !query.flag("verbose") {
        return plain(200, "ok");
    }
    let mut text = String::new();
    for (name, result) in &results {
        text.push_str(&match result {
            _ if excluded.contains(&name.as_str()) => format!("[+]{name} excluded: ok\n"),
            Ok(()) => format!("[+]{name} ok\n"),
            Err(reason) => format!("[-]{name} failed: {reason}\n"),
        });
    }
    let outcome = if failed { "failed" } else { "passed" };
    text.push_str(&format!("{endpoint} check {outcome}\n"));
    plain(if failed { 500 } else { 200 }, text)
}

/// Handles a health endpoint for an anonymous client, which gets no reasons.
pub(crate) async fn summary(server: &ApiServer, endpoint: &str) -> Response<ResponseBody> {
    match run_checks(server, endpoint).await.iter().all(|(_, result)| result.is_ok()) {
        true => plain(200, "ok"),
        false => plain(500, format!("{endpoint} check failed\n")),
    }
}

/// Renders `/metrics/slis`.
pub(crate) async fn render_slis(server: &ApiServer) -> String {
    let checks = Family::<[(&str, String); 2], Gauge>::default();
    for endpoint in ENDPOINTS {
        for (name, result) in run_checks(server, endpoint).await {
            checks.get_or_create(&[("name", name), ("type", endpoint.to_owned())]).set(i64::from(result.is_ok()));
        }
    }
    let mut registry = Registry::default();
    registry.register("kubernetes_healthcheck", "Whether a health check passes", checks);
    metrics::encode(&registry)
}

/// Translates kube-apiserver's names for the check of its storage.
fn check_name(name: &str) -> &str {
    if matches!(name, "etcd" | "etcd-readiness") { "store" } else { name }
}

async fn run_checks(server: &ApiServer, endpoint: &str) -> Vec<(String, Result<(), String>)> {
    let mut results = vec![("ping".to_owned(), Ok(()))];
    // Liveness covers only the process, because a restart does not fix the store.
    if endpoint != "livez" {
        results.push(("store".to_owned(), store(server).await));
        for check in server.readiness_checks() {
            results.push((check.name().to_owned(), check.check().await));
        }
    }
    results
}

async fn store(server: &ApiServer) -> Result<(), String> {
    let probe = async {
        server.store().revision().await?;
        server.store().writable().await
    };
    match tokio::time::timeout(STORE_TIMEOUT, probe).await {
        Ok(Ok(())) => Ok(()),
        // All servers of a shared store are full together, so a load balancer would drop every read and deletion.
        Ok(Err(StoreError::Full { .. })) if server.store().is_shared() => Ok(()),
        Ok(Err(error @ StoreError::Full { .. })) => Err(error.to_string()),
        // A read-only server should not receive traffic, although reads still work.
        Ok(Err(error @ StoreError::ReadOnly { .. })) => {
            Err(format!("{error}; fix the disk problem and restart the server"))
        }
        Ok(Err(_)) => Err("the store is unavailable".to_owned()),
        Err(_) => Err(format!("the store check timed out after {} s", STORE_TIMEOUT.as_secs())),
    }
}
