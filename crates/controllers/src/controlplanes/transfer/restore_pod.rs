//! Replaces the data of an etcd on the kubernetes runtime, by streaming a snapshot into a temporary Pod.

use std::fmt::{Debug, Display};
use std::time::Duration;

use allotment_api::controlplanes::ComponentKind::Etcd;
use allotment_api::controlplanes::RuntimeKind;
use allotment_api::controlplanes::names::CONTROL_PLANE_UID_LABEL;
use allotment_core::controlplanes::ControlPlane;
use allotment_core::controlplanes::kubernetes::{ContainerPhase, Exec, MemberConfig, RestorePlan};
use allotment_core::controlplanes::membership::MAX_MEMBERS;
use allotment_framework::{is_not_found, with_timeout};
use futures::{StreamExt as _, TryStreamExt as _};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use kube::api::{AttachParams, DeleteParams, PostParams};
use kube::{Api, Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, sleep, timeout};

use super::Location;
use super::backup::create_if_missing;
use crate::controlplanes::RuntimeError;
use crate::runtimes::etcd::{Chunks, Snapshot};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The longest time without progress. It allows for provisioning a volume and pulling an image.
const STEP_TIMEOUT: Duration = Duration::from_secs(300);
const BUFFER_BYTES: usize = 64 * 1024;

/// Makes `snapshot` the data of a single etcd member. All components must be asleep, and stay asleep.
///
/// The old data is deleted only after the snapshot has been verified and unpacked.
pub async fn restore_in_pod(location: &Location, snapshot: Snapshot, now: Timestamp) -> Result<(), RuntimeError> {
    let plane = ControlPlane::of(&location.get().await?, RuntimeKind::Kubernetes);
    let plan = RestorePlan::new(&plane, &stopped_etcd(location, &plane).await?, snapshot.revision_bump(now));
    let plan = plan.map_err(|part| location.error(&format!("cannot be restored: add {part} to etcd's StatefulSet")))?;
    let pod = RestorePod { location, name: plan.pod.name_any() };
    let pods = location.api::<Pod>();
    let claims = location.api::<PersistentVolumeClaim>();

    delete(&pods, &pod.name).await?;
    create_if_missing(&claims, &plan.claim).await?;
    let existing = member_claims(location, &plane).await?;
    with_timeout(pods.create(&PostParams::default(), &plan.pod)).await?;
    pod.wait_for(plan.upload.container).await?;
    pod.exec(plan.upload, snapshot.chunks).await?;
    pod.wait_for(plan.replace.container).await?;

    // The other members go first, so that the old and the new data can never form two clusters.
    stopped_etcd(location, &plane).await?;
    for name in existing {
        if name != plan.claim.name_any() {
            delete(&claims, &name).await?;
        }
    }
    pod.exec(plan.replace, futures::stream::empty().boxed()).await?;
    // The runtime recreates the ConfigMap with as many members as there are claims.
    delete(&location.api::<ConfigMap>(), &MemberConfig::name(&plane)).await?;
    delete(&pods, &pod.name).await
}

struct RestorePod<'a> {
    location: &'a Location,
    name: String,
}

