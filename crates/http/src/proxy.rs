//! Selects the proxy for a server by the rules of Go's `httpproxy` package, which kubectl uses.

use std::net::IpAddr;

use http::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use ipnet::IpNet;

use crate::Error;
use crate::url::{is_https, port};

/// An HTTP, HTTPS or SOCKS5 proxy, with its credentials.
#[derive(Clone)]
pub struct Proxy(pub(crate) Intercept);

impl Proxy {
    /// Parses a proxy's URL. The scheme defaults to `http`.
    pub fn parse(url: &str) -> Option<Self> {
        // A matcher without exceptions returns its proxy for any URL.
        let matcher = Matcher::builder().all(url.trim()).build_strict().ok()?;
        let proxy = matcher.intercept(&Uri::from_static("https://any"))?;
        matches!(proxy.uri().scheme_str(), Some("http" | "https" | "socks5" | "socks5h")).then_some(Proxy(proxy))
    }

    /// Returns the proxy that `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` select for a server.
    pub fn from_environment(server: &Uri) -> Result<Option<Self>, Error> {
        Proxy::select(server, None, &|name| std::env::var(name).ok())
    }

    /// Selects a proxy like [`Proxy::from_environment`], but falls back to `ALL_PROXY`, as curl does.
    pub(crate) fn for_download(server: &Uri) -> Result<Option<Self>, Error> {
        Proxy::select(server, Some("ALL_PROXY"), &|name| std::env::var(name).ok())
    }

    fn select(
        server: &Uri,
        fallback: Option<&'static str>,
        lookup: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, Error> {
        let variable = |name: &str| {
            [name.to_owned(), name.to_lowercase()]
                .iter()
                .filter_map(|name| lookup(name))
                .find(|value| !value.is_empty())
        };
        if is_exempt(server, &variable("NO_PROXY").unwrap_or_default()) {
            return Ok(None);
        }
        let mut names = std::iter::once(if is_https(server) { "HTTPS_PROXY" } else { "HTTP_PROXY" }).chain(fallback);
        names.find_map(|name| Some(Proxy::parse(&variable(name)?).ok_or(Error::ProxyVariable(name)))).transpose()
    }

    /// Returns the proxy's URL without its credentials.
    pub fn url(&self) -> &Uri {
        self.0.uri()
    }

    pub(crate) fn is_socks(&self) -> bool {
        self.0.uri().scheme_str().is_some_and(|scheme| scheme.starts_with("socks"))
    }
}

/// Returns whether the server is on this machine or matches an entry of `no_proxy`.
fn is_exempt(server: &Uri, no_proxy: &str) -> bool {
    let host = server.host().unwrap_or_default().trim_matches(['[', ']']).to_ascii_lowercase();
    let address = host.parse::<IpAddr>().ok();
    let matches = |entry: &str| {
        if let Ok(network) = entry.parse::<IpNet>() {
            return address.is_some_and(|address| network.contains(&address));
        }
        let (name, entry_port) = match entry.rsplit_once(':') {
            Some((name, port)) if entry.parse::<IpAddr>().is_err() && !entry.ends_with(']') => (name, Some(port)),
            Some(_) | None => (entry, None),
        };
        let is_host = match name.trim_matches(['[', ']']).parse::<IpAddr>() {
            Ok(listed) => address == Some(listed),
            Err(_) => address.is_none() && matches_domain(&host, name),
        };
        entry == "*" || is_host && entry_port.is_none_or(|listed| listed.parse() == Ok(port(server)))
    };
    host == "localhost"
        || address.is_some_and(|address| address.is_loopback())
        || no_proxy.to_ascii_lowercase().split(',').map(str::trim).filter(|entry| !entry.is_empty()).any(matches)
}

/// `example.com` matches itself and its subdomains. `.example.com` and `*.example.com` match only the subdomains.
fn matches_domain(host: &str, pattern: &str) -> bool {
    match pattern.strip_prefix("*.").or_else(|| pattern.strip_prefix('.')) {
        Some(domain) => host.ends_with(&format!(".{domain}")),
        None => host == pattern || host.ends_with(&format!(".{pattern}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selects_the_variable_by_scheme() {
        let all = [("https_proxy", "secure"), ("HTTP_PROXY", "plain"), ("ALL_PROXY", "all"), ("no_proxy", "direct")];
        let select = |server, fallback, variables: &[(&str, &str)]| {
            let lookup = |name: &str| variables.iter().find(|(key, _)| *key == name).map(|(_, url)| (*url).to_owned());
            let proxy = Proxy::select(&Uri::from_static(server), fallback, &lookup).map_err(|error| error.to_string());
            proxy.map(|proxy| proxy.map(|proxy| proxy.url().host().unwrap().to_owned()).unwrap_or_default())
        };
        assert_eq!(select("https://a", Some("ALL_PROXY"), &all).unwrap(), "secure");
        assert_eq!(select("http://a", Some("ALL_PROXY"), &all).unwrap(), "plain");
        assert_eq!(select("https://a", Some("ALL_PROXY"), &all[1..]).unwrap(), "all");
        assert_eq!(select("https://a", None, &all[1..]).unwrap(), "");
        assert_eq!(select("https://direct", Some("ALL_PROXY"), &all).unwrap(), "");
        assert!(select("http://a", None, &[("HTTP_PROXY", "ftp://a")]).unwrap_err().starts_with("HTTP_PROXY is not"));
    }

    #[test]
    fn matches_no_proxy_against_the_server() {
        for (server, no_proxy, expected) in [
            ("https://api.example.com", "", false),
            ("https://localhost:6443", "", true),
            ("https://127.0.0.2", "", true),
            ("https://[::1]:6443", "", true),
            ("https://192.0.2.1", "*", true),
            ("https://api.example.com", "other, Example.COM", true),
            ("https://notexample.com", "example.com", false),
            ("https://example.com", ".example.com", false),
            ("https://api.example.com", "*.example.com", true),
            ("https://api.example.com", "api.example.com:443", true),
            ("https://api.example.com:6443", "api.example.com:443", false),
            ("https://192.0.2.1:6443", "192.0.2.0/24", true),
            ("https://192.0.2.1:6443", "192.0.2.1:6443", true),
            ("https://192.0.2.1:6443", "2.1,192.0.2.10,198.51.100.0/24", false),
            ("https://[2001:db8::1]:6443", "2001:db8::1", true),
            ("https://[2001:db8::1]:6443", "[2001:db8::1]:443", false),
        ] {
            assert_eq!(is_exempt(&server.parse().unwrap(), no_proxy), expected, "{server} with {no_proxy:?}");
        }
    }
}
