//! API calls in one namespace of the platform, with errors that name the object.

use std::fmt::Debug;
use std::time::Duration;

use allotment_api::reasons::{ClusterConditionReason, ConditionType, EventReason, SnapshotReason};
use allotment_api::requests::{Cluster, ClusterRequest, ClusterRequestGrant};
use allotment_core::lifetimes::expiry::DATA_KEPT;
use allotment_core::requests::DeletedCluster;
use allotment_framework::{ObjectKey, is_conflict};
use allotment_system::progress::Progress;
use anyhow::{Context as _, bail};
use futures::future::LocalBoxFuture;
use k8s_openapi::api::core::v1::Event;
use kube::api::{DeleteParams, ListParams, PostParams, Preconditions};
use kube::core::NamespaceResourceScope;
use kube::{Api, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::calls::errors;
use crate::calls::listing::{self, ListError};
use crate::calls::nouns::Noun;
use crate::calls::wait::Deadline;
use crate::connection::{CONTEXT_PREFIX, PlatformClient};

/// Maximum number of namespaces that a hint names.
const MAX_SUGGESTIONS: usize = 5;
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(5);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A namespaced API type.
pub trait Object:
    Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned
{
}

impl<K> Object for K where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned
{
}

/// The platform, namespace and deadline of one command.
#[derive(Clone)]
pub struct Scope {
    pub platform: PlatformClient,
    pub namespace: String,
    deadline: Deadline,
}

impl Scope {
    pub fn new(platform: PlatformClient, namespace: Option<&str>, timeout: Duration) -> Self {
        let namespace = namespace.unwrap_or(&platform.namespace).to_owned();
        Scope { platform, namespace, deadline: timeout.into() }
    }

    pub fn with_namespace(&self, namespace: &str) -> Self {
        Scope { namespace: namespace.to_owned(), ..self.clone() }
    }

    /// Returns the time until `--timeout` elapses.
    pub fn remaining(&self) -> Duration {
        self.deadline.remaining()
    }

    /// Returns the end of `--timeout`.
    pub fn deadline(&self) -> Deadline {
        self.deadline
    }

    /// Returns the name of the kubeconfig context for an AccessRequest.
    pub fn context_name(&self, name: &str) -> String {
        format!("{CONTEXT_PREFIX}{}/{name}", self.namespace)
    }

    /// Returns the arguments that select a cluster in a suggested command.
    pub fn arguments(&self, name: &str) -> String {
        if self.namespace == self.platform.namespace {
            name.to_owned()
        } else {
            format!("{name} -n {}", self.namespace)
        }
    }

    pub fn api<K: Object>(&self) -> Api<K> {
        Api::namespaced(self.platform.client.clone(), &self.namespace)
    }

    pub fn error<K: Object>(&self, name: &str, error: &kube::Error) -> anyhow::Error {
        errors::about(&format!("{} {}/{name}", K::kind(&()), self.namespace), error)
    }

    pub async fn get<K: Object>(&self, name: &str) -> anyhow::Result<Option<K>> {
        self.api().get_opt(name).await.map_err(|error| self.error::<K>(name, &error))
    }

    /// Says when a cluster with this name last expired, and whether its data is kept, while the Event exists.
    pub(crate) async fn describe_expiry(&self, name: &str) -> Option<String> {
        let selector = format!("involvedObject.name={name},reason={}", EventReason::LifetimeEnded.as_str());
        let expiries = self.api::<Event>().list(&ListParams::default().fields(&selector)).await.ok()?;
        let (time, message) =
            expiries.into_iter().filter_map(|it| Some((it.creation_timestamp()?.0, it.message))).max()?;
        let kept = message.filter(|it| it.ends_with(DATA_KEPT)).map(|_| format!("; {DATA_KEPT}")).unwrap_or_default();
        Some(format!(" (one with this name expired at {time}{kept})"))
    }

    /// Lists the deleted clusters with this name, oldest first, as far as the user may read them.
    pub async fn list_deleted(&self, name: &str) -> anyhow::Result<Vec<DeletedCluster>> {
        // A Purpose can keep its Clusters in another namespace, which few users can read.
        let listed = match listing::all::<Cluster>(&self.platform, None).await {
            Err(ListError::Forbidden(_)) => listing::all(&self.platform, Some(&self.namespace)).await,
            listed => listed,
        };
        let clusters = match listed {
            Ok(clusters) => clusters,
            Err(ListError::Forbidden(_)) => Vec::new(),
            Err(ListError::Failed(error)) => return Err(error),
        };

        let mut deleted: Vec<DeletedCluster> = clusters.iter().filter_map(DeletedCluster::of).collect();
        deleted.retain(|it| it.request.namespace == self.namespace && it.has_name(name));
        deleted.sort_by_key(|it| it.deleted_at);
        Ok(deleted)
    }

    /// Says that a cluster does not exist, and names the namespaces that have one with its name.
    pub async fn describe_missing(&self, name: &str) -> String {
        let expiry = self.describe_expiry(name).await.unwrap_or_default();
        let missing = format!("cluster {name} does not exist in namespace {}{expiry}", self.namespace);
        let deleted = self.list_deleted(name).await.unwrap_or_default();
        let arguments = self.arguments(name);
        let undo = format!("`allot undelete cluster {arguments}` gives it back");
        if deleted.iter().any(DeletedCluster::is_in_grace) {
            let erase = format!("`allot delete cluster {arguments} --now --yes` erases it");
            return format!("{missing}; its data remains for now, so {undo}, and {erase}");
        }
        if let Some(ObjectKey { namespace, name }) = deleted.last().map(|retained| &retained.cluster) {
            let erase = format!("`kubectl delete clusters.cluster.openmcp.cloud {name} -n {namespace}`");
            return format!("{missing}; its data is retained, so {undo}. An administrator can erase it with {erase}");
        }

        let Ok(all) = Noun::CLUSTER.names(&self.platform, None).await else {
            return format!("{missing}; if it is in another namespace, pass -n");
        };
        let others = all.iter().filter(|(_, other)| other == name).take(MAX_SUGGESTIONS);
        let flags: Vec<String> = others.map(|(namespace, _)| format!("`-n {namespace}`")).collect();
        if flags.is_empty() {
            return format!("{missing}; run `allot get clusters -A` to list all");
        }
        format!("{missing}, but in another; pass {}", flags.join(" or "))
    }

    /// Returns the Grant of a granted request.
    pub fn grant<'a>(&'a self, request: &'a ClusterRequest) -> LocalBoxFuture<'a, anyhow::Result<ClusterRequestGrant>> {
        Box::pin(async move {
            let name = request.name_any();
            let hint =
                || format!("cluster {name} is not granted; run `allot explain cluster {}`", self.arguments(&name));
            self.get(&name).await?.with_context(hint)
        })
    }

    /// Creates the object, or returns the existing one with its name.
    pub async fn ensure<K: Object>(&self, object: &K) -> anyhow::Result<K> {
        let name = object.name_any();
        let result = match self.api().create(&post_params(), object).await {
            Err(error) if is_conflict(&error) => self.api().get(&name).await,
            result => result,
        };
        result.map_err(|error| self.error::<K>(&name, &error))
    }

    /// Deletes this instance of the object and waits until it is gone.
    pub async fn delete<K: Object>(&self, object: &K) -> anyhow::Result<()> {
        self.start_deletion(object).await.map_err(|error| self.error::<K>(&object.name_any(), &error))?;
        self.wait_for_deletion(object).await
    }

    pub(crate) async fn start_deletion<K: Object>(&self, object: &K) -> kube::Result<()> {
        let params = DeleteParams::default().preconditions(Preconditions { uid: object.uid(), resource_version: None });
        match self.api::<K>().delete(&object.name_any(), &params).await {
            Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(()),
            result => result.map(drop),
        }
    }

    pub async fn wait_for_deletion<K: Object>(&self, object: &K) -> anyhow::Result<()> {
        let kind = K::kind(&());
        let namespace = &self.namespace;
        let name = object.name_any();
        let exists = async || Ok(self.get::<K>(&name).await?.is_some_and(|current| current.uid() == object.uid()));
        let subject = format!("{kind} {namespace}/{name}");
        let result = self.wait_until_gone(&subject, exists).await;
        if result.is_err()
            && self.remaining().is_zero()
            && let Ok(Some(current)) = self.get::<K>(&name).await
            && let Some(cause) = deletion_blocker(&serde_json::to_value(current)?)
        {
            bail!("timed out: {subject} is still being deleted: {cause}");
        }
        result
    }

    pub(crate) async fn wait_until_gone(
        &self,
        subject: &str,
        exists: impl AsyncFn() -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        let mut progress = Progress::start();
        let mut interval = MIN_POLL_INTERVAL;
        while exists().await? {
            if self.remaining().is_zero() {
                bail!(
                    "timed out: {subject} is still being deleted; run `allot tree` to see its users, or `kubectl \
                     describe` to see what it waits for"
                );
            }
            if interval == MAX_POLL_INTERVAL {
                progress.set_status(&format!("waiting for {subject} to be deleted"));
            }
            tokio::time::sleep(interval).await;
            interval = MAX_POLL_INTERVAL.min(interval * 2);
        }
        progress.end();
        Ok(())
    }
}

/// Returns the message of the condition that explains why an object is still terminating.
fn deletion_blocker(object: &serde_json::Value) -> Option<&str> {
    let blocker = object["status"]["conditions"].as_array()?.iter().find(|it| {
        it["reason"] == ClusterConditionReason::Taken.as_str()
            || (object["kind"] == "ClusterSnapshot" && it["reason"] == SnapshotReason::Deleting.as_str())
            || (it["type"] == ConditionType::DeletionBlocked.as_str() && it["status"] == "True")
    });
    blocker?["message"].as_str()
}

pub fn post_params() -> PostParams {
    PostParams { field_manager: Some("allot".to_owned()), ..PostParams::default() }
}
