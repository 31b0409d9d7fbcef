//! Maps the planned writes of the requests area to their cached kinds.

use allotment_api::requests::{AccessRequest, Cluster, ClusterProvider, ClusterRequest, ClusterRequestGrant, Purpose};
use allotment_core::write::{Kind, Write};
use allotment_framework::Operation;

use super::State;
use crate::area::Executor;

impl Executor<State> {
    /// Applies a planned write. Returns whether the cache reflects it, like [`Executor::write`].
    pub(crate) async fn apply(&self, write: &Write) -> Result<bool, kube::Error> {
        let (kind, key, operation) = Operation::from_write(write);
        match kind {
            Kind::ClusterProvider => self.write::<ClusterProvider>(key, &operation).await,
            Kind::Purpose => self.write::<Purpose>(key, &operation).await,
            Kind::Cluster => self.write::<Cluster>(key, &operation).await,
            Kind::ClusterRequest => self.write::<ClusterRequest>(key, &operation).await,
            Kind::ClusterRequestGrant => self.write::<ClusterRequestGrant>(key, &operation).await,
            Kind::AccessRequest => self.write::<AccessRequest>(key, &operation).await,
        }
    }
}
