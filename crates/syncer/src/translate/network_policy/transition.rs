//! Orders the writes that take the host from its policies to the desired ones.
//!
//! # Guarantees
//! After any write, the host allows no more than it did at the start, or no more than it will at the end. A mix of old
//! and new policies is not enough, because an old egress rule and a new ingress rule can allow a connection that neither
//! state does. So every policy is first narrowed to what both of its versions allow, and only then is any widened.

use std::collections::BTreeMap;

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::Object;

use super::{DIRECTIONS, policy, selectors, tenant_pods};
use crate::names::VirtualCluster;
use crate::translate::list_of;
use crate::translate::namespace::GUARD;
use crate::views::Metadata;

/// The policy that isolates every Pod, so that all others only add. It stays once it exists.
const DENY_ALL: &str = "allot-deny";

#[derive(Debug)]
pub(crate) enum Write {
    Apply(Value),
    Delete(Object),
}

#[derive(Debug)]
pub(crate) struct Transition {
    /// Stages that remove whatever is no longer allowed. Each must succeed before the next. Its writes need no order.
    pub(crate) narrow: [Vec<Write>; 3],
    /// The policies that only allow more. They need no order.
    pub(crate) widen: Vec<Value>,
}

impl Transition {
    /// `relabels` tells whether the caller changes the labels of Pods between narrowing and widening.
    pub(crate) fn new(cluster: &VirtualCluster, current: &[Object], desired: &[Value], relabels: bool) -> Self {
        let mut current: BTreeMap<&str, &Object> = current.iter().map(|policy| (policy.name(), policy)).collect();
        let selects_all = |it: &Value| Metadata(it).name() == GUARD && *it.field("spec.podSelector") == tenant_pods();
        let deny_all = policy(cluster.object(DENY_ALL), json!({}), Default::default());
        let lacks_denial = match current.remove(DENY_ALL) {
            Some(existing) => existing.field("spec") != deny_all.field("spec"),
            None => !desired.iter().any(selects_all),
        };
        let mut narrow = Vec::new();
        let mut last = Vec::new();
        let mut widen = Vec::new();
        for desired in desired {
            let Some(existing) = current.remove(Metadata(desired).name()) else {
                widen.push(desired.clone());
                continue;
            };
            if existing.field("spec") == desired.field("spec") {
                continue;
            }
            let common = intersect(existing, desired);
            let [removes, adds] = [&**existing, desired].map(|version| version.field("spec") != common.field("spec"));
            if removes && adds && !relabels && last.is_empty() {
                // One policy can do both in a single write, between the two phases.
                last.push(Write::Apply(desired.clone()));
            } else {
                narrow.extend(removes.then_some(Write::Apply(common)));
                widen.extend(adds.then(|| desired.clone()));
            }
        }
        narrow.extend(current.into_values().cloned().map(Write::Delete));
        let first = lacks_denial.then_some(Write::Apply(deny_all)).into_iter().collect();
        Transition { narrow: [first, narrow, last], widen }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.widen.is_empty() && self.narrow.iter().all(Vec::is_empty)
    }
}

/// Returns a version of `desired` that allows no more than `current` either.
fn intersect(current: &Object, desired: &Value) -> Value {
    let mut common = desired.clone();
    let path = "spec.podSelector";
    common.set(path, selectors::intersect(current.field(path), desired.field(path)));
    for field in DIRECTIONS.map(|direction| direction.rules()) {
        let [old, new] = [&**current, desired].map(|policy| policy.field("spec").list(field));
        common.field_mut("spec").set(field, list_of(new.iter().filter(|rule| old.contains(rule)).cloned()));
    }
    common
}
