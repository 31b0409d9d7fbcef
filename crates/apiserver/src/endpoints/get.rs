//! The get handler.

use super::store;
use super::{Call, Output};
use crate::status::ApiError;
use allotment_store::Revision;

/// Handles a GET on an object.
pub(super) async fn get(call: &Call<'_>) -> Result<Output, ApiError> {
    let Call { cx, resource, .. } = call;
    if call.query.flag("export") {
        return Err(ApiError::bad_request("the export parameter, deprecated since v1.14, is no longer supported"));
    }
    let key = store::request_key(call)?;
    check_revision(call).await?;
    let entry = store::get(cx, resource, &key).await?;
    Ok(Output::Object { code: 200, body: entry.body().into_owned() })
}

/// Rejects a resourceVersion that is ahead of the store. The latest state satisfies any other.
pub(super) async fn check_revision(call: &Call<'_>) -> Result<(), ApiError> {
    let text = call.query.text("resourceVersion");
    if text.is_empty() || text == "0" {
        return Ok(());
    }
    let requested = text.parse().map(Revision).map_err(|_| {
        let message =
            format!("resourceVersion: Invalid value: {text:?}: strconv.ParseUint: parsing {text:?}: invalid syntax");
        ApiError::new(500, "", message)
    })?;
    let current = call.cx.server.store().revision().await.map_err(|error| store::api_error(&error))?;
    if requested > current { Err(store::too_large_version(requested, current)) } else { Ok(()) }
}
