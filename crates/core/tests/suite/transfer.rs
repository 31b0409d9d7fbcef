//! The sleep that keeps a control plane's data unchanged during a restore or a migration.

use allotment_api::controlplanes::Component;
use allotment_core::controlplanes::transfer::{awaits_sleep, put_to_sleep, wake};
use serde_json::{Value, json};

fn etcd(replicas: i32, status: Value) -> Component {
    let object =
        json!({"kind": "NestedEtcd", "metadata": {"generation": 2}, "spec": {"replicas": replicas}, "status": status});
    serde_json::from_value(object).expect("a component")
}

#[test]
fn waking_restores_the_replicas_unless_a_user_changed_them() {
    for (before, meanwhile, expected) in [(3, 0, 3), (0, 0, 0), (3, 5, 5)] {
        let mut component = etcd(before, Value::Null);
        put_to_sleep(&mut component);
        put_to_sleep(&mut component);
        assert_eq!(component.spec.replicas.replace(meanwhile), Some(0));
        wake(&mut component);
        assert_eq!(component.spec.replicas(), expected);
    }
}

#[test]
fn only_a_current_status_confirms_the_sleep() {
    for (generation, phase, confirmed) in [(2, "Sleeping", true), (1, "Sleeping", false), (2, "NotReady", false)] {
        let component = etcd(0, json!({"observedGeneration": generation, "phase": phase}));
        assert_eq!(awaits_sleep(&component).is_none(), confirmed, "{generation} {phase}");
    }
}
