//! When the people who use an AccessRequest last signed in, and what follows for their tokens
//! (docs/adr/access.md#ending-a-persons-access).
//!
//! The platform cannot ask an issuer about a person. It learns their groups, and that their account still works, only
//! when they present an ID token.

use std::collections::BTreeMap;
use std::time::Duration;

use allotment_api::names;
use allotment_api::reasons::AccessReason;
use allotment_api::requests::{AccessRequest, AccessSubject, SubjectKind};
use allotment_api::restored::created_at;
use allotment_api::tenancy::names::team_of_invited;
use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::authorize::{Refused, annotation};
use super::{AccessPlan, holders};
use crate::metadata::{annotate, whole_seconds};
use crate::requests::RequestIndex;
use crate::tenancy::{DEFAULT_SIGN_IN_TIMEOUT, Team};
use crate::write::Kind;

/// A sign-in is recorded at most this often within the timeout, because each record is a write.
pub(crate) const RECORDS_PER_TIMEOUT: u32 = 24;
/// Maximum number of people in the record of a group's access. It keeps the annotation below about 64 KiB.
const MAX_PEOPLE: usize = 500;
/// The state of a blocked person in an account's list of users.
const BLOCKED: &str = "ended";
/// The state of a person who has left the group: a deadline in the past.
const LEFT_GROUP: &str = "0";

/// The last sign-in of each user.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct SignIns(BTreeMap<String, SignIn>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct SignIn {
    /// The Unix epoch, if the user has since signed in without the group that has the access.
    at: Timestamp,
    /// The user's groups, as far as the team or the request names them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    groups: Vec<String>,
    /// Whether a block has ended the user's part in a group's access. An unblock does not bring it back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    ended: bool,
}

/// A person who has presented a valid token of the platform API.
#[derive(Clone, Copy, Debug)]
pub struct Visitor<'a> {
    /// The user's name.
    pub name: &'a str,
    /// The groups in the token.
    pub groups: &'a [String],
    /// Whether the person asks for a token of this access. Only that adds them to the record of a group's access.
    pub wants_token: bool,
}

impl SignIns {
    pub(super) fn of(request: &AccessRequest) -> Result<Self, Refused> {
        let Some(text) = annotation(request, names::SIGN_INS) else { return Ok(SignIns::default()) };
        serde_json::from_str(text).map_err(|_| {
            let message = format!("the annotation {} is damaged; re-create the AccessRequest", names::SIGN_INS);
            Refused::new(AccessReason::NotAllowed, message)
        })
    }

    pub(super) fn groups_of(&self, user: &str) -> Option<&[String]> {
        self.0.get(user).map(|sign_in| sign_in.groups.as_slice())
    }

    /// Returns the users, except those whose part a block has ended.
    pub(super) fn into_users(self) -> Vec<String> {
        self.0.into_iter().filter(|(_, sign_in)| !sign_in.ended).map(|(user, _)| user).collect()
    }

    fn insert(&mut self, user: &str, sign_in: SignIn) {
        if self.0.len() >= MAX_PEOPLE && !self.0.contains_key(user) {
            // Without its record, a user whose access has ended could join again.
            let oldest = self.0.iter().min_by_key(|(_, it)| (it.ended, it.at)).map(|(user, _)| user.clone());
            self.0.remove(&oldest.unwrap_or_default());
        }
        self.0.insert(user.to_owned(), sign_in);
    }
}

/// Returns the annotations that record a sign-in in a request, or `None` if its record needs no change.
pub fn decide_sign_in(
    index: &RequestIndex,
    request: &AccessRequest,
    visitor: Visitor<'_>,
    now: Timestamp,
) -> Option<BTreeMap<&'static str, String>> {
    let holder = holders::holder_of(request)?;
    if !signs_in_at_issuer(visitor.name) || (holder.kind == SubjectKind::User && holder.name != visitor.name) {
        return None;
    }
    let mut sign_ins = SignIns::of(request).ok()?;
    let previous = sign_ins.0.get(visitor.name);
    if previous.is_some_and(|previous| previous.ended) {
        return None;
    }

    let is_included = holder.includes(visitor.name, visitor.groups);
    let current = if holder.kind == SubjectKind::User {
        SignIn { at: whole_seconds(now), groups: relevant_groups(index, request, visitor), ended: false }
    } else {
        // A group's record lists only the people who have asked for a token of this access.
        let joins = is_included && visitor.wants_token;
        if previous.is_none() && !joins {
            return None;
        }
        // The Unix epoch suspends the tokens of a person who has left the group.
        let at = if is_included { whole_seconds(now) } else { Timestamp::UNIX_EPOCH };
        SignIn { at, groups: Vec::new(), ended: false }
    };
    let interval = timeout(index, request) / RECORDS_PER_TIMEOUT;
    let is_recorded = previous.is_some_and(|previous| {
        previous.groups == current.groups && current.at.duration_since(previous.at).unsigned_abs() <= interval
    });
    if is_recorded {
        return None;
    }
    sign_ins.insert(visitor.name, current);
    let mut annotations = BTreeMap::from([(names::SIGN_INS, json!(sign_ins).to_string())]);
    // The mark is part of the same write, because the group could leave the team before a controller adds it.
    if holders::is_member(index, request, &holder, &sign_ins) {
        annotations.insert(names::FOR_MEMBER, "true".to_owned());
    }
    Some(annotations)
}

