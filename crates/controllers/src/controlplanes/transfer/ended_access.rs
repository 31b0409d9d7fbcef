//! Removes ended access from the restored data of a control plane
//! (docs/adr/backups-and-snapshots.md#access-in-a-restored-control-plane).
//!
//! It deletes keys in etcd while the API server sleeps, so a revoked token never works again, not even for a moment.

use std::collections::BTreeMap;
use std::time::Duration;

use allotment_api::names::{ACCESS_NAMESPACE, LIVE_IN_NAME};
use allotment_api::requests::AccessRequest;
use allotment_api::restored::id_of;
use allotment_core::access::uid_in_object_name;
use allotment_core::metadata::annotation;
use allotment_framework::with_timeout;
use kube::api::{ListParams, ObjectMeta};
use kube::{Api, Client};
use tokio::time::{Instant, sleep};

use super::{Backup, Location};
use crate::contract::records::CLUSTER;
use crate::controlplanes::RuntimeError;

const RETRY_INTERVAL: Duration = Duration::from_millis(250);
const RBAC_RESOURCES: [&str; 4] = ["clusterrolebindings", "clusterroles", "rolebindings", "roles"];
/// The start of the names of the bindings that Kubernetes creates.
const SYSTEM_PREFIXES: [&str; 2] = ["system:", "kubeadm:"];
/// The lengths of the parts of a UID.
const UID_PARTS: [usize; 5] = [8, 4, 4, 4, 12];

/// The names of the keys that one kind of API server writes to etcd.
struct KeyLayout {
    prefix: &'static str,
    /// The text after the name of an RBAC resource.
    rbac_suffix: &'static str,
}

/// The layouts of kube-apiserver and of the substitute `allot apiserver`. A template cannot change their prefixes.
const LAYOUTS: [KeyLayout; 2] = [
    KeyLayout { prefix: "/registry", rbac_suffix: "" },
    KeyLayout { prefix: "/allotment/tenants/platform", rbac_suffix: ".rbac.authorization.k8s.io" },
];

/// The state of an AccessRequest whose objects are in the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    Ended,
    /// It may have lost permissions since the backup. The access controller grants the current ones again.
    Edited,
    Unchanged,
}

/// The access in a restored control plane.
#[derive(Debug)]
pub struct RestoredAccess {
    /// The number of identities that were deleted.
    pub removed: usize,
    /// The ServiceAccounts and role bindings of the cluster's users. Nothing shows which were deleted after the backup.
    pub unverified: Vec<String>,
}

/// Starts etcd, and deletes the identities and permissions that the platform no longer grants. The API server must be
/// asleep, and stays asleep.
pub async fn remove_ended_access(location: &Location, timeout: Duration) -> Result<RestoredAccess, RuntimeError> {
    let was_turned_off = location.start_etcd().await?;

    let started = Instant::now();
    let mut result = delete_ended_keys(location).await;
    while result.is_err() && started.elapsed() < timeout {
        sleep(RETRY_INTERVAL).await;
        result = delete_ended_keys(location).await;
    }

    if was_turned_off {
        location.turn_off_etcd().await?;
    }
    result
}

async fn delete_ended_keys(location: &Location) -> Result<RestoredAccess, RuntimeError> {
    // The backup's own credentials for etcd may predate a rotation.
    let current = Backup::read(location).await?;
    let mut etcd = current.connect(location).await?;

    let mut accounts = Vec::new();
    let mut permissions = Vec::new();
    for KeyLayout { prefix, rbac_suffix } in LAYOUTS {
        accounts.extend(etcd.list_keys(&format!("{prefix}/serviceaccounts")).await?);
        for resource in RBAC_RESOURCES {
            permissions.extend(etcd.list_keys(&format!("{prefix}/{resource}{rbac_suffix}")).await?);
        }
    }

    let unverified = accounts.iter().chain(&permissions).filter_map(|key| describe_users_object(key)).collect();
    accounts.retain(|key| key.contains(&format!("/serviceaccounts/{ACCESS_NAMESPACE}/")));

    let cluster = annotation(&current.control_plane.metadata, CLUSTER);
    let requests = list_requests(&location.client).await?;
    let standing_of = |key: &str| Some(decide_standing(requests.get(request_uid(key)?), cluster));
    accounts.retain(|key| standing_of(key) == Some(Standing::Ended));
    permissions.retain(|key| matches!(standing_of(key), Some(Standing::Ended | Standing::Edited)));

    for key in accounts.iter().chain(&permissions) {
        etcd.delete_key(key).await?;
    }
    Ok(RestoredAccess { removed: accounts.len(), unverified })
}

