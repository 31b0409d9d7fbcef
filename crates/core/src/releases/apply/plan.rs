//! Turns a release into tasks for one cluster, and finds the Namespaces and CRDs that they need.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_api::reasons::UpdaterReason;
use allotment_api::releases::names::{CLUSTER_VERSION, CLUSTER_VERSION_CRD, GROUP, INVENTORY, NAMESPACE};

use super::kinds::{CRD_GROUP, CRD_KIND};
use super::{ApplyError, Kinds};
use crate::releases::graph::{Mode, TaskGraph, level_and_component, task_graph};
use crate::releases::{Manifest, ObjectId, Release};

/// The work of one pass.
#[derive(Clone, Debug)]
pub struct Plan {
    /// One task per manifest, in payload order.
    pub tasks: Vec<Task>,
    /// The order of the tasks.
    pub graph: TaskGraph,
    /// The mode that determined the order.
    pub mode: Mode,
    /// The kinds of the cluster and the release.
    pub kinds: Kinds,
}

/// The work for one manifest.
#[derive(Clone, Debug)]
pub struct Task {
    /// The manifest.
    pub manifest: Arc<Manifest>,
    /// The ID of the object on the cluster.
    pub id: ObjectId,
    /// The tasks that create this object's Namespace and CRD.
    pub prerequisites: Vec<usize>,
    /// Whether another task has this one as a prerequisite.
    pub is_prerequisite: bool,
    /// The prerequisites that neither the cluster nor the release has.
    pub missing: Vec<String>,
}

impl Task {
    /// Returns the component's name, or the object's name if the file has no component.
    pub fn component(&self) -> &str {
        level_and_component(self.manifest.file_name()).map_or(&self.id.name, |(_, component)| component)
    }

    /// Returns whether the task creates a Job.
    pub fn is_job(&self) -> bool {
        self.id.is("batch", "Job") && !self.manifest.is_delete()
    }
}

impl Plan {
    /// Plans a pass. `namespaces` lists the cluster's Namespaces; without it, all are assumed to exist.
    ///
    /// # Errors
    /// Fails if two manifests name the same object, or if one would destroy the cluster's record or a kept object.
    pub fn new(
        release: &Release,
        mode: Mode,
        mut kinds: Kinds,
        namespaces: Option<&BTreeSet<String>>,
    ) -> Result<Self, ApplyError> {
        // The updater installs this kind before the first task.
        kinds
            .entry(GROUP, "ClusterVersion".to_owned(), "clusterversions".to_owned(), false)
            .served
            .push("v1".to_owned());
        release.manifests.iter().for_each(|manifest| kinds.add_defined(manifest));
        let new_task = |manifest: &Arc<Manifest>| Task {
            manifest: manifest.clone(),
            id: kinds.normalize(&manifest.id),
            prerequisites: Vec::new(),
            is_prerequisite: false,
            missing: Vec::new(),
        };
        let mut tasks: Vec<Task> = release.manifests.iter().map(new_task).collect();
        let creators = index_creators(&tasks)?;
        for task in tasks.iter_mut().filter(|task| !task.manifest.is_delete()) {
            for (id, description) in absent_prerequisites(task, &kinds, namespaces) {
                match id.and_then(|id| creators.get(&id)) {
                    Some(creator) => task.prerequisites.push(*creator),
                    None => task.missing.push(description),
                }
            }
        }
        let graph = task_graph(tasks.iter().map(|task| (task.manifest.file_name(), task.is_job())), mode);
        let mut plan = Plan { tasks, graph, mode, kinds };
        plan.check_deletions(release)?;
        plan.order_prerequisites();
        Ok(plan)
    }

    /// Checks that every task's Namespace and kind will exist.
    ///
    /// # Errors
    /// Names each missing prerequisite and the first file that needs it.
    pub fn check_prerequisites(&self) -> Result<(), ApplyError> {
        let mut missing = BTreeMap::new();
        for task in self.tasks.iter().rev() {
            missing.extend(task.missing.iter().map(|what| (what, &task.manifest.location.file)));
        }
        if missing.is_empty() {
            return Ok(());
        }
        let lines: Vec<String> = missing.iter().map(|(what, file)| format!("  {what}, for {file}")).collect();
        let summary =
            "neither the cluster nor the release has these prerequisites; supply them or exclude the manifests:";
        Err(ApplyError::new(UpdaterReason::PrerequisiteMissing, format!("{summary}\n{}", lines.join("\n"))))
    }

