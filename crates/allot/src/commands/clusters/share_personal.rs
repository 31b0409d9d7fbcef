//! `allot share cluster` with a user or a group that can log in. It needs no file.

use allotment_api::requests::{AccessSubject, ExtendedAccessRequest, ExtendedClusterRequest, SubjectKind};
use allotment_api::tenancy::ExtendedProject;
use allotment_client::login::Login;
use allotment_client::members::{Team, find_member, resolve};
use allotment_client::own_access::{is_logical, personal_name};
use allotment_client::role_access::RoleAccess;
use allotment_client::roles::Role;
use allotment_client::scope::Scope;
use allotment_client::sharing::remaining_access;
use allotment_client::teams;
use allotment_system::exit::Outcome;
use allotment_system::shell::quote;
use anyhow::Context as _;
use kube::ResourceExt as _;

use super::share::warn_of_remaining;
use crate::cli::ShareCluster;
use crate::output::note;

/// Returns the subject that the flags name. `--with` names one only if it is a teammate, and no file is asked for.
pub(super) async fn subject(
    scope: &Scope,
    request: &ExtendedClusterRequest,
    arguments: &ShareCluster,
) -> Option<AccessSubject> {
    if let Some(subject) = arguments.subject.subject() {
        return Some(project(scope).await.map_or(subject.clone(), |project| resolve(&project, &subject)));
    }
    let wants_file = arguments.static_token || arguments.write_kubeconfig.is_some();
    let person = arguments
        .person
        .as_ref()
        .filter(|_| !wants_file && is_logical(request) && Login::of(&scope.platform).is_some())?;
    let name = format!("{}.{}", request.name_any(), allotment_client::person::encode(person));
    // Access that was shared as a file stays that.
    scope.get::<ExtendedAccessRequest>(&name).await.ok()?.is_none().then_some(())?;
    find_member(&project(scope).await?, &AccessSubject::new(SubjectKind::User, person))
}

pub(super) async fn run(
    scope: &Scope,
    request: &ExtendedClusterRequest,
    subject: &AccessSubject,
    arguments: &ShareCluster,
) -> Outcome {
    let (cluster, namespace) = (request.name_any(), &scope.namespace);
    let (name, selector) = (personal_name(&cluster, subject), scope.arguments(&cluster));
    let existing = scope.get::<ExtendedAccessRequest>(&name).await?;
    if arguments.revoke {
        let access = existing.with_context(|| {
            format!("cluster {cluster} is not shared with {subject}; run `allot get clusters {selector} -o wide` for the names")
        })?;
        scope.delete(&access).await?;
        note(&format!("Revoked the access of {subject} to cluster {cluster}."));
        warn_of_remaining(&subject.name, &remaining_access(scope, request, &access).await);
        return Ok(());
    }
    let (role, ttl) = (arguments.role, arguments.ttl);
    let desired = RoleAccess { name: &name, request, role, default_role: Role::View, ttl, subject: Some(subject) };
    note(&format!("Shared cluster {cluster} with {subject} ({}).", desired.ensure(scope).await?.describe()));
    note(&format!(
        "After `allot login`, they see it in `allot get clusters`, and run `allot get kubeconfig {cluster} -n {namespace}`."
    ));
    let flag = format!("--{} {}", subject.kind.as_str().to_lowercase(), quote(&subject.name));
    note(&format!("To end the access, run `allot share cluster {selector} {flag} --revoke`."));
    Ok(())
}

/// Returns the Project that has the namespace, if the user can read it.
async fn project(scope: &Scope) -> Option<ExtendedProject> {
    let all = teams::list::<ExtendedProject>(&scope.platform).await.ok()?;
    let name = &all.iter().find(|team| team.namespace == scope.namespace)?.name;
    Team { platform: &scope.platform, name }.get().await.ok()
}
