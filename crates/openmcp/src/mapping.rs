//! The rules that select, for a namespace of OpenMCP, the namespace of its native requests.

use std::collections::BTreeMap;
use std::str::FromStr;

use allotment_machinery::names::{dns1123_label, label_value, qualified_name};

/// A rule `FROM=TO`: the namespace `TO` holds the native requests for the OpenMCP objects in `FROM`.
///
/// `FROM` is `NAME` or `NAME[KEY=VALUE]`.
#[derive(Clone, Debug)]
pub struct NamespaceMapping {
    name: Pattern,
    label: Option<Label>,
    to: String,
}

/// The reason why no rule applies to a namespace.
#[derive(Debug, PartialEq)]
pub(crate) enum Unmapped<'a> {
    /// No rule has the namespace's name.
    Name,
    /// The namespace has none of the labels that the rules for its name read. This is the first of them.
    MissingLabel(&'a str),
    /// No rule has the value of this label.
    Value(&'a str),
}

/// The label that a rule requires.
#[derive(Clone, Debug)]
struct Label {
    key: String,
    value: Pattern,
}

/// A text, or a prefix followed by `*`.
#[derive(Clone, Debug)]
struct Pattern(String);

/// Returns the `TO` of the first rule that matches a namespace.
pub(crate) fn select<'a>(
    rules: &'a [NamespaceMapping],
    namespace: &str,
    labels: &BTreeMap<String, String>,
) -> Result<&'a str, Unmapped<'a>> {
    let mut unmapped = Unmapped::Name;
    for rule in rules.iter().filter(|rule| rule.name.matches(namespace)) {
        let Some(label) = &rule.label else {
            // OpenMCP can label a namespace after another controller has created it. A fallback must not take its
            // Clusters in the meantime, because they could never move to their team.
            if matches!(unmapped, Unmapped::MissingLabel(_)) {
                break;
            }
            return Ok(&rule.to);
        };
        match labels.get(&label.key) {
            Some(value) if label.value.matches(value) => return Ok(&rule.to),
            Some(_) => unmapped = Unmapped::Value(&label.key),
            None if unmapped == Unmapped::Name => unmapped = Unmapped::MissingLabel(&label.key),
            None => {}
        }
    }
    Err(unmapped)
}

impl NamespaceMapping {
    pub(crate) fn has_label(&self) -> bool {
        self.label.is_some()
    }
}

impl FromStr for NamespaceMapping {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((from, to)) = text.rsplit_once('=').filter(|(_, to)| !to.ends_with(']')) else {
            return Err("expected FROM=TO, such as `mcp--*=team-a` or `mcp--*[KEY=VALUE]=team-a`".to_owned());
        };
        let (name, label) = match from.split_once('[') {
            Some((name, rest)) => (name, Some(Label::parse(rest)?)),
            None => (from, None),
        };
        let pattern = Pattern(name.to_owned());
        if !dns1123_label(&pattern.example()).is_empty() {
            return Err(format!("FROM must start with the name of a namespace, or a prefix and `*`, not {name:?}"));
        }
        if !dns1123_label(to).is_empty() {
            return Err(format!("TO must be the name of one namespace, not {to:?}"));
        }
        Ok(NamespaceMapping { name: pattern, label, to: to.to_owned() })
    }
}

impl Label {
    /// Parses `KEY=VALUE]`.
    fn parse(text: &str) -> Result<Self, String> {
        let Some((key, value)) = text.strip_suffix(']').and_then(|label| label.split_once('=')) else {
            return Err("FROM must end in one label, as in `mcp--*[KEY=VALUE]=TO`".to_owned());
        };
        if !qualified_name(key).is_empty() {
            return Err(format!(
                "KEY must be the key of a label, such as core.openmcp.cloud/mcp-namespace, not {key:?}"
            ));
        }
        let pattern = Pattern(value.to_owned());
        // An empty value is valid in a label, but here it is more likely an unset shell variable.
        if value.is_empty() || !label_value(&pattern.example()).is_empty() {
            return Err(format!("VALUE must be the value of one label, or a prefix and `*`, not {value:?}"));
        }
        Ok(Label { key: key.to_owned(), value: pattern })
    }
}

impl Pattern {
    fn matches(&self, text: &str) -> bool {
        match self.0.strip_suffix('*') {
            Some(prefix) => text.starts_with(prefix),
            None => text == self.0,
        }
    }

    /// Returns a text that matches, to validate the pattern.
    fn example(&self) -> String {
        match self.0.strip_suffix('*') {
            Some(prefix) => format!("{prefix}a"),
            None => self.0.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_matching_rule_applies_once_the_namespace_is_labeled() {
        let rules = [
            "mcp--a=exact",
            "mcp--*[example.com/team=shop]=override",
            "mcp--*[project=shop--*]=shop",
            "mcp--*=fallback",
            "strict[project=shop]=shop",
        ];
        let rules = rules.map(|text| text.parse::<NamespaceMapping>().unwrap());
        for (namespace, label, expected) in [
            ("mcp--a", None, Ok("exact")),
            ("mcp--ab", Some(("example.com/team", "shop")), Ok("override")),
            ("mcp--ab", Some(("project", "shop--dev")), Ok("shop")),
            ("mcp--ab", Some(("project", "shopping--dev")), Ok("fallback")),
            ("mcp--ab", Some(("example.com/team", "shop2")), Ok("fallback")),
            ("mcp--ab", None, Err(Unmapped::MissingLabel("example.com/team"))),
            ("mcp--ab", Some(("other", "shop")), Err(Unmapped::MissingLabel("example.com/team"))),
            ("strict", Some(("project", "bank")), Err(Unmapped::Value("project"))),
            ("mcp", Some(("project", "shop--dev")), Err(Unmapped::Name)),
        ] {
            let labels = BTreeMap::from_iter(label.map(|(key, value)| (key.to_owned(), value.to_owned())));
            assert_eq!(select(&rules, namespace, &labels), expected, "{namespace} {label:?}");
        }
    }

    #[test]
    fn malformed_mapping_names_the_part() {
        for (text, expected) in [
            ("a", "expected"),
            ("a[k=v]", "expected"),
            ("=b", "FROM"),
            ("*a=b", "FROM"),
            ("[k=v]=b", "FROM"),
            ("a[k]=b", "FROM"),
            ("a[k=v=b", "FROM"),
            ("a[k*=v]=b", "KEY"),
            ("a[k=]=b", "VALUE"),
            ("a[k=*v]=b", "VALUE"),
            ("a[k=v,l=w]=b", "VALUE"),
            ("a[k=v][l=w]=b", "VALUE"),
            ("a=*", "TO"),
            ("*=", "TO"),
        ] {
            assert!(text.parse::<NamespaceMapping>().unwrap_err().starts_with(expected), "{text}");
        }
    }
}
