//! Reads a visitor's request: the name that it asks for, the kind of its client, and the URL that the client sent.

use http::Method;
use http::header::{ACCEPT, HOST, UPGRADE, USER_AGENT};
use http::request::Parts;

/// The longest DNS name.
const MAX_NAME_LENGTH: usize = 253;
/// Says whether a browser loads a page, or a script makes the request.
const FETCH_MODE: &str = "sec-fetch-mode";
/// Traefik's `stripPrefix` and `stripPrefixRegex` each add the prefix that they remove.
const FORWARDED_PREFIX: &str = "x-forwarded-prefix";
/// Traefik's `replacePath` and `replacePathRegex` each add the path that they replace.
const REPLACED_PATH: &str = "x-replaced-path";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Client {
    /// A browser that loads a page, and can therefore show one and reload it.
    Browser,
    Other,
}

/// Returns the requested host name, in the form in which clusters publish it.
pub(super) fn host_name(request: &Parts) -> Option<String> {
    let name = match request.uri.host() {
        Some(name) => name,
        None => request.headers.get(HOST)?.to_str().ok()?.split(':').next()?,
    };
    let name = name.strip_suffix('.').unwrap_or(name);
    if name.is_empty() || name.len() > MAX_NAME_LENGTH {
        return None;
    }
    Some(name.to_ascii_lowercase())
}

pub(super) fn client(request: &Parts) -> Client {
    let is_read = request.method == Method::GET || request.method == Method::HEAD;
    let mut accepted = request.headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let accepts_html = accepted.any(|types| types.to_ascii_lowercase().contains("text/html"));
    if !is_read || !accepts_html || request.headers.contains_key(UPGRADE) {
        return Client::Other;
    }

    if loads_page(request) { Client::Browser } else { Client::Other }
}

/// Programs accept HTML too, as Java's `HttpURLConnection` does by default.
fn loads_page(request: &Parts) -> bool {
    if let Some(mode) = request.headers.get(FETCH_MODE) {
        return mode == "navigate";
    }

    // Browsers send that header only over HTTPS and to localhost.
    request.headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"))
}

/// Returns the path that the client sent, before a middleware of its route changed it. It starts with a slash.
///
/// The headers do not tell the order of the middlewares, so prefixes count as stripped before a replacement.
pub(super) fn original_path(request: &Parts) -> String {
    let mut path = String::new();
    for prefix in header_paths(request, FORWARDED_PREFIX) {
        // Traefik gives the rest of the path a leading slash.
        push_escaped(&mut path, prefix.strip_suffix(b"/").unwrap_or(prefix), b"?#");
    }
    let own = request.uri.path();
    match header_paths(request, REPLACED_PATH).next() {
        Some(replaced) => push_escaped(&mut path, replaced, b"?#"),
        None if own.starts_with('/') => push_escaped(&mut path, own.as_bytes(), b""),
        None => path.push('/'),
    }
    path
}

/// Returns a reference to the URL that the client sent. It is printable ASCII, and cannot name another host.
pub(super) fn location(request: &Parts) -> String {
    let mut location = original_path(request);
    // Clients read `//x`, and browsers also `/\x`, as the host `x`. They remove the added segment again.
    if location.starts_with("//") || location.starts_with("/\\") {
        location.insert_str(0, "/.");
    }
    if let Some(query) = request.uri.query() {
        location.push('?');
        push_escaped(&mut location, query.as_bytes(), b"");
    }
    location
}

/// Returns the values of a header that are absolute paths. A client can send any other value.
fn header_paths<'a>(request: &'a Parts, name: &'static str) -> impl Iterator<Item = &'a [u8]> {
    let values = request.headers.get_all(name).into_iter().map(|value| value.as_bytes());
    values.filter(|value| value.starts_with(b"/"))
}

