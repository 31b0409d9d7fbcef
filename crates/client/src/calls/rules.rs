//! Reads the user's own RBAC rules.

use k8s_openapi::api::authorization::v1::{ResourceRule, SelfSubjectRulesReview, SubjectRulesReviewStatus};
use kube::api::PostParams;
use kube::{Api, Client};

/// Returns the rules that apply to the user in a namespace.
pub async fn review(client: &Client, namespace: &str) -> kube::Result<SubjectRulesReviewStatus> {
    let mut review = SelfSubjectRulesReview::default();
    review.spec.namespace = Some(namespace.to_owned());
    let api = Api::<SelfSubjectRulesReview>::all(client.clone());
    Ok(api.create(&PostParams::default(), &review).await?.status.unwrap_or_default())
}

/// Returns whether a rule allows the verb on at least some objects of a resource.
pub fn covers(rule: &ResourceRule, verb: &str, group: &str, resource: &str) -> bool {
    let has = |list: &[String], item: &str| list.iter().any(|it| it == item || it == "*");
    has(&rule.verbs, verb)
        && has(rule.api_groups.as_deref().unwrap_or_default(), group)
        && has(rule.resources.as_deref().unwrap_or_default(), resource)
}
