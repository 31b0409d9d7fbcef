//! Finds what outlasts a person: the access that they have set up for others, and the credentials that they could read.

use std::fmt;
use std::time::Duration;

use allotment_admission::tenancy::SHARE_ACCOUNT_PREFIX;
use allotment_api::names::{CREATED_BY, GROUP};
use allotment_api::requests::{AccessPolicy, AccessRequest, AccessSubject, SubjectKind};
use allotment_api::tenancy::names::{MEMBER_RBAC, team_of_invited};
use allotment_api::tenancy::{InvitationState, Project};
use allotment_machinery::printable::sanitize;
use allotment_system::shell::quote;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::ResourceExt as _;
use kube::api::{ListParams, ObjectMeta};

use super::holdings::{Access, Holdings};
use super::{REVOCATION_TIMEOUT, is_granted};
use crate::access::{person, sharing};
use crate::calls::scope::{Object, Scope};
use crate::connection::PlatformClient;
use crate::teams::members::{Team, is_admin, roles_of};

/// The annotation of a Secret that has a ServiceAccount's token.
const ACCOUNT_OF_TOKEN: &str = "kubernetes.io/service-account.name";

/// Something that keeps working after a removal.
pub struct Leftover {
    /// The shell command that replaces it.
    pub command: String,
    pub reason: String,
    /// The object that a cascade deletes. It leaves what other people have set up.
    target: Option<Target>,
}

enum Target {
    Access(Box<AccessRequest>),
    Policy(Box<AccessPolicy>),
    Member { team: String, user: String },
}

/// Searches one namespace for the leftovers of one subject.
struct Search<'a> {
    holdings: &'a Holdings,
    subject: &'a AccessSubject,
    could_read_secrets: bool,
    could_add_members: bool,
    /// When an earlier removal blocked the user.
    blocked_at: Option<Timestamp>,
    accounts: Vec<ObjectMeta>,
}

impl Leftover {
    fn new(command: String, reason: impl Into<String>, target: Option<Target>) -> Self {
        Leftover { command, reason: reason.into(), target }
    }

    /// Returns whether a cascade ends it.
    pub fn cascades(&self) -> bool {
        self.target.is_some()
    }

    /// Returns whether a second removal still finds it. The platform then no longer knows the subject's roles.
    pub fn cascades_later(&self) -> bool {
        matches!(self.target, Some(Target::Access(_) | Target::Policy(_)))
    }

    /// Ends it if it cascades, and then returns what has ended.
    pub(super) async fn end(&self, platform: &PlatformClient) -> anyhow::Result<Option<String>> {
        let scope_of =
            |object: &ObjectMeta| Scope::new(platform.clone(), object.namespace.as_deref(), REVOCATION_TIMEOUT);
        let ended = match &self.target {
            None => return Ok(None),
            Some(Target::Access(access)) => {
                let scope = scope_of(&access.metadata);
                sharing::revoke(&scope, access).await?;
                format!("AccessRequest {}/{}", scope.namespace, access.name_any())
            }
            Some(Target::Policy(policy)) => {
                let scope = scope_of(&policy.metadata);
                scope.delete(&**policy).await?;
                format!("AccessPolicy {}/{}", scope.namespace, policy.name_any())
            }
            Some(Target::Member { team, user }) => {
                let member = AccessSubject::new(SubjectKind::User, user);
                Team { platform, name: team }.remove(&member).await?;
                format!("the membership of {member} in team {team}")
            }
        };
        Ok(Some(ended))
    }
}

impl fmt::Display for Leftover {
    /// A stored name can contain a line break, which would end the comment.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}   # {}", sanitize(&self.command), sanitize(&self.reason))
    }
}

/// Returns `None` if the caller cannot read the namespace.
pub(super) async fn find(
    platform: &PlatformClient,
    holdings: &Holdings,
    subject: &AccessSubject,
    blocked_at: Option<Timestamp>,
) -> Option<Vec<Leftover>> {
    holdings.access.as_ref()?;
    let scope = Scope::new(platform.clone(), Some(&holdings.namespace), Duration::ZERO);
    let roles = holdings.possible_roles(subject);
    let accounts = list_metadata::<ServiceAccount>(&scope).await?;
    let search = Search {
        holdings,
        subject,
        could_read_secrets: roles.iter().any(|role| is_admin(role)),
        could_add_members: roles.contains("owner") || roles.contains("uam"),
        blocked_at,
        accounts,
    };
    let mut found: Vec<Leftover> = holdings.all_access().filter_map(|access| search.of_access(access)).collect();
    let policies = scope.api::<AccessPolicy>().list(&ListParams::default()).await.ok()?;
    found.extend(policies.into_iter().filter_map(|policy| search.of_policy(policy)));
    if let Some(project) = &holdings.project {
        found.extend(search.of_invitations(project));
        found.extend(search.of_account_members(project));
    }
    // Only operators can read these.
    if let Ok(bindings) = scope.api::<RoleBinding>().list(&ListParams::default()).await {
        found.extend(bindings.iter().filter_map(|binding| search.of_binding(binding)));
    }
    if search.could_read_secrets {
        found.extend(search.of_accounts());
        found.extend(list_metadata::<Secret>(&scope).await?.iter().filter_map(|secret| search.of_secret(secret)));
    }
    Some(found)
}

