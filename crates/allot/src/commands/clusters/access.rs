//! The user's own access to a cluster, which `create cluster`, `connect cluster` and `run` request.

use allotment_api::names::CREATED_BY;
use allotment_api::requests::ClusterRequest;
use allotment_client::access::own_access::OwnAccess;
use allotment_client::access::role_access::{Granted, RoleAccess};
use allotment_client::access::roles::Role;
use allotment_client::access::sign_in::whoami;
use allotment_client::calls::errors;
use allotment_client::calls::scope::Scope;
use allotment_client::clusters::request_status;
use allotment_client::login::Login;
use allotment_system::exit::Failure;
use anyhow::anyhow;
use kube::ResourceExt as _;

use super::kubeconfig::ask_to_share;
use crate::cli::AccessFlags;
use crate::output::note;

/// Granted access, with the notes about its cluster.
pub(super) struct Access {
    pub(super) granted: Granted,
    pub(super) notes: Vec<String>,
}

/// Requests or changes the user's access to a granted request, and waits for it.
pub(super) async fn ensure(scope: &Scope, request: &ClusterRequest, flags: &AccessFlags) -> Result<Access, Failure> {
    let own = OwnAccess::of(scope, request, flags.static_token);
    let desired = RoleAccess {
        name: &own.name,
        request,
        role: flags.role,
        default_role: Role::ClusterAdmin,
        ttl: flags.ttl,
        subject: own.subject.as_ref(),
        is_shared_file: false,
        allows_root: false,
    };
    let (granted, mut notes) =
        tokio::join!(desired.ensure_in(scope, &flags.add_namespaces), request_status::notes(&scope.platform, request));
    let granted = granted.map_err(|failure| advise_viewer(scope, request, failure))?;
    if granted.namespace().is_none() && !flags.add_namespaces.is_empty() {
        let cause = "the cluster is dedicated. Use `kubectl create namespace`.";
        notes.push(format!("warning: --add-namespace has no effect, because {cause}"));
    }
    Ok(Access { granted, notes })
}

/// Returns the creator of a cluster, if that is another user.
pub(super) async fn other_creator(scope: &Scope, creator: Option<&String>) -> anyhow::Result<Option<String>> {
    let Some(creator) = creator else { return Ok(None) };
    let user = whoami(&scope.platform).await?.username;
    Ok((user.as_ref() != Some(creator)).then(|| creator.clone()))
}

impl Access {
    /// Reports who created an existing cluster, and whether the user's earlier access to it had ended.
    pub(super) async fn report_history(&self, scope: &Scope, request: &ClusterRequest) {
        if let Ok(Some(creator)) = other_creator(scope, request.annotations().get(CREATED_BY)).await {
            let mut text = format!("It was created by {creator}.");
            // Without a login, all users of a namespace get the AccessRequest with the cluster's name.
            if Login::of(&scope.platform).is_none() {
                text.push_str(" You share this access and its role with all who have not run `allot login`.");
            }
            note(&text);
        }
        if self.granted.replaced().is_some() {
            note(
                "warning: your earlier access had ended. In a logical cluster, so have the tokens and webhooks that it \
                 created. Create them again, and pass `--ttl never` to keep them.",
            );
        }
    }

    /// Reports what the cluster and the role do not offer.
    pub(super) fn report_limits(&self, scope: &Scope, cluster: &str) {
        if self.granted.is_lowered() {
            note(
                "warning: in a logical cluster, the tokens and webhooks that you created with the earlier role have \
                 ended.",
            );
        }
        for line in &self.notes {
            note(line);
        }
        // `--add-namespace` cannot extend custom permissions.
        if self.granted.namespace().is_some() && self.granted.role() != "custom" {
            note(&format!(
                "Your role applies only in {}. To add a namespace, run \
                 `allot connect cluster {} --add-namespace NAME`.",
                self.granted.namespaces().join(", "),
                scope.arguments(cluster)
            ));
        }
    }
}

/// Replaces the error of a member who may not write AccessRequests with the way in which they get access.
fn advise_viewer(scope: &Scope, request: &ClusterRequest, failure: Failure) -> Failure {
    let Some(login) = Login::of(&scope.platform) else { return failure };
    if !is_write_denied_by_rbac(&errors::describe(&failure.error)) {
        return failure;
    }
    let fix = ask_to_share(scope, &request.name_any(), &login);
    let selector = scope.arguments(&request.name_any());
    anyhow!("your role cannot request access; {fix}, and then run `allot get kubeconfig {selector}`").into()
}

/// Returns whether RBAC has denied one of the two writes that request access.
fn is_write_denied_by_rbac(message: &str) -> bool {
    errors::is_denied_by_rbac(message, "create") || errors::is_denied_by_rbac(message, "patch")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_only_the_writes_that_rbac_denies() {
        let denial = |verb: &str| {
            format!(
                "configmaps \"a\" is forbidden: User \"jane\" cannot {verb} resource \"configmaps\" in API group \"\" \
                 in the namespace \"shop\""
            )
        };
        assert!(is_write_denied_by_rbac(&denial("create")));
        assert!(is_write_denied_by_rbac(&denial("patch")));
        assert!(!is_write_denied_by_rbac(&denial("get")));
        assert!(!is_write_denied_by_rbac("configmaps \"a\" is forbidden: exceeded quota: objects"));
    }
}
