//! `allot credential`: the `client.authentication.k8s.io/v1` exec plugin used by kubeconfigs from `allot access`.

use std::time::Duration;

use allotment_api::names::access_secret;
use allotment_api::requests::AccessRequest;
use allotment_api::tenancy::login::AccessName;
use allotment_client::access::credentials::{fetch_secret, is_oidc, text};
use allotment_client::access::own_access;
use allotment_client::calls::errors;
use allotment_client::connection::{self, PlatformClient, Target};
use allotment_client::login::Login;
use allotment_system::exit::Outcome;
use anyhow::Context as _;
use anyhow::anyhow;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt as _};
use serde_json::json;
use tokio::time::Instant;

use crate::cli::Credential;
use crate::output;

/// How long to wait for a new token. The controller notices within seconds that its machine has woken up.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Prints an ExecCredential with the current token.
pub(crate) async fn run(target: &Target, arguments: Credential) -> Outcome {
    let name = arguments.name.as_deref().unwrap_or_default();
    if let (Some(url), Some(namespace)) = (&arguments.platform, &arguments.namespace) {
        let token = own_access::personal_token(url, namespace, name).await?;
        return print(&token.token, &token.expires_at.to_string());
    }
    if arguments.login {
        let mut login = target
            .kubeconfig
            .as_deref()
            .and_then(Login::of_kubeconfig)
            .context("you are logged out; run `allot login`")?;
        let token = match arguments.namespace {
            Some(namespace) => login.cluster_token(&AccessName { namespace, name: name.to_owned() }).await?,
            None => login.platform_token().await?,
        };
        return print(&token.token, &token.expires_at.to_string());
    }
    let inline = std::env::var(connection::INLINE_KUBECONFIG).ok().filter(|_| target.kubeconfig.is_none());
    let platform = match &inline {
        Some(encoded) => PlatformClient::from_inline(encoded)?,
        None => PlatformClient::connect(target).await?,
    };
    let namespace = arguments.namespace.clone().unwrap_or_else(|| platform.namespace.clone());
    let requests = Api::<AccessRequest>::namespaced(platform.client.clone(), &namespace);
    let request = requests.get(name).await;
    let request = request.map_err(|error| match &error {
        _ if errors::is_suspended(&error) => anyhow!(errors::explain(&error)),
        kube::Error::Api(status) if inline.is_some() && matches!(status.code, 401 | 403 | 404) => {
            anyhow!("the shared access {namespace}/{name} was revoked; ask the cluster's owner for a new kubeconfig")
        }
        kube::Error::Api(status) if status.code == 404 && status.details.is_some() => anyhow!(
            "AccessRequest {namespace}/{name} not found\nhint: the cluster or your access was deleted; select \
             another kubeconfig, or run `allot create cluster {name} -n {namespace}`"
        ),
        _ => errors::about(&format!("AccessRequest {namespace}/{name}"), &error),
    })?;
    let secret = fetch_unexpired(&platform, request, &namespace).await?;
    if is_oidc(&secret) {
        return Err(anyhow!(
            "AccessRequest {namespace}/{name} uses OIDC and has no token; to get a kubeconfig that logs in at \
             the issuer, run `allot access {name} -n {namespace}`"
        )
        .into());
    }
    print(&text(&secret, access_secret::TOKEN)?, &text(&secret, access_secret::EXPIRATION)?)
}

/// Clients call the plugin again at `expiry`. The token is renewed well before it.
fn print(token: &str, expiry: &str) -> Outcome {
    let status = json!({"token": token, "expirationTimestamp": expiry});
    let credential =
        json!({"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": status});
    output::credential(&credential.to_string())
}

/// Fetches the Secret, and waits briefly for the controller if its token has expired.
async fn fetch_unexpired(
    platform: &PlatformClient,
    mut request: AccessRequest,
    namespace: &str,
) -> anyhow::Result<Secret> {
    let name = request.name_any();
    let deadline = Instant::now() + RENEWAL_TIMEOUT;
    loop {
        let secret = fetch_secret(platform, &request, namespace).await?;
        let expires = text(&secret, access_secret::EXPIRATION).ok().and_then(|text| text.parse::<Timestamp>().ok());
        let Some(expired) = expires.filter(|expires| *expires <= Timestamp::now()) else { return Ok(secret) };
        anyhow::ensure!(
            Instant::now() < deadline,
            "the token of AccessRequest {namespace}/{name} expired at {expired} and was not renewed; check this \
             machine's clock, and that the platform and the cluster are running"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
        // The request itself may have expired instead.
        let latest = Api::<AccessRequest>::namespaced(platform.client.clone(), namespace).get(&name).await;
        request = latest.map_err(|error| errors::about(&format!("AccessRequest {namespace}/{name}"), &error))?;
    }
}
