//! The record of an adopted cluster: a Secret with its identity and kubeconfig reference, so that the Cluster can
//! outlive its ProviderConfig.

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};

use crate::contract::{ClusterContext, records};
use crate::error::ProviderError;
use crate::providers::secret_ref::SecretKeyRef;

const MANAGER: &str = "allot-existing";
const IDENTITY: &str = "identity";
const SECRET: &str = "kubeconfigSecret";
const KEY: &str = "kubeconfigKey";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    /// The UID of the cluster's `kube-system` namespace.
    pub(super) identity: String,
    /// The location of the admin kubeconfig.
    pub(super) secret_ref: SecretKeyRef,
}

/// The records in the `allot-planes` namespace.
#[derive(Clone, Debug)]
pub(super) struct Records {
    secrets: Api<Secret>,
}

/// Returns `existing-` followed by 16 hexadecimal digits of the SHA-256 of the Cluster's UID.
fn record_name(cluster_uid: &str) -> String {
    format!("existing-{}", records::uid_hash(cluster_uid))
}

impl Records {
    pub(super) fn new(secrets: Api<Secret>) -> Self {
        Records { secrets }
    }

    pub(super) async fn read(&self, context: &ClusterContext) -> Result<Option<Record>, ProviderError> {
        let secret = self.secrets.get_opt(&record_name(&context.uid)).await?;
        secret.map(|secret| from_secret(&secret, context)).transpose()
    }

    /// Creates or updates the record.
    pub(super) async fn write(&self, context: &ClusterContext, record: &Record) -> Result<(), ProviderError> {
        let secret = to_secret(context, record);
        let params = PatchParams::apply(MANAGER).force();
        self.secrets.patch(&secret.name_any(), &params, &Patch::Apply(&secret)).await?;
        Ok(())
    }

    pub(super) async fn delete(&self, context: &ClusterContext) -> Result<(), ProviderError> {
        let Some(secret) = self.secrets.get_opt(&record_name(&context.uid)).await? else { return Ok(()) };
        from_secret(&secret, context)?;
        records::delete(&self.secrets, &secret).await
    }
}

fn to_secret(context: &ClusterContext, record: &Record) -> Secret {
    let entries = [(IDENTITY, &record.identity), (SECRET, &record.secret_ref.name), (KEY, &record.secret_ref.key)];
    let data = entries.into_iter().map(|(key, text)| (key.to_owned(), ByteString(text.as_bytes().to_vec())));
    Secret {
        metadata: records::metadata(record_name(&context.uid), context),
        data: Some(data.collect()),
        ..Secret::default()
    }
}

fn from_secret(secret: &Secret, context: &ClusterContext) -> Result<Record, ProviderError> {
    records::check(secret, context)?;
    let entry = |key: &str, missing: &'static str| {
        records::entry(secret, key).map(str::to_owned).ok_or_else(|| records::invalid(secret, missing))
    };
    Ok(Record {
        identity: entry(IDENTITY, "missing key identity")?,
        secret_ref: SecretKeyRef {
            name: entry(SECRET, "missing key kubeconfigSecret")?,
            key: entry(KEY, "missing key kubeconfigKey")?,
        },
    })
}
