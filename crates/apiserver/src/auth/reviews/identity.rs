//! SelfSubjectReview and TokenReview.

use allotment_fields::Fields as _;
use allotment_machinery::json::{Map, Value};
use allotment_macros::async_impl;

use super::{AUTHENTICATION, list, review_response, to_strings};
use crate::auth::authenticate::{TokenChannel, TokenRejection, authenticate_token};
use crate::auth::token::format_time;
use crate::registry::Connect;
use crate::server::Context;
use crate::status::ApiError;

/// The handler that returns the caller's identity after impersonation.
#[derive(Clone, Copy, Debug, Default)]
pub struct SelfSubjectReview;

#[async_impl]
impl Connect for SelfSubjectReview {
    async fn create(&self, cx: &Context, _object: Value, _dry_run: bool) -> Result<Value, ApiError> {
        let mut metadata = Map::new();
        metadata.insert("creationTimestamp", format_time(cx.server.clock().now()));
        let mut status = Map::new();
        status.insert("userInfo", cx.user.to_object());
        let mut object = Map::new();
        object.insert("metadata", metadata);
        Ok(review_response("SelfSubjectReview", AUTHENTICATION, &Value::Object(object), status))
    }
}

/// The handler that authenticates a token and returns its user and matching audiences.
#[derive(Clone, Copy, Debug, Default)]
pub struct TokenReview;

#[async_impl]
impl Connect for TokenReview {
    async fn create(&self, cx: &Context, object: Value, _dry_run: bool) -> Result<Value, ApiError> {
        let spec = object.field("spec");
        let token = spec.text("token");
        if token.is_empty() {
            return Err(ApiError::bad_request("token is required for TokenReview in authentication"));
        }
        let mut audiences = to_strings(spec.field("audiences"));
        if audiences.is_empty() {
            audiences =
                cx.tenant.access.service_account_issuer().map(|issuer| issuer.api_audiences()).unwrap_or_default();
        }
        let mut status = Map::new();
        match authenticate_token(&cx.server, &cx.tenant, token, &audiences, TokenChannel::Review).await {
            Ok(authenticated) => {
                status.insert("authenticated", true);
                status.insert("user", authenticated.user.to_object());
                if !authenticated.audiences.is_empty() {
                    status.insert("audiences", list(authenticated.audiences));
                }
            }
            Err(TokenRejection::Failed(error)) => return Err(error),
            Err(rejection) => {
                status.insert("user", Map::new());
                status.insert("error", rejection.to_review_error());
            }
        }
        Ok(review_response("TokenReview", AUTHENTICATION, &object, status))
    }
}
