//! Renews and caches the tokens of a login: that of the platform API, and the personal ones of clusters.

use std::process::{Command, Stdio};
use std::time::Duration;

use allotment_api::tenancy::login::{
    ACCESS_PATH, AccessName, ClusterToken, LoginIssuer, PersonalAccess, RENEW_PATH, REVOKE_PATH, Token,
};
use allotment_fields::Fields as _;
use allotment_system::files::write_private;
use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::{SignedDuration, Timestamp};
use oauth2::RefreshToken;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::server::{Refused, call};
use super::{Issuer, IssuerError, IssuerOptions, Login, Revocation, Source, read, size_problem, write};

/// The delay after a renewal that failed while the token was valid, so that an outage slows down few commands.
const RETRY_DELAY: SignedDuration = SignedDuration::from_secs(30);
/// The percentage of its lifetime for which a personal token is reused, about a minute. Streams end with their token,
/// and a token stays invalid after its access was revoked and granted again.
const CLUSTER_TOKEN_REUSE: i32 = 2;
/// The percentage of its lifetime for which a token of the platform API is reused.
const PLATFORM_TOKEN_REUSE: i32 = 66;
/// An outage of the controllers must not hold up commands that need only an external API server.
pub(crate) const SIGN_IN_REPORT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Cached {
    token: Token,
    renew_after: Timestamp,
}

/// The effect of a refused renewal on a token that has not expired.
#[derive(Clone, Copy, PartialEq)]
enum OnRefusal {
    KeepToken,
    DropToken,
}

impl Cached {
    /// Caches a token for `percent` of its remaining lifetime.
    pub(super) fn new(token: Token, percent: i32) -> Self {
        let now = Timestamp::now();
        let remaining = token.expires_at.duration_since(now).max(SignedDuration::ZERO);
        Cached { token, renew_after: now + remaining / 100 * percent }
    }

    /// Caches a token of the platform API.
    pub(super) fn of_platform(token: Token) -> Self {
        Cached::new(token, PLATFORM_TOKEN_REUSE)
    }

    fn fresh(&self) -> Option<Token> {
        (Timestamp::now() < self.renew_after).then(|| self.token.clone())
    }

    /// Returns the result of a renewal, or the old token if that is valid and the error may pass.
    fn or_old(result: anyhow::Result<Cached>, old: Option<Cached>, on_refusal: OnRefusal) -> anyhow::Result<Cached> {
        let Err(error) = result else { return result };
        if error.is::<Refused>() && on_refusal == OnRefusal::DropToken {
            return Err(error);
        }
        let now = Timestamp::now();
        match old {
            Some(old) if now < old.token.expires_at => {
                Ok(Cached { renew_after: old.token.expires_at.min(now + RETRY_DELAY), ..old })
            }
            _ => Err(error),
        }
    }
}

impl Login {
    /// Returns a token of the platform API. Concurrent processes renew it once.
    pub async fn platform_token(&mut self) -> anyhow::Result<Token> {
        if let Some(token) = self.state.token.as_ref().and_then(Cached::fresh) {
            return Ok(token);
        }
        let _lock = self.lock()?;
        self.locked_platform_token().await
    }

    /// Returns the personal token of an AccessRequest.
    pub async fn cluster_token(&mut self, access: &AccessName) -> anyhow::Result<Token> {
        let path = self.token_path(access);
        if let Some(token) = read::<Cached>(&path).and_then(|cached| cached.fresh()) {
            return Ok(token);
        }
        let _lock = self.lock()?;
        // Another process may have renewed the token while this one waited for the lock.
        let old = read::<Cached>(&path);
        if let Some(token) = old.as_ref().and_then(Cached::fresh) {
            return Ok(token);
        }
        let cached = match self.locked_platform_token().await {
            Ok(platform) => {
                let exchanged = self.request_cluster_token(&platform, access).await;
                let renewed = exchanged.map(|it| Cached::new(it.token, CLUSTER_TOKEN_REUSE));
                // The platform itself refuses the exchange when the access has ended.
                Cached::or_old(renewed, old, OnRefusal::DropToken)?
            }
            Err(error) => Cached::or_old(Err(error), old, self.on_refused_renewal())?,
        };
        write(&path, &cached)?;
        Ok(cached.token)
    }

