//! `allot access`, which prints a kubeconfig for an AccessRequest, and `allot delete access`.
//!
//! By default the kubeconfig uses an exec plugin, so it survives token renewal. `--static` prints the one in the
//! Secret.

use std::time::Duration;

use allotment_api::reasons::Verdict;
use allotment_api::requests::{AccessRequest, ClusterRequest};
use allotment_client::access::credentials::{
    cluster_kubeconfig, fetch_secret, is_oidc, issued_kubeconfig, plugin, wait_for_decision,
};
use allotment_client::access::{merge, sharing};
use allotment_client::calls::errors;
use allotment_client::calls::scope::Scope;
use allotment_client::connection::{PlatformClient, Target};
use allotment_client::teams::offboarding::replace_access;
use allotment_system::exit::{Code, Failure, Outcome};
use anyhow::{Context as _, anyhow};
use futures::future::join_all;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use zeroize::Zeroizing;

use super::clusters::share::{announce_revocation, report_remaining};
use crate::cli::Access;
use crate::output;

/// The time in which an AccessRequest is revoked. The platform waits a minute for an external provider.
const REVOCATION_TIMEOUT: Duration = Duration::from_secs(90);

/// Prints or merges the kubeconfig.
pub(crate) async fn run(target: &Target, arguments: Access) -> Outcome {
    if arguments.merge && !arguments.yes && !merge::can_prompt() {
        let message = "--merge needs a terminal to ask for confirmation; pass --yes to skip the prompt";
        return Err(Failure::new(Code::Failed, message));
    }
    let platform = PlatformClient::connect(target).await?;
    let namespace = arguments.object.namespace.clone().unwrap_or_else(|| platform.namespace.clone());
    let name = arguments.object.name.as_str();
    if arguments.replace {
        return replace(&Scope::new(platform, Some(&namespace), arguments.waiting.timeout), name).await;
    }
    let requests = Api::<AccessRequest>::namespaced(platform.client.clone(), &namespace);
    let hint =
        format!("hint: to request access and get a kubeconfig, run `allot connect cluster {name} -n {namespace}`");
    let request = match requests.get(name).await {
        Err(kube::Error::Api(status)) if status.code == 404 && arguments.waiting.wait => {
            if Api::<ClusterRequest>::namespaced(platform.client.clone(), &namespace).get(name).await.is_ok() {
                output::note(&hint);
            }
            wait_for_decision(&platform, &namespace, name, arguments.waiting.timeout).await?
        }
        Ok(_) if arguments.waiting.wait => {
            wait_for_decision(&platform, &namespace, name, arguments.waiting.timeout).await?
        }
        Ok(request) => request,
        Err(error) => {
            let is_missing = matches!(&error, kube::Error::Api(status) if status.code == 404);
            let hint = if is_missing { format!("\n{hint}") } else { String::new() };
            return Err(anyhow!("{}{hint}", errors::about(&format!("AccessRequest {namespace}/{name}"), &error)).into());
        }
    };
    let denied = request.status.as_ref().is_some_and(|status| status.status == Some(Verdict::Denied));
    let code = if denied && arguments.waiting.wait { Code::Denied } else { Code::Failed };
    let secret = fetch_secret(&platform, &request, &namespace).await.map_err(|error| Failure { code, error })?;
    if let Ok(server) = allotment_client::access::credentials::text(&secret, allotment_api::names::access_secret::HOST)
    {
        allotment_client::access::own_access::check_reachable(&platform.server, &server)?;
    }
    let text = kubeconfig(&platform, &arguments, &namespace, &secret)?;
    if arguments.merge {
        let name = format!("{namespace}/{name}");
        let entry = merge::Entry { name: &name, platform: &platform.server, kubeconfig: &text };
        return merge::run(&entry, arguments.yes);
    }
    output::credential(&text)
}

/// Deletes AccessRequests, and fails unless their access has ended in the clusters.
pub(super) async fn delete(platform: PlatformClient, namespace: Option<&str>, names: &[String]) -> Outcome {
    let scope = Scope::new(platform, namespace, REVOCATION_TIMEOUT);
    let namespace = &scope.namespace;
    let mut revoked = Vec::new();
    for name in names {
        let access = scope.get::<AccessRequest>(name).await?.with_context(|| {
            let fix = format!("run `allot get access -n {namespace}` for the names");
            format!("access {name} does not exist in namespace {namespace}; {fix}")
        })?;
        revoked.push(access);
    }
    announce_revocation(&scope, &revoked, false).await?;

    // One revocation that does not arrive must not keep the others from starting.
    let results = join_all(revoked.iter().map(|access| sharing::revoke(&scope, access))).await;
    let mut failures = Vec::new();
    for (name, result) in names.iter().zip(results) {
        match result {
            Ok(()) => output::note(&format!("Deleted access {name}.")),
            Err(error) => failures.push(errors::describe(&error)),
        }
    }
    if !failures.is_empty() {
        return Err(Failure::new(Code::Failed, failures.join("\n")));
    }

    let mut outcome = Ok(());
    for (name, access) in names.iter().zip(&revoked) {
        let remaining = sharing::remaining_in_target(&scope, access).await;
        outcome = outcome.and(report_remaining(&format!("a user of access {name}"), &remaining));
    }
    outcome
}

async fn replace(scope: &Scope, name: &str) -> Outcome {
    let replaced = scope.get::<AccessRequest>(name).await?;
    announce_revocation(scope, replaced.as_slice(), false).await?;

    replace_access(scope, name).await?;
    let successor = wait_for_decision(&scope.platform, &scope.namespace, name, scope.deadline()).await?;
    if let Some(denied) = successor.status.as_ref().filter(|status| status.status == Some(Verdict::Denied)) {
        return Err(Failure::new(Code::Denied, format!("the new AccessRequest {name} was denied: {}", denied.message)));
    }
    output::note(&format!("Replaced AccessRequest {}/{name}. Its earlier tokens have ended.", scope.namespace));
    if successor.spec.subject.is_none() {
        output::note(&format!("For a new kubeconfig, run `allot access {} --static`.", scope.arguments(name)));
    }
    Ok(())
}

/// Builds the kubeconfig to print or merge.
fn kubeconfig(
    platform: &PlatformClient,
    arguments: &Access,
    namespace: &str,
    secret: &Secret,
) -> anyhow::Result<Zeroizing<String>> {
    let oidc = is_oidc(secret);
    if arguments.static_token && oidc {
        output::note("--static has no effect: OIDC access has no token, and you log in at the issuer");
    }
    if arguments.static_token || oidc {
        // An OIDC kubeconfig does not expire. It already has a login plugin.
        return issued_kubeconfig(secret);
    }
    let name = arguments.object.name.as_str();
    Ok(cluster_kubeconfig(format!("{namespace}-{name}"), secret, plugin(platform, namespace, name)?)?.to_yaml())
}
