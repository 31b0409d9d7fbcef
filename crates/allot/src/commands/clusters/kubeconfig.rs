//! `allot get kubeconfig`: prints the kubeconfig that `allot create cluster` wrote, without changing the access.

use allotment_api::requests::{AccessRequest, ClusterRequest};
use allotment_client::access::own_access::{self, Entrance, OwnAccess};
use allotment_client::access::role_access::{Granted, refers_to};
use allotment_client::access::{credentials, kubeconfig_file, merge};
use allotment_client::calls::scope::Scope;
use allotment_client::calls::wait::STARTUP_TIMEOUT;
use allotment_client::connection::{self, Target};
use allotment_client::login::Login;
use allotment_system::exit::Outcome;
use anyhow::{Context as _, anyhow};

use crate::cli::GetKubeconfig;
use crate::output;

pub(crate) async fn run(target: &Target, arguments: GetKubeconfig) -> Outcome {
    let platform = connection::discover(target).await?.connect().await?;
    let scope = Scope::new(platform, arguments.object.namespace.as_deref(), STARTUP_TIMEOUT);
    let name = &arguments.object.name;
    if let Some(mut login) = Login::of(&scope.platform) {
        let mut all = own_access::personal(&mut login).await?;
        all.retain(|it| {
            it.cluster.name == *name
                && (it.cluster.namespace == scope.namespace || arguments.object.namespace.is_none())
        });
        let own = all.iter().find(|it| it.cluster.namespace == scope.namespace);
        let has_own_cluster = own.is_none() && matches!(scope.get::<ClusterRequest>(name).await, Ok(Some(_)));
        if let Some(found) = own.or(all.first().filter(|_| all.len() == 1 && !has_own_cluster)) {
            let namespace = found.permissions.iter().find_map(|permission| permission.namespace.clone());
            let entrance =
                Entrance::personal(&scope.with_namespace(&found.cluster.namespace), name, &found.access, namespace)
                    .await?;
            return deliver(
                &scope.with_namespace(&found.cluster.namespace),
                &arguments,
                &entrance.kubeconfig(arguments.static_token),
            );
        }
    }
    let Some(request) = scope.get::<ClusterRequest>(name).await? else {
        return Err(anyhow!(scope.describe_missing(name).await).into());
    };
    let grant = scope.grant(&request).await?;
    let access = scope
        .get::<AccessRequest>(&OwnAccess::of(&scope, &request, true).name)
        .await?
        .filter(|access| refers_to(access, &request));
    let access = access.with_context(|| {
        let share =
            Login::of(&scope.platform).map(|login| format!(", or as a viewer {}", ask_to_share(&scope, name, &login)));
        format!(
            "cluster {name} has no access yet; run `allot connect cluster {}`{}",
            scope.arguments(name),
            share.unwrap_or_default()
        )
    })?;
    let secret = credentials::fetch_secret(&scope.platform, &access, &scope.namespace).await?;
    if credentials::is_oidc(&secret) {
        if arguments.merge {
            return Err(anyhow!("this access uses OIDC; run `allot access {} --merge`", scope.arguments(name)).into());
        }
        return output::credential(&credentials::issued_kubeconfig(&secret)?);
    }
    let granted = Granted { access, grant, secret: Some(secret), previous: None };
    deliver(&scope, &arguments, &Entrance::of(&scope, name, &granted).await?.kubeconfig(arguments.static_token))
}

fn deliver(scope: &Scope, arguments: &GetKubeconfig, kubeconfig: &str) -> Outcome {
    if !arguments.merge {
        return output::credential(kubeconfig);
    }
    let name = &scope.context_name(&arguments.object.name);
    let platform = &kubeconfig_file::platform_id(&scope.platform);
    merge::apply(&merge::Entry { name, platform, kubeconfig }, true)?;
    Ok(())
}

/// Says how a member who cannot request access gets it.
pub(super) fn ask_to_share(scope: &Scope, cluster: &str, login: &Login) -> String {
    format!(
        "ask an admin of the team to run `allot share cluster {} --user {}`",
        scope.arguments(cluster),
        login.user()
    )
}
