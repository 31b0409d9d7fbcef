//! `allot get kubeconfig`: prints the kubeconfig that `allot create cluster` wrote, without changing the access.

use allotment_api::requests::{ExtendedAccessRequest, ExtendedClusterRequest};
use allotment_client::access;
use allotment_client::connection::{self, Target};
use allotment_client::login::Login;
use allotment_client::own_access::{self, Entrance, OwnAccess};
use allotment_client::role_access::{Granted, refers_to};
use allotment_client::scope::Scope;
use allotment_client::wait::STARTUP_TIMEOUT;
use allotment_system::exit::Outcome;
use anyhow::{Context as _, anyhow};

use crate::cli::GetKubeconfig;
use crate::output;

pub(crate) async fn run(target: &Target, arguments: GetKubeconfig) -> Outcome {
    let platform = connection::discover(target).await?.connect().await?;
    let (scope, name) =
        (Scope::new(platform, arguments.object.namespace.as_deref(), STARTUP_TIMEOUT), &arguments.object.name);
    if let Some(mut login) = Login::of(&scope.platform) {
        let mut all = own_access::personal(&mut login).await?;
        all.retain(|it| {
            it.cluster.name == *name
                && (it.cluster.namespace == scope.namespace || arguments.object.namespace.is_none())
        });
        let own = all.iter().find(|it| it.cluster.namespace == scope.namespace);
        let has_own_cluster = own.is_none() && matches!(scope.get::<ExtendedClusterRequest>(name).await, Ok(Some(_)));
        if let Some(found) = own.or(all.first().filter(|_| all.len() == 1 && !has_own_cluster)) {
            let namespace = found.permissions.iter().find_map(|permission| permission.namespace.clone());
            let entrance =
                Entrance::personal(&scope.with_namespace(&found.cluster.namespace), name, &found.access, namespace)
                    .await?;
            return output::data(&entrance.kubeconfig(arguments.static_token));
        }
    }
    let Some(request) = scope.get::<ExtendedClusterRequest>(name).await? else {
        return Err(anyhow!(scope.describe_missing(name).await).into());
    };
    let grant = scope.grant(&request).await?;
    let access = scope
        .get::<ExtendedAccessRequest>(&OwnAccess::of(&scope, &request, true).name)
        .await?
        .filter(|access| refers_to(access, &request));
    let access = access.with_context(|| {
        format!("cluster {name} has no access yet; run `allot create cluster {}`", scope.arguments(name))
    })?;
    let secret = access::fetch_secret(&scope.platform, &access, &scope.namespace).await?;
    if access::is_oidc(&secret) {
        return output::data(&access::issued_kubeconfig(&secret)?);
    }
    let granted = Granted { access, grant, secret: Some(secret), previous: None };
    output::data(&Entrance::of(&scope, name, &granted).await?.kubeconfig(arguments.static_token))
}
