//! Former names of public items, kept for compatibility.

#![expect(missing_docs, reason = "each deprecation note names the documented item")]

use std::collections::BTreeSet;

use allotment_api::requests::{AccessRequest, Cluster};
use serde_json::Value;

use super::*;
use crate::write::Write;

#[deprecated(note = "use `RemoteObservation`")]
pub type Inside<'a> = RemoteObservation<'a>;

#[deprecated(note = "use `RemoteState`")]
pub type InsideState = RemoteState;

#[deprecated(note = "use `DriftCheck`")]
pub type Looked = DriftCheck;

#[deprecated(note = "use `PrefixScan`")]
pub type PrefixSeen = PrefixScan;

#[deprecated(note = "use `ObservedSecret`")]
pub type SecretFacts = ObservedSecret;

#[deprecated(note = "use `LeftoverObjects`")]
pub type Left = LeftoverObjects;

#[deprecated(note = "use `ClusterScopedWrite`")]
pub type Writing<'a> = ClusterScopedWrite<'a>;

#[deprecated(note = "use `fallback_secret_name`")]
pub fn other_secret_name(uid: &str) -> String {
    fallback_secret_name(uid)
}

#[deprecated(note = "use `secret_rbac`")]
pub fn secret_rights(request: &AccessRequest, provider: &str, secret: &str) -> Vec<Value> {
    secret_rbac(request, provider, secret)
}

#[deprecated(note = "use `owner_uids`")]
pub fn labelled(objects: &[Value]) -> BTreeSet<String> {
    owner_uids(objects)
}

#[deprecated(note = "use `active_uids`")]
pub fn living<'a>(
    owner_uids: &BTreeSet<String>,
    cluster_uid: &str,
    requests: impl Iterator<Item = &'a AccessRequest>,
) -> BTreeSet<String> {
    active_uids(owner_uids, cluster_uid, requests)
}

#[deprecated(note = "use `prune_leftovers`")]
pub fn strike_leftovers(cluster: &Cluster, active_uids: &BTreeSet<String>) -> Option<Write> {
    prune_leftovers(cluster, active_uids)
}

#[deprecated(note = "use `enforced_prefixes`")]
pub fn kept_prefixes(cluster: &Cluster) -> BTreeSet<String> {
    enforced_prefixes(cluster)
}

pub(super) mod in_prefix_policy {
    use crate::access::prefix_policy::*;

    #[deprecated(note = "use `Isolation`")]
    pub type Neighbours = Isolation;

    #[deprecated(note = "use `CapacityError`")]
    pub type NoRoom = CapacityError;

    #[deprecated(note = "use `POLICY_NAME`")]
    pub const GUARD: &str = POLICY_NAME;

    #[deprecated(note = "use `MAX_TABLE_BYTES`")]
    pub const MOST_BYTES: usize = MAX_TABLE_BYTES;

    #[deprecated(note = "use `MAX_IDENTITIES_PER_TENANT`")]
    pub const MOST_OF_TENANT: usize = MAX_IDENTITIES_PER_TENANT;

    #[deprecated(note = "use `enforced_stamp`")]
    pub fn in_force(message: &str) -> Option<&str> {
        enforced_stamp(message)
    }

    impl Table {
        #[deprecated(note = "use `has_same_entries`")]
        pub fn judges_as(&self, other: &Table) -> bool {
            self.has_same_entries(other)
        }

        #[deprecated(note = "use `check_capacity`")]
        pub fn room_for(&self, access_uid: &str) -> Result<(), CapacityError> {
            self.check_capacity(access_uid)
        }
    }
}

pub(super) mod in_redact {
    use crate::access::redact::status_summary;

    #[deprecated(note = "use `status_summary`")]
    pub fn answer(code: u16, reason: &str) -> String {
        status_summary(code, reason)
    }
}
