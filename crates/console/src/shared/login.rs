//! Pending logins, of which the console stores nothing.
//!
//! The `state` parameter holds a random value, a deadline and a signature. A cookie holds a
//! random ID of the browser, which all of its tabs share. The signature, the nonce and the PKCE verifier are HMACs of
//! both. A valid signature therefore proves that this process started the login, in this browser.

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

/// The key that the secrets of all logins derive from.
pub(super) struct Logins(hmac::Key);

impl Logins {
    pub(super) fn new() -> anyhow::Result<Self> {
        Ok(Logins(hmac::Key::new(hmac::HMAC_SHA256, random_token()?.as_bytes())))
    }

    /// Starts a login. Also returns the browser's ID, which is `cookie` if another login has already set that.
    pub(super) fn start(&self, cookie: &str, now: Timestamp) -> anyhow::Result<(String, Challenge)> {
        let new = random_token()?;
        let is_id = cookie.len() == new.len() && URL_SAFE_NO_PAD.decode(cookie).is_ok();
        let browser = if is_id { cookie.to_owned() } else { new };
        let deadline = (now + LOGIN_TIMEOUT).as_second();
        let challenge = self.derive(&browser, &format!("{}.{deadline}", random_token()?));
        Ok((browser, challenge))
    }

    /// Returns the secrets of a login, if this browser has started it and it has not expired.
    pub(super) fn resume(&self, browser: &str, state: &str, now: Timestamp) -> Option<Challenge> {
        let (login, _signature) = state.rsplit_once('.')?;
        let challenge = self.derive(browser, login);
        verify_slices_are_equal(challenge.state.as_bytes(), state.as_bytes()).ok()?;
        let deadline: i64 = login.split('.').nth(1)?.parse().ok()?;
        (now.as_second() < deadline).then_some(challenge)
    }

    fn derive(&self, browser: &str, login: &str) -> Challenge {
        let secret =
            |name: &str| URL_SAFE_NO_PAD.encode(hmac::sign(&self.0, format!("{name} {browser} {login}").as_bytes()));
        Challenge {
            state: format!("{login}.{}", secret("state")),
            nonce: secret("nonce"),
            verifier: secret("verifier"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    #[test]
    fn resumes_only_an_unchanged_login_in_its_own_browser() {
        let logins = Logins::new().unwrap();
        let (browser, login) = logins.start("", NOW).unwrap();
        assert_eq!(logins.resume(&browser, &login.state, NOW).unwrap().verifier, login.verifier);

        let (other_browser, other) = logins.start("not an ID", NOW).unwrap();
        for state in [&other.state, &login.nonce, &format!("A{}", login.state), &login.state.replacen('.', ".9", 1)] {
            assert!(logins.resume(&browser, state, NOW).is_none(), "{state}");
        }
        for cookie in [other_browser.as_str(), ""] {
            assert!(logins.resume(cookie, &login.state, NOW).is_none());
        }
        assert!(logins.resume(&browser, &login.state, NOW + LOGIN_TIMEOUT).is_none());
        assert!(Logins::new().unwrap().resume(&browser, &login.state, NOW).is_none());
    }

    #[test]
    fn second_login_leaves_the_first_valid() {
        let logins = Logins::new().unwrap();
        let (browser, first) = logins.start("", NOW).unwrap();
        let (browser, second) = logins.start(&browser, NOW).unwrap();
        assert_ne!(first.verifier, second.verifier);
        assert!([first, second].iter().all(|login| logins.resume(&browser, &login.state, NOW).is_some()));
    }
}
