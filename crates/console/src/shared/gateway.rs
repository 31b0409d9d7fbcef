//! Signs users in and out, and passes their other requests to the console of their session.
//!
//! | Request | Session | Response |
//! |---|---|---|
//! | `GET /healthz` | No | `ok` |
//! | `GET /auth/login` | No | A redirect to the issuer |
//! | `GET /auth/callback` | No | A new session, and a redirect to the page on which the login started |
//! | `POST /api/actions/sign-out` | No | The end of the session |
//! | `POST /api/actions/add-namespace` | Yes | A cookie that remembers the namespace |

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use allotment_client::connection::{ForwardedToken, Upstream};
use allotment_client::login::{Issuer, IssuerError, Tokens};
use allotment_system::env;
use http::header::{ORIGIN, REFERER};
use http::request::Parts;
use http::{HeaderMap, Method, Request, StatusCode};
use hyper::body::Incoming;
use serde_json::json;
use tokio::task::spawn_local;
use tracing::{debug, warn};

use super::cookies::{LOGIN, NAMESPACES, SESSION};
use super::login::{LOGIN_TIMEOUT, Logins};
use super::namespaces::{self, DEFAULT_NAMESPACE};
use super::session::Session;
use super::sessions::Sessions;
use crate::cache::{Cache, MAX_NAMESPACES};
use crate::context::is_namespace;
use crate::listener::Connection;
use crate::location::Location;
use crate::problem::Problem;
use crate::response::{self, Response};
use crate::shell::Shell;
use crate::state::{Console, user_info};
use crate::{account, server};

pub(super) const CALLBACK_PATH: &str = "/auth/callback";
const LOGIN_PATH: &str = "/auth/login";
/// The value of the session cookie that makes the next login ask for credentials.
const SIGNED_OUT: &str = "signed-out";
/// The lifetime of the cookies that hold no secret.
const PREFERENCE_LIFETIME: Duration = Duration::from_secs(365 * 24 * 3600);

/// The state that all users share.
pub(super) struct Gateway {
    /// The console's URL, as browsers send it in the `Origin` header.
    pub(super) origin: String,
    pub(super) upstream: Upstream,
    pub(super) issuer: Rc<Issuer>,
    pub(super) logins: Logins,
    pub(super) sessions: Sessions<Rc<Console>>,
    pub(super) namespaces: Vec<String>,
    pub(super) clusters_url: Option<String>,
    pub(super) session_lifetime: Duration,
}

/// A failed login, as the user reads it.
#[derive(Debug, thiserror::Error)]
enum LoginError {
    #[error("This sign-in has expired, or was not started in this browser.")]
    Stale,
    #[error("The identity provider refused the sign-in: {0}")]
    Refused(String),
    #[error(
        "The platform does not accept your account. Ask an administrator to check that its API server trusts the \
         console's issuer and client ID, and that your token has the required claims."
    )]
    Untrusted,
    #[error("The console could not complete the sign-in. Try again, or ask an administrator to check its log.")]
    Failed(#[from] anyhow::Error),
}

impl Gateway {
    pub(super) async fn handle(self: Rc<Self>, request: Request<Incoming>, connection: Connection) -> Response {
        let (head, body) = request.into_parts();
        if server::is_public(&head) {
            let result = match head.uri.path() {
                "/healthz" => Ok(response::text(StatusCode::OK, "ok")),
                LOGIN_PATH => self.start_login(&head.headers),
                CALLBACK_PATH => Box::pin(self.finish_login(&head)).await,
                path => Ok(server::public(path, Some(&self.login_url()))),
            };
            return result.unwrap_or_else(|error| self.explain(&error));
        }
        if !is_same_origin(&self.origin, &head.method, &head.headers) {
            return response::text(StatusCode::FORBIDDEN, "the request does not come from the console's own page");
        }
        let action = head.uri.path().strip_prefix("/api/actions/").filter(|_| head.method == Method::POST);
        if action == Some("sign-out") {
            self.sessions.end(SESSION.get(&head.headers));
            let reply = response::json(StatusCode::OK, &json!({"location": "/"}));
            return SESSION.set(reply, SIGNED_OUT, PREFERENCE_LIFETIME);
        }
        let Some((console, account)) = self.sessions.get(SESSION.get(&head.headers)) else {
            return response::text(StatusCode::UNAUTHORIZED, "you are signed out; reload the page and sign in");
        };
        let Some(charge) = account.requests.charge(1) else {
            return response::text(StatusCode::TOO_MANY_REQUESTS, "too many views are open; close some windows");
        };
        let held = Box::new((charge, account, connection.protect()));
        match action {
            Some("add-namespace") => add_namespace(&console, &head.headers, body).await.unwrap_or_else(server::failure),
            _ => server::api(console, &head, body, held).await,
        }
    }

    fn login_url(&self) -> String {
        format!("{}{LOGIN_PATH}", self.origin)
    }

