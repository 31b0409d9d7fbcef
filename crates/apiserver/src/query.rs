//! Parses query strings, preserving the order of parameters.

use percent_encoding::percent_decode_str;

/// A decoded query string.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    pairs: Vec<(String, String)>,
}

impl Query {
    /// Parses `application/x-www-form-urlencoded` text. Like Go, drops pairs that contain a semicolon, because servers
    /// disagree on whether it is a separator.
    pub fn parse(text: &str) -> Self {
        let pairs = text.split('&').filter(|part| !part.is_empty() && !part.contains(';')).map(|part| {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            (decode_form(name), decode_form(value))
        });
        Query { pairs: pairs.collect() }
    }

    /// Returns the first value of `name`.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.pairs.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns the first value of `name`, or an empty string.
    pub fn text(&self, name: &str) -> &str {
        self.get(name).unwrap_or_default()
    }

    /// Returns all values of `name`.
    pub fn all<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        self.pairs.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Reads a boolean like Kubernetes: true if present and neither `0` nor `false`, ignoring case.
    pub fn flag(&self, name: &str) -> bool {
        self.get(name).is_some_and(|value| value != "0" && !value.eq_ignore_ascii_case("false"))
    }
}

fn decode_form(text: &str) -> String {
    if text.contains('+') { decode_percent(&text.replace('+', " ")) } else { decode_percent(text) }
}

/// Percent-decodes `text`. Keeps invalid escapes and replaces invalid UTF-8.
pub(crate) fn decode_percent(text: &str) -> String {
    if !text.contains('%') {
        return text.to_owned();
    }
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_names_and_values() {
        let query = Query::parse("a=1&labelSelector=x%3Dy+z&a=2&flag&bad=%zz%4");
        assert_eq!(query.get("a"), Some("1"));
        assert_eq!(query.all("a").collect::<Vec<_>>(), ["1", "2"]);
        assert_eq!(query.text("labelSelector"), "x=y z");
        assert_eq!(query.text("bad"), "%zz%4");
        assert_eq!(query.get("absent"), None);
        assert!(query.flag("flag") && !query.flag("absent"));
        for (text, on) in [("false", false), ("False", false), ("0", false), ("", true), ("maybe", true)] {
            assert_eq!(Query::parse(&format!("watch={text}")).flag("watch"), on, "{text}");
        }
        assert_eq!(Query::parse("a=1;b=2&c=3"), Query::parse("c=3"), "a semicolon is not a separator");
    }
}
