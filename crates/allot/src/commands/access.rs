//! `allot access`: prints a kubeconfig for an AccessRequest.
//!
//! By default the kubeconfig uses an exec plugin, so it survives token renewal. `--static` prints the one in the
//! Secret.

use std::time::Duration;

use allotment_api::names::access_secret;
use allotment_api::reasons::{AccessReason, Verdict};
use allotment_api::requests::{AccessRequest, ClusterRequest};
use allotment_controllers::kubeconfig_fault;
use allotment_pki::{Kubeconfig, KubeconfigUser};
use anyhow::{Context as _, anyhow};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt};
use zeroize::Zeroizing;

use super::wait::{self, WaitStatus};
use super::{merge, request_status};
use crate::cli::{Access, Target};
use crate::client::{self, Platform};
use crate::exit::{Code, Failure, Outcome};
use crate::output;

/// Prints or merges the kubeconfig.
pub(crate) async fn run(target: &Target, arguments: Access) -> Outcome {
    if arguments.merge && !arguments.yes && !merge::can_prompt() {
        let message = "--merge needs a terminal to ask for confirmation; pass --yes to skip the prompt";
        return Err(Failure::new(Code::Failed, message));
    }
    let platform = Platform::connect(target).await?;
    let namespace = arguments.object.namespace.clone().unwrap_or_else(|| platform.namespace.clone());
    let name = arguments.object.name.as_str();
    let requests = Api::<AccessRequest>::namespaced(platform.client.clone(), &namespace);
    let hint =
        format!("hint: to request access and get a kubeconfig, run `allot create cluster {name} -n {namespace}`");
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
            return Err(anyhow!("AccessRequest {namespace}/{name}: {}{hint}", client::explain(&error)).into());
        }
    };
    let denied = request.status.as_ref().is_some_and(|status| status.status == Some(Verdict::Denied));
    let code = if denied && arguments.waiting.wait { Code::Denied } else { Code::Failed };
    let secret = fetch_secret(&platform, &request, &namespace).await.map_err(|error| Failure { code, error })?;
    let text = kubeconfig(&platform, &arguments, &namespace, &secret)?;
    if arguments.merge {
        let name = format!("{namespace}/{name}");
        let entry = merge::Entry { name: &name, platform: &platform.server, kubeconfig: &text };
        return merge::run(&entry, arguments.yes);
    }
    output::data(&text)
}

/// Waits until the AccessRequest is granted or denied. Fails with [`Code::Denied`] if its ClusterRequest is denied.
pub(super) async fn wait_for_decision(
    platform: &Platform,
    namespace: &str,
    name: &str,
    timeout: Duration,
) -> Result<AccessRequest, Failure> {
    let api = Api::<AccessRequest>::namespaced(platform.client.clone(), namespace);
    let inspect = async |access: &AccessRequest| denied_target(platform, access).await.map(|_| WaitStatus::Done);
    let access = wait::until_with(api, name, timeout, readiness, inspect).await.map_err(|failure| Failure {
        error: failure.error.context(format!("AccessRequest {namespace}/{name}")),
        ..failure
    })?;
    if let Some(request) = denied_target(platform, &access).await {
        request_status::check_not_denied(&request)?;
    }
    Ok(access)
}

/// Returns the ClusterRequest that the access waits for, if it is denied and the user can read it.
async fn denied_target(platform: &Platform, access: &AccessRequest) -> Option<ClusterRequest> {
    let is_waiting = access.status.as_ref()?.reason == AccessReason::RequestNotGranted.as_str();
    let target = access.spec.request_ref.as_ref().filter(|_| is_waiting)?;
    let namespace = target.namespace.clone().or_else(|| access.namespace())?;
    let request = Api::<ClusterRequest>::namespaced(platform.client.clone(), &namespace).get(&target.name).await;
    request.ok().filter(|request| request_status::denial(request).is_some())
}

