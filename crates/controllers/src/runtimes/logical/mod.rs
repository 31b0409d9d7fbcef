//! Logical control planes: key ranges in the platform's store, served by its own API server through [`Tenants`].
//!
//! [`LogicalRuntime`] hosts the Clusters of the `local` provider, and [`NestedLogicalRuntime`] hosts
//! NestedControlPlanes.
//!
//! # Flow
//! `LogicalRuntime` first records a control plane in a Secret in `allot-planes`, named after a hash of the Cluster's UID.
//! The record holds the storage tenant's ID, the certificate authority and the service account key. The name is
//! deterministic, so a restart or a second replica never creates a second record.
//!
//! # Guarantees
//! A record is never replaced. If it is in another store than the data, it is marked before the control plane is first
//! reported as healthy, so that a later loss of the data cannot pass for an interrupted creation. Removal deletes it last, so an interrupted removal resumes. A control plane is served
//! only from the store that holds its data. A record that has neither a Cluster nor data is deleted at the next start.
//!
//! # Caveats
//! Removing a control plane that belongs to another store deletes only its record and keys. It is never served again,
//! but its data stays in that store.

mod nested;
pub(crate) mod nested_orphans;
pub mod orphans;
mod record;
mod snapshots;
mod tenants;

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_api::reasons::ClusterConditionReason;
use allotment_api::requests::{Cluster, ClusterSnapshot};
use allotment_core::loaded_images::LOADED_IMAGES;
use allotment_core::providers::{Health, Removal};
use allotment_core::requests::{copied_snapshot, is_provisioned};
use allotment_core::snapshots::signatures::signature_of;
use allotment_framework::{Env, ObjectKey, Operation, get_for_reading, is_conflict, with_timeout, without_worker};
use allotment_pki::KeySource;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ListParams, Patch, PatchParams, Request};
use kube::{Api, Client, ResourceExt};

use crate::contract::{AdminAccess, ClusterContext, IsManaged, records};
use crate::error::ProviderError;
use crate::moved::has_cluster_id;

pub use nested::NestedLogicalRuntime;
pub use record::PLANES_NAMESPACE;
use record::{Listed, PAGE_SIZE, from_secret, record_name, to_secret};
pub use snapshots::{SnapshotError, SnapshotInfo, SnapshotRequest, Snapshots};
pub use tenants::{NestedServer, NestedTenants, Tenant, TenantError, Tenants};

const MANAGER: &str = "allot-logical";

/// The runtime for logical control planes.
#[derive(Debug)]
pub struct LogicalRuntime {
    secrets: Api<Secret>,
    tenants: Arc<dyn Tenants>,
    keys: Arc<dyn KeySource>,
    env: Env,
    id_prefix: &'static str,
}

impl LogicalRuntime {
    /// Creates a runtime that stores its records through the `platform` client.
    pub fn new(platform: Client, tenants: Arc<dyn Tenants>, keys: Arc<dyn KeySource>, env: Env) -> Self {
        let secrets = Api::namespaced(platform, PLANES_NAMESPACE);
        LogicalRuntime { secrets, tenants, keys, env, id_prefix: "" }
    }

    /// Sets a prefix for the IDs of new control planes, by which the API server recognizes them.
    pub fn with_id_prefix(self, id_prefix: &'static str) -> Self {
        LogicalRuntime { id_prefix, ..self }
    }

    pub(crate) fn tenants(&self) -> &dyn Tenants {
        self.tenants.as_ref()
    }

