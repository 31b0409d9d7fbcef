//! `allot share cluster`: writes a self-contained kubeconfig that renews its token.
//!
//! The colleague gets a separate AccessRequest, and a ServiceAccount on the platform that can read only that request
//! and its Secret. The kubeconfig passes the account's token to `allot credential`.

use std::path::PathBuf;

use allotment_api::names::GROUP;
use allotment_api::requests::{AccessRequest, ClusterRequest};
use allotment_machinery::yaml;
use allotment_pki::KubeconfigUser;
use anyhow::{Context as _, anyhow};
use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1 as rbac;
use kube::{Resource, ResourceExt};
use serde_json::{Value, from_value, json};
use zeroize::Zeroizing;

use super::kubeconfig_file::{self, is_stdout};
use super::role_access::{Granted, RoleAccess, refers_to};
use super::scope::Scope;
use crate::cli::{Role, ShareCluster, Target};
use crate::client::{self, INLINE_KUBECONFIG};
use crate::commands::access;
use crate::commands::up::shell_quote;
use crate::commands::wait::{self, WaitStatus};
use crate::exit::{Failure, Outcome};
use crate::output::{self, note};

/// Grants or revokes a colleague's access.
pub(crate) async fn run(target: &Target, arguments: ShareCluster) -> Outcome {
    let platform = client::discover_strictly(target).await?.connect().await?;
    let scope = Scope::new(platform, arguments.object.namespace.as_deref(), arguments.timeout);
    let (cluster, person) = (&arguments.object.name, &arguments.person);
    let selector = scope.arguments(cluster);
    let request = scope.get::<ClusterRequest>(cluster).await?.with_context(|| {
        format!(
            "cluster {cluster} does not exist in namespace {}; run `allot get clusters -A` to list all",
            scope.namespace
        )
    })?;
    let name = format!("{cluster}.{person}");
    if arguments.revoke {
        let access = scope.get::<AccessRequest>(&name).await?.filter(|access| refers_to(access, &request));
        let access = access.with_context(|| {
            format!("cluster {cluster} is not shared with {person}; run `allot get clusters {selector} -o wide` for the names")
        })?;
        revoke(&scope, &access).await?;
        note(&format!("Revoked {person}'s access to cluster {cluster}."));
        return Ok(());
    }

    let path = arguments.write_kubeconfig.clone().unwrap_or_else(|| PathBuf::from(format!("{name}.kubeconfig")));
    kubeconfig_file::check(&path)?;
    // Fail before granting anything if the user cannot manage Roles.
    let needs_admin = || format!("sharing needs the `admin` role in namespace {}", scope.namespace);
    scope.get::<rbac::Role>(&name).await.with_context(needs_admin)?;
    let previous = scope.get::<AccessRequest>(&name).await?;
    let desired = RoleAccess {
        name: &name,
        request: &request,
        role: arguments.role,
        default_role: Role::View,
        ttl: arguments.ttl,
    };
    let granted = desired.ensure(&scope).await?;
    let token = ensure_account(&scope, &granted).await?;
    kubeconfig_file::write(&path, &kubeconfig(&scope, &granted, &token).await?)?;

    note(&format!("Shared cluster {cluster} with {person} ({}).", granted.describe()));
    if let Some(previous) = previous.filter(|previous| previous.uid() != granted.access.uid()) {
        delete_account(&scope, &previous).await?;
        note(&format!("The kubeconfig that {person} received earlier no longer works."));
    }
    if !is_stdout(&path) {
        note(&format!("Send {} privately. It works wherever allot is in $PATH.", shell_quote(&path)));
    }
    if scope.platform.server.parse().is_ok_and(|url| client::is_loopback(&url)) {
        note(&format!("warning: only this machine can reach {}; see `allot up --listen`", scope.platform.server));
    }
    note(&format!("To end the access, run `allot share cluster {selector} --with {person} --revoke`."));
    Ok(())
}

/// Deletes an AccessRequest and the ServiceAccount through which it is shared, if it has one.
pub(crate) async fn revoke(scope: &Scope, access: &AccessRequest) -> anyhow::Result<()> {
    scope.delete(access).await?;
    delete_account(scope, access).await
}

fn account_name(access: &AccessRequest) -> String {
    format!("{}{}", allotment_admission::tenancy::SHARE_ACCOUNT_PREFIX, access.uid().unwrap_or_default())
}

/// Deletes the ServiceAccount ahead of the garbage collector, because it could read a new request with the same name.
async fn delete_account(scope: &Scope, access: &AccessRequest) -> anyhow::Result<()> {
    let name = account_name(access);
    match scope.api::<ServiceAccount>().get_opt(&name).await {
        Ok(Some(account)) => scope.delete(&account).await,
        Ok(None) => Ok(()),
        // The access has ended, and usually has no account. The garbage collector deletes any that exists.
        Err(kube::Error::Api(status)) if status.code == 403 => Ok(()),
        Err(error) => Err(scope.error::<ServiceAccount>(&name, &error)),
    }
}

/// Creates the ServiceAccount and its permissions, all owned by the AccessRequest. Returns its token.
async fn ensure_account(scope: &Scope, granted: &Granted) -> Result<Zeroizing<String>, Failure> {
    let name = account_name(&granted.access);
    let mut metadata = json!({"name": name, "ownerReferences": [granted.access.owner_ref(&())]});
    let read = |group: &str, resource: &str, name: String| json!({"apiGroups": [group], "resources": [resource], "resourceNames": [name], "verbs": ["get"]});
    let rules =
        [read(GROUP, "accessrequests", granted.access.name_any()), read("", "secrets", granted.secret.name_any())];
    scope.ensure::<ServiceAccount>(&from_value(json!({"metadata": metadata}))?).await?;
    scope.ensure::<rbac::Role>(&from_value(json!({"metadata": metadata, "rules": rules}))?).await?;
    let binding = json!({
        "metadata": metadata,
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": scope.namespace}],
    });
    scope.ensure::<rbac::RoleBinding>(&from_value(binding)?).await?;
    metadata["annotations"] = json!({"kubernetes.io/service-account.name": name});
    let secret = json!({"metadata": metadata, "type": "kubernetes.io/service-account-token"});
    scope.ensure::<Secret>(&from_value(secret)?).await?;
    let has_token = |secret: &Secret| match access::text(secret, "token") {
        Ok(_) => WaitStatus::Done,
        Err(_) => WaitStatus::Pending(format!("waiting for the token controller to fill Secret {name}")),
    };
    let secret = wait::until(scope.api(), &name, scope.remaining(), has_token).await?;
    Ok(access::text(&secret, "token")?.into())
}

async fn kubeconfig(scope: &Scope, granted: &Granted, token: &str) -> anyhow::Result<Zeroizing<String>> {
    let plugin = KubeconfigUser::Exec {
        command: "allot".to_owned(),
        args: vec!["credential".to_owned(), granted.access.name_any(), "-n".to_owned(), scope.namespace.clone()],
        interactive: false,
        install_hint: Some("this kubeconfig needs allot in $PATH to renew its token".to_owned()),
    };
    let text = granted.kubeconfig(scope, plugin)?.to_yaml();
    let mut file: Value = serde_json::from_slice(&yaml::parse(&text)?.to_vec())?;
    let exec = file.pointer_mut("/users/0/user/exec").ok_or_else(|| anyhow!("the kubeconfig has no plugin"))?;
    // Unlike arguments, the environment is hidden from other users of the machine.
    exec["env"] = json!([{"name": INLINE_KUBECONFIG, "value": *scope.platform.inline_kubeconfig(token)?}]);
    Ok(output::yaml(&file)?.into())
}
