//! Waits until a target cluster's authorizer applies new roles.
//!
//! kube-apiserver authorizes from caches, so a request that closely follows the write of a role can still get 403.

use std::time::Duration;

use allotment_core::access::Change;
use allotment_fields::Fields as _;
use futures::future::join_all;
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use kube::api::PostParams;
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The longest wait. Another authorizer can deny a permission for good, which must not hold back the whole grant.
const WAIT_TIMEOUT: Duration = Duration::from_secs(3);

/// Waits until one permission of each role that `grants` have created and bound applies.
pub(crate) async fn wait_for_roles(cluster: &Client, grants: &[Change]) {
    let mut created = Vec::new();
    for change in grants {
        if let Change::Create(object) = change {
            created.push(object);
        }
    }

    let api = Api::all(cluster.clone());
    let reviews = created.iter().filter_map(|binding| render_review(binding, &created));
    let waits = join_all(reviews.map(|review| wait_until_allowed(&api, review)));
    // The roles are stored, so the grant goes on after a timeout too.
    let _ = timeout(WAIT_TIMEOUT, waits).await;
}

/// Returns at once if the cluster does not answer reviews.
async fn wait_until_allowed(api: &Api<SubjectAccessReview>, review: SubjectAccessReview) {
    while let Ok(response) = api.create(&PostParams::default(), &review).await {
        if response.status.is_some_and(|status| status.allowed) {
            return;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns a review of one permission that `binding` gives, if it is a binding and its role is among `created`.
fn render_review(binding: &Value, created: &[&Value]) -> Option<SubjectAccessReview> {
    let subject = binding.list("subjects").first()?;
    let user = match subject.text("kind") {
        "ServiceAccount" => format!("system:serviceaccount:{}:{}", subject.text("namespace"), subject.text("name")),
        "User" => subject.text("name").to_owned(),
        _ => return None,
    };

    let namespace = binding.text("metadata.namespace");
    let role = created.iter().find(|role| {
        role.text("kind") == binding.text("roleRef.kind")
            && role.text("metadata.name") == binding.text("roleRef.name")
            && role.text("metadata.namespace") == namespace
    })?;

    // Every user can make a few requests, such as reviews of their own access. Those would prove nothing.
    let rule = role.list("rules").iter().find(|rule| {
        let group = rule.list("apiGroups").first().and_then(Value::as_str);
        !matches!(group, None | Some("authentication.k8s.io" | "authorization.k8s.io"))
    })?;
    let resource = rule.list("resources").first()?.as_str()?;
    let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
    let attributes = json!({
        "namespace": namespace,
        "verb": rule.list("verbs").first(),
        "group": rule.list("apiGroups").first(),
        "resource": resource,
        "subresource": subresource,
        "name": rule.list("resourceNames").first(),
    });
    serde_json::from_value(json!({"metadata": {}, "spec": {"user": user, "resourceAttributes": attributes}})).ok()
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use kube::client::Body;

    use super::*;

    /// Returns the specs of the reviews that a grant sends to a cluster that denies the first `denials`.
    async fn reviews_of_grant(denials: usize) -> Vec<Value> {
        let received = Arc::new(Mutex::new(Vec::new()));
        let log = received.clone();
        let service = tower::service_fn(move |request: http::Request<Body>| {
            let log = log.clone();
            async move {
                let body = request.into_body().collect_bytes().await.unwrap();
                let mut review: Value = serde_json::from_slice(&body).unwrap();
                let mut log = log.lock().unwrap();
                review["status"] = json!({"allowed": log.len() >= denials});
                log.push(review["spec"].clone());
                http::Response::builder().body(Body::from(review.to_string().into_bytes()))
            }
        });

        let metadata = json!({"namespace": "app", "name": "access-u"});
        let rule = json!({"apiGroups": [""], "resources": ["pods/log"], "verbs": ["get"]});
        let role = json!({"kind": "Role", "metadata": metadata, "rules": [rule]});
        let binding = json!({"kind": "RoleBinding", "metadata": metadata, "roleRef": {"kind": "Role", "name": "access-u"},
            "subjects": [{"kind": "ServiceAccount", "namespace": "allot-access", "name": "access-u"}]});
        wait_for_roles(&Client::new(service, "default"), &[role, binding].map(Change::Create)).await;

        received.lock().unwrap().clone()
    }

    #[tokio::test(start_paused = true)]
    async fn waits_until_the_authorizer_allows_a_permission() {
        let attributes =
            json!({"namespace": "app", "verb": "get", "group": "", "resource": "pods", "subresource": "log"});
        let expected = json!({"user": "system:serviceaccount:allot-access:access-u", "resourceAttributes": attributes});
        assert_eq!(reviews_of_grant(2).await, vec![expected; 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn lasting_denial_does_not_hold_back_the_grant() {
        assert!(reviews_of_grant(usize::MAX).await.len() > 1);
    }
}