    /// Returns the objects that pruning must keep: the unmanaged ones, and the Namespaces and CRDs whose deletion would
    /// take an included or unmanaged object with it.
    pub fn protected(&self, unmanaged: &[ObjectId]) -> BTreeSet<ObjectId> {
        let included = self.tasks.iter().filter(|task| !task.manifest.is_delete()).map(|task| &task.id);
        let kept = included.chain(unmanaged).map(|id| self.kinds.normalize(id));
        kept.flat_map(|id| [self.kinds.crd_of(&id), Some(namespace_of(&id)), Some(id)]).flatten().collect()
    }

    fn check_deletions(&self, release: &Release) -> Result<(), ApplyError> {
        let protected = self.protected(&Vec::from_iter(release.unmanaged.clone()));
        let harmful = self.tasks.iter().find(|task| task.manifest.is_delete() && protected.contains(&task.id));
        let Some(Task { id, manifest, .. }) = harmful else { return Ok(()) };
        let cause = "would also delete objects that the release keeps; remove this manifest or theirs";
        Err(ApplyError::invalid(format!("{}: deleting {id} {cause}", manifest.location)))
    }

    /// Moves a prerequisite into a new first stage if its dependent could otherwise wait for it forever.
    fn order_prerequisites(&mut self) {
        let mut first = BTreeSet::new();
        for dependent in 0..self.tasks.len() {
            for prerequisite in self.tasks[dependent].prerequisites.clone() {
                self.tasks[prerequisite].is_prerequisite = true;
                if prerequisite > dependent || matches!(self.mode, Mode::Reconciling { .. }) {
                    first.insert(prerequisite);
                }
            }
        }
        if !first.is_empty() {
            self.graph.stages.iter_mut().flatten().for_each(|chain| chain.retain(|task| !first.contains(task)));
            self.graph.stages.insert(0, first.into_iter().map(|task| vec![task]).collect());
        }
    }
}

/// Returns whether the cluster's record of its release depends on the object.
pub(super) fn is_record(id: &ObjectId) -> bool {
    matches!(
        (&*id.group, &*id.kind, &*id.namespace, &*id.name),
        ("", "Namespace", _, NAMESPACE)
            | ("", "ConfigMap", NAMESPACE, INVENTORY)
            | (CRD_GROUP, CRD_KIND, _, CLUSTER_VERSION_CRD)
            | (GROUP, "ClusterVersion", _, CLUSTER_VERSION)
    )
}

/// Maps each object to the task that creates it.
fn index_creators(tasks: &[Task]) -> Result<BTreeMap<ObjectId, usize>, ApplyError> {
    let mut indexes = BTreeMap::new();
    for (index, Task { id, manifest, .. }) in tasks.iter().enumerate() {
        let location = &manifest.location;
        if is_record(id) && (manifest.is_delete() || id.name == INVENTORY) {
            return Err(ApplyError::invalid(format!(
                "{location}: the updater keeps its record in {id}; remove the manifest"
            )));
        }
        if let Some(other) = indexes.insert(id.clone(), index) {
            let other = &tasks[other].manifest.location;
            return Err(ApplyError::invalid(format!("{location}: {id} is also in {other}; remove one of them")));
        }
    }
    indexes.retain(|_, index| !tasks[*index].manifest.is_delete());
    Ok(indexes)
}

/// Returns the task's prerequisites that the cluster lacks: the object that would supply each, and a description.
fn absent_prerequisites(
    Task { id, manifest, .. }: &Task,
    kinds: &Kinds,
    namespaces: Option<&BTreeSet<String>>,
) -> Vec<(Option<ObjectId>, String)> {
    let mut absent = Vec::new();
    let has_version = |versions: &[String]| versions.iter().any(|version| version == manifest.version());
    let kind = kinds.get(id);
    if !kind.is_some_and(|kind| has_version(&kind.served)) {
        let crd = kinds.crd_of(id).filter(|_| kind.is_some_and(|kind| has_version(&kind.defined)));
        let is_kubernetes = !id.group.contains('.') || id.group.ends_with(".k8s.io");
        let source = if is_kubernetes { "API" } else { "CRD" };
        absent.push((crd, format!("{source} of {} ({})", id.kind, manifest.api_version)));
    }
    if !["", NAMESPACE].contains(&id.namespace.as_str()) && namespaces.is_some_and(|all| !all.contains(&id.namespace)) {
        absent.push((Some(namespace_of(id)), format!("Namespace {}", id.namespace)));
    }
    absent
}

fn namespace_of(id: &ObjectId) -> ObjectId {
    ObjectId::new("", "Namespace", "", &id.namespace)
}
