//! Finds what outlasts a person: the access that they have set up for others, and the credentials that they could read.

use std::fmt;
use std::time::Duration;

use allotment_admission::tenancy::SHARE_ACCOUNT_PREFIX;
use allotment_api::names::{CREATED_BY, GROUP};
use allotment_api::requests::{AccessPolicy, AccessRequest, AccessSubject, SubjectKind};
use allotment_api::tenancy::names::team_of_invited;
use allotment_api::tenancy::{InvitationState, Project};
use allotment_framework::ObjectKey;
use allotment_machinery::printable::sanitize;
use allotment_system::shell::quote;
use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use kube::ResourceExt as _;
use kube::api::{ListParams, ObjectMeta};

use super::history::Exposure;
use super::holdings::{Access, Holdings};
use super::is_granted;
use super::replacement::{REPLACED_FOR, replace_for};
use crate::access::{person, revocation, sharing};
use crate::calls::scope::{Object, Scope};
use crate::connection::PlatformClient;
use crate::teams::members::Team;
use crate::teams::membership::roles_of;

/// The annotation of a Secret that has a ServiceAccount's token.
const ACCOUNT_OF_TOKEN: &str = "kubernetes.io/service-account.name";

/// The time in which an AccessRequest is deleted. The platform waits a minute for an external provider.
const DELETION_TIMEOUT: Duration = Duration::from_secs(90);

/// Something that the end of a membership does not end.
pub struct Leftover {
    /// The shell command that replaces it.
    pub command: String,
    pub reason: String,
    pub(super) fate: Fate,
    /// The object that a cascade deletes. It leaves what other people have set up.
    target: Option<Target>,
}

/// The effect of a removal on a leftover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The removal replaces the AccessRequest, which ends its tokens.
    Replaced,
    /// An earlier removal has replaced the AccessRequest.
    ReplacedEarlier,
    /// A cascade deletes it.
    Deleted,
    /// The subject may be able to use it, until someone runs its command.
    Remains,
    /// Nothing shows that the subject can use it.
    ForReview,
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
    exposure: Exposure,
    accounts: Vec<ObjectMeta>,
}

impl Leftover {
    fn new(command: String, reason: impl Into<String>, target: Option<Target>) -> Self {
        Leftover { command, reason: reason.into(), fate: Fate::Remains, target }
    }

    /// Returns a leftover that only its command ends.
    pub(super) fn manual(command: String, reason: String) -> Self {
        Leftover::new(command, reason, None)
    }

    fn with_fate(self, fate: Fate) -> Self {
        Leftover { fate, ..self }
    }

    /// Returns whether nothing shows that the subject can use it.
    pub fn is_for_review(&self) -> bool {
        self.fate == Fate::ForReview
    }

    /// Returns whether a cascade ends it.
    pub fn cascades(&self) -> bool {
        self.target.is_some()
    }

    /// Returns whether a second removal is certain to cascade to it. That may no longer know the subject's roles.
    pub fn cascades_later(&self) -> bool {
        matches!(self.target, Some(Target::Access(_) | Target::Policy(_)))
    }

    /// Returns the AccessRequest that a cascade deletes.
    pub(super) fn access(&self) -> Option<&AccessRequest> {
        match &self.target {
            Some(Target::Access(access)) => Some(access),
            _ => None,
        }
    }

    /// Names the object that a removal replaces, or that a cascade deletes.
    pub(super) fn describe(&self) -> String {
        match &self.target {
            Some(Target::Access(access)) => {
                format!("AccessRequest {}: {}", ObjectKey::of(&access.metadata), self.reason)
            }
            Some(Target::Policy(policy)) => format!("AccessPolicy {}", ObjectKey::of(&policy.metadata)),
            Some(Target::Member { team, user }) => format!("the membership of user {user} in team {team}"),
            None => self.reason.clone(),
        }
    }

    /// Replaces its AccessRequest with one of the caller.
    pub(super) async fn replace(&self, platform: &PlatformClient, subject: &AccessSubject) -> anyhow::Result<()> {
        let Some(access) = self.access() else { return Ok(()) };
        replace_for(&deletion_scope(platform, &access.metadata), access, subject).await
    }

