//! Creates the objects of a backup on an external API server.
//!
//! # Guarantees
//! - Every step can be repeated, and no controller runs before the last one has succeeded.
//! - An object that the API server has already stays as it is. Only an unused installation gives up its own.
//! - Nothing is deleted, unless it was terminating in the backup.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_api::names::{ACCESS_REQUEST, PLANES_NAMESPACE, SYSTEM_NAMESPACE};
use allotment_api::restored::{REPORT_CONFIG_MAP, UNFINISHED, id_of};
use allotment_api::tenancy::names::PROJECT_LABEL;
use allotment_controllers::instance::{FIRST_SERVER_CONFIG_MAP, FIRST_SERVER_KEY};
use allotment_framework::{is_conflict, is_not_found, with_timeout};
use allotment_store::Entry;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use kube::api::{ApiResource, DeleteParams, DynamicObject, ObjectMeta, Patch, PatchParams, PostParams, TypeMeta};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;

use super::api_objects::KUBE_SYSTEM;
use super::kinds::{Kinds, stored_name};
use super::render::{self, Existing, render_completion, render_copy, render_status};
use super::signatures::Keys;
use crate::admission::lookup::for_each_object;
use crate::admission_key::{AdmissionKey, KEY_SECRET};
use crate::copies::{self, Key, Uids};
use crate::error::{LandscapeError, call_failed};

const FIELD_MANAGER: &str = "allot-restore";
const MAX_CONCURRENT_WRITES: usize = 16;
/// Maximum number of objects that the summary names in one list.
const MAX_LISTED: usize = 50;
/// An installation is in use once it has an object of one of these kinds.
const KINDS_OF_USERS: [&str; 3] = ["ClusterRequest", "Cluster", "Project"];

/// A control plane whose data is stored under its former UID.
#[derive(Debug)]
pub struct Handover {
    pub from: String,
    pub to: String,
}

/// The result of a restore.
pub(crate) struct Restored {
    pub(crate) summary: String,
    pub(crate) control_planes: Vec<Handover>,
    /// The latest time that the API server has given to a restored object.
    pub(crate) finished_at: Timestamp,
}

/// One attempt.
pub(crate) struct Restore {
    client: Client,
    entries: Vec<Arc<Entry>>,
    keys: Keys,
    uids: Uids,
    /// Whether the API server has only what a new installation creates.
    is_unused: bool,
    /// The objects of the API server that the backup lacks.
    additional: Vec<Key>,
    /// The objects of the backup whose names belong to other objects.
    skipped: Vec<Key>,
    /// The namespaces that have passed to other teams.
    lost_namespaces: BTreeSet<String>,
    /// The generation of each copy that needs its status, by the UID of its original.
    unfinished: BTreeMap<String, i64>,
    finished_at: Timestamp,
}

/// The object that has an original's name after an attempt to create it.
struct Placed {
    original: DynamicObject,
    stored: ObjectMeta,
    relation: Existing,
}

impl Restore {
    /// Prepares the restore of `entries`. `key` is the API server's own admission key.
    pub(crate) fn new(client: Client, entries: Vec<Arc<Entry>>, key: AdmissionKey) -> Self {
        let stored = entries.iter().find(|entry| is_admission_key(entry));
        let secret = stored.and_then(|entry| serde_json::from_slice::<Secret>(&entry.body()).ok());
        Restore {
            client,
            entries,
            keys: Keys { original: secret.as_ref().and_then(AdmissionKey::read), current: key },
            uids: Uids::default(),
            is_unused: false,
            additional: Vec::new(),
            skipped: Vec::new(),
            lost_namespaces: BTreeSet::new(),
            unfinished: BTreeMap::new(),
            finished_at: Timestamp::MIN,
        }
    }

    pub(crate) async fn run(mut self, kinds: &Kinds) -> Result<Restored, LandscapeError> {
        let kinds = kinds.list();
        let namespaces = ApiResource::erase::<Namespace>(&());
        let dependents = [ApiResource::erase::<ConfigMap>(&()), ApiResource::erase::<Secret>(&())];
        self.check_served(kinds.iter().chain([&namespaces]).chain(&dependents))?;
        self.survey(&kinds).await?;

        self.create_all(&namespaces).await?;
        for kind in &kinds {
            self.create_all(kind).await?;
        }
        for resource in &dependents {
            self.create_all(resource).await?;
        }
        for kind in &kinds {
            self.complete_all(kind).await?;
        }
        self.record_first_server(&namespaces).await?;

        let control_planes = self.list_handovers(&kinds)?;
        Ok(Restored { summary: self.summarize(), control_planes, finished_at: self.finished_at })
    }

