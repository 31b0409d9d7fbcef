//! The time at which tokens are renewed.

use serde_json::json;

use super::fixture::{LIFETIME, access, fixture};

#[test]
fn renews_a_token_for_openmcp_after_half_of_its_lifetime() {
    let mut fixture = fixture();
    let spec = json!({"requestRef": {"name": "own"}, "requestedBy": {"username": "allotment:openmcp"}});
    fixture.store.put(access("team", "a", spec));
    let requeue_at = fixture.run("team", "a").expect("a renewal time");
    assert_eq!(requeue_at.as_second(), fixture.store.now + LIFETIME / 2);

    let before = fixture.actions.len();
    fixture.store.now = requeue_at.as_second();
    fixture.run("team", "a");
    assert_eq!(fixture.actions[before..], ["mint 500"], "the identity of the superseded token stays");
}