    /// Gets and caches a new personal token, because the AccessRequest may be a new one.
    pub async fn exchange(&mut self, access: &AccessName) -> anyhow::Result<ClusterToken> {
        let platform = self.platform_token().await?;
        let exchanged = self.request_cluster_token(&platform, access).await?;
        write(&self.token_path(access), &Cached::new(exchanged.token.clone(), CLUSTER_TOKEN_REUSE))?;
        Ok(exchanged)
    }

    /// Lists the AccessRequests of all namespaces that name the user, or one of the user's groups.
    pub async fn personal_access(&mut self) -> anyhow::Result<Vec<PersonalAccess>> {
        let token = self.platform_token().await?;
        call(&self.state.server, ACCESS_PATH, Some(&token.token), None).await
    }

    /// Returns why the platform rejects the login, if it does. An invited user gets a new token, in case that is why.
    pub async fn diagnose(&mut self) -> Option<anyhow::Error> {
        match &self.state.source {
            Source::Invitation { .. } => {
                let renew = async {
                    let _lock = self.lock()?;
                    self.state.token = Some(Cached::of_platform(self.renew().await?));
                    self.save()
                };
                renew.await.err()
            }
            _ => match self.platform_token().await {
                Ok(_) => self.rejection().await,
                Err(error) => Some(error),
            },
        }
    }

    /// Returns why the platform rejects the current token, if there is one. The login need not be stored.
    pub(super) async fn rejection(&self) -> Option<anyhow::Error> {
        let token = &self.state.token.as_ref()?.token.token;
        match size_problem(token) {
            Some(problem) => Some(anyhow::Error::msg(problem)),
            None => call::<Vec<PersonalAccess>>(&self.state.server, ACCESS_PATH, Some(token), None).await.err(),
        }
    }

    /// Shows the platform that the issuer still knows the user, which keeps their tokens in clusters active. It fails
    /// only if the platform refuses the user.
    pub(crate) async fn report_sign_in(&self, token: &Token) -> anyhow::Result<()> {
        if self.is_invited() {
            return Ok(());
        }
        let report = call::<Vec<PersonalAccess>>(&self.state.server, ACCESS_PATH, Some(&token.token), None);
        match tokio::time::timeout(SIGN_IN_REPORT_TIMEOUT, report).await {
            Ok(Err(error)) if error.is::<Refused>() => Err(error),
            _ => Ok(()),
        }
    }

    /// Ends the login at the platform or at the issuer.
    pub async fn revoke(&self) -> anyhow::Result<Revocation> {
        match &self.state.source {
            Source::Invitation { secret } => {
                match call(&self.state.server, REVOKE_PATH, None, Some(json!({"code": secret}))).await {
                    // The platform refuses a login that has already ended.
                    Err(error) if error.is::<Refused>() => Ok(Revocation::Done),
                    result => result.map(|()| Revocation::Done),
                }
            }
            Source::Issuer { issuer, refresh: Some(refresh), .. } => {
                self.issuer(issuer, 0).await?.revoke(RefreshToken::new(refresh.clone())).await
            }
            _ => Ok(Revocation::Done),
        }
    }

    /// Connects to the issuer. A browser returns to `port`.
    pub(super) async fn issuer(&self, issuer: &LoginIssuer, port: u16) -> anyhow::Result<Issuer> {
        let url = issuer.endpoint.url.clone();
        let mut ca_file = None;
        if let Some(ca) = &issuer.endpoint.ca {
            let path = self.dir.join("issuer-ca.crt");
            write_private(&path, ca.as_bytes())?;
            ca_file = Some(path);
        }
        let mut client_secret_file = None;
        if let Some(secret) = &issuer.client_secret {
            let path = self.dir.join("client-secret");
            write_private(&path, secret.as_bytes())?;
            client_secret_file = Some(path);
        }
        let options =
            IssuerOptions { url, client_id: issuer.client_id.clone(), client_secret_file, ca_file, scopes: Vec::new() };
        let discovered = Issuer::discover(options, format!("http://localhost:{port}")).await;
        let cause = |error: anyhow::Error| {
            anyhow::anyhow!("cannot use the issuer {}: {}", issuer.endpoint.url, error.root_cause())
        };
        Ok(discovered.map_err(cause)?.with_supported_scopes())
    }

