//! The actions that request access to a cluster and deliver its kubeconfig.

use std::time::Duration;

use allotment_api::requests::{AccessRequest, ClusterRequest};
use allotment_client::role_access::RoleAccess;
use allotment_client::scope::Scope;
use allotment_client::{access, person, sharing};
use kube::ResourceExt as _;

use super::form::{AccessTerms, Form, invalid};
use super::reply::Reply;
use crate::problem::Problem;

/// The time that an action waits for credentials. Later ones can be downloaded from the cluster's page.
const GRANT_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates or changes the AccessRequest `name`, without waiting for the decision.
pub(super) async fn submit(
    scope: &Scope,
    request: &ClusterRequest,
    name: &str,
    terms: AccessTerms,
) -> Result<Reply, Problem> {
    let AccessTerms { role, ttl } = terms;
    let (_, previous) = RoleAccess { name, request, role: Some(role), default_role: role, ttl }.submit(scope).await?;
    // A shared kubeconfig for access that has ended must not read its successor.
    if let Some(previous) = previous
        && scope.get::<AccessRequest>(name).await?.is_none_or(|current| current.uid() != previous.uid())
    {
        sharing::delete_account(scope, &previous).await?;
    }
    Ok(Reply::message(format!("Requested access to cluster {}.", request.name_any())))
}

/// Submits the AccessRequest `name`, and returns its kubeconfig if that is issued soon.
pub(super) async fn grant(
    scope: &Scope,
    request: &ClusterRequest,
    name: &str,
    terms: AccessTerms,
) -> Result<Reply, Problem> {
    submit(scope, request, name, terms).await?;
    match access::wait_for_decision(&scope.platform, &scope.namespace, name, GRANT_TIMEOUT).await {
        Ok(access) => download(scope, &access).await,
        Err(_) => Ok(Reply::message("Requested access. Once it is granted, select Download kubeconfig.".to_owned())),
    }
}

/// Gives a colleague separate access, with the name that `allot share cluster` uses.
pub(super) async fn share(scope: &Scope, request: &ClusterRequest, form: &Form) -> Result<Reply, Problem> {
    let colleague = person::parse(form.get("with")).map_err(|cause| invalid("Colleague", &cause))?;
    grant(scope, request, &format!("{}.{}", request.name_any(), person::encode(&colleague)), form.access_terms()?).await
}

pub(super) async fn download(scope: &Scope, request: &AccessRequest) -> Result<Reply, Problem> {
    let secret = access::fetch_secret(&scope.platform, request, &scope.namespace).await?;
    Ok(Reply::file(format!("{}.kubeconfig", request.name_any()), access::issued_kubeconfig(&secret)?.to_string()))
}
