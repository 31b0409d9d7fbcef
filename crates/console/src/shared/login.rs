//! Pending logins, which only the browser stores.
//!
//! A cookie holds a random value, a deadline and the page to return to. The state, the nonce and the PKCE verifier are
//! HMACs of that cookie. A matching state therefore proves that this process issued the cookie, unchanged.

use std::time::Duration;

use allotment_client::login::Challenge;
use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::Timestamp;

use crate::guard::random_token;

/// The time that a user has to sign in at the issuer.
pub(super) const LOGIN_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// Maximum length of the path to return to. Browsers drop a cookie of more than 4 KiB.
const MAX_PATH_BYTES: usize = 2048;

/// The key that the secrets of all logins derive from.
pub(super) struct Logins(hmac::Key);

/// The values of one login.
pub(super) struct Login {
    pub(super) cookie: String,
    pub(super) challenge: Challenge,
    /// The path and query to return to. It starts with a slash.
    pub(super) path: String,
}

impl Logins {
    pub(super) fn new() -> anyhow::Result<Self> {
        Ok(Logins(hmac::Key::new(hmac::HMAC_SHA256, random_token()?.as_bytes())))
    }

    pub(super) fn start(&self, path: &str, now: Timestamp) -> anyhow::Result<Login> {
        let is_view = path.starts_with('/') && !path.starts_with("/auth/") && path.len() <= MAX_PATH_BYTES;
        let path = if is_view { path } else { "/" };
        let deadline = (now + LOGIN_TIMEOUT).as_second();
        let cookie = format!("{deadline}.{}.{}", URL_SAFE_NO_PAD.encode(path), random_token()?);
        Ok(self.derive(cookie, path.to_owned()))
    }

    /// Returns the login that the cookie describes, if `state` belongs to it and it has not expired.
    pub(super) fn resume(&self, cookie: &str, state: &str, now: Timestamp) -> Option<Login> {
        let mut parts = cookie.split('.');
        let deadline: i64 = parts.next()?.parse().ok()?;
        let path = String::from_utf8(URL_SAFE_NO_PAD.decode(parts.next()?).ok()?).ok()?;
        let login = self.derive(cookie.to_owned(), path);
        verify_slices_are_equal(login.challenge.state.as_bytes(), state.as_bytes()).ok()?;
        (now.as_second() < deadline).then_some(login)
    }

    fn derive(&self, cookie: String, path: String) -> Login {
        let secret = |name: &str| URL_SAFE_NO_PAD.encode(hmac::sign(&self.0, format!("{name} {cookie}").as_bytes()));
        let (state, nonce, verifier) = (secret("state"), secret("nonce"), secret("verifier"));
        Login { cookie, challenge: Challenge { state, nonce, verifier }, path }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    #[test]
    fn resumes_only_an_unchanged_login_with_its_own_state() {
        let logins = Logins::new().unwrap();
        let (login, other) = (logins.start("/a?b", NOW).unwrap(), logins.start("/a?b", NOW).unwrap());
        let resumed = logins.resume(&login.cookie, &login.challenge.state, NOW).unwrap();
        assert_eq!((resumed.path.as_str(), resumed.challenge.verifier), ("/a?b", login.challenge.verifier));

        for state in [other.challenge.state.as_str(), login.challenge.nonce.as_str(), ""] {
            assert!(logins.resume(&login.cookie, state, NOW).is_none());
        }
        assert!(logins.resume(&format!("9{}", login.cookie), &login.challenge.state, NOW).is_none());
        assert!(logins.resume(&login.cookie, &login.challenge.state, NOW + LOGIN_TIMEOUT).is_none());
        assert!(Logins::new().unwrap().resume(&login.cookie, &login.challenge.state, NOW).is_none());
    }

    #[test]
    fn returns_only_to_a_view() {
        for path in ["", ".example/", "@example/", "/auth/callback?code=x"] {
            assert_eq!(Logins::new().unwrap().start(path, NOW).unwrap().path, "/", "{path}");
        }
    }
}
