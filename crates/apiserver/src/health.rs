//! The `/livez`, `/readyz` and `/healthz` endpoints.

use std::fmt::Debug;
use std::time::Duration;

use allotment_store::StoreError;
use async_trait::async_trait;
use http::Response;

use crate::body::ResponseBody;
use crate::nonresource::plain;
use crate::query::Query;
use crate::server::{ApiServer, Context};
use crate::service::plain_not_found;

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
    let excluded: Vec<&str> = query.all("exclude").collect();
    let mut results = vec![("ping".to_owned(), Ok(()))];
    // Liveness covers only the process, because a restart does not fix the store.
    if endpoint != "livez" {
        results.push(("store".to_owned(), store(&cx.server).await));
        for check in cx.server.readiness_checks() {
            results.push((check.name().to_owned(), check.check().await));
        }
    }
    if let Some(name) = segments.get(1) {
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

async fn store(server: &ApiServer) -> Result<(), String> {
    let probe = async {
        server.store().revision().await?;
        server.store().writable().await
    };
    match tokio::time::timeout(STORE_TIMEOUT, probe).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) if error.is_disk_full() => Err(error.to_string()),
        // A read-only server should not receive traffic, although reads still work.
        Ok(Err(error @ StoreError::ReadOnly { .. })) => {
            Err(format!("{error}; fix the disk problem and restart the server"))
        }
        Ok(Err(_)) => Err("the store is unavailable".to_owned()),
        Err(_) => Err(format!("the store check timed out after {} s", STORE_TIMEOUT.as_secs())),
    }
}
