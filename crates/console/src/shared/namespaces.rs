//! Finds the namespaces of a user who has no kubeconfig. Kubernetes has no API that lists them.

use allotment_api::requests::ExtendedClusterRequest;
use allotment_api::tenancy::Project;
use allotment_client::connection::PlatformClient;
use allotment_client::teams;
use futures::future::join_all;
use kube::api::ListParams;
use kube::{Api, Client};

use crate::context::is_namespace;
use crate::problem::Problem;

/// Maximum number of namespaces to check at a login. Each takes one request.
const MAX_CANDIDATES: usize = 128;
pub(super) const DEFAULT_NAMESPACE: &str = "default";

/// Returns the namespaces in which the user can list ClusterRequests, starting with the most likely default.
///
/// It tries the `named` ones, those of the user's Projects, and those that have the name of one of the `groups`.
pub(super) async fn discover(platform: &PlatformClient, mut named: Vec<String>, groups: &[String]) -> Vec<String> {
    let client = &platform.client;
    // With this permission, a list also succeeds in a namespace that does not exist.
    if list_one(Api::all(client.clone())).await.is_ok() {
        return vec![DEFAULT_NAMESPACE.to_owned()];
    }
    let projects = teams::list::<Project>(platform).await.unwrap_or_default();
    named.extend(projects.into_iter().map(|project| project.namespace));
    let names = candidates(&named, groups);
    let results = join_all(names.iter().map(|name| check(client, name))).await;
    names.into_iter().zip(results).filter(|(_, result)| result.is_ok()).map(|(name, _)| name.to_owned()).collect()
}

/// Fails unless the user can list the ClusterRequests of the namespace.
pub(super) async fn check(client: &Client, namespace: &str) -> Result<(), Problem> {
    if !is_namespace(namespace) {
        return Err(Problem::Invalid("Namespace: use up to 63 lowercase letters, digits and hyphens".to_owned()));
    }
    list_one(Api::namespaced(client.clone(), namespace)).await
}

async fn list_one(requests: Api<ExtendedClusterRequest>) -> Result<(), Problem> {
    requests.list(&ListParams::default().limit(1)).await?;
    Ok(())
}

fn candidates<'a>(named: &'a [String], groups: &'a [String]) -> Vec<&'a str> {
    let groups = groups.iter().filter(|group| !group.starts_with("system:"));
    let unprefixed = groups.filter_map(|group| group.rsplit([':', '/']).next());
    let mut names = Vec::new();
    for name in named.iter().map(String::as_str).chain(unprefixed).chain([DEFAULT_NAMESPACE]) {
        if names.len() < MAX_CANDIDATES && is_namespace(name) && !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tries_valid_names_once_and_groups_without_their_prefix() {
        let named = ["b", "", "../x"].map(str::to_owned);
        let groups = ["oidc:a", "oidc:/teams/c", "b", "All Staff", "system:authenticated"].map(str::to_owned);
        assert_eq!(candidates(&named, &groups), ["b", "a", "c", "default"]);
    }
}
