//! Compares the platform's permissions on an external API server with the required ones, so that startup can report all
//! missing permissions at once.

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_machinery::json::Value;
use allotment_machinery::rbac::{PolicyRule, uncovered};
use allotment_machinery::{json, yaml};
use k8s_openapi::api::authorization::v1::{SelfSubjectRulesReview, SelfSubjectRulesReviewSpec};
use kube::api::PostParams;
use kube::{Api, Client};

use crate::areas::{self, Area};
use crate::error::{LandscapeError, call_failed};

/// The published manifest, which is the source of the required rules.
const RBAC: &str = include_str!("../../embedded/rbac.yaml");

/// An invalid namespace name. It cannot have RoleBindings, so a review for it returns only cluster-wide rules.
const NO_NAMESPACE: &str = "-";
/// Resources that the platform uses only in its system namespace, where a RoleBinding is sufficient.
const SYSTEM_RESOURCES: [&str; 4] = ["configmaps", "deployments", "leases", "serviceaccounts"];

/// Describes the missing permissions. Reports none if the server cannot list all rules.
pub(crate) async fn missing(client: &Client, enabled: &[Area]) -> Result<Vec<String>, LandscapeError> {
    let (in_system, cluster_wide): (Vec<PolicyRule>, Vec<PolicyRule>) = required_rules(enabled)?
        .into_iter()
        .partition(|rule| rule.resources.iter().all(|resource| SYSTEM_RESOURCES.contains(&resource.as_str())));
    let mut missing = Vec::new();
    for (namespace, required) in [(NO_NAMESPACE, cluster_wide), (SYSTEM_NAMESPACE, in_system)] {
        if let Some(granted) = granted_in(client, namespace).await? {
            missing.extend(uncovered(&granted, &required));
        }
    }
    Ok(describe(missing))
}

/// Returns the platform's rules in a namespace, or `None` if the server cannot list them all.
async fn granted_in(client: &Client, namespace: &str) -> Result<Option<Vec<PolicyRule>>, LandscapeError> {
    let spec = SelfSubjectRulesReviewSpec { namespace: Some(namespace.to_owned()) };
    let review = SelfSubjectRulesReview { spec, ..SelfSubjectRulesReview::default() };
    let response = Api::<SelfSubjectRulesReview>::all(client.clone()).create(&PostParams::default(), &review).await;
    let response = match response {
        Ok(response) => response,
        // Skip the check. Later requests will report any missing permission.
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => return Ok(None),
        Err(error) => return Err(call_failed("review the platform's permissions".to_owned(), error)),
    };
    let status = response.status.unwrap_or_default();
    let granted: Vec<PolicyRule> = status
        .resource_rules
        .into_iter()
        .map(|rule| PolicyRule {
            verbs: rule.verbs,
            api_groups: rule.api_groups.unwrap_or_default(),
            resources: rule.resources.unwrap_or_default(),
            resource_names: rule.resource_names.unwrap_or_default(),
            non_resource_urls: Vec::new(),
        })
        .collect();
    // Authorizers other than RBAC may be unable to list their rules.
    Ok((!status.incomplete).then_some(granted))
}

/// Returns the manifest's rules, except those that only disabled areas need.
fn required_rules(enabled: &[Area]) -> Result<Vec<PolicyRule>, LandscapeError> {
    let is_listed = |areas: &[Area], rule: &PolicyRule| {
        areas.iter().flat_map(|area| area.permissions).any(|permission| matches(rule, *permission))
    };
    let mut rules = manifest_rules()?;
    rules.retain(|rule| is_listed(enabled, rule) || !is_listed(areas::ALL, rule));
    Ok(rules)
}

fn matches(rule: &PolicyRule, (group, resource): (&str, &str)) -> bool {
    if let Some((verb, resource)) = resource.split_once(' ') {
        return rule.verbs.iter().any(|name| name == verb) && matches(rule, (group, resource));
    }
    rule.api_groups.iter().any(|name| name == group) && rule.resources.iter().any(|name| name == resource)
}

