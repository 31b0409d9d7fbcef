//! Deletes the token Secrets that `allot bootstrap` created up to release 0.2. Their tokens never expire.

use allotment_api::names::PLANES_NAMESPACE;
use allotment_framework::is_not_found;
use k8s_openapi::api::authentication::v1::{SelfSubjectReview, UserInfo};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, PostParams};
use kube::{Api, Client};
use tracing::warn;

use crate::error::{LandscapeError, call_failed};

/// The names of the Secrets, and of their ServiceAccounts.
const ACCOUNTS: [&str; 2] = ["allot-bootstrap", "allot-external-controllers"];
const TOKEN_SECRET: &str = "kubernetes.io/service-account-token";
/// The key in a user's `extra` that the token of a Secret lacks.
const CREDENTIAL_ID: &str = "authentication.kubernetes.io/credential-id";

/// Ends both tokens, except one with which the controllers run.
pub(super) async fn end(client: &Client) -> Result<(), LandscapeError> {
    let secrets = Api::<Secret>::namespaced(client.clone(), PLANES_NAMESPACE);
    for name in ACCOUNTS {
        let secret = secrets.get_opt(name).await.map_err(|error| call_failed(format!("read Secret {name}"), error))?;
        if secret.and_then(|secret| secret.type_).as_deref() != Some(TOKEN_SECRET) {
            continue;
        }
        if may_use_secret(&identify(client).await?, name) {
            warn!("the controllers run with a token that never expires; run `allot bootstrap` again, and restart them");
            continue;
        }

        match secrets.delete(name, &DeleteParams::default()).await {
            Ok(_) => warn!("deleted Secret {PLANES_NAMESPACE}/{name}, whose token never expired"),
            Err(error) if is_not_found(&error) => {}
            Err(error) => return Err(call_failed(format!("delete Secret {name}"), error)),
        }
    }
    Ok(())
}

async fn identify(client: &Client) -> Result<UserInfo, LandscapeError> {
    let review = Api::all(client.clone()).create(&PostParams::default(), &SelfSubjectReview::default()).await;
    let review = review.map_err(|error| call_failed("identify the controllers' user".to_owned(), error))?;
    Ok(review.status.and_then(|status| status.user_info).unwrap_or_default())
}

fn may_use_secret(user: &UserInfo, account: &str) -> bool {
    let is_account = user.username == Some(format!("system:serviceaccount:{PLANES_NAMESPACE}:{account}"));
    let has_requested_token = user.extra.as_ref().is_some_and(|extra| extra.contains_key(CREDENTIAL_ID));
    is_account && !has_requested_token
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn controllers_keep_only_the_secret_whose_token_they_use() {
        let username = "system:serviceaccount:allot-planes:allot-external-controllers";
        for (extra, expected) in [(json!({}), [false, true]), (json!({CREDENTIAL_ID: ["JTI=1"]}), [false, false])] {
            let user: UserInfo = serde_json::from_value(json!({"username": username, "extra": extra})).unwrap();
            assert_eq!(ACCOUNTS.map(|account| may_use_secret(&user, account)), expected, "{extra}");
        }
    }
}