    /// Fails if the backup has objects of a feature that this installation lacks.
    fn check_served<'a>(&self, served: impl Iterator<Item = &'a ApiResource>) -> Result<(), LandscapeError> {
        let served: BTreeSet<_> = served.map(stored_name).collect();
        match self.entries.iter().find(|entry| !served.contains(&entry.resource)) {
            Some(entry) => Err(LandscapeError::KindNotRestorable { resource: entry.resource.as_str().to_owned() }),
            None => Ok(()),
        }
    }

    /// Finds the objects that only the API server has.
    async fn survey(&mut self, kinds: &[ApiResource]) -> Result<(), LandscapeError> {
        self.is_unused = true;
        for resource in kinds {
            let mut ids = BTreeMap::new();
            for original in self.originals(resource) {
                let original = original?;
                ids.insert(Key::of(&original), id_of(&original.metadata).to_owned());
            }

            let api = Api::<DynamicObject>::all_with(self.client.clone(), resource);
            let visit = |existing: DynamicObject| {
                let key = Key::of(&existing);
                let id = ids.get(&key).map(String::as_str);
                if id != Some(id_of(&existing.metadata)) && KINDS_OF_USERS.contains(&key.kind.as_str()) {
                    self.is_unused = false;
                }
                if id.is_none() {
                    self.additional.push(key);
                }
            };
            let listed = for_each_object(&api, visit).await;
            listed.map_err(|error| call_failed(format!("list {}", resource.plural), error))?;
        }
        Ok(())
    }

    async fn create_all(&mut self, resource: &ApiResource) -> Result<(), LandscapeError> {
        for batch in self.entries_of(resource).chunks(MAX_CONCURRENT_WRITES) {
            let mut writes = Vec::new();
            let mut skipped = Vec::new();
            for entry in batch {
                let original = decode(resource, entry)?;
                if self.has_place_for(&original) {
                    writes.push(self.create(resource, original));
                } else {
                    skipped.push(Key::of(&original));
                }
            }

            let placed = futures::future::try_join_all(writes).await?;
            self.skipped.extend(skipped);
            placed.into_iter().for_each(|placed| self.record(placed));
        }
        Ok(())
    }

    fn has_place_for(&self, original: &DynamicObject) -> bool {
        let is_credential = original.labels().contains_key(ACCESS_REQUEST);
        let lacks_owner = original.owner_references().iter().any(|owner| self.uids.owner(&owner.uid).is_none());
        let is_in_lost_namespace = original.namespace().is_some_and(|name| self.lost_namespaces.contains(&name));
        !(is_in_lost_namespace || is_credential && lacks_owner)
    }

    /// Creates the copy of an object, unless the API server has an object with its name.
    async fn create(&self, resource: &ApiResource, original: DynamicObject) -> Result<Placed, LandscapeError> {
        let key = Key::of(&original);
        let failed = |error| call_failed(format!("restore {key}"), error);
        let api = self.api(resource, &original);
        let mut copy = self.render(resource, &original);
        if resource.group.is_empty() {
            // These kinds have no status to restore, and their owners exist already.
            let ownership = copies::render_ownership(&original, false, &self.uids);
            let ownership: ObjectMeta = serde_json::from_value(ownership).unwrap_or_default();
            copy.metadata.owner_references = ownership.owner_references;
            copy.metadata.managed_fields = ownership.managed_fields;
        } else {
            copy.annotations_mut().insert(UNFINISHED.to_owned(), "true".to_owned());
        }

        let params = PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() };
        let mut stored = match with_timeout(api.create(&params, &copy)).await {
            Err(error) if is_conflict(&error) => with_timeout(api.get(&key.name)).await.map_err(failed)?,
            created => created.map_err(failed)?,
        };

        if self.is_unused && Existing::of(&original, &stored) == Existing::Other {
            stored = match key.kind.as_str() {
                // The Kubernetes cluster's own, such as the certificate for its etcd, must stay.
                "Namespace" | "Secret" => stored,
                "ConfigMap" => {
                    let patch = Patch::Merge(
                        json!({"metadata": {"annotations": copy.annotations()}, "data": copy.data["data"]}),
                    );
                    with_timeout(api.patch(&key.name, &patch_params(), &patch)).await.map_err(failed)?
                }
                _ => {
                    copy.metadata.resource_version = stored.resource_version();
                    with_timeout(api.replace(&key.name, &params, &copy)).await.map_err(failed)?
                }
            };
        }
        let relation = Existing::of(&original, &stored);
        Ok(Placed { original, stored: stored.metadata, relation })
    }

    fn record(&mut self, Placed { original, stored, relation }: Placed) {
        let key = Key::of(&original);
        let is_namespace = key.kind == "Namespace";
        if relation == Existing::Other
            && is_namespace
            && !self.is_unused
            && original.labels().contains_key(PROJECT_LABEL)
        {
            self.lost_namespaces.insert(key.name.clone());
            self.skipped.push(key);
            return;
        }
        if relation == Existing::Other && !is_namespace {
            self.skipped.push(key);
            return;
        }

        if relation == Existing::Unfinished {
            self.unfinished.insert(original.uid().unwrap_or_default(), stored.generation.unwrap_or(1));
        }
        let times = stored.creation_timestamp.iter().chain(&stored.deletion_timestamp);
        self.finished_at = times.map(|time| time.0).fold(self.finished_at, Timestamp::max);
        render::record(&mut self.uids, &original, stored.uid.unwrap_or_default());
    }

    async fn complete_all(&mut self, resource: &ApiResource) -> Result<(), LandscapeError> {
        let restore = &*self;
        let writes = stream::iter(self.entries_of(resource)).map(|entry| async move {
            let original = decode(resource, &entry)?;
            let completed = restore.complete(resource, &original).await;
            completed.map_err(|error| call_failed(format!("complete {}", Key::of(&original)), error))
        });
        let deleted_at: Vec<_> = writes.buffer_unordered(MAX_CONCURRENT_WRITES).boxed().try_collect().await?;

        self.finished_at = deleted_at.into_iter().flatten().fold(self.finished_at, Timestamp::max);
        Ok(())
    }

    /// Gives an unfinished copy its status and owners. Returns the time of its deletion, if the original was terminating.
    async fn complete(&self, resource: &ApiResource, original: &DynamicObject) -> kube::Result<Option<Timestamp>> {
        let Some(generation) = original.uid().and_then(|uid| self.unfinished.get(&uid)) else { return Ok(None) };
        let api = self.api(resource, original);
        let name = original.name_any();

        if let Some(status) = render_status(original, *generation, &self.uids) {
            let patch = Patch::Merge(json!({"status": status}));
            with_timeout(api.patch_status(&name, &patch_params(), &patch)).await?;
        }
        let is_terminating = original.metadata.deletion_timestamp.is_some();
        if is_terminating {
            with_timeout(api.delete(&name, &DeleteParams::background())).await?;
        }

        let patch = Patch::Merge(render_completion(original, &self.render(resource, original), &self.uids));
        match with_timeout(api.patch(&name, &patch_params(), &patch)).await {
            Err(error) if is_terminating && is_not_found(&error) => Ok(None),
            patched => Ok(patched?.metadata.deletion_timestamp.map(|time| time.0)),
        }
    }

    /// Keeps the name by which Seeds know the platform, unless the backup had that record too.
    async fn record_first_server(&self, namespaces: &ApiResource) -> Result<(), LandscapeError> {
        let entries = self.entries_of(namespaces);
        let Some(entry) = entries.iter().find(|entry| &*entry.name == KUBE_SYSTEM) else { return Ok(()) };
        let metadata = ObjectMeta { name: Some(FIRST_SERVER_CONFIG_MAP.to_owned()), ..ObjectMeta::default() };
        let data = [(FIRST_SERVER_KEY.to_owned(), decode(namespaces, entry)?.uid().unwrap_or_default())];
        let record = ConfigMap { metadata, data: Some(data.into()), ..ConfigMap::default() };

        let config_maps = Api::namespaced(self.client.clone(), SYSTEM_NAMESPACE);
        match with_timeout(config_maps.create(&PostParams::default(), &record)).await {
            Err(error) if !is_conflict(&error) => {
                Err(call_failed(format!("create ConfigMap {FIRST_SERVER_CONFIG_MAP}"), error))
            }
            _ => Ok(()),
        }
    }

    fn list_handovers(&self, kinds: &[ApiResource]) -> Result<Vec<Handover>, LandscapeError> {
        let mut handovers = Vec::new();
        let control_planes = kinds.iter().filter(|kind| kind.kind == "NestedControlPlane");
        for original in control_planes.flat_map(|kind| self.originals(kind)) {
            let original = original?;
            let from = original.uid().unwrap_or_default();
            if let Some(to) = self.uids.copy_of(&original).filter(|to| *to != from) {
                handovers.push(Handover { from, to: to.to_owned() });
            }
        }
        Ok(handovers)
    }

    fn summarize(&self) -> String {
        let mut summary =
            format!("The API server has the backup's {} objects.", self.entries.len() - self.skipped.len());
        for (heading, keys) in [
            ("These objects of the backup are left out, because others have their names or namespaces", &self.skipped),
            ("These objects are not in the backup, and stay", &self.additional),
        ] {
            if keys.is_empty() {
                continue;
            }
            summary.push_str(&format!("\n{heading}:"));
            summary.extend(keys.iter().take(MAX_LISTED).map(|key| format!("\n  {key}")));
            if keys.len() > MAX_LISTED {
                summary.push_str(&format!("\n  and {} more", keys.len() - MAX_LISTED));
            }
        }
        summary
    }

    fn render(&self, resource: &ApiResource, original: &DynamicObject) -> DynamicObject {
        let mut copy = render_copy(original, &self.uids);
        self.keys.sign(&resource.plural, original, &mut copy);
        copy
    }

    /// Returns the objects of a resource. The API server keeps its own admission key.
    fn entries_of(&self, resource: &ApiResource) -> Vec<Arc<Entry>> {
        let name = stored_name(resource);
        self.entries.iter().filter(|entry| entry.resource == name && !is_admission_key(entry)).cloned().collect()
    }

    fn originals<'a>(
        &self,
        resource: &'a ApiResource,
    ) -> impl Iterator<Item = Result<DynamicObject, LandscapeError>> + use<'a> {
        self.entries_of(resource).into_iter().map(|entry| decode(resource, &entry))
    }

    fn api(&self, resource: &ApiResource, object: &DynamicObject) -> Api<DynamicObject> {
        match &object.metadata.namespace {
            Some(namespace) => Api::namespaced_with(self.client.clone(), namespace, resource),
            None => Api::all_with(self.client.clone(), resource),
        }
    }
}

