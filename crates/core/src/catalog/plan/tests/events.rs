//! Tests the Events for a parent change that invalidates private profiles.

use super::*;

#[test]
fn emits_event_per_child_and_count_for_parent() {
    let mut model = Model::default();
    model.create(CLOUD, parent_key(), json!({"type": "t", "kubernetes": {"versions": [version("1.30.1", Some(5))]}}));
    for namespace in ["one", "two"] {
        let spec = json!({"parent": "central", "kubernetes": {"versions": [version("1.30.1", Some(9))]}});
        model.create(PRIVATE, ObjectKey::new(namespace, "own"), spec);
    }
    model.converge(at(0));
    assert_eq!(model.events, [""; 0]);
    model.update(CLOUD, &parent_key(), |object| {
        object["spec"]["kubernetes"]["versions"] = json!([version("1.31.0", None)]);
    });
    model.converge(at(1));
    let is_child_event = |message: &&String| {
        message.starts_with(
            "the profile is no longer valid for its parent CloudProfile: omitted invalid entries: \
             spec.kubernetes.versions[1.30.1]",
        )
    };
    assert_eq!(model.events.iter().filter(is_child_event).count(), 2, "{:?}", model.events);
    let counts: Vec<&String> = model.events.iter().filter(|message| !is_child_event(message)).collect();
    assert_eq!(counts.last().map(|message| message.as_str()), Some("2 of 2 private profiles are invalid"));
    assert!(counts.iter().all(|message| !message.contains("own") && !message.contains("one")), "no names: {counts:?}");
    // Recovery and unchanged conditions emit no Events.
    model.events.clear();
    model.update(PRIVATE, &ObjectKey::new("two", "own"), |object| object["spec"] = json!({"parent": "central"}));
    model.converge(at(2));
    assert_eq!(model.events, [""; 0]);
}