    fn start_login(&self, headers: &HeaderMap) -> Result<Response, LoginError> {
        let path = headers.get(REFERER).and_then(|url| url.to_str().ok()?.strip_prefix(self.origin.as_str()));
        let login = self.logins.start(path.unwrap_or_default(), env::now())?;
        let url =
            self.issuer.authorization_url(&login.challenge, (SESSION.get(headers) == SIGNED_OUT).then_some("login"));
        Ok(LOGIN.set(response::redirect(&url), &login.cookie, LOGIN_TIMEOUT))
    }

    async fn finish_login(&self, head: &Parts) -> Result<Response, LoginError> {
        let query = Location::parse("", head.uri.query().unwrap_or_default());
        let login = self.logins.resume(LOGIN.get(&head.headers), query.param("state"), env::now());
        let login = login.ok_or(LoginError::Stale)?;
        if query.param("code").is_empty() {
            return Err(LoginError::Refused(format!("{}. {}", query.param("error"), query.param("error_description"))));
        }
        let tokens = self.issuer.redeem(query.param("code"), &login.challenge).await.map_err(|error| match error {
            IssuerError::Rejected => LoginError::Stale,
            IssuerError::Failed(error) => LoginError::Failed(error),
        })?;
        let id = self.start_session(tokens, &head.headers).await?;
        let redirect = response::redirect(&format!("{}{}", self.origin, login.path));
        Ok(SESSION.set(LOGIN.set(redirect, "", Duration::ZERO), &id, self.session_lifetime))
    }

    /// Asks the API server who the user is, and replaces the browser's session. Returns the new ID.
    async fn start_session(&self, tokens: Tokens, headers: &HeaderMap) -> Result<String, LoginError> {
        let token = ForwardedToken::new(self.upstream.clone(), &tokens.id.text)?;
        let connect = |namespace: &str| token.connect(namespace, Box::new(|_| {}));
        let platform = connect(DEFAULT_NAMESPACE);
        let user = user_info(&platform.client).await.map_err(|problem| match problem {
            Problem::Unauthorized(_) | Problem::Forbidden(_) => LoginError::Untrusted,
            problem => LoginError::Failed(problem.into()),
        })?;
        let name = user.username.ok_or(LoginError::Untrusted)?;
        let named = added_namespaces(headers).map(str::to_owned).chain(self.namespaces.iter().cloned()).collect();
        let namespaces = namespaces::discover(&platform, named, &user.groups.unwrap_or_default()).await;

        let platform = connect(namespaces.first().map_or(DEFAULT_NAMESPACE, String::as_str));
        let account = self.sessions.account(&name);
        let cache = Cache::new(platform.client.clone(), &namespaces, account.cache.clone());
        let shell = Shell::new(&platform, false);
        let console = Rc::new(Console {
            is_shared: true,
            cpu: account.cpu.clone(),
            clusters_url: self.clusters_url.clone(),
            ..Console::new(platform, Some(name), cache, shell)?
        });
        self.sessions.end(SESSION.get(headers));
        let id = self.sessions.insert(console.clone(), account, console.ended.clone())?;
        spawn_local(
            Session { console, token, issuer: self.issuer.clone(), lifetime: self.session_lifetime }.run(tokens),
        );
        Ok(id)
    }

    fn explain(&self, error: &LoginError) -> Response {
        let page = |status| response::html(status, account::login_failure(&error.to_string(), &self.login_url()));
        match error {
            // Anyone can cause these, so they must not fill the log.
            LoginError::Stale | LoginError::Refused(_) => {
                debug!(?error, "login failed");
                page(StatusCode::BAD_REQUEST)
            }
            LoginError::Untrusted => {
                warn!("the API server rejected a valid ID token; check its OIDC settings and --oidc-scopes");
                // The user may have another account, which the issuer offers only if it prompts again.
                SESSION.set(page(StatusCode::FORBIDDEN), SIGNED_OUT, PREFERENCE_LIFETIME)
            }
            LoginError::Failed(cause) => {
                warn!(error = format!("{cause:#}").as_str(), "login failed");
                page(StatusCode::BAD_GATEWAY)
            }
        }
    }
}

/// Returns whether the console's own page sent the request. `SameSite` alone would trust other hosts in the domain.
fn is_same_origin(origin: &str, method: &Method, headers: &HeaderMap) -> bool {
    headers.get("sec-fetch-site").is_none_or(|site| site == "same-origin")
        && headers.get(ORIGIN).map_or(method == Method::GET, |value| value == origin)
}

fn added_namespaces(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    NAMESPACES.get(headers).split('.').filter(|name| is_namespace(name))
}

async fn add_namespace(console: &Console, headers: &HeaderMap, body: Incoming) -> Result<Response, Problem> {
    let form: BTreeMap<String, String> = server::arguments(body).await?;
    let namespace = form.get("namespace").map_or("", |name| name.trim());
    namespaces::check(&console.platform.client, namespace).await?;
    console.cache.remember_namespace(namespace);
    let others = added_namespaces(headers).filter(|name| *name != namespace);
    let names: Vec<&str> = others.take(MAX_NAMESPACES - 1).chain([namespace]).collect();
    let reply = json!({"message": format!("Added namespace {namespace}."), "location": "/"});
    Ok(NAMESPACES.set(response::json(StatusCode::OK, &reply), &names.join("."), PREFERENCE_LIFETIME))
}
