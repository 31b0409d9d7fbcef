//! Says what a change of a member's role means, for the CLI and the console alike.

use allotment_api::requests::{AccessSubject, SubjectKind};
use allotment_api::tenancy::InvitationState;
use allotment_api::tenancy::names::team_of_invited;
use kube::ResourceExt as _;

use crate::teams::members::{RoleChange, find_member};
use crate::teams::membership::{is_admin, roles_of};

impl RoleChange {
    pub fn old_roles(&self) -> Vec<&str> {
        roles_of(&self.before.spec, &self.subject)
    }

    /// Returns the roles that the stored Project gives.
    pub fn new_roles(&self) -> Vec<&str> {
        roles_of(&self.after.spec, &self.subject)
    }

    /// Returns the ways in which the result can differ from what the caller intended.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = self.group_warnings();
        if let Some(other) = team_of_invited(&self.subject.name)
            && other != self.after.name_any()
        {
            warnings.push(format!("their login belongs to team {other}, so it ends if that team removes them"));
        }
        if self.lacks_login() {
            let team = self.after.name_any();
            warnings.push(format!("they have no login; an administrator can run `allot invite NAME --team {team}`"));
        }
        if let Some(namesake) = find_member(&self.before, &self.subject)
            && namesake != self.subject
        {
            warnings.push(format!("{namesake} is another member, whose role has not changed"));
        }
        warnings
    }

    /// Returns whether the member is one whom this team once invited, and whose login has ended.
    fn lacks_login(&self) -> bool {
        let mut own = self.after.spec.invitations.iter().filter(|it| it.user == self.subject.name).peekable();
        own.peek().is_some() && own.all(|invitation| invitation.state == InvitationState::Ended)
    }

    /// Names the groups through which a user can have more than their new roles. Only the issuer knows their members.
    fn group_warnings(&self) -> Vec<String> {
        let roles = self.new_roles();
        let can_have_groups = self.subject.kind == SubjectKind::User && team_of_invited(&self.subject.name).is_none();
        if !can_have_groups || roles.contains(&"owner") {
            return Vec::new();
        }
        let mut warnings = Vec::new();
        for member in self.after.spec.members.iter().filter(|member| member.subject.kind == "Group") {
            if let Some(role) = member.role_names().find(|role| is_admin(role) && !roles.contains(role)) {
                let group = AccessSubject::new(SubjectKind::Group, &member.subject.name);
                warnings.push(format!("if they are in {group}, they still have the role {role}"));
            }
        }
        warnings
    }
}