    /// Deletes the object of a cascade.
    pub(super) async fn delete(&self, platform: &PlatformClient) -> anyhow::Result<()> {
        match &self.target {
            None => Ok(()),
            Some(Target::Access(access)) => sharing::delete(&deletion_scope(platform, &access.metadata), access).await,
            Some(Target::Policy(policy)) => deletion_scope(platform, &policy.metadata).delete(&**policy).await,
            Some(Target::Member { team, user }) => {
                Team { platform, name: team }.remove(&AccessSubject::new(SubjectKind::User, user)).await
            }
        }
    }
}

fn deletion_scope(platform: &PlatformClient, object: &ObjectMeta) -> Scope {
    Scope::new(platform.clone(), object.namespace.as_deref(), DELETION_TIMEOUT)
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
    exposure: Exposure,
) -> Option<Vec<Leftover>> {
    holdings.access.as_ref()?;
    let scope = Scope::new(platform.clone(), Some(&holdings.namespace), Duration::ZERO);
    let accounts = list_metadata::<ServiceAccount>(&scope).await?;
    let search = Search { holdings, subject, exposure, accounts };

    let mut found: Vec<Leftover> = holdings.all_access().filter_map(|access| search.of_access(access)).collect();
    let policies = scope.api::<AccessPolicy>().list(&ListParams::default()).await.ok()?;
    found.extend(policies.into_iter().filter_map(|policy| search.of_policy(policy)));
    if let Some(project) = &holdings.project {
        found.extend(search.of_invitations(project));
        found.extend(search.of_account_members(project));
    }
    if exposure.highest.reads_secrets {
        found.extend(search.of_accounts());
        found.extend(list_metadata::<Secret>(&scope).await?.iter().filter_map(|secret| search.of_secret(secret)));
    }
    Some(found)
}

