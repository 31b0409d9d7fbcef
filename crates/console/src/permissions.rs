//! The actions that a user's roles allow in each namespace.
//!
//! Hiding an action protects nothing, because RBAC decides each call. An action is therefore shown in case of doubt.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use allotment_api::names::GROUP;
use allotment_api::tenancy::names::MANAGE_OWN;
use allotment_client::calls::rules;
use allotment_machinery::sync::IgnorePoison as _;
use k8s_openapi::api::authorization::v1::SubjectRulesReviewStatus;
use kube::Client;
use tokio::time::{Instant, timeout};

/// The time for which a review is kept.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// The time after which a view is shown with all actions.
const REVIEW_TIMEOUT: Duration = Duration::from_secs(2);

/// The verb, API group and resource that an action needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Action(&'static str, &'static str, &'static str);

impl Action {
    pub(crate) const REQUEST: Action = Action("create", GROUP, "clusterrequests");
    pub(crate) const EDIT: Action = Action("update", GROUP, "clusterrequests");
    pub(crate) const PATCH: Action = Action("patch", GROUP, "clusterrequests");
    pub(crate) const DELETE: Action = Action("delete", GROUP, "clusterrequests");
    pub(crate) const ACCESS: Action = Action("create", GROUP, "accessrequests");
    pub(crate) const REVOKE: Action = Action("delete", GROUP, "accessrequests");
    pub(crate) const DOWNLOAD: Action = Action("get", "", "secrets");
    pub(crate) const SNAPSHOT: Action = Action("create", GROUP, "clustersnapshots");
    pub(crate) const DELETE_SNAPSHOT: Action = Action("delete", GROUP, "clustersnapshots");
    pub(crate) const MANAGE_MEMBERS: Action = Action("create", GROUP, "userblocks");
    /// Limits the user to the clusters that they have created, unless they also have [`Self::MANAGE_ALL`].
    pub(crate) const MANAGE_OWN: Action = Action(MANAGE_OWN, GROUP, "clusterrequests");
    pub(crate) const MANAGE_ALL: Action = Action("deletecollection", GROUP, "clusterrequests");

    const ALL: [Action; 12] = [
        Self::REQUEST,
        Self::EDIT,
        Self::PATCH,
        Self::DELETE,
        Self::ACCESS,
        Self::REVOKE,
        Self::DOWNLOAD,
        Self::SNAPSHOT,
        Self::DELETE_SNAPSHOT,
        Self::MANAGE_MEMBERS,
        Self::MANAGE_OWN,
        Self::MANAGE_ALL,
    ];
}

/// The recent reviews of one user, by namespace.
#[derive(Default)]
pub(crate) struct Permissions(Mutex<BTreeMap<String, (Instant, Vec<Action>)>>);

impl Permissions {
    /// Returns the actions that the API server would refuse.
    pub(crate) async fn refused(&self, client: &Client, namespace: &str) -> Vec<Action> {
        if let Some(refused) = self.recent(namespace) {
            return refused;
        }
        let review = timeout(REVIEW_TIMEOUT, rules::review(client, namespace)).await;
        let refused = review.ok().and_then(Result::ok).as_ref().map(refused_by).unwrap_or_default();
        self.0.lock().ignore_poison().insert(namespace.to_owned(), (Instant::now(), refused.clone()));
        refused
    }

    pub(crate) fn clear(&self) {
        self.0.lock().ignore_poison().clear();
    }

    fn recent(&self, namespace: &str) -> Option<Vec<Action>> {
        let mut reviews = self.0.lock().ignore_poison();
        reviews.retain(|_, (at, _)| at.elapsed() < REFRESH_INTERVAL);
        reviews.get(namespace).map(|(_, refused)| refused.clone())
    }
}

/// A review is incomplete if the API server has an authorizer that cannot list its rules.
fn refused_by(review: &SubjectRulesReviewStatus) -> Vec<Action> {
    let is_refused = |&Action(verb, group, resource): &Action| {
        !review.incomplete && !review.resource_rules.iter().any(|rule| rules::covers(rule, verb, group, resource))
    };
    Action::ALL.into_iter().filter(is_refused).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_complete_review_refuses_actions() {
        let refused = |verb: &str, incomplete: bool| {
            let rule = json!({"apiGroups": [GROUP], "resources": ["*"], "verbs": [verb]});
            let review = json!({"incomplete": incomplete, "resourceRules": [rule], "nonResourceRules": []});
            refused_by(&serde_json::from_value(review).unwrap())
        };
        assert_eq!(refused("get", false), Action::ALL);
        assert_eq!(refused("*", false), [Action::DOWNLOAD]);
        assert!(refused("get", true).is_empty());
    }
}
