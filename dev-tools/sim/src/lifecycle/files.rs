//! The export of a snapshot as a file, and its import by either team.

use std::time::Duration;

use allotment_api::names::API_VERSION;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use bytes::Bytes;
use http::{Method, Request};
use kube::client::Body;

use super::script::{Cut, Name};
use super::steps::{Actors, key, path};
use super::transfers::SNAPSHOT;
use super::volumes::DatabaseWrite;

/// The time after which a user gives up. A crashed platform never responds.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(30);

/// The file of the last export, which may have ended early.
pub(super) struct File {
    bytes: Bytes,
    /// The last write before its snapshot was requested.
    promised: DatabaseWrite,
}

impl Actors<'_> {
    /// Exports the snapshot of a cluster's team.
    pub(super) async fn export(&mut self, name: Name) {
        let Some(before) = self.snapshot(name).await else { return };
        // The engine's reader notices every cut of a real archive, and an export has nothing else to compare it with.
        self.with_history(|history| history.disk_faults.cuts.retain(|cut| matches!(cut, Cut::WithError)));
        let Some(bytes) = self.send_file_request(Method::GET, name, Bytes::new()).await else { return };
        // After a replacement, the file can have either version.
        if self.snapshot(name).await.is_none_or(|after| after.data_id() != before.data_id()) {
            return;
        }
        let promised = self.with_history(|history| history.snapshots.get(before.data_id()).cloned());
        self.file = promised.map(|promised| File { bytes, promised });
    }

    /// Makes the file the snapshot of a cluster's team, unless that has one.
    pub(super) async fn import(&self, name: Name) {
        let Some(file) = &self.file else { return };
        let object = json!({
            "apiVersion": API_VERSION, "kind": "ClusterSnapshot", "metadata": {"name": SNAPSHOT},
            "spec": {"clusterRequestRef": {"name": (name.cluster)}, "fromFile": true},
        });
        let Some(created) = self.admin().send(Method::POST, &path(name, "clustersnapshots"), object).await else {
            return;
        };
        self.with_history(|history| history.import(created.text("metadata.uid"), &key(name).namespace, &file.promised));
        self.send_file_request(Method::PUT, name, file.bytes.clone()).await;
    }

    /// Returns the body of the response, if the request has succeeded.
    async fn send_file_request(&self, method: Method, name: Name, body: Bytes) -> Option<Bytes> {
        let request =
            Request::builder().method(method).uri(format!("/snapshot-files/{}/{SNAPSHOT}", key(name).namespace));
        let request = request.body(Body::from(body)).expect("the path is valid");
        let exchange = async {
            let response = self.platform.admin().send(request).await.ok()?;
            if !response.status().is_success() {
                return None;
            }
            response.into_body().collect_bytes().await.ok()
        };
        tokio::time::timeout(TRANSFER_TIMEOUT, exchange).await.ok()?
    }
}