impl Search<'_> {
    fn of_access(&self, access: &Access) -> Option<Leftover> {
        let request = &access.request;
        let is_theirs = self.holdings.is_requested_by(access, self.subject);
        let is_held_by_them = access.holder.as_ref() == Some(self.subject) || (is_theirs && access.is_requesters_own());
        if access.has_ended_for_good() || is_held_by_them {
            return None;
        }

        let cluster = access.target();
        let target = Some(Target::Access(Box::new(request.clone())));
        if let Some(guest) = request.spec.subject.as_ref().filter(|guest| self.may_be_in_group(access, guest)) {
            let reason = format!("the access of {guest}, who has not used it and may be in the group");
            return Some(Leftover::new(self.deletion_of(access), reason, target));
        }
        let reason = match &request.spec.subject {
            None => format!("the token for {cluster} that they requested"),
            Some(guest) => format!("the access to {cluster} that they gave to {guest}"),
        };
        let was_replaced = request.annotations().get(REPLACED_FOR) == Some(&self.subject.to_string());
        if was_replaced && !self.can_read_now(&request.metadata) {
            return Some(Leftover::new(self.deletion_of(access), reason, target).with_fate(Fate::ReplacedEarlier));
        }
        // A subject who has returned since the replacement could read the new token too.
        if is_theirs || was_replaced {
            return Some(self.of_their_request(access, reason, target));
        }

        if !is_granted(request) || !self.could_read(&request.metadata) {
            return None;
        }
        // Only its holder can request such access again, which their next command does.
        let command = if access.is_requesters_own() { self.deletion_of(access) } else { self.replacement_of(access) };
        match &request.spec.subject {
            None => Some(Leftover::new(command, format!("a token for {cluster} that they could read"), None)),
            Some(guest) if !access.is_requesters_own() && request.metadata.generation > Some(1) => {
                let reason = format!("the access of {guest}, which they may have changed");
                Some(Leftover::new(command, reason, None).with_fate(Fate::ForReview))
            }
            Some(_) => None,
        }
    }

    fn of_their_request(&self, access: &Access, reason: String, target: Option<Target>) -> Leftover {
        let request = &access.request;
        // The caller may have a higher ceiling, so a replacement must ask only for what is granted already.
        let observed = request.status.as_ref().and_then(|status| status.observed_generation);
        if is_granted(request) && observed == request.metadata.generation {
            return Leftover::new(self.replacement_of(access), reason, target).with_fate(Fate::Replaced);
        }

        // A kubeconfig that renews its token would get one with the next grant.
        let has_credential = revocation::is_live(request) || self.has_share_account(request);
        let fate = if has_credential { Fate::Remains } else { Fate::ForReview };
        let reason = format!("{reason}; it is not granted now, but can be granted again");
        Leftover::new(self.deletion_of(access), reason, target).with_fate(fate)
    }

    fn has_share_account(&self, request: &AccessRequest) -> bool {
        let account = format!("{SHARE_ACCOUNT_PREFIX}{}", request.uid().unwrap_or_default());
        self.accounts.iter().any(|it| it.name.as_ref() == Some(&account))
    }

    /// Returns whether the subject could read an object, now or before an earlier removal or demotion.
    fn could_read(&self, object: &ObjectMeta) -> bool {
        let created_at = object.creation_timestamp.as_ref().map(|time| time.0);
        let predates_lockout = self.exposure.locked_out_at.is_none_or(|time| created_at <= Some(time));
        self.exposure.highest.reads_secrets && predates_lockout
    }

    /// Returns whether the subject can read an object that a removal has created. A removal blocks before it creates.
    fn can_read_now(&self, object: &ObjectMeta) -> bool {
        let created_at = object.creation_timestamp.as_ref().map(|time| time.0);
        let predates_lockout = self.exposure.locked_out_at.is_none_or(|time| created_at < Some(time));
        self.exposure.current.reads_secrets && predates_lockout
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
        match name.strip_prefix(&format!("{}.", access.cluster())) {
            Some(encoded) if self.has_share_account(&access.request) => {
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
            false if self.exposure.highest.reads_secrets && (may_be_theirs || was_changed) => "may have written",
            false => return None,
        };
        let peers = policy.spec.from.iter().map(|peer| peer.namespace.as_deref().unwrap_or("those with a label"));
        let reason =
            format!("they {verb} this policy, which admits the namespaces {}", Vec::from_iter(peers).join(", "));
        let command = format!("kubectl edit accesspolicy {} -n {}", policy.name_any(), self.holdings.namespace);
        let fate = if is_theirs { Fate::Remains } else { Fate::ForReview };
        Some(Leftover::new(command, reason, is_theirs.then(|| Target::Policy(Box::new(policy)))).with_fate(fate))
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
                    let leftover = Leftover::new(command, "if they used this invitation themselves", None);
                    found.push(leftover.with_fate(Fate::ForReview));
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
        let privileges = self.exposure.highest;
        // A cascade deletes nothing on an assumption.
        let cascades = privileges.adds_members && !self.exposure.is_assumed;
        let mut found = Vec::new();
        for member in project.spec.members.iter().map(|member| &member.subject) {
            let user = match (member.kind.as_str(), &member.namespace) {
                ("ServiceAccount", Some(namespace)) => format!("system:serviceaccount:{namespace}:{}", member.name),
                ("User", _) if member.name.starts_with("system:serviceaccount:") => member.name.clone(),
                _ => continue,
            };
            let is_in_team = user.starts_with(&format!("system:serviceaccount:{}:", self.holdings.namespace));
            let may_have_token = privileges.adds_members || (privileges.reads_secrets && is_in_team);
            if user == self.subject.name || !may_have_token {
                continue;
            }
            let command = format!("allot team remove {team} --user {}", quote(&user));
            let target = cascades.then(|| Target::Member { team: team.clone(), user });
            found.push(Leftover::new(command, "a ServiceAccount member, whose token they may have", target));
        }
        found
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

pub(super) fn is_of_platform(object: &ObjectMeta) -> bool {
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