    /// Serves the Cluster's control plane. Creates it first if needed, unless the Cluster is terminating.
    pub async fn ensure(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        let key = ObjectKey::new(&context.namespace, &context.name);
        let deleted = || Health::Progressing {
            message: "the Cluster was deleted before its control plane was created".to_owned(),
        };
        let secret = get_for_reading(&self.secrets, &record_name(&context.uid)).await?;
        // Parsing the keys costs more than the rest of a reconcile, and most reconciles find nothing to do.
        if let Some(version) = secret.as_ref().and_then(|secret| self.served_version(secret, context)) {
            return Ok(Health::Healthy { version });
        }
        let stored = secret.map(|secret| decode_marked(&secret, context)).transpose()?;
        // `new` is the Cluster, if its data may still have to be created.
        let (tenant, is_marked, new) = match stored {
            Some((tenant, is_marked)) => match self.check_store(&tenant, is_marked).await? {
                Some(unhealthy) => return Ok(unhealthy),
                None if self.tenants.is_served(&tenant.id) || !self.is_absent(&tenant.id).await? => {
                    (tenant, is_marked, None)
                }
                None => {
                    let Some(cluster) = self.read_cluster(&key, &context.uid).await? else { return Ok(deleted()) };
                    (tenant, is_marked, Some(cluster))
                }
            },
            None if context.going => {
                let message = "the Cluster is being deleted and its control plane was never created".to_owned();
                return Ok(Health::Progressing { message });
            }
            None => {
                let tenant = self.create_record(context).await?;
                // A stale cache can show a deleted Cluster. Check after writing the record, because any later deletion
                // will find the record.
                let cluster = self.read_cluster(&key, &context.uid).await?;
                if cluster.as_ref().is_none_or(|cluster| cluster.metadata.deletion_timestamp.is_some()) {
                    self.remove(context).await?;
                    return Ok(deleted());
                }
                if tenant.home != self.tenants.home() {
                    // A replica with another store was faster.
                    return self.observe(context).await;
                }
                (tenant, false, cluster)
            }
        };
        if let Some(cluster) = new
            && let Some(unhealthy) = self.copy_snapshot(&cluster, &tenant).await?
        {
            return Ok(unhealthy);
        }
        without_worker(self.tenants.ensure(&tenant)).await.map_err(|error| ProviderError::Runtime(Box::new(error)))?;
        if !is_marked && !self.tenants.stores_records() {
            let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
            let mark = serde_json::json!({"metadata": {"annotations": {record::HAS_DATA: "true"}}});
            self.secrets.patch(&record_name(&context.uid), &params, &Patch::Merge(mark)).await?;
        }
        Ok(Health::Healthy { version: tenant.version })
    }

    /// Returns the version of a control plane that is served as its record says, if the record lacks no mark.
    fn served_version(&self, secret: &Secret, context: &ClusterContext) -> Option<String> {
        record::tenant_id(secret, context).ok()?;
        let id = record::tenant_in(secret, self.tenants.home())?;
        let version = record::version(secret)?;
        if !record::is_marked(secret) && !self.tenants.stores_records() {
            return None;
        }
        let cluster = ObjectKey::new(&context.namespace, &context.name);
        self.tenants.is_current(id, &cluster, &context.uid, version).then(|| version.to_owned())
    }

    /// Records `context.version` for an existing control plane, and serves it.
    pub(crate) async fn upgrade(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        let secret = self.secrets.get(&record_name(&context.uid)).await?;
        self.write_version(&secret, &context.version).await?;
        self.ensure(context).await
    }

    /// Copies a Cluster's annotation [`LOADED_IMAGES`] to its record, so that an orphan keeps its images.
    pub async fn record_images(&self, context: &ClusterContext, cluster: &Cluster) -> Result<(), ProviderError> {
        let Some(secret) = get_for_reading(&self.secrets, &record_name(&context.uid)).await? else { return Ok(()) };
        let images = cluster.annotations().get(LOADED_IMAGES);
        if secret.annotations().get(LOADED_IMAGES) == images {
            return Ok(());
        }
        let patch = serde_json::json!({"metadata": {"annotations": {LOADED_IMAGES: images}}});
        let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
        Ok(self.secrets.patch(&secret.name_any(), &params, &Patch::Merge(patch)).await.map(drop)?)
    }

    async fn write_version(&self, secret: &Secret, version: &str) -> Result<(), ProviderError> {
        let data = serde_json::json!({record::VERSION: k8s_openapi::ByteString(version.into())});
        let patch = serde_json::json!({"metadata": {"resourceVersion": secret.resource_version()}, "data": data});
        let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
        Ok(self.secrets.patch(&secret.name_any(), &params, &Patch::Merge(patch)).await.map(drop)?)
    }

    /// Returns the health of the Cluster's control plane.
    pub async fn observe(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        let Some((tenant, is_marked)) = self.read_marked_record(context).await? else {
            let message = "the control plane has not been created yet".to_owned();
            return Ok(Health::Progressing { message });
        };
        if let Some(unhealthy) = self.check_store(&tenant, is_marked).await? {
            return Ok(unhealthy);
        }
        if self.tenants.is_served(&tenant.id) {
            return Ok(Health::Healthy { version: tenant.version });
        }
        Ok(Health::Unhealthy {
            reason: ClusterConditionReason::NotServed,
            message: "the control plane is not served".to_owned(),
        })
    }

