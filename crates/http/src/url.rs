//! The parts of a URL, and the resolution of a redirect's target.

use http::Uri;
use percent_encoding::{AsciiSet, CONTROLS, percent_encode};

/// The characters that servers leave unescaped in a `Location` header, although a URL cannot contain them.
const FORBIDDEN: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`');

/// Returns whether the URL's scheme is `https`.
pub fn is_https(url: &Uri) -> bool {
    url.scheme_str() == Some("https")
}

/// Returns the URL's port, or the default of its scheme.
pub(crate) fn port(url: &Uri) -> u16 {
    url.port_u16().unwrap_or(if is_https(url) { 443 } else { 80 })
}

/// Splits the authority into `USER:PASSWORD`, which is still escaped, and `HOST:PORT`.
pub(crate) fn split_authority(url: &Uri) -> (Option<&str>, &str) {
    let authority = url.authority().map_or("", |authority| authority.as_str());
    authority.rsplit_once('@').map_or((None, authority), |(user, host)| (Some(user), host))
}

pub(crate) fn is_same_origin(a: &Uri, b: &Uri) -> bool {
    let origin = |url: &Uri| (is_https(url), url.host().map(str::to_ascii_lowercase), port(url));
    origin(a) == origin(b)
}

/// Resolves a `Location` header against the request's URL, as in section 5.2 of RFC 3986.
pub(crate) fn resolve(base: &Uri, location: &[u8]) -> Option<Uri> {
    let location = percent_encode(location, FORBIDDEN).to_string();
    let location = location.split('#').next()?;
    let (path, query) = location.split_at(location.find('?').unwrap_or(location.len()));
    let scheme = base.scheme_str()?;
    let origin = format!("{scheme}://{}", split_authority(base).1);
    let url = match path {
        _ if path.split('/').next()?.contains(':') => location.to_owned(),
        _ if path.starts_with("//") => format!("{scheme}:{location}"),
        _ if path.starts_with('/') => format!("{origin}{}{query}", remove_dot_segments(path)),
        "" if query.is_empty() => base.to_string(),
        "" => format!("{origin}{}{query}", base.path()),
        _ => {
            let (directory, _) = base.path().rsplit_once('/')?;
            format!("{origin}{}{query}", remove_dot_segments(&format!("{directory}/{path}")))
        }
    };
    url.parse().ok()
}

fn remove_dot_segments(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/').skip(1) {
        match segment {
            "." => {}
            ".." => drop(segments.pop()),
            _ => segments.push(segment),
        }
    }
    if path.ends_with("/.") || path.ends_with("/..") {
        segments.push("");
    }
    format!("/{}", segments.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_a_location() {
        let base = Uri::from_static("https://user:pw@a/b/c/d?q");
        for (location, expected) in [
            ("http://other:1/x?y=%2F#z", "http://other:1/x?y=%2F"),
            ("//other/x", "https://other/x"),
            ("/x//y?next=http://z/../", "https://a/x//y?next=http://z/../"),
            ("x", "https://a/b/c/x"),
            ("./sha256:0", "https://a/b/c/sha256:0"),
            ("../../../x", "https://a/x"),
            ("..", "https://a/b/"),
            ("?y", "https://a/b/c/d?y"),
            ("/a b/ü", "https://a/a%20b/%C3%BC"),
        ] {
            assert_eq!(resolve(&base, location.as_bytes()).unwrap().to_string(), expected);
        }
    }

    #[test]
    fn an_origin_is_the_scheme_host_and_port() {
        let is_same = |url| is_same_origin(&Uri::from_static("https://a/x"), &Uri::from_static(url));
        assert!(is_same("https://A:443/y"));
        assert!(!["http://a:443/x", "https://a:444/x", "https://b.a/x", "https://a@b/x"].into_iter().any(is_same));
    }
}
