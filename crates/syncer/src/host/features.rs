//! Finds the optional features of a host. A host that lacks one, or has the role of an earlier release, stays ready.

use allotment_api::reasons::{HostCondition, HostReason};
use allotment_fields::Fields as _;
use allotment_workloads::{Kind, Object};
use futures::future::join5;
use http::Method;

use crate::api::code;
use crate::connections::{Connection, Problem, within_timeout};
use crate::names::NAMESPACE_PREFIX;
use crate::translate::mirror::default_storage_class;

/// The features whose checks have a result, each with its message.
pub(super) type Results = Vec<(HostCondition, Result<String, Problem>)>;

pub(super) async fn check(host: &Connection) -> Results {
    // No such namespace exists, so the lists are empty. Only the rules for the whole host apply to it.
    let empty = format!("{NAMESPACE_PREFIX}0");
    let metrics = format!("/apis/metrics.k8s.io/v1beta1/namespaces/{empty}/pods");
    let budgets = Kind::PodDisruptionBudget.path(&empty, "");
    let (volumes, metrics, budgets, http_routes, grpc_routes) = join5(
        volumes(host),
        serves(host, &metrics, "the usage of Pods", "install metrics-server"),
        serves(host, &budgets, "disruption budgets", "enable the API policy/v1"),
        routes(host, Kind::HTTPRoute, &empty),
        routes(host, Kind::GRPCRoute, &empty),
    )
    .await;
    let results = [
        (HostCondition::Volumes, volumes),
        (HostCondition::Metrics, metrics),
        (HostCondition::DisruptionBudgets, budgets),
        (HostCondition::Routes, http_routes),
        (HostCondition::GrpcRoutes, grpc_routes),
    ];
    results.into_iter().filter_map(|(feature, result)| Some((feature, result?))).collect()
}

/// Returns the result of the condition `PullSecrets`, unless the host has none.
pub(super) async fn pull_secrets(platform: &kube::Client, host: &Connection) -> Option<Result<(), Problem>> {
    let problem = crate::pull_secrets::problem(platform, &host.settings).await.ok()?;
    if host.settings.image_pull_secrets.is_empty() {
        return None;
    }
    Some(problem.map_or(Ok(()), |message| Err(Problem::new(HostReason::InvalidConfig, message))))
}

async fn volumes(host: &Connection) -> Option<Result<String, Problem>> {
    let mut names = host.settings.storage_classes.clone();
    if names.is_empty() {
        let list = get(host, &Kind::StorageClass.path("", "")).await.ok()?;
        names.extend(default_storage_class(list.list("items").iter().cloned().map(Object::new)));
    }
    let missing = "the host has no default StorageClass; create one, or run `allot create host` with --storage-class";
    Some(match names.is_empty() {
        true => Err(Problem::new(HostReason::NotInstalled, missing)),
        false => Ok(format!("claims can use the StorageClasses {names:?}")),
    })
}

/// The routes of a host that no longer offers a Gateway must still be deleted, so this ignores the settings.
async fn routes(host: &Connection, kind: Kind, namespace: &str) -> Option<Result<String, Problem>> {
    let what = format!("{}s", kind.name());
    serves(host, &kind.path(namespace, ""), &what, "install the Gateway API and a Gateway").await
}

/// Returns whether the platform can list a resource, or `None` if the host gave no answer.
async fn serves(host: &Connection, path: &str, what: &str, fix: &str) -> Option<Result<String, Problem>> {
    let Err(error) = get(host, path).await else { return Some(Ok(format!("the host serves {what}"))) };
    Some(Err(match code(&error)? {
        403 => Problem::new(
            HostReason::MissingPermissions,
            format!(
                "the platform's role on the host does not cover {what}; run `allot create host` with --host-kubeconfig"
            ),
        ),
        // An aggregated API whose server is down responds with 503.
        404 | 503 => Problem::new(HostReason::NotInstalled, format!("the host does not serve {what}; {fix}")),
        _ => return None,
    }))
}

async fn get(host: &Connection, path: &str) -> kube::Result<Object> {
    within_timeout(host.api.send(Method::GET, path, None)).await
}