    /// Stops serving the Cluster's control plane, then deletes its data and finally its record.
    pub async fn remove(&self, context: &ClusterContext) -> Result<Removal, ProviderError> {
        let name = record_name(&context.uid);
        let Some(secret) = self.secrets.get_opt(&name).await? else { return Ok(Removal::Gone) };
        if record::has_other_owner(&secret, context) {
            return Ok(Removal::Gone);
        }
        let tenant = from_secret(&secret, context)?;
        self.tenants.remove(&tenant.id).await.map_err(|error| ProviderError::Runtime(Box::new(error)))?;
        records::delete(&self.secrets, &secret).await?;
        Ok(Removal::Gone)
    }

    /// Deletes the records that [`Self::ensure`] wrote for a deleted Cluster and could not take back, because it failed
    /// or the process crashed. A record with data is kept as an orphan: its Cluster may have lost its finalizer by
    /// mistake.
    pub(crate) async fn remove_stray_records(&self, is_managed: &IsManaged<'_>) -> Result<(), ProviderError> {
        for Listed { cluster, uid, tenant } in self.list_records().await? {
            if !is_managed(&cluster, &uid)
                && !self.is_active(&cluster, &uid).await?
                && let Some(secret) = self.secrets.get_opt(&record_name(&uid)).await?
                && record::tenant_in(&secret, self.tenants.home()) == Some(&tenant)
            {
                if self.is_absent(&tenant).await? {
                    records::delete(&self.secrets, &secret).await?;
                    tracing::info!(%cluster, "deleted the unused control plane record of a deleted Cluster");
                } else if self.read_cluster(&cluster, &uid).await?.is_none() {
                    self.tenants.mark_orphaned(&tenant);
                }
            }
        }
        Ok(())
    }

    /// Returns the Cluster of each storage tenant that has a record.
    pub(crate) async fn clusters_by_tenant(&self) -> Result<BTreeMap<String, ObjectKey>, ProviderError> {
        Ok(self.list_records().await?.into_iter().map(|record| (record.tenant, record.cluster)).collect())
    }

    async fn list_records(&self) -> Result<Vec<Listed>, kube::Error> {
        let client = self.secrets.clone().into_client();
        let collection = Request::new(self.secrets.resource_url());
        let mut params = ListParams::default().labels(&record::selector()).limit(PAGE_SIZE);
        let mut records = Vec::new();
        loop {
            let request = collection.list(&params).map_err(kube::Error::BuildRequest)?;
            let text = with_timeout(client.request_text(request)).await?;
            params.continue_token = record::read_page(&text, &mut records).map_err(kube::Error::SerdeError)?;
            if params.continue_token.is_none() {
                return Ok(records);
            }
        }
    }

    /// Returns admin access to the Cluster's control plane.
    pub async fn admin_access(&self, context: &ClusterContext) -> Result<AdminAccess, ProviderError> {
        let absent = || ProviderError::Absent { namespace: context.namespace.clone(), name: context.name.clone() };
        let secret = get_for_reading(&self.secrets, &record_name(&context.uid)).await?.ok_or_else(absent)?;
        let id = record::tenant_id(&secret, context)?;
        if !self.tenants.is_served(id) {
            return Err(absent());
        }
        Ok(AdminAccess { client: self.tenants.admin(id), endpoint: self.tenants.endpoint(id), shortest_token_secs: 1 })
    }

    /// Returns an unhealthy state if another store holds the control plane, or this one has lost it. Serving it would
    /// present an empty cluster that accepts the original's credentials.
    async fn check_store(&self, tenant: &Tenant, is_marked: bool) -> Result<Option<Health>, ProviderError> {
        let message = if tenant.home != self.tenants.home() {
            "the control plane is stored in a different data directory than the leader's"
        } else if !self.tenants.is_served(&tenant.id) && self.has_lost_data(tenant, is_marked).await? {
            "the store does not hold the control plane's data, for example because it was restored from an older \
             backup; restore a newer backup, or delete the Cluster's requests and create them again"
        } else {
            return Ok(None);
        };
        Ok(Some(Health::Unhealthy { reason: ClusterConditionReason::NotServed, message: message.to_owned() }))
    }

    /// Returns whether the store lacks a control plane that was served before. A crash can also leave a record without
    /// data, but then the record has no mark and the Cluster has never been healthy.
    async fn has_lost_data(&self, tenant: &Tenant, is_marked: bool) -> Result<bool, ProviderError> {
        if !self.is_absent(&tenant.id).await? {
            return Ok(false);
        }
        let live = self.read_cluster(&tenant.cluster, &tenant.cluster_uid).await?;
        Ok(is_marked || live.is_some_and(|cluster| is_provisioned(&cluster)))
    }

