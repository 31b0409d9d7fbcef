//! The pages to which pending logins return. A cookie holds them, so they survive a restart of the console.
//!
//! The `state` parameter is no place for them: Keycloak repeats it in its response headers, of which nginx by default
//! accepts only 4 KiB.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use oauth2::url::{Position, Url};

const MAX_PATH_BYTES: usize = 1024;
/// The cookie and the other headers of a response must fit into those 4 KiB.
const MAX_COOKIE_BYTES: usize = 2048;
/// The length of the random start of a state, which identifies its entry.
const KEY_LENGTH: usize = 8;

/// A path and query of one of the console's views. It starts with exactly one slash.
pub(super) struct ReturnPath(String);

impl ReturnPath {
    /// Accepts any text. It drops a query that is too long, and replaces all but a view's path with the start page.
    pub(super) fn new(text: &str) -> Self {
        let is_path = text.starts_with('/') && text.bytes().all(|byte| byte.is_ascii_graphic());
        // The parser resolves dot segments and backslashes, as the browser will.
        let url = Url::parse(&format!("https://console{text}")).ok().filter(|_| is_path);
        let view = url.filter(|url| !["//", "/auth/", "/api/"].iter().any(|prefix| url.path().starts_with(prefix)));
        let mut forms = view.iter().flat_map(|url| [&url[Position::BeforePath..Position::AfterQuery], url.path()]);
        ReturnPath(forms.find(|form| form.len() <= MAX_PATH_BYTES).unwrap_or("/").to_owned())
    }

    /// Returns the path that the cookie holds for a login, or the start page.
    pub(super) fn find(cookie: &str, state: &str) -> Self {
        let entry = cookie.split('.').find_map(|entry| entry.strip_prefix(state.get(..KEY_LENGTH)?));
        ReturnPath::new(&String::from_utf8_lossy(
            &URL_SAFE_NO_PAD.decode(entry.unwrap_or_default()).unwrap_or_default(),
        ))
    }

    /// Returns the cookie with this path first, and as many of the latest other entries as fit.
    pub(super) fn add_to(&self, cookie: &str, state: &str) -> String {
        let mut entries = format!("{state:.KEY_LENGTH$}{}", URL_SAFE_NO_PAD.encode(&self.0));
        for entry in cookie.split('.').filter(|entry| !entry.is_empty()) {
            if entries.len() + entry.len() >= MAX_COOKIE_BYTES {
                break;
            }
            entries.extend([".", entry]);
        }
        entries
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returns_only_to_a_view() {
        let long = "x".repeat(MAX_PATH_BYTES);
        let (long_query, long_path) = (format!("/a?{long}"), format!("/{long}"));
        let kept =
            [("/a/b?q=%2F%2Fc", "/a/b?q=%2F%2Fc"), ("/%2Fhost", "/%2Fhost"), ("/a#b", "/a"), (&long_query, "/a")];
        let hosts = ["", ".host/", "@host/", ":1/", "https://host/", "//host", "/\\host", "\\/host", "%2F%2Fhost"];
        let hidden = ["/\t/host", "/\r\nx: y", "/\0", "/ /host", "/\u{2028}", "/.//host", "/a/%2e%2E//host"];
        let others = ["/auth/callback?code=x", "/a/../auth/login", "/api/views/", &long_path];
        for (text, expect) in hosts.into_iter().chain(hidden).chain(others).map(|text| (text, "/")).chain(kept) {
            assert_eq!(ReturnPath::new(text).as_str(), expect, "{text:?}");
            let cookie = format!("12345678{}", URL_SAFE_NO_PAD.encode(text));
            assert_eq!(ReturnPath::find(&cookie, "12345678.rest").as_str(), expect, "{text:?}");
        }
    }

    #[test]
    fn cookie_keeps_the_latest_paths() {
        let state = |index: usize| format!("{index:08}.rest");
        let add = |cookie: String, index| ReturnPath::new(&format!("/{index}")).add_to(&cookie, &state(index));
        let cookie = (0..1000).fold(String::new(), add);
        assert!(cookie.len() <= MAX_COOKIE_BYTES);
        let paths = [state(999), state(998), state(0), String::new()].map(|state| ReturnPath::find(&cookie, &state).0);
        assert_eq!(paths, ["/999", "/998", "/", "/"]);
    }
}
