//! Renders the claims that a move fills on a cluster's new host (docs/adr/volumes.md#moves).
//!
//! Until the Cluster names that host, the Pods can still return to the old volumes, and make these claims stale. So an
//! incoming claim lacks the cluster's mark. No release mounts, adopts or recovers a claim without that mark.

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_volumes::{FILL, Fill};
use allotment_workloads::Object;
use jiff::Timestamp;

use super::{objects, remove_annotation, volume_history};
use crate::names::{CLUSTER_UID, VirtualCluster, digest};

/// Annotation on an incoming claim: a digest of its source's UID and of its desired spec.
const INCOMING: &str = "virtual.allotment.dev/incoming";
const ANNOTATIONS: &str = "metadata.annotations";

/// Returns the incoming claim for a tenant's claim. `cluster` has the new host.
pub(crate) fn claim(cluster: &VirtualCluster, source: &Object, class: &str) -> Value {
    let mut claim = objects::claim(cluster, source, class);
    remove_annotation(&mut claim, CLUSTER_UID);
    let identity = format!("{} {}", source.uid(), claim.field("spec"));
    claim.set_entry(ANNOTATIONS, INCOMING, digest(identity.as_bytes()));
    claim
}

pub(crate) fn is_incoming(claim: &Value) -> bool {
    claim.entry(ANNOTATIONS, INCOMING).is_some()
}

/// Returns whether an incoming claim was created as `desired`, whatever the host's admission has made of it.
pub(crate) fn is_current(claim: &Value, desired: &Value) -> bool {
    claim.entry(ANNOTATIONS, INCOMING) == desired.entry(ANNOTATIONS, INCOMING)
}

/// Returns whether a claim has the verified data of an attempt.
pub(crate) fn is_filled_by(claim: &Value, attempt: &str) -> bool {
    let is_filled = matches!(Fill::of(claim), Ok(Some(Fill::Filled { transfer, .. })) if transfer == attempt);
    is_filled && !claim.has("metadata.deletionTimestamp")
}

/// Makes a filled claim the one that the cluster has used last.
pub(crate) fn hand_over(claim: &mut Value, cluster: &VirtualCluster, now: Timestamp) {
    remove_annotation(claim, INCOMING);
    remove_annotation(claim, FILL);
    claim.set_entry(ANNOTATIONS, CLUSTER_UID, cluster.uid.as_str());
    volume_history::take_back(claim, now);
}

#[cfg(test)]
mod tests {
    use allotment_workloads::Kind;

    use super::*;
    use crate::translate::tests::{cluster, object};
    use crate::translate::volume_history::{holds_data, was_taken_back};

    fn incoming(uid: &str, size: &str) -> Value {
        let text = format!("spec: {{resources: {{requests: {{storage: {size}}}}}}}");
        let mut source = object(Kind::PersistentVolumeClaim, &text).to_value();
        source.set("metadata.uid", uid);
        claim(&cluster(), &Object::new(source), "standard")
    }

    #[test]
    fn claim_counts_as_a_volume_of_the_cluster_only_after_the_handover() {
        let mut claim = incoming("u", "1Gi");
        claim.set("spec.volumeName", "v");
        assert!(!cluster().owns(&Object::new(claim.clone())) && !holds_data(&claim));
        hand_over(&mut claim, &cluster(), Timestamp::UNIX_EPOCH);
        let claim = Object::new(claim);
        assert!(cluster().owns(&claim) && holds_data(&claim) && was_taken_back(&claim));
    }

    #[test]
    fn claim_is_outdated_once_its_source_is_resized_or_replaced() {
        let first = incoming("u", "1Gi");
        assert!(is_current(&first, &incoming("u", "1Gi")));
        assert!(!is_current(&first, &incoming("u", "2Gi")) && !is_current(&first, &incoming("other", "1Gi")));
    }
}
