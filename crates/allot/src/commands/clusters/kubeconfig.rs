//! `allot get kubeconfig`: prints the kubeconfig that `allot create cluster` wrote, without changing the access.

use allotment_api::names::access_secret;
use allotment_api::requests::{ExtendedAccessRequest, ExtendedClusterRequest};
use allotment_client::access;
use allotment_client::connection::{self, Target};
use allotment_client::role_access::{Granted, refers_to};
use allotment_client::scope::Scope;
use allotment_client::wait::STARTUP_TIMEOUT;
use allotment_pki::KubeconfigUser;
use allotment_system::exit::Outcome;
use anyhow::{Context as _, anyhow};

use crate::cli::GetKubeconfig;
use crate::output;

pub(crate) async fn run(target: &Target, arguments: GetKubeconfig) -> Outcome {
    let platform = connection::discover(target).await?.connect().await?;
    let (scope, name) =
        (Scope::new(platform, arguments.object.namespace.as_deref(), STARTUP_TIMEOUT), &arguments.object.name);
    let Some(request) = scope.get::<ExtendedClusterRequest>(name).await? else {
        return Err(anyhow!(scope.describe_missing(name).await).into());
    };
    let grant = scope.grant(&request).await?;
    let access = scope.get::<ExtendedAccessRequest>(name).await?.filter(|access| refers_to(access, &request));
    let access = access.with_context(|| {
        format!("cluster {name} has no access yet; run `allot create cluster {}`", scope.arguments(name))
    })?;
    let secret = access::fetch_secret(&scope.platform, &access, &scope.namespace).await?;
    let user = if access::is_oidc(&secret) {
        return output::data(&access::issued_kubeconfig(&secret)?);
    } else if arguments.static_token {
        KubeconfigUser::Token(access::text(&secret, access_secret::TOKEN)?.into())
    } else {
        access::plugin(&scope.platform, &scope.namespace, name)?
    };
    output::data(&Granted { access, grant, secret, previous: None }.kubeconfig(&scope, user)?.to_yaml())
}
