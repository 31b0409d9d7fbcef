//! Reports what a pass would change, by sending its writes as server-side dry runs.

use std::collections::BTreeSet;

use allotment_core::releases::apply::{ApplyError, ObjectState, Task, merge_manifest};
use allotment_core::releases::{ChangeType, FieldChange, ObjectId, Payload, ProfileChoice, compare_objects};
use allotment_framework::Env;
use futures::{StreamExt, stream};
use kube::Client;
use serde::Serialize;
use serde_json::{Value, json};

use super::body::{IGNORED_METADATA, render_body};
use super::engine::{ApplyOptions, Engine};
use super::objects::has_code;
use super::pass::{MAX_CONCURRENCY, Pass, check_not_terminating};
use super::record::Recorder;
use super::{fingerprint, write};

/// The result of a dry run.
#[derive(Clone, Debug, Serialize)]
pub struct Preview {
    /// The version of the release. Empty for a plain directory.
    pub version: String,
    /// The profile that would be in force.
    pub profile: ProfileChoice,
    /// An explanation, if another profile was requested.
    pub mismatch: Option<String>,
    /// The number of selected manifests.
    pub total: usize,
    /// The objects that would change, and the orphans that would stay.
    pub items: Vec<PlannedChange>,
    /// One message for each manifest that would fail.
    pub errors: Vec<String>,
}

/// The effect of a pass on one object.
#[derive(Clone, Debug, Serialize)]
pub struct PlannedChange {
    /// The type of change. An orphan is `Removed` from the release, or `Deleted` if it is pruned.
    pub change: ChangeType,
    /// The object.
    #[serde(flatten)]
    pub id: ObjectId,
    /// The differing fields of a changed object.
    pub fields: Vec<FieldChange>,
    /// Whether the server could not check the manifest, because its Namespace or CRD must be written first.
    pub unchecked: bool,
}

/// Compares a payload with the cluster, and stores nothing.
///
/// # Errors
/// Fails if the cluster rejects the release as a whole.
pub async fn preview(
    client: &Client,
    env: &Env,
    payload: &Payload,
    options: &ApplyOptions,
) -> Result<Preview, ApplyError> {
    let recorder = Recorder::observe(client).await?;
    let engine = Engine::one_shot(client, env, options, &|_| {});
    let (accepted, plan, intent) = engine.prepare(&recorder.record, payload).await?;
    let protected = plan.protected(&recorder.record.unmanaged());
    let pass = Pass::new(recorder, &plan, intent, true);
    let (mut items, errors) = pass.preview_tasks().await;
    items.extend(pass.preview_orphans(options.prune, &protected).await?);
    let version = accepted.record.version;
    let total = plan.tasks.len();
    Ok(Preview { version, profile: accepted.profile, mismatch: accepted.mismatch, total, items, errors })
}

