//! The records that tie the leadership to one data directory: an annotation of the Lease, and a ConfigMap beside it.

use allotment_api::names::DATA_DIR_ID;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;

use super::{DataDirId, LeaderElector, MANAGER};

/// The key of the data directory ID in its ConfigMap.
const ID_KEY: &str = "id";

impl LeaderElector {
    /// Sets the data directory ID. The Lease records the leader's ID, and candidates with another ID cannot lead.
    #[must_use]
    pub fn with_data_dir_id(self, data_dir_id: DataDirId) -> Self {
        LeaderElector { data_dir_id, ..self }
    }

    /// Names a ConfigMap next to the Lease, which decides on the data directory while the Lease does not exist.
    #[must_use]
    pub fn with_data_dir_record(self, name: &str) -> Self {
        LeaderElector { data_dir_record: Some(name.to_owned()), ..self }
    }

    /// Writes the data directory ID to the ConfigMap of [`Self::with_data_dir_record`]. The leader calls it.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn save_data_dir_record(&self, client: &Client) -> Result<(), kube::Error> {
        let id = (self.data_dir_id)();
        let Some((name, id)) = self.data_dir_record.as_ref().zip(id) else { return Ok(()) };
        let record = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {ID_KEY: id}});
        let api = Api::<ConfigMap>::namespaced(client.clone(), &self.namespace);
        let params = PatchParams::apply(MANAGER).force();
        self.timing.with_timeout(api.patch(name, &params, &Patch::Apply(record))).await.map(drop)
    }

    /// Returns whether the records ask for another data directory than that of this process.
    ///
    /// # Errors
    /// Fails if a request fails.
    pub async fn requires_other_data_dir(&self) -> Result<bool, kube::Error> {
        let lease = self.timing.with_timeout(self.leases.get_opt(&self.name)).await?;
        let required = self.required_data_dir_id(lease.as_ref()).await?;
        Ok(required.is_some() && required != (self.data_dir_id)())
    }

    /// Makes the records ask for the data directory of this process.
    ///
    /// # Errors
    /// Fails if a request fails.
    pub async fn replace_data_dir_id(&self) -> Result<(), kube::Error> {
        self.save_data_dir_record(&self.leases.clone().into_client()).await?;

        let patch = json!({"metadata": {"annotations": {DATA_DIR_ID: (self.data_dir_id)()}}});
        match self.leases.patch(&self.name, &PatchParams::default(), &Patch::Merge(patch)).await {
            Err(error) if !crate::is_not_found(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns the ID of the data directory that a leader needs. Removing it from the Lease lifts the requirement.
    pub(super) async fn required_data_dir_id(&self, lease: Option<&Lease>) -> Result<Option<String>, kube::Error> {
        if let Some(lease) = lease {
            return Ok(recorded_data_dir_id(lease).cloned());
        }
        let Some(name) = &self.data_dir_record else { return Ok(None) };
        let api = Api::<ConfigMap>::namespaced(self.leases.clone().into_client(), &self.namespace);
        let record = self.timing.with_timeout(api.get_opt(name)).await?;
        Ok(record.and_then(|record| record.data?.remove(ID_KEY)))
    }

    /// Records our data directory ID in the Lease, unless it already has one.
    pub(super) fn record_data_dir_id(&self, lease: &mut Lease) {
        if recorded_data_dir_id(lease).is_none()
            && let Some(own) = (self.data_dir_id)()
        {
            lease.metadata.annotations.get_or_insert_default().insert(DATA_DIR_ID.to_owned(), own);
        }
    }
}

/// Returns the data directory ID recorded in the Lease.
fn recorded_data_dir_id(lease: &Lease) -> Option<&String> {
    lease.metadata.annotations.as_ref()?.get(DATA_DIR_ID)
}
