//! The client of the OpenID Connect issuer: discovery, the authorization code flow and renewals.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use allotment_pki::input::read_text;
use allotment_pki::tls::{ServerVerifier, client_builder};
use anyhow::{Context as _, anyhow, ensure};
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use oauth2::basic::{
    BasicErrorResponse, BasicErrorResponseType, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse,
    BasicTokenType,
};
use oauth2::{
    AuthType, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken, EndpointNotSet, EndpointSet,
    ExtraTokenFields, HttpRequest, HttpResponse, PkceCodeVerifier, RedirectUrl, RefreshToken, RequestTokenError, Scope,
    StandardRevocableToken, StandardTokenResponse, TokenResponse as _, TokenUrl,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::id_token::{Expected, IdToken};
use super::login::Login;

/// Maximum time for one request, from name resolution to the last byte.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a response. A token with a thousand groups has about 64 KiB.
const MAX_RESPONSE_BYTES: usize = 256 * 1024;
/// Maximum number of codes to redeem at once. Anyone can submit a code, so further ones wait in order.
const MAX_CONCURRENT_LOGINS: usize = 32;

type TokenResponse = StandardTokenResponse<OidcFields, BasicTokenType>;

type Client<Endpoints> = oauth2::Client<
    BasicErrorResponse,
    TokenResponse,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
    Endpoints,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    Endpoints,
>;

/// The issuer, and the console's registration with it.
pub struct IssuerOptions {
    pub url: String,
    pub client_id: String,
    /// A public client has no secret.
    pub client_secret_file: Option<PathBuf>,
    pub ca_file: Option<PathBuf>,
    /// The scopes to request in addition to `openid`.
    pub scopes: Vec<String>,
}

/// The result of a login or renewal.
pub(super) struct Tokens {
    pub(super) id: IdToken,
    pub(super) refresh: Option<RefreshToken>,
}

/// A failure to obtain tokens. The messages contain no token and no code.
#[derive(Debug, thiserror::Error)]
pub(super) enum IssuerError {
    /// The code or refresh token is invalid, so a retry cannot succeed.
    #[error("the issuer rejected the grant, which has expired or was revoked or already used")]
    Rejected,
    #[error("{0:#}")]
    Failed(anyhow::Error),
}

pub(super) struct Issuer {
    options: IssuerOptions,
    client: Client<EndpointSet>,
    keys_url: String,
    http: allotment_http::Client,
    logins: Semaphore,
}

#[derive(Debug, Deserialize, Serialize)]
struct OidcFields {
    id_token: Option<String>,
}

impl ExtraTokenFields for OidcFields {}

impl Issuer {
    /// Reads the files in `options` and the issuer's discovery document.
    pub(super) async fn discover(options: IssuerOptions, redirect_url: String) -> anyhow::Result<Self> {
        ensure!(options.url.starts_with("https://"), "--oidc-issuer-url must start with https://");
        let http = http_client(options.ca_file.as_deref())?;
        let url = format!("{}/.well-known/openid-configuration", options.url.trim_end_matches('/'));
        let document = get_json(&http, &url).await.context("cannot use --oidc-issuer-url and --oidc-ca-file")?;
        let name = &document["issuer"];
        ensure!(*name == options.url, "the issuer calls itself {name}; --oidc-issuer-url must be exactly that");
        let endpoint = |field: &str| {
            let url = document[field].as_str().filter(|url| url.starts_with("https://")).map(str::to_owned);
            url.with_context(|| format!("the issuer's discovery document has no {field} that starts with https://"))
        };
        let methods = document["token_endpoint_auth_methods_supported"].as_array();
        let has_basic = methods.is_none_or(|methods| methods.iter().any(|method| method == "client_secret_basic"));
        let mut client = Client::<EndpointNotSet>::new(ClientId::new(options.client_id.clone()))
            .set_auth_uri(AuthUrl::new(endpoint("authorization_endpoint")?)?)
            .set_token_uri(TokenUrl::new(endpoint("token_endpoint")?)?)
            .set_redirect_uri(RedirectUrl::new(redirect_url)?)
            .set_auth_type(if has_basic { AuthType::BasicAuth } else { AuthType::RequestBody });
        if let Some(path) = &options.client_secret_file {
            client = client.set_client_secret(ClientSecret::new(read_flag_file("--oidc-client-secret-file", path)?));
        }
        let keys_url = endpoint("jwks_uri")?;
        Ok(Issuer { options, client, keys_url, http, logins: Semaphore::new(MAX_CONCURRENT_LOGINS) })
    }

    /// Returns the URL at which the user signs in. `must_prompt` keeps the issuer from reusing its own session.
    pub(super) fn authorization_url(&self, login: &Login, must_prompt: bool) -> String {
        let scopes = self.options.scopes.iter().filter(|scope| !matches!(scope.as_str(), "" | "openid"));
        // The library would compute the challenge with a second crypto provider.
        let challenge = URL_SAFE_NO_PAD.encode(digest(&SHA256, login.verifier.as_bytes()));
        let mut request = self
            .client
            .authorize_url(|| CsrfToken::new(login.state.clone()))
            .add_scope(Scope::new("openid".to_owned()))
            .add_scopes(scopes.cloned().map(Scope::new))
            .add_extra_param("nonce", login.nonce.as_str())
            .add_extra_param("code_challenge", challenge)
            .add_extra_param("code_challenge_method", "S256");
        if must_prompt {
            request = request.add_extra_param("prompt", "login");
        }
        request.url().0.into()
    }

    /// Exchanges an authorization code for tokens.
    pub(super) async fn redeem(&self, code: &str, login: &Login) -> Result<Tokens, IssuerError> {
        let _permit = self.logins.acquire().await;
        let request = self.client.exchange_code(AuthorizationCode::new(code.to_owned()));
        let request = request.set_pkce_verifier(PkceCodeVerifier::new(login.verifier.clone()));
        let response = request.request_async(&|request: HttpRequest| send(&self.http, request)).await?;
        let id = self.id_token(&response, ("nonce", &login.nonce)).await.map_err(IssuerError::Failed)?;
        Ok(Tokens { id, refresh: response.refresh_token().cloned() })
    }

    /// Returns a new ID token for `subject`. Replaces `refresh` if the issuer rotates it, even if a later step fails.
    pub(super) async fn renew(&self, refresh: &mut RefreshToken, subject: &str) -> Result<IdToken, IssuerError> {
        let request = self.client.exchange_refresh_token(refresh);
        let response = request.request_async(&|request: HttpRequest| send(&self.http, request)).await?;
        if let Some(rotated) = response.refresh_token() {
            *refresh = rotated.clone();
        }
        self.id_token(&response, ("sub", subject)).await.map_err(IssuerError::Failed)
    }

    async fn id_token(&self, response: &TokenResponse, claim: (&str, &str)) -> anyhow::Result<IdToken> {
        let text = response.extra_fields().id_token.as_deref().context("the issuer returned no ID token")?;
        // Only a successful token request leads here, so the keys need no cache.
        let keys = get_json(&self.http, &self.keys_url).await?;
        let expected = Expected { issuer: &self.options.url, client_id: &self.options.client_id, claim };
        IdToken::validate(text, &keys, &expected).context("the ID token is invalid")
    }
}

impl From<RequestTokenError<allotment_http::Error, BasicErrorResponse>> for IssuerError {
    fn from(error: RequestTokenError<allotment_http::Error, BasicErrorResponse>) -> Self {
        // A description or a parser's message can quote a token.
        IssuerError::Failed(match error {
            RequestTokenError::ServerResponse(response) => match response.error() {
                BasicErrorResponseType::InvalidGrant => return IssuerError::Rejected,
                code => anyhow!("the issuer responded with {code}; check the client's ID, secret and grant types"),
            },
            RequestTokenError::Request(error) => anyhow!("cannot reach the issuer: {error}"),
            RequestTokenError::Parse(..) => anyhow!("the issuer's response is malformed"),
            RequestTokenError::Other(cause) => anyhow!("the token request failed: {cause}"),
        })
    }
}

fn http_client(ca_file: Option<&Path>) -> anyhow::Result<allotment_http::Client> {
    let client = allotment_http::Client::from_environment();
    let Some(path) = ca_file else { return Ok(client) };
    let verifier = ServerVerifier::from_pem(read_flag_file("--oidc-ca-file", path)?.as_bytes());
    let verifier = verifier.with_context(|| format!("--oidc-ca-file: {} has no PEM certificate", path.display()))?;
    Ok(client.with_tls(Arc::new(client_builder(Arc::new(verifier)).with_no_client_auth())))
}

fn read_flag_file(flag: &str, path: &Path) -> anyhow::Result<String> {
    let text = read_text(path).with_context(|| format!("{flag}: cannot read {}", path.display()))?;
    ensure!(!text.trim().is_empty(), "{flag}: {} is empty", path.display());
    Ok(text.trim().to_owned())
}

async fn get_json(http: &allotment_http::Client, url: &str) -> anyhow::Result<Value> {
    let response = send(http, http::Request::get(url).body(Vec::new())?).await.with_context(|| format!("GET {url}"))?;
    ensure!(response.status().is_success(), "GET {url}: the issuer responded with {}", response.status());
    serde_json::from_slice(response.body()).with_context(|| format!("GET {url}: the response is not JSON"))
}

async fn send(http: &allotment_http::Client, request: HttpRequest) -> Result<HttpResponse, allotment_http::Error> {
    let exchange = async {
        let (head, body) = http.request(request).await?.into_parts();
        Ok(HttpResponse::from_parts(head, body.bytes(MAX_RESPONSE_BYTES).await?))
    };
    timeout(REQUEST_TIMEOUT, exchange).await.unwrap_or(Err(allotment_http::Error::Timeout(REQUEST_TIMEOUT)))
}
