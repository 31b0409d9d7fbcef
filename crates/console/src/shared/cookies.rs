//! The cookies of the shared console. The prefix `__Host-` keeps other hosts in the domain from setting them.

use std::time::Duration;

use http::header::{COOKIE, SET_COOKIE};
use http::{HeaderMap, HeaderValue};

use crate::response::Response;

/// The session's random ID.
pub(super) const SESSION: Cookie = Cookie("__Host-allot-session");
/// The random ID that ties the pending logins to this browser.
pub(super) const LOGIN: Cookie = Cookie("__Host-allot-login");
/// The pages to which the latest logins return.
pub(super) const RETURN_PATHS: Cookie = Cookie("__Host-allot-return");
/// The namespaces that the user has added, separated by dots.
pub(super) const NAMESPACES: Cookie = Cookie("__Host-allot-namespaces");

/// The name of a cookie.
#[derive(Clone, Copy)]
pub(super) struct Cookie(&'static str);

impl Cookie {
    /// Returns the value, or an empty string.
    pub(super) fn get(self, headers: &HeaderMap) -> &str {
        // The cookies of other applications can contain any bytes.
        let mut pairs = headers.get_all(COOKIE).iter().flat_map(|header| header.as_bytes().split(|byte| *byte == b';'));
        let value = pairs.find_map(|pair| pair.trim_ascii().strip_prefix(self.0.as_bytes())?.strip_prefix(b"="));
        value.and_then(|value| str::from_utf8(value).ok()).unwrap_or_default()
    }

    /// Sets the cookie. With `SameSite=Strict`, the browser would not send it when it returns from the issuer.
    pub(super) fn set(self, mut response: Response, value: &str, lifetime: Duration) -> Response {
        let cookie =
            format!("{}={value}; Max-Age={}; Path=/; Secure; HttpOnly; SameSite=Lax", self.0, lifetime.as_secs());
        if let Ok(header) = HeaderValue::try_from(cookie) {
            response.headers_mut().append(SET_COOKIE, header);
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_a_cookie_among_those_of_other_applications() {
        let header = HeaderValue::from_bytes(b"a=\xff; __Host-allot-session2=x; __Host-allot-session=id").unwrap();
        let headers = HeaderMap::from_iter([(COOKIE, header)]);
        assert_eq!((SESSION.get(&headers), LOGIN.get(&headers)), ("id", ""));
    }
}
