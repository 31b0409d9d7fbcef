//! Remembers which members were admins, so that a repeated demotion or a later removal lists what they could read.
//!
//! The record has only current members, so it does not grow with each departure.

use std::collections::BTreeMap;

use allotment_api::requests::{AccessSubject, SubjectKind};
use allotment_api::tenancy::Project;
use allotment_api::tenancy::names::FORMER_ADMINS;
use jiff::Timestamp;
use kube::ResourceExt as _;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::membership::{is_admin, member_names, roles_of};

/// A member who has lost the role `owner` or `admin`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FormerAdmin {
    pub(super) until: Timestamp,
    pub(super) was_owner: bool,
}

pub(super) fn find(project: &Project, subject: &AccessSubject) -> Option<FormerAdmin> {
    let record: BTreeMap<String, FormerAdmin> = serde_json::from_str(project.annotations().get(FORMER_ADMINS)?).ok()?;
    record.get(&subject.to_string()).copied()
}

/// Returns the annotation for a Project whose members change from `before` to `after`, if it needs one.
pub(super) fn render(before: &Project, after: &Project, now: Timestamp) -> Option<String> {
    let mut record = BTreeMap::new();
    for kind in [SubjectKind::User, SubjectKind::Group] {
        for name in member_names(after, kind) {
            let subject = AccessSubject::new(kind, name);
            if roles_of(&after.spec, &subject).into_iter().any(is_admin) {
                continue;
            }

            let old_roles = roles_of(&before.spec, &subject);
            let entry = if old_roles.iter().any(|role| is_admin(role)) {
                Some(FormerAdmin { until: now, was_owner: old_roles.contains(&"owner") })
            } else {
                find(before, &subject)
            };
            record.extend(entry.map(|entry| (subject.to_string(), entry)));
        }
    }
    (!record.is_empty()).then(|| json!(record).to_string())
}
