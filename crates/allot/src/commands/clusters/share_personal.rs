//! `allot share cluster` with a user or a group that can log in. It needs no file.

use allotment_api::reasons::Verdict;
use allotment_api::requests::{AccessSubject, ExtendedAccessRequest, ExtendedClusterRequest, SubjectKind};
use allotment_client::login::Login;
use allotment_client::members::{find_grantee, is_admin, resolve, resolve_for_grant, roles_of};
use allotment_client::own_access::{is_logical, personal_name, token_name};
use allotment_client::role_access::RoleAccess;
use allotment_client::roles::Role;
use allotment_client::scope::Scope;
use allotment_client::sharing::remaining_access;
use allotment_client::teams;
use allotment_system::exit::Outcome;
use allotment_system::shell::quote;
use anyhow::{Context as _, anyhow};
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
        let resolve = if arguments.revoke { resolve } else { resolve_for_grant };
        let team = teams::of_namespace(&scope.platform, &scope.namespace).await;
        return Some(team.map_or(subject.clone(), |project| resolve(&project, &subject)));
    }
    let wants_file = arguments.static_token || arguments.write_kubeconfig.is_some();
    let person = arguments
        .person
        .as_ref()
        .filter(|_| !wants_file && is_logical(request) && Login::of(&scope.platform).is_some())?;
    let name = format!("{}.{}", request.name_any(), allotment_client::person::encode(person));
    // Access that was shared as a file stays that.
    scope.get::<ExtendedAccessRequest>(&name).await.ok()?.is_none().then_some(())?;
    let team = teams::of_namespace(&scope.platform, &scope.namespace).await?;
    find_grantee(&team, &AccessSubject::new(SubjectKind::User, person))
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
    let team = teams::of_namespace(&scope.platform, &scope.namespace).await;
    let roles = team.as_ref().map(|team| roles_of(&team.spec.base, subject)).unwrap_or_default();
    if arguments.revoke {
        let token = scope.get::<ExtendedAccessRequest>(&token_name(&cluster, &subject.name)).await?;
        let all: Vec<_> = existing.into_iter().chain(token.filter(|_| subject.kind == SubjectKind::User)).collect();
        let access = all.last().with_context(|| {
            format!("cluster {cluster} is not shared with {subject}; run `allot get clusters {selector} -o wide` for the names")
        })?;
        for access in &all {
            scope.delete(access).await?;
        }
        note(&format!("Revoked the access of {subject} to cluster {cluster}."));
        if roles.iter().any(|role| is_admin(role)) {
            note(
                "warning: as an admin of the team, they can get access again; to prevent that, run `allot team remove`",
            );
        }
        warn_of_remaining(&subject.name, &remaining_access(scope, request, access).await);
        return Ok(());
    }
    let is_own = |access: &&ExtendedAccessRequest| {
        access.spec.base.requested_by.as_ref().is_some_and(|author| author.username == subject.name)
    };
    if let Some(own) = existing.as_ref().filter(is_own) {
        if own.status.as_ref().is_some_and(|status| status.status == Some(Verdict::Granted)) {
            let fix = format!("they can change it with `allot create cluster {selector} --role ROLE`");
            return Err(anyhow!("{subject} already has their own access to cluster {cluster}; {fix}").into());
        }
        scope.delete(own).await?;
    }
    let (role, ttl) = (arguments.role, arguments.ttl);
    let desired = RoleAccess { name: &name, request, role, default_role: Role::View, ttl, subject: Some(subject) };
    let granted = desired.ensure(scope).await?;
    note(&format!("Shared cluster {cluster} with {subject} ({}).", granted.describe()));
    if granted.is_lowered() {
        note("warning: their role was higher, so the tokens and webhooks that they created with it have ended");
    }
    if let Some(team) = team.as_ref().filter(|_| roles.is_empty()) {
        note(&format!("warning: {subject} is not a member of team {}; check the name", team.name_any()));
    }
    note(&format!(
        "After `allot login`, they see it in `allot get clusters`, and run `allot get kubeconfig {cluster} -n {namespace}`."
    ));
    let flag = format!("--{} {}", subject.kind.as_str().to_lowercase(), quote(&subject.name));
    note(&format!("To end the access, run `allot share cluster {selector} {flag} --revoke`."));
    Ok(())
}
