//! Reads and writes a cluster's inventory and ClusterVersion.

use std::collections::BTreeMap;

use allotment_api::reasons::UpdaterReason;
use allotment_api::releases::names::{CLUSTER_VERSION, FIELD_MANAGER, GROUP, INVENTORY, NAMESPACE};
use allotment_api::releases::{ClusterVersion, ClusterVersionSpec, ClusterVersionStatus};
use allotment_core::releases::apply::{AcceptedRelease, ApplyError, ClusterRecord, Entry, Inventory, Warnings};
use allotment_core::releases::{ObjectId, ReleaseInfo};
use allotment_framework::{Operation, Writer, is_conflict, with_timeout};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams, ObjectMeta};
use kube::{Api, Client, Resource};
use serde_json::{Value, json};

use super::objects::{cannot, has_code, optional, retry};
use super::{unknown_fields, version_crd};

const WRITER: Writer = Writer::new(FIELD_MANAGER);
/// The owner of `spec.clusterID`. Under the updater's manager, a payload's ClusterVersion would remove the field.
const CLUSTER_ID_MANAGER: &str = "allot-cluster-id";
const SEPARATE_NAMESPACE: &str = "kube-system";
const OPERATOR_KIND: &str = "ClusterOperator";
const MAX_CONFLICTS: usize = 5;

/// Reads the record of a cluster's release.
///
/// # Errors
/// Fails if a request fails or the inventory is damaged.
pub async fn observe_record(client: &Client) -> Result<ClusterRecord, ApplyError> {
    Ok(Recorder::observe(client).await?.record)
}

/// Reads the record, and the warnings about a pass with the release `new`.
///
/// # Errors
/// Fails like [`observe_record`].
pub async fn observe_warnings(client: &Client, new: &ReleaseInfo) -> Result<(ClusterRecord, Warnings), ApplyError> {
    let recorder = Recorder::observe(client).await?;
    let warnings = recorder.observe_warnings(new).await;
    Ok((recorder.record, warnings))
}

/// A cluster's record, as last read or written. Updates are conditional, and are skipped if nothing changes.
#[derive(Clone)]
pub(super) struct Recorder<'a> {
    pub(super) client: &'a Client,
    /// The name of the inventory, for a payload that is not the cluster's release and so has no ClusterVersion.
    separate: Option<&'static str>,
    config_map: Option<ConfigMap>,
    /// The ClusterVersion's spec and status, including the fields that this build does not know.
    stored: Value,
    pub(super) record: ClusterRecord,
}

impl<'a> Recorder<'a> {
    pub(super) async fn observe(client: &'a Client) -> Result<Self, ApplyError> {
        // The inventory is written first and read last, so that a new status is never seen without it.
        let cluster_version = observe_cluster_version(client).await?;
        let config_map = observe_inventory(client, NAMESPACE, INVENTORY).await?;
        let inventory = config_map.as_ref().map(Inventory::decode).transpose()?;
        let record = ClusterRecord { cluster_version: None, inventory };
        let mut recorder = Recorder { client, separate: None, config_map, stored: Value::Null, record };
        recorder.set_cluster_version(cluster_version)?;
        Ok(recorder)
    }

    /// Reads the inventory of a separate payload. It holds no choice of the user's, so a damaged one is replaced.
    pub(super) async fn observe_separate(client: &'a Client, name: &'static str) -> Result<Self, ApplyError> {
        let config_map = observe_inventory(client, SEPARATE_NAMESPACE, name).await?;
        let inventory = config_map.as_ref().and_then(|map| Inventory::decode(map).ok());
        Ok(Recorder {
            client,
            separate: Some(name),
            config_map,
            stored: Value::Null,
            record: ClusterRecord { cluster_version: None, inventory },
        })
    }

    pub(super) fn cluster_version(&self) -> Option<ClusterVersion> {
        self.record.cluster_version.clone()
    }

