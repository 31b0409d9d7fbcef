//! Records which objects hold room in their quotas (docs/adr/virtual-clusters.md#one-check-before-the-host).
//!
//! # Guarantees
//! Every stored Pod and claim holds room unless it has a mark that says otherwise, and an object with such a mark has no
//! copy on a host. So the copies fit a quota whenever the objects without a mark do.

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_machinery::quantity::Quantity;
use allotment_workloads::Kind;

use super::remove_annotation;
use super::stop::Mark;
use super::volume_history;
use crate::settings::quantity;

/// The annotation of a claim that waits for room. A Pod has a [`Mark`] instead.
const AWAITS_QUOTA: &str = "virtual.allotment.dev/awaits-quota";

/// The annotations of a Pod that hold its [`Surplus`].
const SURPLUS_CPU: &str = "virtual.allotment.dev/host-adds-cpu";
const SURPLUS_MEMORY: &str = "virtual.allotment.dev/host-adds-memory";

/// The amounts that a host reserves for a Pod beyond its requests and the default requests. Only the leader knows
/// the host's rules, so the Pod carries this for the other replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Surplus {
    pub(crate) cpu: Quantity,
    pub(crate) memory: Quantity,
}

impl Surplus {
    /// A negative amount counts as none, because the author of a Pod can set the annotations.
    pub(crate) fn new(cpu: Quantity, memory: Quantity) -> Self {
        let positive = |amount: Quantity| if amount.nanos() > 0 { amount } else { Quantity::from_units(0) };
        Surplus { cpu: positive(cpu), memory: positive(memory) }
    }

    pub(crate) fn none() -> Self {
        Surplus { cpu: Quantity::from_units(0), memory: Quantity::from_units(0) }
    }

    pub(crate) fn of(pod: &Value) -> Self {
        let amount = |key| pod.entry("metadata.annotations", key).and_then(quantity).unwrap_or(Quantity::from_units(0));
        Surplus::new(amount(SURPLUS_CPU), amount(SURPLUS_MEMORY))
    }

    pub(crate) fn record_on(self, pod: &mut Value) {
        for (key, amount) in [(SURPLUS_CPU, self.cpu), (SURPLUS_MEMORY, self.memory)] {
            if amount.nanos() > 0 {
                pod.set_entry("metadata.annotations", key, amount.to_string());
            } else {
                remove_annotation(pod, key);
            }
        }
    }
}

/// Returns whether an object counts against the quotas.
pub(crate) fn counts_against_quota(kind: Kind, object: &Value) -> bool {
    match kind {
        Kind::Pod => !matches!(Mark::of(object), Some(Mark::Sleeping | Mark::AwaitingQuota)),
        _ => object.entry("metadata.annotations", AWAITS_QUOTA).is_none(),
    }
}

/// Returns whether an object has been on a host, and keeps its room even if the quota has been lowered since.
pub(crate) fn keeps_its_room(kind: Kind, object: &Value) -> bool {
    match kind {
        Kind::Pod => matches!(Mark::of(object), Some(Mark::Moving | Mark::Restarting | Mark::Held)),
        _ => volume_history::has_left_a_volume(object),
    }
}

/// Marks an object without a copy as waiting for room.
pub(crate) fn release(kind: Kind, object: &mut Value) {
    match kind {
        Kind::Pod => Mark::AwaitingQuota.set(object),
        _ => object.set_entry("metadata.annotations", AWAITS_QUOTA, "true"),
    }
}

/// Lets a waiting object count again. The caller holds the lock of the quotas.
pub(crate) fn take(kind: Kind, object: &mut Value) {
    match kind {
        Kind::Pod => Mark::clear(object),
        _ => remove_annotation(object, AWAITS_QUOTA),
    }
}
