//! Matches a write against the rules and selectors of a webhook, a policy or a binding.

use std::collections::BTreeSet;

use allotment_machinery::json::{Map, Value};
use allotment_machinery::selector::LabelSelector;

use super::request::Request;
use crate::builtin::accessors::{items, object, string, strings};
use crate::registry::{Kind, RegisteredResource};
use crate::status::ApiError;

/// The rules and selectors that a write must match.
#[derive(Debug)]
pub(super) struct Matcher {
    /// `None` matches every resource.
    rules: Option<Vec<Rule>>,
    excluded: Vec<Rule>,
    /// The groups that the rules name, if all of them are custom groups.
    custom_groups: Option<BTreeSet<String>>,
    /// Whether rules also match through the other versions of a resource.
    is_equivalent: bool,
    namespaces: LabelSelector,
    objects: LabelSelector,
    /// The work of matching a write.
    steps: usize,
}

#[derive(Debug)]
struct Rule {
    operations: Vec<String>,
    groups: Vec<String>,
    versions: Vec<String>,
    resources: Vec<String>,
    /// Empty for any name.
    names: Vec<String>,
    scope: String,
}

impl Matcher {
    /// Reads a webhook. Without rules, it matches nothing.
    pub(super) fn of_webhook(webhook: &Map) -> Self {
        Matcher::new(webhook, Some(rules(webhook, "rules")))
    }

    /// Reads the `MatchResources` in a field of `spec`. Without rules, it matches every resource.
    pub(super) fn of_resources(spec: &Map, field: &str) -> Self {
        let unset = Map::new();
        let resources = object(spec, field).unwrap_or(&unset);
        Matcher::new(resources, Some(rules(resources, "resourceRules")).filter(|rules| !rules.is_empty()))
    }

    fn new(parent: &Map, included: Option<Vec<Rule>>) -> Self {
        let selector = |field: &str| {
            let parsed = parent.get(field).and_then(|selector| LabelSelector::from_object(Some(selector)).ok());
            parsed.unwrap_or(LabelSelector::everything())
        };
        let excluded = rules(parent, "excludeResourceRules");
        let namespaces = selector("namespaceSelector");
        let objects = selector("objectSelector");
        let lists = included.iter().flatten().chain(&excluded);
        let lists =
            lists.flat_map(|rule| [&rule.operations, &rule.groups, &rule.versions, &rule.resources, &rule.names]);
        let terms = [&namespaces, &objects].into_iter().flat_map(LabelSelector::requirements);
        let items: usize = lists.map(Vec::len).chain(terms.map(|term| 1 + term.values().len())).sum();
        let is_equivalent = string(parent, "matchPolicy") != "Exact";
        let custom_groups = included.as_deref().and_then(custom_groups);
        Matcher {
            rules: included,
            excluded,
            custom_groups,
            is_equivalent,
            namespaces,
            objects,
            steps: 100 + items * 10,
        }
    }

    /// Returns false if no write of the kind matches. Its cost does not grow with the rules.
    pub(super) fn may_match(&self, kind: &Kind) -> bool {
        self.custom_groups.as_ref().is_none_or(|groups| groups.contains(&kind.group))
    }

    /// Returns the resource as which the write matches, if it does.
    pub(super) async fn matches(
        &self,
        request: &Request<'_>,
        object: &Value,
    ) -> Result<Option<RegisteredResource>, ApiError> {
        request.cx.meter.spend(self.steps).await;
        let matched = match &self.rules {
            Some(rules) => self.find(rules, request, object),
            None => Some(request.resource.clone()),
        };
        let is_selected = |object: &Value| !object.is_null() && self.objects.matches(labels(object));
        if matched.is_none()
            || self.find(&self.excluded, request, object).is_some()
            || !(is_selected(object) || is_selected(request.old))
        {
            return Ok(None);
        }
        let namespace = if request.is_for_namespace() {
            if object.is_null() || !request.cx.info.subresource.is_empty() { request.old } else { object }
        } else if request.namespace.is_empty() || self.namespaces.is_everything() {
            return Ok(matched);
        } else {
            request.namespace_object().await?
        };
        Ok(matched.filter(|_| self.namespaces.matches(labels(namespace))))
    }

    /// Finds the resource that one of `rules` names. The requested version takes precedence over equivalent ones.
    fn find(&self, rules: &[Rule], request: &Request<'_>, object: &Value) -> Option<RegisteredResource> {
        let applicable = || rules.iter().filter(|rule| rule.applies_to(request, request.name(object)));
        let requested = request.resource;
        if applicable().any(|rule| rule.names_version(requested)) {
            return Some(requested.clone());
        }
        applicable().next().filter(|_| self.is_equivalent)?;
        let equivalents = request.cx.tenant.registry().equivalents(requested);
        applicable().find_map(|rule| equivalents.iter().find(|other| rule.names_version(other))).cloned()
    }
}

impl Rule {
    /// Checks everything except the group and the version.
    fn applies_to(&self, request: &Request<'_>, name: &str) -> bool {
        let kind = &request.resource.kind;
        let is_requested = |entry: &String| {
            let (resource, subresource) = entry.split_once('/').unwrap_or((entry, ""));
            (resource == "*" || resource == kind.plural)
                && (subresource == "*" || subresource == request.cx.info.subresource)
        };
        self.scope != if kind.namespaced { "Cluster" } else { "Namespaced" }
            && includes(&self.operations, request.operation)
            && self.resources.iter().any(is_requested)
            && (self.names.is_empty() || self.names.iter().any(|own| own == name))
    }

    fn names_version(&self, resource: &RegisteredResource) -> bool {
        includes(&self.groups, &resource.kind.group) && includes(&self.versions, &resource.version().name)
    }
}

fn rules(parent: &Map, field: &str) -> Vec<Rule> {
    let read = |(_, rule): (usize, &Map)| {
        let list = |field: &str| strings(rule, field).map(str::to_owned).collect();
        Rule {
            operations: list("operations"),
            groups: list("apiGroups"),
            versions: list("apiVersions"),
            resources: list("resources"),
            names: list("resourceNames"),
            scope: string(rule, "scope").to_owned(),
        }
    };
    items(parent, field).map(read).collect()
}

/// Returns the groups of the rules, unless one is a wildcard or may be built in. A built-in resource can have an
/// equivalent in another group.
fn custom_groups(rules: &[Rule]) -> Option<BTreeSet<String>> {
    let groups = || rules.iter().flat_map(|rule| &rule.groups);
    let is_custom = |group: &String| group.contains('.') && !group.ends_with(".k8s.io");
    groups().all(is_custom).then(|| groups().cloned().collect())
}

fn includes(list: &[String], value: &str) -> bool {
    list.iter().any(|item| item == "*" || item == value)
}

pub(super) fn labels(object: &Value) -> Option<&Map> {
    object.at(&["metadata", "labels"])?.as_object()
}
