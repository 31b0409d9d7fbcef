//! Narrows the default of releases up to 0.5, with which any tenant of `onboarding` could own an API group in the
//! namespaces of all other tenants.

use std::collections::BTreeSet;

use allotment_api::requests::{Cluster, ClusterRequest, Purpose, TenantApiGroup};
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;
use tracing::warn;

use crate::admission::lookup::for_each_object;
use crate::error::{LandscapeError, call_failed};

const PURPOSE: &str = "onboarding";
/// The limit of `spec.tenantAPIGroups`.
const MAX_RULES: usize = 64;

/// The new `spec.tenantAPIGroups`.
struct Narrowed {
    rules: Vec<TenantApiGroup>,
    /// The groups in use that lose `allNamespaces`, because the list is full.
    omitted: Vec<String>,
}

/// Leaves `allNamespaces` only to the groups that tenants have. Withdrawing it from those would remove their webhooks.
pub(super) async fn narrow(client: &Client, manager: &str) -> Result<(), LandscapeError> {
    let api = Api::<Purpose>::all(client.clone());
    let stored = api.get_opt(PURPOSE).await.map_err(|error| call_failed(format!("read Purpose {PURPOSE}"), error))?;
    if !stored.is_some_and(|purpose| has_old_default(&purpose)) {
        return Ok(());
    }

    let Narrowed { rules, omitted } = desired_rules(list_tenants(client).await?);
    let params = PatchParams { field_manager: Some(manager.to_owned()), ..PatchParams::default() };
    let patch = json!({"spec": {"tenantAPIGroups": rules}});
    let patched = api.patch(PURPOSE, &params, &Patch::Merge(&patch)).await;
    patched.map_err(|error| call_failed(format!("migrate Purpose {PURPOSE}"), error))?;
    warn!(%patch, "Purpose {PURPOSE} now has allNamespaces only for the API groups that are in use");

    if !omitted.is_empty() {
        warn!(
            groups = %omitted.join(","),
            "Purpose {PURPOSE} has no room for these API groups, so their owners now reach only their own namespaces; \
             to restore that access, replace several entries of spec.tenantAPIGroups with one such as *.example.com"
        );
    }
    Ok(())
}

/// Gives each group in use a rule. If they do not all fit, the groups of the oldest requests get one.
fn desired_rules(mut tenants: Vec<ClusterRequest>) -> Narrowed {
    tenants.sort_by(|a, b| a.metadata.creation_timestamp.cmp(&b.metadata.creation_timestamp));

    let mut rules = vec![TenantApiGroup { group: "*".to_owned(), all_namespaces: false }];
    let mut omitted = Vec::new();
    let mut seen = BTreeSet::new();
    for group in tenants.into_iter().flat_map(|request| request.spec.api_groups) {
        if !seen.insert(group.clone()) {
            continue;
        }
        if rules.len() < MAX_RULES {
            rules.push(TenantApiGroup { group, all_namespaces: true });
        } else {
            omitted.push(group);
        }
    }
    Narrowed { rules, omitted }
}

/// Returns whether the Purpose has the old rule, and is open to every team.
fn has_old_default(purpose: &Purpose) -> bool {
    let old_rule = TenantApiGroup { group: "*".to_owned(), all_namespaces: true };
    purpose.spec.tenant_api_groups == [old_rule] && purpose.spec.allowed_namespaces.is_none()
}

/// Returns the requests on the Purpose's Clusters.
async fn list_tenants(client: &Client) -> Result<Vec<ClusterRequest>, LandscapeError> {
    let mut tenants = BTreeSet::new();
    let visit = |cluster: Cluster| {
        if cluster.spec.purposes.iter().any(|purpose| purpose == PURPOSE) {
            tenants.extend(cluster.spec.tenants.into_iter().map(|tenant| tenant.request_uid));
        }
    };
    let listed = for_each_object(&Api::all(client.clone()), visit).await;
    listed.map_err(|error| call_failed("list the Clusters".to_owned(), error))?;

    let mut requests = Vec::new();
    let visit = |request: ClusterRequest| {
        if request.metadata.uid.as_ref().is_some_and(|uid| tenants.contains(uid)) {
            requests.push(request);
        }
    };
    let listed = for_each_object(&Api::all(client.clone()), visit).await;
    listed.map_err(|error| call_failed("list the ClusterRequests".to_owned(), error))?;
    Ok(requests)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(year: usize) -> ClusterRequest {
        let request = json!({"metadata": {"creationTimestamp": format!("{year}-01-01T00:00:00Z")},
            "spec": {"purposes": [PURPOSE], "apiGroups": ["common.example.com", format!("y{year}.example.com")]}});
        serde_json::from_value(request).unwrap()
    }

    #[test]
    fn newest_groups_lose_all_namespaces_if_the_rules_are_full() {
        let Narrowed { rules, omitted } = desired_rules((2000..2000 + MAX_RULES).rev().map(request).collect());

        assert_eq!(rules.len(), MAX_RULES);
        assert_eq!(rules[0], TenantApiGroup { group: "*".to_owned(), all_namespaces: false });
        assert_eq!(omitted, ["y2062.example.com", "y2063.example.com"]);
    }
}