impl RestorePod<'_> {
    async fn wait_for(&self, container: &str) -> Result<(), RuntimeError> {
        let pods = self.location.api::<Pod>();
        let started = Instant::now();
        loop {
            let pod = with_timeout(pods.get(&self.name)).await?;
            match ContainerPhase::of(&pod, container) {
                ContainerPhase::Running => return Ok(()),
                ContainerPhase::Waiting(_) if started.elapsed() < STEP_TIMEOUT => sleep(POLL_INTERVAL).await,
                ContainerPhase::Waiting(cause) | ContainerPhase::Failed(cause) => return Err(self.error(cause)),
            }
        }
    }

    async fn exec(&self, Exec { container, command }: Exec, mut input: Chunks) -> Result<(), RuntimeError> {
        let params = AttachParams::default().container(container).stdin(true).stdout(false);
        let params = params.max_stdin_buf_size(BUFFER_BYTES).max_stderr_buf_size(BUFFER_BYTES);
        let mut process = with_timeout(self.location.api::<Pod>().exec(&self.name, command, &params)).await?;
        let broken = || self.error("the connection broke or stalled");
        let (mut stdin, status) = process.stdin().zip(process.take_status()).ok_or_else(broken)?;
        // This future ends only without a status: the input has failed, or the command has stalled.
        let send = async {
            while let Some(chunk) = input.try_next().await.map_err(RuntimeError::other)? {
                timeout(STEP_TIMEOUT, stdin.write_all(&chunk)).await.ok().and_then(Result::ok).ok_or_else(broken)?;
            }
            stdin.shutdown().await.map_err(RuntimeError::other)?;
            sleep(STEP_TIMEOUT).await;
            Ok::<_, RuntimeError>(None)
        };
        let status = tokio::select! {
            biased;
            status = status => status,
            result = send => result?,
        };
        let status = status.ok_or_else(broken)?;
        if status.status.as_deref() == Some("Success") {
            return Ok(());
        }
        let mut log = String::new();
        if let Some(mut stderr) = process.stderr() {
            // Without a log, the status describes the failure.
            let _ = timeout(POLL_INTERVAL, stderr.read_to_string(&mut log)).await;
        }
        Err(self.error(log.lines().last().or(status.message.as_deref()).unwrap_or_default()))
    }

    fn error(&self, cause: impl Display) -> RuntimeError {
        let namespace = &self.location.key.namespace;
        let name = &self.name;
        RuntimeError::other(format!(
            "Pod {name} cannot restore the snapshot: {cause}; see `kubectl describe -n {namespace} pod/{name}`"
        ))
    }
}

async fn stopped_etcd(location: &Location, plane: &ControlPlane) -> Result<StatefulSet, RuntimeError> {
    let set = with_timeout(location.api::<StatefulSet>().get_opt(&plane.workload_name(Etcd))).await?;
    let set = set.filter(|set| set.labels().get(CONTROL_PLANE_UID_LABEL) == Some(&plane.uid));
    let set = set.ok_or_else(|| location.error("has no StatefulSet for etcd; see `allot explain controlplane`"))?;
    if set.spec.as_ref().and_then(|spec| spec.replicas) != Some(0) {
        return Err(location.error("was woken during the restore; keep its NestedEtcd's spec.replicas at 0"));
    }
    Ok(set)
}

/// Returns the names of the members' claims. Fails if one of them belongs to something else.
async fn member_claims(location: &Location, plane: &ControlPlane) -> Result<Vec<String>, RuntimeError> {
    let api = location.api::<PersistentVolumeClaim>();
    let mut names = Vec::new();
    for ordinal in 0..MAX_MEMBERS {
        let name = format!("data-{}-{ordinal}", plane.workload_name(Etcd));
        let Some(claim) = with_timeout(api.get_opt(&name)).await? else { continue };
        if claim.labels().get(CONTROL_PLANE_UID_LABEL) != Some(&plane.uid) {
            return Err(location.error(&format!("does not own PersistentVolumeClaim {name}; delete the claim")));
        }
        names.push(name);
    }
    Ok(names)
}

/// Deletes an object, and waits until it is gone or replaced.
async fn delete<K>(api: &Api<K>, name: &str) -> Result<(), RuntimeError>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    match with_timeout(api.delete(name, &DeleteParams::default())).await {
        Err(error) if !is_not_found(&error) => return Err(error.into()),
        _ => {}
    }
    let started = Instant::now();
    while with_timeout(api.get_opt(name)).await?.is_some_and(|object| object.meta().deletion_timestamp.is_some()) {
        if started.elapsed() > STEP_TIMEOUT {
            return Err(RuntimeError::other(format!(
                "{} {name} is still terminating; check its finalizers",
                K::kind(&())
            )));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