/// Names the ServiceAccount or binding of a key, unless it is one that Kubernetes or the platform creates.
fn describe_users_object(key: &str) -> Option<String> {
    let path = LAYOUTS.iter().find_map(|layout| key.strip_prefix(layout.prefix)?.strip_prefix('/'))?;
    let (resource, object) = path.split_once('/')?;
    let object = object.trim_start_matches('/');
    let (namespace, name) = object.split_once('/').unwrap_or(("", object));
    let is_system_binding = name == "cluster-admin" || SYSTEM_PREFIXES.iter().any(|prefix| name.starts_with(prefix));

    // These accounts are in every cluster. A binding that gives one of them a role is listed itself.
    let (kind, is_built_in) = match resource.split('.').next()? {
        "serviceaccounts" => {
            ("ServiceAccount", name == "default" || ["kube-system", ACCESS_NAMESPACE].contains(&namespace))
        }
        "clusterrolebindings" => ("ClusterRoleBinding", is_system_binding),
        "rolebindings" => ("RoleBinding", is_system_binding && namespace.starts_with("kube-")),
        _ => return None,
    };
    (!is_built_in && request_uid(key).is_none()).then(|| format!("{kind} {object}"))
}

/// Returns the metadata of the AccessRequests by UID.
///
/// A Seed has no AccessRequests, and a team cannot list those of others. All access then counts as ended, and the
/// platform's next drift check creates the valid identities again.
async fn list_requests(platform: &Client) -> Result<BTreeMap<String, ObjectMeta>, kube::Error> {
    let api = Api::<AccessRequest>::all(platform.clone());
    let requests = match with_timeout(api.list_metadata(&ListParams::default())).await {
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => Vec::new(),
        listed => listed?.items,
    };
    Ok(requests.into_iter().map(|request| (id_of(&request.metadata).to_owned(), request.metadata)).collect())
}

/// Returns the UID of the AccessRequest that a key belongs to. A user's role such as `access-logs` has none.
fn request_uid(key: &str) -> Option<&str> {
    let (_, name) = key.rsplit_once('/')?;
    let uid = uid_in_object_name(name)?;
    uid.split('-').map(str::len).eq(UID_PARTS).then_some(uid)
}

/// `cluster` is the key of the control plane's Cluster, if a provider has recorded it.
fn decide_standing(request: Option<&ObjectMeta>, cluster: Option<&str>) -> Standing {
    let Some(request) = request else { return Standing::Ended };
    let Some(active_in) = annotation(request, LIVE_IN_NAME) else { return Standing::Ended };

    let has_moved = cluster.is_some_and(|cluster| cluster != active_in);
    if has_moved || request.deletion_timestamp.is_some() {
        return Standing::Ended;
    }
    if request.generation == Some(1) { Standing::Unchanged } else { Standing::Edited }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_accounts_and_bindings_of_users_are_listed() {
        for (key, expected) in [
            ("/registry/serviceaccounts/app/ci", Some("ServiceAccount app/ci")),
            ("/registry/serviceaccounts/app/default", None),
            ("/registry/serviceaccounts/kube-system/job-controller", None),
            ("/registry/rolebindings/app/cluster-admin", Some("RoleBinding app/cluster-admin")),
            ("/registry/rolebindings/kube-public/system:controller:bootstrap-signer", None),
            ("/registry/clusterrolebindings/cluster-admin", None),
            ("/registry/clusterrolebindings/access-0b9d2a54-6f1e-4c3a-9d57-1c2e8f7a6b40", None),
            ("/registry/roles/app/reader", None),
            (
                "/allotment/tenants/platform/clusterrolebindings.rbac.authorization.k8s.io/ci",
                Some("ClusterRoleBinding ci"),
            ),
        ] {
            assert_eq!(describe_users_object(key).as_deref(), expected, "{key}");
        }
    }

    #[test]
    fn only_unchanged_access_to_this_cluster_keeps_its_permissions() {
        let here = json!({LIVE_IN_NAME: "team/here"});
        for (metadata, expected) in [
            (json!({"generation": 1, "annotations": here}), Standing::Unchanged),
            (json!({"generation": 2, "annotations": here}), Standing::Edited),
            (json!({"generation": 1}), Standing::Ended),
            (json!({"generation": 1, "annotations": {LIVE_IN_NAME: "team/other"}}), Standing::Ended),
            (json!({"annotations": here, "deletionTimestamp": "2027-01-01T00:00:00Z"}), Standing::Ended),
        ] {
            let request: ObjectMeta = serde_json::from_value(metadata).unwrap();
            assert_eq!(decide_standing(Some(&request), Some("team/here")), expected, "{request:?}");
        }
    }
}