/// Makes `text` the only entry of the report that `allot restore` waits for.
pub(crate) async fn report(client: &Client, key: &str, text: &str) -> kube::Result<()> {
    let report =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": REPORT_CONFIG_MAP}, "data": {key: text}});
    let config_maps = Api::<ConfigMap>::namespaced(client.clone(), SYSTEM_NAMESPACE);
    let params = PatchParams::apply(FIELD_MANAGER).force();
    with_timeout(config_maps.patch(REPORT_CONFIG_MAP, &params, &Patch::Apply(report))).await.map(drop)
}

fn is_admission_key(entry: &Entry) -> bool {
    (entry.resource.as_str(), &*entry.namespace, &*entry.name) == ("secrets", PLANES_NAMESPACE, KEY_SECRET)
}

fn decode(resource: &ApiResource, entry: &Entry) -> Result<DynamicObject, LandscapeError> {
    let object = serde_json::from_slice::<DynamicObject>(&entry.body());
    let object = object.map_err(|error| LandscapeError::Manifest { kind: "backup", source: Box::new(error) })?;
    let types = TypeMeta { api_version: resource.api_version.clone(), kind: resource.kind.clone() };
    Ok(DynamicObject { types: Some(types), ..object })
}

fn patch_params() -> PatchParams {
    PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() }
}
