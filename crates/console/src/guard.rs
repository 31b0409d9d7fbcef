//! Decides which HTTP requests a personal console answers.
//!
//! Browsers send cookies to every port of a host, so any other local server would receive one. The token therefore
//! arrives in the URL's fragment, stays in the origin's local storage, and is sent in the `Authorization` header.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use anyhow::anyhow;
use aws_lc_rs::constant_time::verify_slices_are_equal;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::header::{AUTHORIZATION, HOST, ORIGIN};
use http::uri::Authority;
use http::{HeaderMap, Method};

const TOKEN_BYTES: usize = 32;

/// The headers of every response. The page may load only its own files, and cannot be framed.
pub(crate) const SECURITY_HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; \
         trusted-types console",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
    ("cache-control", "no-store"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
];

/// The address and token of one console process.
pub(crate) struct Guard {
    address: SocketAddr,
    token: String,
}

impl Guard {
    pub(crate) fn new(address: SocketAddr) -> anyhow::Result<Self> {
        Ok(Guard { address, token: random_token()? })
    }

    /// Returns the URL to open. Browsers do not send its fragment to any server.
    pub(crate) fn url(&self) -> String {
        let mut address = self.address;
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        format!("http://{address}/#token={}", self.token)
    }

    /// Rejects requests that another website caused, and returns the reason.
    pub(crate) fn check_origin(&self, method: &Method, headers: &HeaderMap) -> Result<(), &'static str> {
        let host = headers.get(HOST).and_then(|host| host.to_str().ok()).filter(|host| self.is_own_host(host));
        let host =
            host.ok_or("the Host header does not name the console; open the URL that `allot console` printed")?;
        match headers.get(ORIGIN) {
            Some(origin) if origin.as_bytes() == format!("http://{host}").as_bytes() => Ok(()),
            None if method == Method::GET => Ok(()),
            Some(_) | None => Err("the Origin header does not name the console"),
        }
    }

    pub(crate) fn has_token(&self, headers: &HeaderMap) -> bool {
        let token = headers.get(AUTHORIZATION).and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
        token.is_some_and(|token| verify_slices_are_equal(token, self.token.as_bytes()).is_ok())
    }

    /// Accepts no DNS name but `localhost`, which defeats DNS rebinding. The port differs behind an SSH tunnel.
    fn is_own_host(&self, host: &str) -> bool {
        let Ok(authority) = host.parse::<Authority>() else { return false };
        let listening = self.address.ip();
        match authority.host().trim_matches(['[', ']']).parse::<IpAddr>() {
            Ok(ip) => ip.is_loopback() || ip == listening || listening.is_unspecified(),
            Err(_) => authority.host() == "localhost",
        }
    }
}

/// Returns 256 random bits as text for a URL or cookie.
pub(crate) fn random_token() -> anyhow::Result<String> {
    let mut token = [0; TOKEN_BYTES];
    aws_lc_rs::rand::fill(&mut token).map_err(|_| anyhow!("cannot generate a token: no random source"))?;
    Ok(URL_SAFE_NO_PAD.encode(token))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_its_own_addresses_as_host() {
        let check = |listen: &str, host: &str, expect: bool| {
            assert_eq!(Guard::new(listen.parse().unwrap()).unwrap().is_own_host(host), expect, "{host} on {listen}");
        };
        check("127.0.0.1:80", "127.0.0.1:80", true);
        check("127.0.0.1:80", "localhost:9000", true);
        check("[::1]:80", "[::1]:80", true);
        check("127.0.0.1:80", "192.0.2.1:80", false);
        check("127.0.0.1:80", "localhost.example:80", false);
        check("127.0.0.1:80", "", false);
        check("0.0.0.0:80", "192.0.2.1:80", true);
        check("0.0.0.0:80", "console.example:80", false);
    }
}
