//! Checks that a removed member's token never works again, unless an administrator has confirmed restored access.

use allotment_api::names::ACCESS_NAMESPACE;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_workloads::Kind;
use http::{Method, StatusCode};
use tokio::time::timeout;

use super::script::Name;
use super::steps::{Actors, key};
use crate::workload::REQUEST_TIMEOUT;

/// A token that the member has taken along when they left.
pub(super) struct KeptToken {
    name: Name,
    tenant: String,
    token: String,
    /// Whether the cluster has rejected the token since the last confirmation.
    pub(super) has_ended: bool,
}

impl Actors<'_> {
    /// Gets a token of the member's account in a cluster, if they have one.
    pub(super) async fn get_member_token(&self, name: Name) -> Option<KeptToken> {
        let account = self.find_account(name).await?;
        let path = Kind::ServiceAccount.path(ACCESS_NAMESPACE, &account) + "/token";
        let response = self.send(name, Method::POST, &path, json!({"spec": {}})).await?;

        let token = response.text("status.token").to_owned();
        Some(KeptToken { name, tenant: self.tenant(name)?, token, has_ended: false })
    }

    pub(super) async fn check_kept_tokens(&mut self) {
        for kept in &mut self.kept_tokens {
            let Ok(status) = timeout(REQUEST_TIMEOUT, self.platform.try_token(&kept.tenant, &kept.token)).await else {
                continue;
            };

            if status.is_success() && kept.has_ended {
                let violation = format!("an ended token of cluster {} works again", key(kept.name));
                self.platform.checker.report().violations.push(violation);
            }
            kept.has_ended |= status == StatusCode::UNAUTHORIZED;
        }
    }
}