/// Appends `bytes`, and percent-encodes the `reserved` and unprintable ones. Traefik's headers can have decoded paths.
fn push_escaped(text: &mut String, bytes: &[u8], reserved: &[u8]) {
    for byte in bytes {
        if byte.is_ascii_graphic() && !reserved.contains(byte) {
            text.push(char::from(*byte));
        } else {
            text.push_str(&format!("%{byte:02X}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    type Headers<'a> = &'a [(&'a str, &'a str)];

    fn request(method: &str, target: &str, headers: Headers<'_>) -> Parts {
        let mut builder = Request::builder().method(method).uri(target);
        for (name, value) in headers {
            builder = builder.header(*name, value.as_bytes());
        }
        builder.body(()).unwrap().into_parts().0
    }

    #[test]
    fn host_name_has_no_port_final_dot_or_capitals() {
        let long = "a".repeat(MAX_NAME_LENGTH + 1);
        let cases = [
            ("/", "web.example.test", Some("web.example.test")),
            ("/", "Web.Example.test.:8080", Some("web.example.test")),
            ("http://web.example.test:80/", "other.example.test", Some("web.example.test")),
            ("/", ":80", None),
            ("/", "wéb.example.test", None),
            ("/", long.as_str(), None),
        ];
        for (target, host, expected) in cases {
            assert_eq!(host_name(&request("GET", target, &[("host", host)])).as_deref(), expected, "{target} {host}");
        }
        assert_eq!(host_name(&request("GET", "/", &[])), None);
    }

    #[test]
    fn only_a_page_load_counts_as_a_browser() {
        let html = ("accept", "text/html,application/xhtml+xml,*/*;q=0.8");
        let browser = ("user-agent", "Mozilla/5.0 (X11; Linux x86_64)");
        let cases: [(&str, Headers<'_>, Client); 10] = [
            ("GET", &[html, browser], Client::Browser),
            ("GET", &[html, (FETCH_MODE, "navigate")], Client::Browser),
            ("HEAD", &[("accept", "image/png"), ("accept", "Text/HTML"), browser], Client::Browser),
            ("GET", &[html, ("user-agent", "Java/17.0.13")], Client::Other),
            ("GET", &[html, browser, (FETCH_MODE, "cors")], Client::Other),
            ("GET", &[("accept", "*/*"), browser], Client::Other),
            ("GET", &[], Client::Other),
            ("POST", &[html, browser], Client::Other),
            ("OPTIONS", &[html, browser], Client::Other),
            ("GET", &[html, browser, ("upgrade", "websocket")], Client::Other),
        ];
        for (method, headers, expected) in cases {
            assert_eq!(client(&request(method, "/", headers)), expected, "{method} {headers:?}");
        }
    }

    #[test]
    fn location_is_the_path_and_query_that_the_client_sent() {
        let cases: [(&str, Headers<'_>, &str); 9] = [
            ("/a%2Fb?c=%20&d", &[], "/a%2Fb?c=%20&d"),
            ("http://web.example.test/a?b", &[], "/a?b"),
            ("*", &[], "/"),
            ("/users?a", &[(FORWARDED_PREFIX, "/api")], "/api/users?a"),
            ("/users", &[(FORWARDED_PREFIX, "/api/"), (FORWARDED_PREFIX, "/v1")], "/api/v1/users"),
            ("/users", &[(FORWARDED_PREFIX, "/")], "/users"),
            ("/new?a", &[(REPLACED_PATH, "/first"), (REPLACED_PATH, "/second")], "/first?a"),
            ("/new", &[(FORWARDED_PREFIX, "/api"), (REPLACED_PATH, "/old")], "/api/old"),
            ("/new", &[(REPLACED_PATH, "/a b?é#")], "/a%20b%3F%C3%A9%23"),
        ];
        for (target, headers, expected) in cases {
            assert_eq!(location(&request("GET", target, headers)), expected, "{target} {headers:?}");
        }
    }

    #[test]
    fn location_never_names_another_host() {
        let cases: [(&str, Headers<'_>, &str); 8] = [
            ("//other.test/a", &[], "/.//other.test/a"),
            ("/\\other.test", &[], "/./\\other.test"),
            ("/a", &[(FORWARDED_PREFIX, "//other.test")], "/.//other.test/a"),
            ("/other.test", &[(FORWARDED_PREFIX, "//")], "/.//other.test"),
            ("/a", &[(FORWARDED_PREFIX, "https://other.test")], "/a"),
            ("/a", &[(REPLACED_PATH, "https://other.test")], "/a"),
            ("/a", &[(REPLACED_PATH, "/\\other.test")], "/./\\other.test"),
            ("/a", &[(REPLACED_PATH, "/\t/other.test")], "/%09/other.test"),
        ];
        for (target, headers, expected) in cases {
            assert_eq!(location(&request("GET", target, headers)), expected, "{target} {headers:?}");
        }
    }
}