impl Search<'_> {
    fn of_access(&self, access: &Access) -> Option<Leftover> {
        let request = &access.request;
        let requester = request.spec.requested_by.clone().unwrap_or_default();
        let is_requesters_own = access.holder.as_ref().is_some_and(|holder| holder.name == requester.username);
        let is_theirs = self.subject.includes(&requester.username, &requester.groups);
        if access.has_ended_for_good()
            || access.holder.as_ref() == Some(self.subject)
            || (is_theirs && is_requesters_own)
        {
            return None;
        }
        let cluster = access.target();
        let target = || Some(Target::Access(Box::new(request.clone())));
        let (reason, target) = match &request.spec.subject {
            None if is_theirs => (format!("the token for {cluster} that they requested"), target()),
            Some(guest) if is_theirs => (format!("the access to {cluster} that they gave to {guest}"), target()),
            Some(guest) if self.may_be_in_group(access, guest) => {
                let reason = format!("the access of {guest}, who has not used it and may be in the group");
                return Some(Leftover::new(self.deletion_of(access), reason, target()));
            }
            _ if !is_granted(request) || !self.could_read(&request.metadata) => return None,
            None => (format!("a token for {cluster} that they could read"), None),
            Some(guest) if !is_requesters_own && request.metadata.generation > Some(1) => {
                (format!("the access of {guest}, which they may have changed"), None)
            }
            Some(_) => return None,
        };
        // A replacement would be denied too.
        if access.is_denied() {
            let reason = format!("{reason}; it is denied now, but can be granted again");
            return Some(Leftover::new(self.deletion_of(access), reason, target));
        }
        // Only its holder can request such access again, which their next command does.
        let command = if is_requesters_own { self.deletion_of(access) } else { self.replacement_of(access) };
        Some(Leftover::new(command, reason, target))
    }

    /// Returns whether the subject could read an object. One that is newer than their block is safe.
    fn could_read(&self, object: &ObjectMeta) -> bool {
        let created_at = object.creation_timestamp.as_ref().map(|time| time.0);
        self.could_read_secrets && self.blocked_at.is_none_or(|blocked_at| created_at <= Some(blocked_at))
    }

    /// The platform learns a person's groups only when they sign in.
    fn may_be_in_group(&self, access: &Access, guest: &AccessSubject) -> bool {
        self.subject.kind == SubjectKind::Group
            && guest.kind == SubjectKind::User
            && team_of_invited(&guest.name).is_none()
            && !access.is_for_member()
            && !access.has_signed_in(&guest.name)
    }

    fn deletion_of(&self, access: &Access) -> String {
        format!("allot delete access {} -n {}", access.request.name_any(), self.holdings.namespace)
    }

    fn replacement_of(&self, access: &Access) -> String {
        let name = access.request.name_any();
        let namespace = &self.holdings.namespace;
        let replace = format!("allot access {name} -n {namespace} --replace");
        // A kubeconfig that renews its token ends with the request, so its recipient needs a new one.
        let account = format!("{SHARE_ACCOUNT_PREFIX}{}", access.request.uid().unwrap_or_default());
        let has_account = self.accounts.iter().any(|it| it.name.as_ref() == Some(&account));
        match name.strip_prefix(&format!("{}.", access.cluster())) {
            Some(encoded) if has_account => {
                let cluster = quote(access.cluster());
                let person = quote(&person::decode(encoded));
                format!("{replace} && allot share cluster {cluster} -n {namespace} --with {person}")
            }
            _ => replace,
        }
    }

    fn of_policy(&self, policy: AccessPolicy) -> Option<Leftover> {
        let creator = policy.annotations().get(CREATED_BY);
        let is_theirs = creator.is_some_and(|creator| self.subject.includes(creator, &[]));
        // A group's people are unknown, and an earlier version recorded no creator.
        let may_be_theirs = creator.is_none() || self.subject.kind == SubjectKind::Group;
        let was_changed = policy.metadata.generation > Some(1);
        let verb = match is_theirs {
            true => "created",
            false if self.could_read_secrets && (may_be_theirs || was_changed) => "may have written",
            false => return None,
        };
        let peers = policy.spec.from.iter().map(|peer| peer.namespace.as_deref().unwrap_or("those with a label"));
        let reason =
            format!("they {verb} this policy, which admits the namespaces {}", Vec::from_iter(peers).join(", "));
        let command = format!("kubectl edit accesspolicy {} -n {}", policy.name_any(), self.holdings.namespace);
        Some(Leftover::new(command, reason, is_theirs.then(|| Target::Policy(Box::new(policy)))))
    }

    fn of_invitations(&self, project: &Project) -> Vec<Leftover> {
        let team = project.name_any();
        // Admission withdraws the unused invitations of a member whom the Project names.
        let is_named = !roles_of(&project.spec, self.subject).is_empty();
        let mut found = Vec::new();
        for invitation in project.spec.invitations.iter().filter(|it| it.invited_by == self.subject.name) {
            let command = format!("allot team remove {team} --user {}", quote(&invitation.user));
            let member = Target::Member { team: team.clone(), user: invitation.user.clone() };
            match invitation.state {
                InvitationState::Accepted => {
                    found.push(Leftover::new(command, "if they used this invitation themselves", None));
                }
                InvitationState::Pending if !is_named => {
                    found.push(Leftover::new(command, "they know the code of this invitation", Some(member)));
                }
                _ => {}
            }
        }
        found
    }

    /// A Project does not record who has added a member.
    fn of_account_members(&self, project: &Project) -> Vec<Leftover> {
        let team = project.name_any();
        let mut found = Vec::new();
        for member in project.spec.members.iter().map(|member| &member.subject) {
            let user = match (member.kind.as_str(), &member.namespace) {
                ("ServiceAccount", Some(namespace)) => format!("system:serviceaccount:{namespace}:{}", member.name),
                ("User", _) if member.name.starts_with("system:serviceaccount:") => member.name.clone(),
                _ => continue,
            };
            let is_in_team = user.starts_with(&format!("system:serviceaccount:{}:", self.holdings.namespace));
            if user == self.subject.name || !(self.could_add_members || (self.could_read_secrets && is_in_team)) {
                continue;
            }
            let command = format!("allot team remove {team} --user {}", quote(&user));
            let target = self.could_add_members.then(|| Target::Member { team: team.clone(), user });
            found.push(Leftover::new(command, "a ServiceAccount member, whose token they may have", target));
        }
        found
    }

    /// No change of the Project reaches a RoleBinding that someone else has written.
    fn of_binding(&self, binding: &RoleBinding) -> Option<Leftover> {
        let mut subjects = binding.subjects.iter().flatten();
        let names_them = subjects.any(|it| it.kind == self.subject.kind.as_str() && it.name == self.subject.name);
        if !names_them || binding.labels().contains_key(MEMBER_RBAC) || is_of_platform(&binding.metadata) {
            return None;
        }
        let command = format!("kubectl edit rolebinding {} -n {}", quote(&binding.name_any()), self.holdings.namespace);
        Some(Leftover::new(command, format!("it gives them the role {}", binding.role_ref.name), None))
    }

    fn of_accounts(&self) -> impl Iterator<Item = Leftover> {
        let namespace = &self.holdings.namespace;
        // Without a role, the tokens of `default` give no access. As a member, it is listed.
        let known = self.accounts.iter().filter(|account| !is_of_platform(account) && self.could_read(account));
        let names = known.filter_map(|account| account.name.as_deref()).filter(|name| *name != "default");
        names.map(move |name| {
            // Its tokens end with its UID.
            let command =
                format!("kubectl get serviceaccount {name} -n {namespace} -o json | kubectl replace --force -f -");
            Leftover::new(command, "its tokens", None)
        })
    }

    fn of_secret(&self, secret: &ObjectMeta) -> Option<Leftover> {
        let name = secret.name.as_deref()?;
        let namespace = &self.holdings.namespace;
        let account = secret.annotations.as_ref().and_then(|annotations| annotations.get(ACCOUNT_OF_TOKEN));
        let (verb, reason) = match account {
            _ if is_of_platform(secret) || !self.could_read(secret) => return None,
            Some(account) => ("delete", format!("a token of ServiceAccount {account}")),
            None => ("edit", "its values".to_owned()),
        };
        Some(Leftover::new(format!("kubectl {verb} secret {name} -n {namespace}"), reason, None))
    }
}

async fn list_metadata<K: Object>(scope: &Scope) -> Option<Vec<ObjectMeta>> {
    let all = scope.api::<K>().list_metadata(&ListParams::default()).await.ok()?;
    Some(all.into_iter().map(|object| object.metadata).collect())
}

fn is_of_platform(object: &ObjectMeta) -> bool {
    object.owner_references.iter().flatten().any(|owner| owner.api_version.starts_with(GROUP))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_name_with_a_line_break_stays_on_one_line() {
        let name = "guest\necho THIS LINE RUNS";
        let command = format!("allot team remove shop --user {}", quote(name));
        let printed = Leftover::new(command, format!("the access of {name}"), None).to_string();
        assert_eq!(
            printed,
            r"allot team remove shop --user 'guest\necho THIS LINE RUNS'   # the access of guest\necho THIS LINE RUNS"
        );
    }
}