/// Returns the rules of the manifest's ClusterRole.
fn manifest_rules() -> Result<Vec<PolicyRule>, LandscapeError> {
    let kind = "ClusterRole";
    let documents = yaml::parse_stream(RBAC);
    let documents = documents.map_err(|error| LandscapeError::Manifest { kind, source: Box::new(error) })?;
    let is_role = |value: &Value| value.get("kind").and_then(Value::as_str) == Some(kind);
    let roles = documents.into_iter().map(|document| document.value).filter(is_role);
    Ok(roles.flat_map(|role: json::Value| PolicyRule::list_from_json(role.get("rules"))).collect())
}

/// Formats one entry per resource, such as `list, watch namespaces`.
fn describe(missing: Vec<PolicyRule>) -> Vec<String> {
    let mut by_resource: Vec<(String, Vec<String>)> = Vec::new();
    for rule in missing {
        for (group, resource) in rule.api_groups.iter().flat_map(|group| rule.resources.iter().map(move |r| (group, r)))
        {
            let name = if group.is_empty() { resource.clone() } else { format!("{resource}.{group}") };
            match by_resource.iter_mut().find(|(seen, _)| *seen == name) {
                Some((_, verbs)) => verbs.extend(rule.verbs.iter().cloned()),
                None => by_resource.push((name, rule.verbs.clone())),
            }
        }
    }
    by_resource.into_iter().map(|(name, verbs)| format!("{} {name}", verbs.join(", "))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::areas::{catalog, requests};

    #[test]
    fn manifest_covers_every_area() {
        let rules = manifest_rules().unwrap();
        let has_rule = |permission: (&str, &str)| rules.iter().any(|rule| matches(rule, permission));
        for area in areas::ALL {
            for permission in area.permissions {
                assert!(has_rule(*permission), "rbac.yaml has no rule for {permission:?}");
            }
            for crd in (area.crds)() {
                let (group, plural) = (&crd.spec.group, &crd.spec.names.plural);
                assert!(has_rule((group, "*")) || has_rule((group, plural)), "rbac.yaml lacks {plural}.{group}");
            }
        }
    }

    #[test]
    fn rules_of_disabled_areas_are_optional() {
        let all = required_rules(&[requests::AREA, catalog::AREA]).unwrap();
        let optional = |enabled: &[Area]| describe(uncovered(&required_rules(enabled).unwrap(), &all));
        let (group, reviews) = ("* *.core.gardener.cloud", "create subjectaccessreviews.authorization.k8s.io");
        assert_eq!(optional(&[requests::AREA]), [group, reviews]);
        let same_group = Area { permissions: &[("core.gardener.cloud", "*")], ..catalog::AREA };
        assert_eq!(optional(&[requests::AREA, same_group]), [reviews]);
    }

    #[test]
    fn groups_missing_verbs_by_resource() {
        let required = required_rules(&[requests::AREA, catalog::AREA]).expect("the manifest is valid");
        assert!(required.len() > 5, "{required:?}");
        assert!(describe(uncovered(&required, &required)).is_empty());
        let all = PolicyRule {
            verbs: vec!["*".to_owned()],
            api_groups: vec!["*".to_owned()],
            resources: vec!["*".to_owned()],
            ..PolicyRule::default()
        };
        assert!(describe(uncovered(&[all], &required)).is_empty());
        let without = |resource: &str| -> Vec<PolicyRule> {
            required.iter().filter(|rule| !rule.resources.iter().any(|found| found == resource)).cloned().collect()
        };
        let leases = "get, list, watch, create, update, patch, delete leases.coordination.k8s.io";
        assert_eq!(describe(uncovered(&without("leases"), &required)), [leases]);
        assert_eq!(describe(uncovered(&without("configmaps"), &required)), ["get, create, patch, delete configmaps"]);
    }
}