impl Pass<'_> {
    async fn preview_tasks(&self) -> (Vec<PlannedChange>, Vec<String>) {
        let mut changes = Vec::<PlannedChange>::new();
        let mut errors = Vec::new();
        // CRDs go first, because the server's verdict on an object does not count if its CRD changes.
        let (crds, others): (Vec<_>, Vec<_>) =
            self.plan.tasks.iter().partition(|task| task.id.kind == "CustomResourceDefinition");
        for tasks in [crds, others] {
            let previews = Vec::from_iter(tasks.iter().map(|task| {
                let crd = self.plan.kinds.crd_of(&task.id);
                self.preview_task(task, changes.iter().any(|it| Some(&it.id) == crd.as_ref() && it.changes_spec()))
            }));
            let results: Vec<_> = stream::iter(previews).buffered(MAX_CONCURRENCY).collect().await;
            for (task, result) in tasks.iter().zip(results) {
                match result {
                    Ok(change) => changes.extend(change),
                    Err(error) => errors.push(format!("{}: {error}", task.manifest.location)),
                }
            }
        }
        (changes, errors)
    }

    async fn preview_task(&self, task: &Task, crd_changes: bool) -> Result<Option<PlannedChange>, ApplyError> {
        if task.manifest.is_delete() {
            return self.preview_deletion(&task.id).await;
        }
        if self.fingerprint(task) == fingerprint::COMPLETED {
            return Ok(None);
        }
        if !task.prerequisites.is_empty() || !task.missing.is_empty() {
            return self.estimate(task).await;
        }
        let mut object = self.object(task)?;
        object.is_dry_run = true;
        let failed = |error: kube::Error| object.error("apply", &error);
        if let Some(current) = self.observe_current(task, &object).await.map_err(failed)? {
            return check_not_terminating(task, &current).map(|()| None);
        }
        if crd_changes {
            return self.estimate(task).await;
        }
        let live = object.get().await.map_err(failed)?;
        let written = match write::send(task, &object).await {
            // A pass starts by creating the updater's own Namespace and CRD.
            Err(error) if has_code(&error, 404) => return self.estimate(task).await,
            written => written.map_err(failed)?,
        };
        check_not_terminating(task, &written.metadata)?;
        Ok(match live {
            Some(live) => PlannedChange::between(&task.id, json!(live), json!(written)),
            None => Some(PlannedChange::new(ChangeType::Added, &task.id)),
        })
    }

    /// Compares a manifest that the server cannot check yet.
    async fn estimate(&self, task: &Task) -> Result<Option<PlannedChange>, ApplyError> {
        let live = match self.observe(&task.id).await? {
            Some((object, _)) => object.get().await.map_err(|error| object.error("read", &error))?,
            None => None,
        };
        let change = match live.map(|live| json!(live)) {
            None => Some(PlannedChange::new(ChangeType::Added, &task.id)),
            Some(_) if task.manifest.is_create_only() => None,
            Some(live) => {
                let merged = merge_manifest(&live, &render_body(task).map_err(ApplyError::invalid)?);
                PlannedChange::between(&task.id, live, merged)
            }
        };
        Ok(change.map(|change| PlannedChange { unchecked: true, ..change }))
    }

    async fn preview_deletion(&self, id: &ObjectId) -> Result<Option<PlannedChange>, ApplyError> {
        let Some((_, live)) = self.observe(id).await? else { return Ok(None) };
        let is_target =
            self.state().inventory.objects.get(id).is_some_and(|it| fingerprint::is_deletion_target(it, &live));
        Ok((is_target && live.deletion_timestamp.is_none()).then(|| PlannedChange::new(ChangeType::Deleted, id)))
    }

    async fn preview_orphans(
        &self,
        prune: bool,
        protected: &BTreeSet<ObjectId>,
    ) -> Result<Vec<PlannedChange>, ApplyError> {
        let orphans = self.state().inventory.in_state(ObjectState::Orphaned);
        let mut changes = Vec::new();
        for id in &orphans {
            let change =
                match self.observe(id).await.map(|found| found.is_some_and(|(_, live)| fingerprint::is_managed(&live)))
                {
                    Ok(false) => continue,
                    Err(error) if prune => return Err(error),
                    Ok(true) if prune && !protected.contains(id) => ChangeType::Deleted,
                    Ok(true) | Err(_) => ChangeType::Removed,
                };
            changes.push(PlannedChange::new(change, id));
        }
        Ok(changes)
    }
}

impl PlannedChange {
    fn new(change: ChangeType, id: &ObjectId) -> Self {
        PlannedChange { change, id: id.clone(), fields: Vec::new(), unchecked: false }
    }

    fn between(id: &ObjectId, mut before: Value, mut after: Value) -> Option<Self> {
        for object in [&mut before, &mut after] {
            // A controller can write the status between the two requests.
            object["status"] = Value::Null;
            IGNORED_METADATA.iter().for_each(|field| object["metadata"][field] = Value::Null);
        }
        let fields = compare_objects(id, &before, &after);
        (!fields.is_empty()).then(|| PlannedChange { fields, ..PlannedChange::new(ChangeType::Changed, id) })
    }

    fn changes_spec(&self) -> bool {
        self.fields.iter().any(|field| field.path.starts_with("spec."))
    }
}
