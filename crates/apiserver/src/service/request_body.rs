//! Reads request bodies within the size limit and their holder's share.

use std::time::Duration;

use bytes::Bytes;
use http_body::Body as _;
use http_body_util::BodyExt as _;

use super::RequestBody;
use crate::shares::RequestShare;
use crate::status::ApiError;

/// Maximum size of a request body, as in Kubernetes.
pub(crate) const MAX_BODY_BYTES: usize = 3 * 1024 * 1024;
/// Maximum bytes read and discarded from an oversized body before giving up on the connection.
const MAX_DRAIN_BYTES: usize = 128 * 1024 * 1024;

/// Reads a request body, with a size limit and a timeout.
pub(super) async fn read_body(body: RequestBody, timeout: Duration, share: &RequestShare) -> Result<Bytes, ApiError> {
    if body.is_end_stream() {
        return Ok(Bytes::new());
    }
    match tokio::time::timeout(timeout, collect(body, share)).await {
        Ok(result) => result,
        Err(_) => Err(ApiError::new(408, "Timeout", "timed out reading the request body")),
    }
}

/// Collects a body. Discards one that is rejected, so a client that writes everything before reading still receives the
/// error.
async fn collect(mut body: RequestBody, share: &RequestShare) -> Result<Bytes, ApiError> {
    let admit = |length: usize| match length <= MAX_BODY_BYTES {
        true => share.receive(length),
        false => Err(ApiError::too_large(format_args!("limit is {MAX_BODY_BYTES}"))),
    };
    // Charge the announced length at once, so that concurrent uploads do not all fail halfway.
    let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    let mut admitted = admit(announced);
    // Most bodies arrive in one frame, which needs no copy.
    let mut first = Bytes::new();
    let mut buffer = Vec::new();
    let mut length = 0;
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|()| ApiError::bad_request("the request body ended unexpectedly"))?;
        let Ok(data) = frame.into_data() else { continue };
        length += data.len();
        admitted = admitted.and_then(|()| admit(length));
        if admitted.is_err() {
            (first, buffer) = Default::default();
            if length > MAX_DRAIN_BYTES {
                break;
            }
        } else if length == data.len() {
            first = data;
        } else {
            if buffer.is_empty() {
                buffer.reserve_exact(announced);
                buffer.extend_from_slice(&std::mem::take(&mut first));
            }
            buffer.extend_from_slice(&data);
        }
    }
    admitted.map(|()| if buffer.is_empty() { first } else { Bytes::from(buffer) })
}