    async fn is_absent(&self, id: &str) -> Result<bool, ProviderError> {
        self.tenants.is_absent(id).await.map_err(|error| ProviderError::Runtime(Box::new(error)))
    }

    /// Creates the data of a Cluster that is a copy. Returns an unhealthy state if that is impossible, because serving
    /// the tenant would present an empty cluster.
    async fn copy_snapshot(&self, cluster: &Cluster, tenant: &Tenant) -> Result<Option<Health>, ProviderError> {
        let Some(id) = copied_snapshot(cluster) else { return Ok(None) };
        let result = match self.tenants.snapshots() {
            Some(snapshots)
                if !snapshots.admits_copy(id, &tenant.cluster.namespace, signature_of(&cluster.metadata)) =>
            {
                Err(SnapshotError::NotAdmitted)
            }
            Some(snapshots) => {
                without_worker(snapshots.create_copy_for(cluster, id, &tenant.id, &tenant.version)).await
            }
            None => Err(SnapshotError::NotFound),
        };
        match result {
            Ok(()) => Ok(None),
            Err(error @ SnapshotError::Unavailable(_)) => Err(ProviderError::Runtime(Box::new(error))),
            Err(error) => {
                let name = cluster.annotations().get(ClusterSnapshot::COPY_OF).map_or(id, String::as_str);
                let message =
                    format!("cannot copy ClusterSnapshot {name}: {error}; delete the cluster and create it again");
                Ok(Some(Health::Unhealthy { reason: ClusterConditionReason::Failed, message }))
            }
        }
    }

    /// Confirms with a live read that the Cluster exists and is not terminating.
    async fn is_active(&self, key: &ObjectKey, uid: &str) -> Result<bool, ProviderError> {
        Ok(self.read_cluster(key, uid).await?.is_some_and(|cluster| cluster.metadata.deletion_timestamp.is_none()))
    }

    async fn read_cluster(&self, key: &ObjectKey, uid: &str) -> Result<Option<Cluster>, ProviderError> {
        let clusters = Api::<Cluster>::namespaced(self.secrets.clone().into_client(), &key.namespace);
        Ok(get_for_reading(&clusters, &key.name).await?.filter(|cluster| has_cluster_id(cluster, uid)))
    }

    pub(crate) async fn read_record(&self, context: &ClusterContext) -> Result<Option<Tenant>, ProviderError> {
        Ok(self.read_marked_record(context).await?.map(|(tenant, _)| tenant))
    }

    /// Returns the record, and whether it says that the control plane has had data.
    async fn read_marked_record(&self, context: &ClusterContext) -> Result<Option<(Tenant, bool)>, ProviderError> {
        let secret = get_for_reading(&self.secrets, &record_name(&context.uid)).await?;
        secret.map(|secret| decode_marked(&secret, context)).transpose()
    }

    async fn create_record(&self, context: &ClusterContext) -> Result<Tenant, ProviderError> {
        let mut tenant = record::new_tenant(context, self.tenants.home(), self.keys.as_ref(), &self.env)?;
        tenant.id.insert_str(0, self.id_prefix);
        let secret = to_secret(&tenant, context);
        let key = ObjectKey::of(&secret.metadata);
        let body = serde_json::to_string(&secret).map_err(kube::Error::SerdeError)?;
        let client = self.secrets.clone().into_client();
        let create = Operation::Create(&body);
        match create.send_without_decoding::<Secret>(&client, MANAGER, &key).await {
            Ok(()) => Ok(tenant),
            Err(error) if is_conflict(&error) => {
                // Another replica was faster, or the response to an earlier create was lost. Use the stored record.
                let live = self.read_record(context).await?;
                live.ok_or(ProviderError::Api(error))
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Reads the ID of a Cluster's storage tenant, which need not be served. `id` is the Cluster's [`crate::cluster_id`].
pub async fn read_tenant_id(platform: Client, cluster: &ObjectKey, id: &str) -> Result<Option<String>, kube::Error> {
    let secrets = Api::<Secret>::namespaced(platform, PLANES_NAMESPACE);
    let Some(secret) = with_timeout(get_for_reading(&secrets, &record_name(id))).await? else { return Ok(None) };
    if record::owner(&secret.metadata).is_none_or(|(owner, _)| owner != *cluster) {
        return Ok(None);
    }
    Ok(records::entry(&secret, record::TENANT).map(str::to_owned))
}

/// Decodes a record, and returns whether it says that the control plane has had data.
fn decode_marked(secret: &Secret, context: &ClusterContext) -> Result<(Tenant, bool), ProviderError> {
    Ok((from_secret(secret, context)?, record::is_marked(secret)))
}
