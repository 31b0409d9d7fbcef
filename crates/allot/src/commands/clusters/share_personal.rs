//! `allot share cluster` with a user or a group that can log in. It needs no file.

use allotment_api::reasons::Verdict;
use allotment_api::requests::{AccessRequest, AccessSubject, ClusterRequest, SubjectKind};
use allotment_client::access::own_access::{is_logical, personal_name, token_name};
use allotment_client::access::role_access::RoleAccess;
use allotment_client::access::roles::Role;
use allotment_client::access::sharing::{self, remaining_access};
use allotment_client::access::{person, revocation};
use allotment_client::calls::scope::Scope;
use allotment_client::login::Login;
use allotment_client::teams::members::{find_grantee, resolve, resolve_for_grant};
use allotment_client::teams::membership::{is_admin, roles_of};
use allotment_client::teams::team_list;
use allotment_system::exit::Outcome;
use allotment_system::shell::quote;
use anyhow::anyhow;
use futures::future::join_all;
use kube::ResourceExt as _;

use super::share::{announce_revocation, report_remaining};
use crate::cli::ShareCluster;
use crate::output::note;

/// Returns the subject that the flags name. `--with` names one only if it is a teammate, and no file is asked for.
pub(super) async fn subject(
    scope: &Scope,
    request: &ClusterRequest,
    arguments: &ShareCluster,
) -> Option<AccessSubject> {
    if let Some(subject) = arguments.subject.subject() {
        let Some(team) = team_list::of_namespace(&scope.platform, &scope.namespace).await else { return Some(subject) };
        if arguments.revoke {
            return Some(resolve(&team, &subject));
        }
        return Some(resolve_for_grant(&team, &subject));
    }

    let colleague = arguments.person.as_ref()?;
    let wants_file = arguments.static_token || arguments.write_kubeconfig.is_some();
    // Only logical and virtual clusters accept personal tokens.
    if wants_file || !is_logical(request) || Login::of(&scope.platform).is_none() {
        return None;
    }
    // Access that was shared as a file stays that.
    let file_access_name = format!("{}.{}", request.name_any(), person::encode(colleague));
    let file_access = scope.get::<AccessRequest>(&file_access_name).await.ok()?;
    if file_access.is_some() {
        return None;
    }
    let team = team_list::of_namespace(&scope.platform, &scope.namespace).await?;
    find_grantee(&team, &AccessSubject::new(SubjectKind::User, colleague))
}

/// Grants, changes or revokes the subject's personal access.
pub(super) async fn run(
    scope: &Scope,
    request: &ClusterRequest,
    subject: &AccessSubject,
    arguments: &ShareCluster,
) -> Outcome {
    let cluster = request.name_any();
    let name = personal_name(&cluster, subject);
    let existing = scope.get::<AccessRequest>(&name).await?;
    let team = team_list::of_namespace(&scope.platform, &scope.namespace).await;
    let team_roles = team.as_ref().map(|team| roles_of(&team.spec, subject)).unwrap_or_default();
    if arguments.revoke {
        let is_team_admin = team_roles.iter().any(|role| is_admin(role));
        return revoke(scope, request, subject, existing, is_team_admin, arguments.dry_run).await;
    }

    let selector = scope.arguments(&cluster);
    // The subject's own AccessRequest has the same name as the one that this command writes.
    if let Some(own) = &existing
        && is_requested_by(own, subject)
    {
        if is_granted(own) {
            let fix = format!("they can change it with `allot connect cluster {selector} --role ROLE`");
            return Err(anyhow!("{subject} already has their own access to cluster {cluster}; {fix}").into());
        }
        scope.delete(own).await?;
    }
    let desired = RoleAccess {
        name: &name,
        request,
        role: arguments.role,
        default_role: Role::View,
        ttl: arguments.ttl,
        subject: Some(subject),
        is_shared_file: false,
        allows_root: arguments.allow_root,
    };
    let opening = arguments.opening.announce(&scope.platform).await?;
    let granted = opening.give_access(&scope.platform, desired.ensure(scope)).await?;

    note(&format!("Shared cluster {cluster} with {subject} ({}).", granted.describe()));
    if granted.is_lowered() {
        note("warning: their role was higher, so the tokens and webhooks that they created with it have ended");
    }
    // Guests are allowed, so a mistyped name is no error.
    if let Some(team) = &team
        && team_roles.is_empty()
    {
        note(&format!("warning: {subject} is not a member of team {}; check the name", team.name_any()));
    }
    note(&format!(
        "After `allot login`, they see it in `allot get clusters`, and run `allot get kubeconfig {cluster} -n {}`.",
        scope.namespace
    ));
    let flag = format!("--{} {}", subject.kind.as_str().to_lowercase(), quote(&subject.name));
    note(&format!("To end the access, run `allot share cluster {selector} {flag} --revoke`."));
    Ok(())
}

/// Deletes the subject's AccessRequests for the cluster, and lists what can outlast them.
async fn revoke(
    scope: &Scope,
    request: &ClusterRequest,
    subject: &AccessSubject,
    personal: Option<AccessRequest>,
    is_team_admin: bool,
    is_dry_run: bool,
) -> Outcome {
    let cluster = request.name_any();
    let mut revoked = Vec::from_iter(personal);
    // A user can also have a token in a Secret, as from `--static`. A group with the same name does not own it.
    let token = scope.get::<AccessRequest>(&token_name(&cluster, &subject.name)).await?;
    if subject.kind == SubjectKind::User {
        revoked.extend(token);
    }
    let Some(last) = revoked.last() else {
        for name in [personal_name(&cluster, subject), token_name(&cluster, &subject.name)] {
            revocation::check_earlier(scope, request, &name).await?;
        }
        let fix = format!("run `allot get clusters {} -o wide` for the names", scope.arguments(&cluster));
        return Err(anyhow!("cluster {cluster} is not shared with {subject}; {fix}").into());
    };
    announce_revocation(scope, &revoked, is_dry_run).await?;
    if is_dry_run {
        return Ok(());
    }

    // One revocation that does not arrive must not keep the other from starting.
    let results = join_all(revoked.iter().map(|access| sharing::revoke(scope, access))).await;
    results.into_iter().collect::<anyhow::Result<()>>()?;

    note(&format!("Revoked the access of {subject} to cluster {cluster}."));
    if is_team_admin {
        note("warning: as an admin of the team, they can get access again; to prevent that, run `allot team remove`");
    }
    let remaining = remaining_access(scope, request, last).await;
    report_remaining(&subject.name, &remaining)
}

fn is_requested_by(access: &AccessRequest, subject: &AccessSubject) -> bool {
    access.spec.requested_by.as_ref().is_some_and(|author| author.username == subject.name)
}

fn is_granted(access: &AccessRequest) -> bool {
    access.status.as_ref().is_some_and(|status| status.status == Some(Verdict::Granted))
}
