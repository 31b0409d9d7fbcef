//! Decides when an AccessRequest's token is renewed.

use allotment_api::requests::AccessRequest;
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::plan::ObservedSecret;

/// The user as whom the provider for OpenMCP writes its requests.
pub const OPENMCP_USER: &str = "allotment:openmcp";

/// Percentage of a token's lifetime after which it is renewed.
const RENEW_AT_PERCENT: i64 = 80;
/// OpenMCP keeps its copies of a token, so a copy needs enough time until the next periodic reconcile or restart.
const OPENMCP_RENEW_AT_PERCENT: i64 = 50;

/// Returns when the token should be renewed.
pub(super) fn renew_after(request: &AccessRequest, secret: &ObservedSecret) -> Timestamp {
    let percent = match &request.spec.requested_by {
        Some(requester) if requester.username == OPENMCP_USER => OPENMCP_RENEW_AT_PERCENT,
        _ => RENEW_AT_PERCENT,
    };
    let lifetime = secret.expires_at.as_second().saturating_sub(secret.issued_at.as_second());
    let part = SignedDuration::from_secs(lifetime.saturating_mul(percent) / 100);
    secret.issued_at.saturating_add(part).unwrap_or(secret.expires_at)
}
