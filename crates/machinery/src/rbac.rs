//! RBAC rule matching, coverage and formatting, following `k8s.io/component-helpers/auth/rbac/validation`. The
//! authorizer resolves which rules apply to a user.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::gotext::{go_quote, go_quote_list};
use crate::json::{Map, Value};

/// The wildcard in a rule's lists.
pub const ALL: &str = "*";

/// Comparison budget for one call to [`uncovered`]. A rule expands to the product of its list lengths, so a rule that
/// would exceed the budget is not expanded.
const MAX_COMPARISONS: usize = 20_000_000;

/// An RBAC rule that allows verbs on resources or non-resource URLs.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PolicyRule {
    /// `get`, `list`, …, or `*`.
    pub verbs: Vec<String>,
    /// The empty string is the core group, and `*` matches every group.
    pub api_groups: Vec<String>,
    /// `pods`, `pods/log`, `*/scale`, or `*`.
    pub resources: Vec<String>,
    /// The object names that the rule applies to. Empty means all names.
    pub resource_names: Vec<String>,
    /// Exact paths, or prefixes that end in `*`.
    pub non_resource_urls: Vec<String>,
}

/// The authorization attributes of a resource request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResourceRequest<'a> {
    pub verb: &'a str,
    /// Empty for the core group.
    pub api_group: &'a str,
    /// The resource without subresource.
    pub resource: &'a str,
    /// Empty for the main resource.
    pub subresource: &'a str,
    /// Empty if the request does not target a single object.
    pub name: &'a str,
}

impl PolicyRule {
    /// Decodes a rule. Missing fields are empty.
    pub fn from_json(rule: &Value) -> Self {
        let list = |field: &str| {
            let items = rule.get(field).and_then(Value::as_array).unwrap_or_default();
            items.iter().filter_map(Value::as_str).map(str::to_owned).collect()
        };
        PolicyRule {
            verbs: list("verbs"),
            api_groups: list("apiGroups"),
            resources: list("resources"),
            resource_names: list("resourceNames"),
            non_resource_urls: list("nonResourceURLs"),
        }
    }

    /// Decodes the `rules` field of a role.
    pub fn list_from_json(rules: Option<&Value>) -> Vec<Self> {
        rules.and_then(Value::as_array).unwrap_or_default().iter().map(PolicyRule::from_json).collect()
    }

    /// Encodes the rule, omitting empty fields other than `verbs`.
    pub fn to_json(&self) -> Value {
        let list = |items: &[String]| Value::Array(items.iter().map(|item| Value::from(item.as_str())).collect());
        let mut map = Map::from_iter([(String::from("verbs"), list(&self.verbs))]);
        for (field, items) in [
            ("apiGroups", &self.api_groups),
            ("resources", &self.resources),
            ("resourceNames", &self.resource_names),
            ("nonResourceURLs", &self.non_resource_urls),
        ] {
            if !items.is_empty() {
                map.insert(field, list(items));
            }
        }
        map.into()
    }

    /// Returns whether the rule allows a resource request.
    pub fn allows(&self, request: &ResourceRequest<'_>) -> bool {
        has_or_all(&self.verbs, request.verb)
            && has_or_all(&self.api_groups, request.api_group)
            && self.resources.iter().any(|resource| resource_matches(resource, request))
            && (self.resource_names.is_empty() || has(&self.resource_names, request.name))
    }

    /// Returns whether the rule allows a non-resource request.
    pub fn allows_path(&self, verb: &str, path: &str) -> bool {
        has_or_all(&self.verbs, verb) && self.non_resource_urls.iter().any(|url| url_covers(url, path))
    }

    /// Returns whether this rule alone allows everything that `other` does. Use [`uncovered`] for sets of rules.
    pub fn covers(&self, other: &PolicyRule) -> bool {
        let names = if other.resource_names.is_empty() {
            self.resource_names.is_empty()
        } else {
            self.resource_names.is_empty() || other.resource_names.iter().all(|name| has(&self.resource_names, name))
        };
        names
            && other.verbs.iter().all(|verb| has_or_all(&self.verbs, verb))
            && other.api_groups.iter().all(|group| has_or_all(&self.api_groups, group))
            && other.resources.iter().all(|resource| resource_covered(&self.resources, resource))
            && other
                .non_resource_urls
                .iter()
                .all(|url| self.non_resource_urls.iter().any(|held_entry| url_covers(held_entry, url)))
    }

    /// Returns the number of individual permissions that the rule expands to.
    fn permissions(&self) -> usize {
        let resource_rules = self
            .api_groups
            .len()
            .saturating_mul(self.resources.len())
            .saturating_mul(self.verbs.len())
            .saturating_mul(self.resource_names.len().max(1));
        resource_rules.saturating_add(self.non_resource_urls.len().saturating_mul(self.verbs.len()))
    }

