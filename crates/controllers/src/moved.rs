//! Rules for objects that `allot bootstrap` copied from another API server. The copies have new UIDs.

use std::collections::BTreeSet;

use allotment_api::names::LIVE_IN;
use allotment_api::reasons::Verdict;
use allotment_api::requests::{AccessRequest, Cluster};
use kube::ResourceExt;

/// Annotation on a copied object: the UID of the original. Admission keeps users from setting it on Clusters and
/// AccessRequests.
pub const MOVED_FROM: &str = allotment_core::metadata::MOVED_FROM;

/// Returns the ID from which providers derive the names of a Cluster's resources: the UID that it was created with.
pub fn cluster_id(cluster: &Cluster) -> String {
    allotment_core::metadata::cluster_id(&cluster.metadata).to_owned()
}

/// Returns whether providers know a Cluster by `id`, which is the UID that it was created with.
pub fn has_cluster_id(cluster: &Cluster, id: &str) -> bool {
    allotment_core::metadata::cluster_id(&cluster.metadata) == id
}

/// Returns the former UIDs of the moved AccessRequests in a Cluster that still wait for their new credentials.
///
/// Their old identities must keep working until then. An edited request does not count, because its old identity may
/// have permissions that the edit removed.
pub(crate) fn awaiting_reissue(cluster_uid: &str, requests: &[&AccessRequest]) -> BTreeSet<String> {
    let waits = |request: &&&AccessRequest| {
        request.annotations().get(LIVE_IN).is_some_and(|uid| uid == cluster_uid)
            && request.metadata.generation == Some(1)
            && matches!(request.status.as_ref().and_then(|status| status.status), None | Some(Verdict::Pending))
    };
    requests.iter().filter(waits).filter_map(|request| request.annotations().get(MOVED_FROM).cloned()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn old_identity_lasts_until_the_new_one_is_granted() {
        let check = |live_in: &str, generation: i64, status: Value, is_kept: bool| {
            let metadata = json!({"generation": generation, "annotations": {MOVED_FROM: "old", LIVE_IN: live_in}});
            let request = json!({"metadata": metadata, "spec": {"permissions": []}, "status": status});
            let request: AccessRequest = serde_json::from_value(request).expect("an AccessRequest");
            assert_eq!(awaiting_reissue("here", &[&request]).contains("old"), is_kept, "{request:?}");
        };
        check("here", 1, Value::Null, true);
        check("here", 1, json!({"status": "Pending"}), true);
        check("here", 1, json!({"status": "Granted"}), false);
        check("here", 1, json!({"status": "Denied"}), false);
        check("here", 2, Value::Null, false);
        check("elsewhere", 1, Value::Null, false);
    }
}
