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

/// Leaves `allNamespaces` only to the groups that tenants have. Withdrawing it from those would remove their webhooks.
pub(super) async fn narrow(client: &Client, manager: &str) -> Result<(), LandscapeError> {
    let api = Api::<Purpose>::all(client.clone());
    let stored = api.get_opt(PURPOSE).await.map_err(|error| call_failed(format!("read Purpose {PURPOSE}"), error))?;
    if !stored.is_some_and(|purpose| has_old_default(&purpose)) {
        return Ok(());
    }

    let mut rules = vec![TenantApiGroup { group: "*".to_owned(), all_namespaces: false }];
    for group in groups_in_use(client).await? {
        rules.push(TenantApiGroup { group, all_namespaces: true });
    }
    if rules.len() > MAX_RULES {
        warn!("tenants of Purpose {PURPOSE} can own any API group in all namespaces; narrow spec.tenantAPIGroups");
        return Ok(());
    }

    let params = PatchParams { field_manager: Some(manager.to_owned()), ..PatchParams::default() };
    let patch = json!({"spec": {"tenantAPIGroups": rules}});
    let patched = api.patch(PURPOSE, &params, &Patch::Merge(&patch)).await;
    patched.map_err(|error| call_failed(format!("migrate Purpose {PURPOSE}"), error))?;
    warn!(%patch, "Purpose {PURPOSE} now has allNamespaces only for the API groups that are in use");
    Ok(())
}

/// Returns whether the Purpose has the old rule, and is open to every team.
fn has_old_default(purpose: &Purpose) -> bool {
    let old_rule = TenantApiGroup { group: "*".to_owned(), all_namespaces: true };
    purpose.spec.tenant_api_groups == [old_rule] && purpose.spec.allowed_namespaces.is_none()
}

/// Returns the API groups of the requests on the Purpose's Clusters.
async fn groups_in_use(client: &Client) -> Result<BTreeSet<String>, LandscapeError> {
    let mut tenants = BTreeSet::new();
    let visit = |cluster: Cluster| {
        if cluster.spec.purposes.iter().any(|purpose| purpose == PURPOSE) {
            tenants.extend(cluster.spec.tenants.into_iter().map(|tenant| tenant.request_uid));
        }
    };
    let listed = for_each_object(&Api::all(client.clone()), visit).await;
    listed.map_err(|error| call_failed("list the Clusters".to_owned(), error))?;

    let mut groups = BTreeSet::new();
    let visit = |request: ClusterRequest| {
        if request.metadata.uid.is_some_and(|uid| tenants.contains(&uid)) {
            groups.extend(request.spec.api_groups);
        }
    };
    let listed = for_each_object(&Api::all(client.clone()), visit).await;
    listed.map_err(|error| call_failed("list the ClusterRequests".to_owned(), error))?;
    Ok(groups)
}