/// Builds the kubeconfig to print or merge.
fn kubeconfig(
    platform: &Platform,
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

/// Returns the self-contained kubeconfig in an access Secret.
pub(crate) fn issued_kubeconfig(secret: &Secret) -> anyhow::Result<Zeroizing<String>> {
    // A kubeconfig can run commands, and the Secret may have changed since the controller validated it.
    if let Some(fault) = kubeconfig_fault(secret) {
        let namespace = secret.namespace().unwrap_or_default();
        let location = format!("key {} of Secret {namespace}/{}", access_secret::KUBECONFIG, secret.name_any());
        return Err(anyhow!("{location} is not safe to use: {fault}; report this to the platform operator"));
    }
    Ok(text(secret, access_secret::KUBECONFIG)?.into())
}

/// Builds a kubeconfig for the cluster that an access Secret describes.
pub(super) fn cluster_kubeconfig(name: String, secret: &Secret, user: KubeconfigUser) -> anyhow::Result<Kubeconfig> {
    // The server name and the namespace have no keys of their own.
    let issued = text(secret, access_secret::KUBECONFIG).unwrap_or_default();
    let issued = allotment_controllers::client::Kubeconfig::parse(issued.as_bytes()).unwrap_or_default();
    let context = issued.context(None).ok();
    let tls_server_name = context.as_ref().and_then(|context| context.cluster.text("tls-server-name").ok()?);
    Ok(Kubeconfig {
        name,
        server: text(secret, access_secret::HOST)?,
        ca_pem: Some(text(secret, access_secret::CA_CRT)?),
        tls_server_name: tls_server_name.map(str::to_owned),
        namespace: context.and_then(|context| context.namespace).map(str::to_owned),
        user,
    })
}

/// Builds a kubeconfig user that runs `allot credential` to fetch the current token.
pub(super) fn plugin(platform: &Platform, namespace: &str, name: &str) -> anyhow::Result<KubeconfigUser> {
    let mut args = vec!["credential".to_owned(), name.to_owned(), "-n".to_owned(), namespace.to_owned()];
    let files: Vec<_> = platform.files.iter().map(|path| std::path::absolute(path).unwrap_or(path.clone())).collect();
    args.extend(["--kubeconfig".to_owned(), client::file_list(&files)]);
    // Pin the context. The current context can change later, even to the one being generated.
    args.extend(["--context".to_owned(), platform.context.clone()]);
    let program = std::env::current_exe().context("cannot find the path of the allot executable")?;
    let hint = "this kubeconfig needs allot; run `allot access` again on a machine where it is installed";
    Ok(KubeconfigUser::Exec {
        command: program.to_string_lossy().into_owned(),
        args,
        interactive: false,
        install_hint: Some(hint.to_owned()),
    })
}

/// Returns whether the Secret holds an OIDC issuer instead of a token.
pub(super) fn is_oidc(secret: &Secret) -> bool {
    secret.data.as_ref().is_some_and(|data| data.contains_key(access_secret::ISSUER))
}

fn readiness(request: &AccessRequest) -> WaitStatus {
    let status = request.status.clone().unwrap_or_default();
    if status.observed_generation != request.metadata.generation {
        return WaitStatus::Pending("waiting for a decision".to_owned());
    }
    match status.status {
        Some(Verdict::Granted | Verdict::Denied) => WaitStatus::Done,
        Some(Verdict::Pending) => WaitStatus::Pending(format!("Pending: {}: {}", status.reason, status.message)),
        None => WaitStatus::Pending("waiting for a decision".to_owned()),
    }
}

/// Fetches the Secret of a granted AccessRequest. Fails with the request's reason if it is not granted.
pub(crate) async fn fetch_secret(
    platform: &Platform,
    request: &AccessRequest,
    namespace: &str,
) -> anyhow::Result<Secret> {
    let name = request.name_any();
    let status = request.status.clone().unwrap_or_default();
    let Some(access) = status.access.filter(|_| status.status == Some(Verdict::Granted)) else {
        let verdict = status.status.map_or("not decided", Verdict::as_str);
        let details = match status.reason.as_str() {
            "" => String::new(),
            reason => format!(": {reason}: {}", status.message),
        };
        let hint = match status.status {
            Some(Verdict::Denied) if status.reason == AccessReason::ExceedsCeiling.as_str() => {
                "request fewer permissions, or ask an operator to raise the Purpose's spec.permissionCeiling; to see \
                 what it allows, run `kubectl get purposes -o yaml`"
            }
            Some(Verdict::Denied) if status.reason == AccessReason::Expired.as_str() => {
                "if `allot create cluster` or `allot share cluster` issued this access, run that command again"
            }
            Some(Verdict::Denied) => {
                "change the request, or ask an operator to allow it; it is then re-evaluated automatically"
            }
            Some(Verdict::Granted | Verdict::Pending) | None => "pass --wait to wait for it",
        };
        return Err(anyhow!(
            "AccessRequest {namespace}/{name} is {verdict}{details}\nhint: {hint}\nhint: for details, run `kubectl \
             describe accessrequest {name} -n {namespace}`"
        ));
    };
    let secrets = Api::<Secret>::namespaced(platform.client.clone(), namespace);
    let secret = secrets.get(&access.secret_ref.name).await;
    secret.map_err(|error| anyhow!("Secret {namespace}/{}: {}", access.secret_ref.name, client::explain(&error)))
}

/// Returns the value of a Secret key as a string.
pub(super) fn text(secret: &Secret, key: &str) -> anyhow::Result<String> {
    let bytes = secret.data.as_ref().and_then(|data| data.get(key));
    let text = bytes.and_then(|bytes| String::from_utf8(bytes.0.clone()).ok());
    text.ok_or_else(|| anyhow!("Secret {} has no {key}", secret.name_any()))
}
