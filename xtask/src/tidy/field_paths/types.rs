//! Resolves field paths in the API server's table of built-in types. The table's header describes its format.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};

use crate::run::root;

const TABLE: &str = "crates/apiserver/src/builtin/types/types.txt";
/// The type of a field that can hold any object.
const ANY: &str = "raw";

/// The name and type of the fields of each message.
pub(crate) struct Types(BTreeMap<String, Vec<(String, String)>>);

impl Types {
    pub(crate) fn load() -> Result<Self> {
        let table = std::fs::read_to_string(root().join(TABLE)).with_context(|| format!("cannot read {TABLE}"))?;
        let field = |line: &str| {
            let mut words = line.split(' ');
            Some((words.next()?.to_owned(), words.nth(1)?.trim_start_matches('*').to_owned()))
        };
        let message = |text: &str| {
            let name = text.split_whitespace().next().unwrap_or_default();
            (format!("@{name}"), text.lines().skip(1).filter_map(field).collect())
        };
        Ok(Types(table.split("\n=").skip(1).map(message).collect()))
    }

    /// Succeeds if any type has this path. Otherwise, the error names the first unknown field.
    pub(super) fn check(&self, path: &str) -> Result<(), String> {
        let (mut types, mut parent) = (vec![ANY], None);
        for name in path.split_terminator('.') {
            // A field such as `selector` is a message in one type and a map in another. The map would accept any typo.
            if types.iter().any(|type_| type_.starts_with('@')) {
                types.retain(|type_| !type_.starts_with("{}"));
            }
            types = types.iter().flat_map(|type_| self.field_types(type_, name)).collect();
            if types.is_empty() {
                return Err(format!("{} has no field {name}", parent.unwrap_or("the Kubernetes API")));
            }
            parent = Some(name);
        }
        Ok(())
    }

    /// Returns the types that the field `name` of a type can have. A path cannot continue through a list.
    fn field_types<'a>(&'a self, type_: &'a str, name: &str) -> Vec<&'a str> {
        if is_placeholder(name) {
            return vec![ANY];
        }
        if type_ == ANY {
            return self.0.values().flatten().filter(|(field, _)| field == name).map(|(_, it)| it.as_str()).collect();
        }
        if let Some(value) = type_.strip_prefix("{}") {
            return vec![value];
        }
        let of_field = |(field, type_): &'a (String, String)| match field.as_str() {
            "." => self.field_types(type_, name),
            field if field == name => vec![type_.as_str()],
            _ => Vec::new(),
        };
        self.0.get(type_).into_iter().flatten().flat_map(of_field).collect()
    }
}

/// Returns whether a part of a path is a placeholder of `format!`, which can stand for any field.
pub(super) fn is_placeholder(name: &str) -> bool {
    let inner = name.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
    inner.is_some_and(|inner| inner.chars().all(|c| c.is_alphanumeric() || c == '_'))
}