    async fn locked_platform_token(&mut self) -> anyhow::Result<Token> {
        if let Some(token) = self.state.token.as_ref().and_then(Cached::fresh) {
            return Ok(token);
        }
        let renewed = self.renew().await.map(Cached::of_platform);
        if let Ok(renewed) = &renewed {
            // The token still works for the platform API if this fails.
            let _ = self.report_sign_in(&renewed.token).await;
        }
        let cached = Cached::or_old(renewed, self.state.token.take(), self.on_refused_renewal());
        self.state.token = cached.as_ref().ok().cloned();
        // The issuer may have replaced the refresh token, even if a later step has failed.
        self.save()?;
        Ok(cached?.token)
    }

    /// Returns what becomes of the cached tokens if the renewal of the platform's token is refused.
    fn on_refused_renewal(&self) -> OnRefusal {
        // The platform accepts an ID token until it expires, whatever the issuer says. An invited user's refusal
        // comes from the platform itself.
        if self.is_invited() { OnRefusal::DropToken } else { OnRefusal::KeepToken }
    }

    pub(super) async fn renew(&mut self) -> anyhow::Result<Token> {
        let expired = format!("your login has expired; run `allot login {}`", self.state.server.url);
        match self.state.source.clone() {
            Source::Invitation { secret } => {
                call(&self.state.server, RENEW_PATH, None, Some(json!({"code": secret}))).await
            }
            Source::Issuer { refresh: None, .. } => Err(Refused(expired).into()),
            Source::Issuer { issuer, subject, grant, refresh: Some(refresh) } => {
                let mut refresh = RefreshToken::new(refresh);
                let renewed = self.issuer(&issuer, 0).await?.renew(&mut refresh, &subject).await;
                // A rejected refresh token is of no further use. After any other failure, it may still work.
                let is_rejected = matches!(renewed, Err(IssuerError::Rejected));
                let refresh = if is_rejected { None } else { Some(refresh.into_secret()) };
                self.state.source = Source::Issuer { issuer, subject, grant, refresh };
                match renewed {
                    Ok(id) => Ok(Token { token: id.text, expires_at: id.expires }),
                    Err(IssuerError::Rejected) => Err(Refused(expired).into()),
                    Err(IssuerError::Failed(error)) => Err(error),
                }
            }
            Source::File(path) => {
                let source = format!("--token-file {}", path.display());
                job_token(&std::fs::read(&path).with_context(|| format!("cannot read {source}"))?, &source)
            }
            Source::Command(script) => {
                let output =
                    Command::new("sh").args(["-c", &script]).stdin(Stdio::null()).stderr(Stdio::inherit()).output()?;
                ensure!(output.status.success(), "--token-command failed with {}", output.status);
                job_token(&output.stdout, "--token-command")
            }
        }
    }

    async fn request_cluster_token(&self, platform: &Token, access: &AccessName) -> anyhow::Result<ClusterToken> {
        call(&self.state.server, ACCESS_PATH, Some(&platform.token), Some(json!(access))).await
    }

    fn token_path(&self, AccessName { namespace, name }: &AccessName) -> std::path::PathBuf {
        self.dir.join("tokens").join(allotment_pki::login::digest(&format!("{namespace}/{name}")))
    }
}

/// Reads the expiry of a CI job's token. The platform verifies it.
fn job_token(bytes: &[u8], source: &str) -> anyhow::Result<Token> {
    let token = String::from_utf8_lossy(bytes).trim().to_owned();
    let expiry = claimed_expiry(&token);
    let expires_at = expiry.with_context(|| format!("{source} must yield only a JSON Web Token with an expiry"))?;
    ensure!(Timestamp::now() < expires_at, "the token from {source} expired at {expires_at}; get a new one");
    Ok(Token { token, expires_at })
}

/// Returns the `exp` claim, if `token` is a JSON Web Token and nothing else.
fn claimed_expiry(token: &str) -> Option<Timestamp> {
    if token.contains(char::is_whitespace) {
        return None;
    }
    let payload = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    let claims: Value = serde_json::from_slice(&payload).ok()?;
    let seconds = claims.field("exp").as_f64()?;
    Timestamp::from_second(seconds as i64).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn personal_token_is_exchanged_again_within_two_minutes() {
        let expires_at = Timestamp::now() + SignedDuration::from_hours(1);
        let token = serde_json::from_value(json!({"token": "a", "expiresAt": expires_at})).unwrap();
        let cached = Cached::new(token, CLUSTER_TOKEN_REUSE);
        assert!(cached.fresh().is_some());
        assert!(cached.renew_after < Timestamp::now() + SignedDuration::from_mins(2));
    }
}
