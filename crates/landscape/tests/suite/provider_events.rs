//! Tests the rate limit for the Events of external providers.

use allotment_machinery::json;

use crate::catalog::fixture::{Fixture, ROLES};

#[tokio::test]
async fn provider_events_are_limited_by_size_and_rate() {
    let fixture = Fixture::new().await;
    let rule = json!({"apiGroups": [""], "resources": ["events"], "verbs": ["create"]});
    fixture.post(ROLES, json!({"metadata": {"name": "events"}, "rules": [rule]})).await.accepted();
    let [first, second] = ["a", "b"].map(|name| format!("system:serviceaccount:allot-system:provider-{name}"));
    for user in [first.as_str(), second.as_str(), "alice"] {
        fixture.bind(user, "events").await;
    }
    let mut count = 0;
    let mut emit = async |user: &str| {
        count += 1;
        let event = json!({"metadata": {"name": (format!("e{count}"))}, "message": ("x".repeat(390 * 1024)),
            "involvedObject": {"kind": "Pod", "namespace": "team", "name": "p"}});
        fixture.request(user, "POST", "/api/v1/namespaces/team/events", event).await
    };
    for _ in 0..3 {
        emit(&first).await.accepted();
        emit("alice").await.accepted();
    }
    emit(&first).await.rejected(429, &["ClusterProvider \"a\" exceeded its limit"]);
    emit(&second).await.accepted();
    emit("alice").await.accepted();
    fixture.clock.advance(100);
    emit(&first).await.accepted();
}
