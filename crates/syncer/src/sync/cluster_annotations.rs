//! Reads the Cluster, and reports on it what the syncer has found.

use std::sync::Arc;

use allotment_api::requests::Cluster;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use http::Method;
use kube::{Resource as _, ResourceExt as _};

use super::{Result, Scope};
use crate::api::Api;

impl Scope<'_> {
    /// Returns the Cluster as the controllers' cache has it.
    pub(super) fn cached_cluster(&self) -> Option<Arc<Cluster>> {
        self.syncer.leader.controllers()?.cluster(&self.cluster.key)
    }

    /// Sets or removes an annotation of the Cluster.
    pub(super) async fn annotate_cluster(&self, key: &str, value: Option<String>) -> Result<()> {
        let Some(cluster) = self.cached_cluster() else { return Ok(()) };
        if cluster.annotations().get(key) == value.as_ref() {
            return Ok(());
        }
        let uid = cluster.uid().unwrap_or_default();
        let value = value.map_or(Value::Null, Value::from);
        let patch = json!({"metadata": {"uid": uid, "annotations": {key: value}}});
        let path = format!("{}/{}", Cluster::url_path(&(), Some(&self.cluster.key.namespace)), self.cluster.key.name);
        Ok(Api::new(self.syncer.leader.platform.clone()).send(Method::PATCH, &path, Some(patch)).await.map(drop)?)
    }
}
