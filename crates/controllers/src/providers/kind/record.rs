//! The record of a kind cluster: a Secret that is written before the first command and later receives the kubeconfig.

use allotment_api::names::CLUSTER_UID;
use allotment_framework::is_conflict;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::json;

use crate::contract::{ClusterContext, records};
use crate::error::ProviderError;
use crate::providers::secret_ref::SecretKeyRef;

const MANAGER: &str = "allot-kind";
const IMAGE: &str = "image";
const WORKERS: &str = "workers";
const KUBECONFIG: &str = "kubeconfig";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    /// The cluster's name in kind.
    pub(super) name: String,
    /// The node image.
    pub(super) image: String,
    /// The number of nodes in addition to the control plane node.
    pub(super) workers: i32,
    /// Whether the cluster was created and its kubeconfig stored.
    pub(super) is_created: bool,
}

/// The records in the `allot-planes` namespace.
#[derive(Clone, Debug)]
pub(super) struct Records {
    secrets: Api<Secret>,
}

/// Returns the kind cluster name: `allot-` followed by 16 hexadecimal digits of the SHA-256 of the Cluster's UID. It
/// cannot collide with the user's own clusters in practice.
pub(super) fn cluster_name(cluster_uid: &str) -> String {
    format!("allot-{}", records::uid_hash(cluster_uid))
}

fn record_name(cluster_uid: &str) -> String {
    format!("kind-{}", cluster_name(cluster_uid))
}

/// Returns the location of a Cluster's kubeconfig.
pub(super) fn kubeconfig_ref(cluster_uid: &str) -> SecretKeyRef {
    SecretKeyRef { name: record_name(cluster_uid), key: KUBECONFIG.to_owned() }
}

impl Records {
    pub(super) fn new(secrets: Api<Secret>) -> Self {
        Records { secrets }
    }

    pub(super) async fn read(&self, context: &ClusterContext) -> Result<Option<Record>, ProviderError> {
        let secret = self.secrets.get_opt(&record_name(&context.uid)).await?;
        secret.map(|secret| from_secret(&secret, context)).transpose()
    }

    /// Records a cluster before it is created. Returns the existing record if there is one.
    pub(super) async fn create(
        &self,
        context: &ClusterContext,
        image: &str,
        workers: i32,
    ) -> Result<Record, ProviderError> {
        let entries = [(IMAGE, image.to_owned()), (WORKERS, workers.to_string())];
        let data = entries.into_iter().map(|(key, text)| (key.to_owned(), ByteString(text.into_bytes())));
        let secret = Secret {
            metadata: records::metadata(record_name(&context.uid), context),
            data: Some(data.collect()),
            ..Secret::default()
        };
        let params = PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() };
        match self.secrets.create(&params, &secret).await {
            Ok(written) => from_secret(&written, context),
            Err(error) if is_conflict(&error) => self.read(context).await?.ok_or(ProviderError::Api(error)),
            Err(error) => Err(error.into()),
        }
    }

    /// Adds the kubeconfig to an existing record.
    pub(super) async fn store_kubeconfig(&self, context: &ClusterContext, kubeconfig: &str) -> Result<(), kube::Error> {
        let patch = json!({"metadata": {"labels": {CLUSTER_UID: context.uid}}, "stringData": {KUBECONFIG: kubeconfig}});
        let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
        self.secrets.patch(&record_name(&context.uid), &params, &Patch::Merge(&patch)).await.map(drop)
    }

    /// Deletes the record.
    pub(super) async fn delete(&self, context: &ClusterContext) -> Result<(), ProviderError> {
        let Some(secret) = self.secrets.get_opt(&record_name(&context.uid)).await? else { return Ok(()) };
        from_secret(&secret, context)?;
        records::delete(&self.secrets, &secret).await
    }
}

fn from_secret(secret: &Secret, context: &ClusterContext) -> Result<Record, ProviderError> {
    let invalid = |problem: &'static str| records::invalid(secret, problem);
    records::check(secret, context)?;
    let entry = |key: &str| records::entry(secret, key);
    Ok(Record {
        name: cluster_name(&context.uid),
        image: entry(IMAGE).map(str::to_owned).ok_or_else(|| invalid("missing key image"))?,
        workers: entry(WORKERS).and_then(|text| text.parse().ok()).ok_or_else(|| invalid("missing key workers"))?,
        is_created: entry(KUBECONFIG).is_some_and(|text| !text.is_empty()),
    })
}
