//! Streams a snapshot into a file, and a file into a snapshot (docs/adr/volumes.md#snapshot-files).

mod content;
mod export;
mod import;
mod verifier;

use allotment_fields::Fields as _;
use allotment_system::exit::{Code, Failure};
use allotment_system::progress::Progress;
use http::{Response, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use kube::client::Body;

use crate::access::sign_in::separate_listener;
use crate::connection::PlatformClient;
pub use export::export;
pub use import::{Import, Source};

/// Maximum size of a response that is not a file.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Returns a client for the platform's own listener, with the user's credentials for the platform API.
async fn connect(platform: &PlatformClient) -> anyhow::Result<kube::Client> {
    Ok(separate_listener(platform).await?.unwrap_or_else(|| platform.client.clone()))
}

/// Returns the body of a small response.
async fn read_body(body: Body) -> Vec<u8> {
    let collected = Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
    collected.map(|body| body.to_bytes().to_vec()).unwrap_or_default()
}

/// Returns the error in a response. `action` is the start of its message.
async fn failure_of(action: &str, response: Response<Body>) -> Failure {
    let status = response.status();
    let error: serde_json::Value = serde_json::from_slice(&read_body(response.into_body()).await).unwrap_or_default();
    let cause = error.field("message").as_str().unwrap_or(status.as_str());
    let code = if status == StatusCode::UNPROCESSABLE_ENTITY { Code::Denied } else { Code::Failed };
    Failure::new(code, format!("{action}: {cause}"))
}

/// A progress bar in bytes, which disappears when it is dropped.
struct Bar {
    progress: Option<Progress>,
    verb: &'static str,
}

impl Bar {
    fn start(verb: &'static str) -> Self {
        Bar { progress: Some(Progress::start_bar()), verb }
    }

    fn show(&mut self, done: u64, total: u64) {
        // An archive is larger than its files.
        let bytes = allotment_volumes::Progress { done: done.min(total), total };
        let kibibytes = |bytes: u64| usize::try_from(bytes >> 10).unwrap_or(usize::MAX);
        if let Some(progress) = &mut self.progress {
            progress.advance(kibibytes(bytes.done), kibibytes(total), &format!("{}: {bytes}", self.verb));
        }
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        if let Some(progress) = self.progress.take() {
            progress.end();
        }
    }
}