    /// Checks a pass with the release `new`. A warning stops nothing, so unreadable ClusterOperators count as none.
    pub(super) async fn observe_warnings(&self, new: &ReleaseInfo) -> Warnings {
        let mut objects = self.record.inventory.iter().flat_map(|inventory| inventory.objects.keys());
        let mut operators = Vec::new();
        if objects.any(|id| id.is(GROUP, OPERATOR_KIND)) {
            let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(GROUP, "v1", OPERATOR_KIND));
            let api = Api::<DynamicObject>::all_with(self.client.clone(), &resource);
            let listed = with_timeout(api.list(&ListParams::default())).await;
            operators.extend(listed.into_iter().flatten().map(|operator| json!(operator)));
        }
        Warnings::new(&self.record, new, &operators, &self.stored["spec"])
    }

    fn set_cluster_version(&mut self, stored: Option<DynamicObject>) -> Result<(), ApplyError> {
        let decoded = serde_json::from_value::<Option<_>>(json!(stored)).map_err(kube::Error::SerdeError);
        self.record.cluster_version = decoded.map_err(cannot("read the ClusterVersion"))?;
        self.stored = stored.map_or(Value::Null, |object| object.data);
        Ok(())
    }

    async fn refresh(&mut self) -> Result<(), ApplyError> {
        *self = match self.separate {
            Some(name) => Recorder::observe_separate(self.client, name).await?,
            None => Recorder::observe(self.client).await?,
        };
        Ok(())
    }

    /// Stores the inventory. Of several updaters that create it at once, only one succeeds and sets the profile.
    ///
    /// Two writers of the same release do not conflict, because a release can start its own updater.
    pub(super) async fn save_inventory(&mut self, inventory: &Inventory) -> Result<(), ApplyError> {
        let own = &inventory.release;
        for _ in 0..MAX_CONFLICTS {
            if self.record.inventory.as_ref() == Some(inventory) || self.write_inventory(inventory).await? {
                return Ok(());
            }
            self.refresh().await?;
            match self.record.inventory.as_ref().map(|stored| &stored.release) {
                Some(other) if other.is_same(own) && own.complete => {}
                Some(other) if other.is_same(own) => return Ok(()),
                _ => break,
            }
        }
        Err(lost_race(self.record.profile(), &own.profile))
    }

    /// Stores some entries of `release`, and keeps the results of any other writer of the same release.
    pub(super) async fn save_entries(
        &mut self,
        release: &AcceptedRelease,
        entries: &BTreeMap<ObjectId, Entry>,
    ) -> Result<(), ApplyError> {
        for _ in 0..MAX_CONFLICTS {
            let stored = self.record.inventory.clone();
            let Some(mut inventory) = stored.filter(|stored| stored.release.is_same(release)) else { break };
            inventory.objects.extend(entries.clone());
            if self.record.inventory.as_ref() == Some(&inventory) || self.write_inventory(&inventory).await? {
                return Ok(());
            }
            self.refresh().await?;
        }
        Err(lost_race(self.record.profile(), &release.profile))
    }

    /// Writes the inventory once. Returns `false` if another writer came first.
    async fn write_inventory(&mut self, inventory: &Inventory) -> Result<bool, ApplyError> {
        let api = Api::namespaced(self.client.clone(), self.separate.map_or(NAMESPACE, |_| SEPARATE_NAMESPACE));
        let mut desired = inventory.encode(self.config_map.clone().unwrap_or_default());
        desired.metadata.name = Some(self.separate.unwrap_or(INVENTORY).to_owned());
        let written = match &self.config_map {
            Some(stored) => WRITER.update(&api, stored, &desired).await.map(|written| written.unwrap_or(desired)),
            None if self.separate.is_some() => WRITER.create(&api, &desired).await,
            None => {
                ensure_namespace(self.client).await?;
                WRITER.create(&api, &desired).await
            }
        };
        if written.as_ref().is_err_and(is_conflict) {
            return Ok(false);
        }
        self.config_map = Some(written.map_err(cannot("write the inventory"))?);
        self.record.inventory = Some(inventory.clone());
        Ok(true)
    }

    /// Creates the ClusterVersion and its CRD if they are missing. Returns the object's generation.
    pub(super) async fn ensure_cluster_version(&mut self) -> Result<i64, ApplyError> {
        if self.record.cluster_version.is_none() && self.separate.is_none() {
            version_crd::ensure(self.client).await?;
            // The inventory's UID is the same for every updater, and outlives a deleted ClusterVersion.
            let cluster_id = self.config_map.as_ref().and_then(|map| map.metadata.uid.clone()).unwrap_or_default();
            let spec = ClusterVersionSpec { cluster_id, ..ClusterVersionSpec::default() };
            let body = json!(ClusterVersion::new(CLUSTER_VERSION, spec)).to_string();
            // kube-apiserver delays a POST by two seconds if the CRD is new, but not an apply.
            let created =
                retry(|| write_cluster_version(self.client, CLUSTER_ID_MANAGER, Operation::Apply(&body))).await;
            self.set_cluster_version(created.map_err(cannot("create the ClusterVersion"))?)?;
        }
        Ok(self.record.cluster_version.as_ref().and_then(|it| it.metadata.generation).unwrap_or(1))
    }

    /// Writes the changes that `decide` makes to the status, if the ClusterVersion exists. All other fields stay.
    pub(super) async fn save_status(&mut self, decide: impl Fn(&mut ClusterVersionStatus)) -> Result<(), ApplyError> {
        for _ in 0..MAX_CONFLICTS {
            let Some(mut object) = self.cluster_version() else { return Ok(()) };
            let old = object.status.take().unwrap_or_default();
            let mut new = old.clone();
            decide(&mut new);
            let mut without_profile = new.clone();
            without_profile.cluster_profile = None;
            if new == old || (without_profile == old && version_crd::drops_profile(self.client).await) {
                return Ok(());
            }
            object.status = Some(new);
            let mut body = json!(object);
            unknown_fields::restore(&self.stored["status"], &json!(old), &mut body["status"]);
            match write_cluster_version(self.client, FIELD_MANAGER, Operation::ReplaceStatus(&body.to_string())).await {
                Err(error) if is_conflict(&error) => {}
                written => {
                    return self.set_cluster_version(written.map_err(cannot("write the ClusterVersion's status"))?);
                }
            }
            self.set_cluster_version(observe_cluster_version(self.client).await?)?;
        }
        Err(ApplyError::failed("the ClusterVersion keeps changing; check whether another updater is running"))
    }
}