    /// Expands the rule into individual permissions. Each has one verb and either one URL, or one group, one resource
    /// and at most one name.
    pub fn break_down(&self) -> impl Iterator<Item = PolicyRule> {
        let singleton = |text: &str| vec![text.to_owned()];
        let no_name = [None];
        let names: Vec<Option<&str>> = self.resource_names.iter().map(|name| Some(name.as_str())).collect();
        let names = if names.is_empty() { no_name.to_vec() } else { names };
        let resource_rules = self.api_groups.iter().flat_map(move |group| {
            let names = names.clone();
            self.resources.iter().flat_map(move |resource| {
                let names = names.clone();
                self.verbs.iter().flat_map(move |verb| {
                    names.clone().into_iter().map(move |name| PolicyRule {
                        verbs: singleton(verb),
                        api_groups: singleton(group),
                        resources: singleton(resource),
                        resource_names: name.map(singleton).unwrap_or_default(),
                        non_resource_urls: Vec::new(),
                    })
                })
            })
        });
        let url_rules = self.non_resource_urls.iter().flat_map(move |url| {
            self.verbs.iter().map(move |verb| PolicyRule {
                verbs: singleton(verb),
                non_resource_urls: singleton(url),
                ..PolicyRule::default()
            })
        });
        resource_rules.chain(url_rules)
    }

    /// Returns the group, resource and optional name if the rule targets exactly one such combination.
    fn simple_resource(&self) -> Option<(&str, &str, Option<&str>)> {
        match (self.api_groups.as_slice(), self.resources.as_slice(), self.resource_names.as_slice()) {
            _ if !self.non_resource_urls.is_empty() => None,
            ([group], [resource], []) => Some((group, resource, None)),
            ([group], [resource], [name]) => Some((group, resource, Some(name))),
            _ => None,
        }
    }
}

/// Formats the rule for messages: `{APIGroups:[""], Resources:["secrets"], Verbs:["get"]}`.
impl fmt::Display for PolicyRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        let mut first = true;
        for (title, items) in [
            ("APIGroups", &self.api_groups),
            ("Resources", &self.resources),
            ("NonResourceURLs", &self.non_resource_urls),
            ("ResourceNames", &self.resource_names),
            ("Verbs", &self.verbs),
        ] {
            if !items.is_empty() {
                let comma = if std::mem::take(&mut first) { "" } else { ", " };
                write!(f, "{comma}{title}:{}", go_quote_list(items))?;
            }
        }
        f.write_str("}")
    }
}

/// Returns the individual permissions in `requested` that `held` does not cover.
///
/// A rule that is too large to expand is returned unchanged, unless a single held rule covers it.
pub fn uncovered(held: &[PolicyRule], requested: &[PolicyRule]) -> Vec<PolicyRule> {
    let covered = |rule: &PolicyRule| held.iter().any(|held_entry| held_entry.covers(rule));
    let mut missing = Vec::new();
    let mut budget = MAX_COMPARISONS;
    for rule in requested {
        let permissions = rule.permissions();
        // Empty and fully covered rules need no expansion.
        if permissions == 0 || covered(rule) {
            continue;
        }
        match budget.checked_sub(permissions.saturating_mul(held.len().max(1))) {
            Some(rest) => {
                budget = rest;
                missing.extend(rule.break_down().filter(|single| !covered(single)));
            }
            None => missing.push(rule.clone()),
        }
    }
    missing
}

/// Merges the verbs of rules that target the same single resource and name. Other rules are unchanged.
pub fn compact(rules: &[PolicyRule]) -> Vec<PolicyRule> {
    let mut joined: BTreeMap<(&str, &str, Option<&str>), PolicyRule> = BTreeMap::new();
    let mut out = Vec::new();
    for rule in rules {
        match rule.simple_resource() {
            None => out.push(rule.clone()),
            Some(target) => match joined.get_mut(&target) {
                Some(known) => known.verbs.extend_from_slice(&rule.verbs),
                None => {
                    joined.insert(target, rule.clone());
                }
            },
        }
    }
    out.extend(joined.into_values());
    out
}

/// Returns the error message for an attempted privilege escalation.
pub fn escalation_message(user: &str, groups: &[String], missing: &[PolicyRule]) -> String {
    let lines: BTreeSet<String> = compact(missing).iter().map(ToString::to_string).collect();
    let lines: Vec<String> = lines.into_iter().collect();
    format!(
        "user {} (groups={}) is attempting to grant RBAC permissions not currently held:\n{}",
        go_quote(user),
        go_quote_list(groups),
        lines.join("\n")
    )
}

fn has(list: &[String], requested: &str) -> bool {
    list.iter().any(|item| item == requested)
}

fn has_or_all(list: &[String], requested: &str) -> bool {
    list.iter().any(|item| item == ALL || item == requested)
}

/// Returns whether an entry in a rule's `resources` matches the request.
fn resource_matches(entry: &str, request: &ResourceRequest<'_>) -> bool {
    if entry == ALL {
        return true;
    }
    match entry.split_once('/') {
        None => request.subresource.is_empty() && entry == request.resource,
        Some((resource, subresource)) => {
            !request.subresource.is_empty()
                && subresource == request.subresource
                && (resource == ALL || resource == request.resource)
        }
    }
}

/// Returns whether the `held` resources cover an entry from another rule.
fn resource_covered(held: &[String], entry: &str) -> bool {
    let by_subresource = |held: &str| match (held.split_once('/'), entry.split_once('/')) {
        (Some((ALL, held)), Some((_, subresource))) => held == subresource,
        _ => false,
    };
    held.iter().any(|held| held == ALL || held == entry || by_subresource(held))
}

/// Returns whether a `nonResourceURLs` entry covers a path or another entry.
fn url_covers(held: &str, path: &str) -> bool {
    held == path || (held.ends_with('*') && path.starts_with(held.trim_end_matches('*')))
}

#[cfg(test)]
mod tests;
