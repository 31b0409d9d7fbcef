//! Reads the kinds and the Namespaces of a cluster.

use std::collections::BTreeSet;

use allotment_core::releases::apply::{ApplyError, Kinds};
use allotment_framework::with_timeout;
use futures::{StreamExt, stream};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::APIResourceList;
use kube::api::ListParams;
use kube::core::PartialObjectMeta;
use kube::{Api, Client, ResourceExt};

use super::objects::{cannot, has_code, optional};

const MAX_CONCURRENCY: usize = 8;

/// Discovers the kinds of the core group and of `groups`.
pub(super) async fn observe_kinds(client: &Client, groups: &BTreeSet<String>) -> Result<Kinds, ApplyError> {
    let failed = cannot("discover the cluster's kinds");
    let mut kinds = Kinds::default();
    kinds.add_served(with_timeout(client.list_core_api_resources("v1")).await.map_err(failed)?);
    let mut requests = Vec::new();
    for group in with_timeout(client.list_api_groups()).await.map_err(failed)?.groups {
        if groups.contains(&group.name) {
            requests.extend(group.versions.into_iter().map(|it| resources(client, group.name.clone(), it.version)));
        }
    }
    let mut responses = stream::iter(requests).buffered(MAX_CONCURRENCY);
    while let Some((group, response)) = responses.next().await {
        match optional(response) {
            Ok(list) => kinds.add_served(list.unwrap_or_default()),
            // The release may be what repairs an aggregated API server.
            Err(_) => kinds.unavailable.extend([group]),
        }
    }
    Ok(kinds)
}

/// Lists the Namespaces, if the caller may.
pub(super) async fn observe_namespaces(client: &Client) -> Result<Option<BTreeSet<String>>, ApplyError> {
    let api = Api::<PartialObjectMeta<Namespace>>::all(client.clone());
    match with_timeout(api.list(&ListParams::default())).await {
        Ok(list) => Ok(Some(list.iter().map(ResourceExt::name_any).collect())),
        Err(error) if has_code(&error, 403) => Ok(None),
        Err(error) => Err(cannot("list the Namespaces")(error)),
    }
}

/// Returns the error for a group whose discovery failed.
pub(super) fn unavailable(group: &str) -> ApplyError {
    ApplyError::failed(format!("the API group {group} is unavailable; check `kubectl get apiservices`"))
}

async fn resources(client: &Client, group: String, version: String) -> (String, Result<APIResourceList, kube::Error>) {
    let response = with_timeout(client.list_api_group_resources(&format!("{group}/{version}"))).await;
    (group, response)
}
