//! The client of a platform's login routes.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::tenancy::login::{
    ACCESS_PATH, AccessName, ClusterToken, Endpoint, INFO_CONFIG_MAP, INFO_KEY, INFO_PATH, LoginInfo,
};
use allotment_pki::login::digest;
use allotment_pki::tls::{ServerVerifier, client_builder};
use anyhow::{Context as _, anyhow, ensure};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::connection::PlatformClient;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_RESPONSE_BYTES: usize = 16 << 20;
const HASH_PREFIX: &str = "sha256:";

/// The platform's or the issuer's final answer. Any other error may pass.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Refused(pub(super) String);

/// Returns what the platform's users need to sign in.
pub async fn login_info(platform: &PlatformClient) -> anyhow::Result<LoginInfo> {
    if let Ok(info) = platform.client.request(http::Request::get(INFO_PATH).body(Vec::new())?).await {
        return Ok(info);
    }
    let published = Api::<ConfigMap>::namespaced(platform.client.clone(), SYSTEM_NAMESPACE).get(INFO_CONFIG_MAP).await;
    let info = published.ok().and_then(|it| serde_json::from_str(it.data?.get(INFO_KEY)?).ok());
    info.context("this platform has no logins; upgrade it, and check that its controllers run")
}

/// Returns the command with which a user signs in.
pub fn login_command(info: &LoginInfo) -> String {
    let hash = info.server.ca.as_ref().map(|ca| format!(" --ca-hash {HASH_PREFIX}{}", digest(ca)));
    format!("allot login {}{}", info.server.url, hash.unwrap_or_default())
}

/// Returns the address of a cluster and a personal token, without caching it. A forwarded token goes only to a trusted
/// URL.
pub(crate) async fn exchange_once(
    platform: &PlatformClient,
    trusted_urls: &[&str],
    access: &AccessName,
) -> anyhow::Result<Option<(Endpoint, String)>> {
    let (server, token) = if let Some(mut login) = super::Login::of(platform) {
        (login.server().clone(), login.platform_token().await?.token)
    } else {
        let LoginInfo { mut server, platform: other, .. } = login_info(platform).await?;
        if other.is_none() {
            server.url.clone_from(&platform.server);
        }
        let is_trusted = trusted_urls.iter().any(|url| url.trim_end_matches('/') == server.url);
        let Some(token) = platform.forwarded_token().filter(|_| is_trusted) else { return Ok(None) };
        (server, token)
    };
    let exchanged: ClusterToken = call(&server, ACCESS_PATH, Some(&token), Some(serde_json::json!(access))).await?;
    Ok(Some((Endpoint { url: server.url + &exchanged.path, ca: server.ca }, exchanged.token.token)))
}

/// Returns the server's CA if it has this hash. The request carries no secret, so it need not verify the server.
pub(super) async fn pinned_ca(url: &str, hash: &str) -> anyhow::Result<String> {
    let info: LoginInfo = send(Some(ServerVerifier::insecure()), url, INFO_PATH, None, None).await?;
    let ca = info.server.ca.unwrap_or_default();
    ensure!(
        hash.strip_prefix(HASH_PREFIX) == Some(&digest(&ca)),
        "the CA of {url} does not match --ca-hash, so this is another server; copy the whole command again, or ask its \
         sender for a new one"
    );
    Ok(ca)
}

/// Sends a POST with `body`, or else a GET.
pub(super) async fn call<T: DeserializeOwned>(
    server: &Endpoint,
    path: &str,
    token: Option<&str>,
    body: Option<Value>,
) -> anyhow::Result<T> {
    let verifier = |ca: &String| ServerVerifier::from_pem(ca.as_bytes()).context("the CA has no PEM certificate");
    send(server.ca.as_ref().map(verifier).transpose()?, &server.url, path, token, body).await
}

async fn send<T: DeserializeOwned>(
    verifier: Option<ServerVerifier>,
    url: &str,
    path: &str,
    token: Option<&str>,
    body: Option<Value>,
) -> anyhow::Result<T> {
    let mut http = allotment_http::Client::from_environment();
    if let Some(verifier) = verifier {
        http = http.with_tls(Arc::new(client_builder(Arc::new(verifier)).with_no_client_auth()));
    }
    let mut request =
        http::Request::builder().method(if body.is_some() { "POST" } else { "GET" }).uri(format!("{url}{path}"));
    if let Some(token) = token {
        request = request.header(http::header::AUTHORIZATION, format!("Bearer {token}"));
    }
    let request = request.body(body.map(|body| body.to_string().into_bytes()).unwrap_or_default())?;
    let exchange = async {
        let (head, body) = http.request(request).await?.into_parts();
        Ok((head.status, body.bytes(MAX_RESPONSE_BYTES).await?))
    };
    let result = tokio::time::timeout(REQUEST_TIMEOUT, exchange).await;
    let result = result.unwrap_or(Err(allotment_http::Error::Timeout(REQUEST_TIMEOUT)));
    let (status, body) = result.with_context(|| format!("cannot reach {url}"))?;
    let other =
        || anyhow!("{url} has no logins; use the `allot login` command that your team's owner or an operator gave you");
    if status.is_success() {
        return serde_json::from_slice(&body).map_err(|_| other());
    }
    let message = serde_json::from_slice::<Value>(&body).ok().and_then(|it| Some(it["message"].as_str()?.to_owned()));
    match message.filter(|_| path != INFO_PATH) {
        Some(message) if status.is_client_error() => Err(Refused(message).into()),
        message => Err(message.map_or_else(other, anyhow::Error::msg)),
    }
}
