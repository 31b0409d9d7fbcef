//! Custom handlers for virtual resources and streaming subresources.

use std::fmt::Debug;

use allotment_machinery::json::Value;
use async_trait::async_trait;

use crate::query::Query;
use crate::server::Context;
use crate::status::ApiError;

/// A handler for requests that store no object, such as access reviews, token requests and Pod logs.
#[async_trait]
pub trait Connect: Debug + Send + Sync + 'static {
    /// Handles a create. `object` has been decoded, defaulted and validated. For a subresource, `cx.info.name` and
    /// `cx.info.namespace` identify the parent, which the implementation must look up.
    async fn create(&self, cx: &Context, object: Value, dry_run: bool) -> Result<Value, ApiError>;

    /// Returns whether this is a streaming subresource. If so, [`Connect::stream`] handles every verb, and request
    /// bodies are not decoded.
    fn streams(&self) -> bool {
        false
    }

    /// Handles a streaming request. `Ok` results in 204 No Content.
    async fn stream(&self, _cx: &Context, _query: &Query) -> Result<(), ApiError> {
        Err(ApiError::method_not_allowed())
    }
}