/// Returns whether a group's access has a record of the user, without which a block could not end their tokens.
pub fn has_signed_in(request: &AccessRequest, user: &str) -> bool {
    SignIns::of(request).is_ok_and(|sign_ins| sign_ins.0.contains_key(user))
}

/// Returns whether a block has ended a user's part in a group's access.
pub fn has_ended_for(request: &AccessRequest, user: &str) -> bool {
    SignIns::of(request).is_ok_and(|sign_ins| sign_ins.0.get(user).is_some_and(|sign_in| sign_in.ended))
}

/// Records the blocked users of a group's access, so that an unblock revives no token, webhook or binding of theirs.
pub(super) fn mark_blocked_users(index: &RequestIndex, request: &AccessRequest) -> Option<AccessPlan> {
    if request.spec.subject.as_ref()?.kind != SubjectKind::Group {
        return None;
    }

    let mut sign_ins = SignIns::of(request).ok()?;
    let mut blocked = Vec::new();
    for (user, sign_in) in &mut sign_ins.0 {
        if !sign_in.ended && holders::find_block(index, request, user).is_some() {
            sign_in.ended = true;
            blocked.push(user.clone());
        }
    }
    if blocked.is_empty() {
        return None;
    }

    let annotations = BTreeMap::from([(names::SIGN_INS, Some(json!(sign_ins).to_string()))]);
    let write = annotate(Kind::AccessRequest, &request.metadata, &annotations);
    Some(holders::unbind_and_record(request, blocked, write))
}

/// Returns the groups of a request's holder, as far as the platform knows them.
pub fn known_groups(request: &AccessRequest, holder: &AccessSubject) -> Vec<String> {
    holders::groups_of(request, holder, &SignIns::of(request).unwrap_or_default()).to_vec()
}

/// Returns the value of the annotation that gives a logical cluster the standing of each user, if it needs one.
pub fn account_users(index: &RequestIndex, request: &AccessRequest) -> Option<String> {
    if holders::holder_of(request)?.kind == SubjectKind::User {
        return suspension_time(index, request).map(|time| format!("{} *", time.as_second()));
    }
    let timeout = timeout(index, request);
    let mut lines = Vec::new();
    for (user, sign_in) in SignIns::of(request).ok()?.0 {
        let state = if sign_in.ended || holders::find_block(index, request, &user).is_some() {
            BLOCKED.to_owned()
        } else if sign_in.at == Timestamp::UNIX_EPOCH {
            LEFT_GROUP.to_owned()
        } else {
            after(sign_in.at, timeout).as_second().to_string()
        };
        lines.push(format!("{state} {user}"));
    }
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Returns the lines of [`account_users`] for the people who are blocked or have left the group.
pub(super) fn exclusions(users: &str) -> impl Iterator<Item = &str> {
    users.lines().filter(|line| matches!(line.split_once(' '), Some((BLOCKED | LEFT_GROUP, _))))
}

/// Returns when the tokens of one person's access are suspended, unless they sign in before.
pub(super) fn suspension_time(index: &RequestIndex, request: &AccessRequest) -> Option<Timestamp> {
    let holder = holders::holder_of(request)?;
    // Other access can belong to a user with a client certificate, who never signs in.
    let needs_login = request.spec.subject.is_some() || holders::is_own_token(request);
    if !needs_login || holder.kind != SubjectKind::User || !signs_in_at_issuer(&holder.name) {
        return None;
    }
    let last = match SignIns::of(request).ok()?.0.get(&holder.name) {
        Some(sign_in) => sign_in.at,
        None => created_at(&request.metadata)?,
    };
    Some(after(last, timeout(index, request)))
}

/// The platform itself ends the logins of invited users and ServiceAccounts.
pub(super) fn signs_in_at_issuer(user: &str) -> bool {
    team_of_invited(user).is_none() && !user.starts_with("system:")
}

fn timeout(index: &RequestIndex, request: &AccessRequest) -> Duration {
    let team = index.team_in(request.metadata.namespace.as_deref().unwrap_or_default());
    team.map_or(DEFAULT_SIGN_IN_TIMEOUT, |team| Team::from(&*team.project).sign_in_timeout)
}

fn after(time: Timestamp, length: Duration) -> Timestamp {
    time.checked_add(length).map_or(Timestamp::MAX, whole_seconds)
}

/// The team must not learn a guest's other groups.
fn relevant_groups(index: &RequestIndex, request: &AccessRequest, visitor: Visitor<'_>) -> Vec<String> {
    let team = holders::team_of(index, request);
    let requester = request.spec.requested_by.as_ref().filter(|requester| requester.username == visitor.name);
    let is_relevant = |group: &&String| {
        requester.is_some_and(|requester| requester.groups.contains(group))
            || team.as_ref().is_some_and(|team| !team.roles_of("", std::slice::from_ref(group)).is_empty())
    };
    let mut groups: Vec<String> = visitor.groups.iter().filter(is_relevant).cloned().collect();
    groups.sort();
    groups
}
