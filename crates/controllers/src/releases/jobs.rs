//! Replaces a Job whose template has changed, and keeps a finished Job until a pass has seen its result.
//!
//! A Job that was cleaned up may have completed or failed, so a pass could neither skip it nor run it again. Jobs are
//! therefore written without `ttlSecondsAfterFinished`, and get it afterwards. A finalizer would also keep the Job, but
//! would block the deletion of its Namespace while no pass runs.

use allotment_core::releases::apply::{ApplyError, Readiness, ReadinessCheck, Task, merge_manifest};
use allotment_framework::Operation;
use kube::api::DynamicObject;
use kube::core::Status;
use serde_json::{Map, Value, json};

use super::fingerprint;
use super::objects::{Object, optional};
use super::pass::Pass;

const TTL: &str = "ttlSecondsAfterFinished";

/// Removes the TTL from a Job and returns it, in seconds. Leaves an invalid value for the server to reject.
pub(super) fn take_ttl(job: &mut Map<String, Value>) -> Option<i32> {
    let spec = job.get_mut("spec")?.as_object_mut()?;
    let seconds = i32::try_from(spec.get(TTL)?.as_u64()?).ok()?;
    spec.remove(TTL);
    Some(seconds)
}

/// Replaces the updater's Job after the server has `rejected` a change of its immutable fields.
///
/// A Job with ready Pods stays, because stopping it could leave its work half done.
pub(super) async fn replace(object: &Object<'_>, body: &Value, rejected: kube::Error) -> kube::Result<DynamicObject> {
    let text = body.to_string();
    let live = object.get().await?.filter(|live| fingerprint::is_managed(&live.metadata));
    let Some(live) = live else { return Err(rejected) };
    if !object.is_valid(&text).await {
        return Err(rejected);
    }
    if live.data["status"]["ready"].as_i64().is_some_and(|ready| ready > 0) {
        let message = "it still runs with an earlier template; apply again after it ends, or delete the Job";
        return Err(kube::Error::Api(Status::failure(message, "Invalid").with_code(422).boxed()));
    }
    if object.is_dry_run {
        return serde_json::from_value(merge_manifest(&json!(live), body)).map_err(kube::Error::SerdeError);
    }
    object.delete(&live.metadata).await?;
    object.write(Operation::Apply(&text)).await
}

impl Pass<'_> {
    /// Sets the manifest's TTL on a Job that has finished. Records a completion first.
    pub(super) async fn ensure_ttl(&self, task: &Task) -> Result<(), ApplyError> {
        let mut manifest: Map<String, Value> =
            serde_json::from_slice(task.manifest.json()).map_err(ApplyError::invalid)?;
        let Some(seconds) = take_ttl(&mut manifest) else { return Ok(()) };
        let _permit = self.requests.acquire().await;
        let object = self.object(task)?;
        let live = object.get().await.map_err(|error| object.error("read", &error))?;
        let Some(live) = live.filter(|live| fingerprint::is_managed(&live.metadata)) else { return Ok(()) };
        match ReadinessCheck::Job.evaluate(&live.metadata, &live.data) {
            Readiness::Waiting(_) => return Ok(()),
            Readiness::Ready => self.record_completion(task).await?,
            Readiness::Failed(_) => {}
        }
        let current = live.data["spec"][TTL].as_i64();
        if current.is_some_and(|current| current == i64::from(seconds) || task.manifest.is_create_only()) {
            return Ok(());
        }
        let patch = json!({"metadata": {"uid": live.metadata.uid}, "spec": {TTL: seconds}});
        let written = object.write(Operation::Patch(patch.to_string().into())).await;
        optional(written).map(|_| ()).map_err(|error| object.error("set the TTL of", &error))
    }
}