/// Creates the updater's namespace if it is known to be missing.
pub(super) async fn ensure_namespace(client: &Client) -> Result<(), ApplyError> {
    let api = Api::<Namespace>::all(client.clone());
    let metadata = ObjectMeta { name: Some(NAMESPACE.to_owned()), ..ObjectMeta::default() };
    let result = match with_timeout(api.get(NAMESPACE)).await {
        Err(error) if has_code(&error, 403) => return Ok(()),
        Err(error) if has_code(&error, 404) => {
            WRITER.create(&api, &Namespace { metadata, ..Namespace::default() }).await
        }
        result => result,
    };
    match result {
        Err(error) if !is_conflict(&error) => Err(cannot("create the updater's namespace")(error)),
        _ => Ok(()),
    }
}

async fn observe_inventory(client: &Client, namespace: &str, name: &str) -> Result<Option<ConfigMap>, ApplyError> {
    optional(with_timeout(Api::namespaced(client.clone(), namespace).get(name)).await)
        .map_err(cannot("read the inventory"))
}

async fn observe_cluster_version(client: &Client) -> Result<Option<DynamicObject>, ApplyError> {
    let api = Api::<DynamicObject>::all_with(client.clone(), &ApiResource::erase::<ClusterVersion>(&()));
    optional(with_timeout(api.get(CLUSTER_VERSION)).await).map_err(cannot("read the ClusterVersion"))
}

async fn write_cluster_version(
    client: &Client,
    manager: &str,
    operation: Operation<'_>,
) -> kube::Result<Option<DynamicObject>> {
    operation.send_to(client, manager, ClusterVersion::url_path(&(), None), CLUSTER_VERSION).await
}

fn lost_race(recorded: Option<&str>, own: &str) -> ApplyError {
    match recorded {
        Some(recorded) if recorded != own => {
            let message =
                format!("another updater has recorded the profile {recorded}, which cannot be changed to {own}");
            ApplyError::new(UpdaterReason::ProfileMismatch, message)
        }
        _ => {
            let message = "another updater has changed the inventory; let it finish, then apply again";
            ApplyError::new(UpdaterReason::InventoryConflict, message)
        }
    }
}
