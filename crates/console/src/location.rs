//! Parses and builds the URLs of views.

use std::collections::BTreeMap;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// Everything except the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The decoded path and query of a view.
#[derive(Clone, Debug, Default)]
pub(crate) struct Location {
    segments: Vec<String>,
    query: BTreeMap<String, String>,
}

impl Location {
    pub(crate) fn parse(path: &str, query: &str) -> Self {
        let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let field = |text: &str| decode(&text.replace('+', " "));
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        Location {
            segments: path.split('/').filter(|segment| !segment.is_empty()).map(decode).collect(),
            query: pairs.map(|(name, value)| (field(name), field(value))).collect(),
        }
    }

    pub(crate) fn segments(&self) -> Vec<&str> {
        self.segments.iter().map(String::as_str).collect()
    }

    /// Returns a query parameter, or an empty string.
    pub(crate) fn param(&self, name: &str) -> &str {
        self.query.get(name).map_or("", |value| value.trim())
    }

    /// Returns this URL with some query parameters replaced. An empty value removes its parameter.
    pub(crate) fn with(&self, changes: &[(&str, &str)]) -> String {
        let mut query: BTreeMap<&str, &str> = self.query.iter().map(|(name, value)| (&**name, &**value)).collect();
        query.extend(changes.iter().copied());
        url(&self.segments(), &query.into_iter().collect::<Vec<_>>())
    }
}

/// Builds a URL from path segments and the query parameters that have a value.
pub(crate) fn url(segments: &[&str], query: &[(&str, &str)]) -> String {
    let encode = |text: &str| utf8_percent_encode(text, RESERVED).to_string();
    let path: Vec<String> = segments.iter().map(|segment| encode(segment)).collect();
    let query = query.iter().filter(|(_, value)| !value.is_empty());
    let query: Vec<String> = query.map(|(name, value)| format!("{}={}", encode(name), encode(value))).collect();
    format!("/{}{}{}", path.join("/"), if query.is_empty() { "" } else { "?" }, query.join("&"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_survive_a_round_trip() {
        let built = url(&["a/b", "c d"], &[("q", "x&y=+é"), ("empty", "")]);
        let (path, query) = built.split_once('?').expect("a query");
        let location = Location::parse(path, query);
        assert_eq!((location.segments(), location.param("q")), (vec!["a/b", "c d"], "x&y=+é"));
        assert_eq!(location.with(&[("q", ""), ("page", "2")]), "/a%2Fb/c%20d?page=2");
    }
}
