//! Reads and applies manifests: those of the user's landscape, and those that install the controllers.

use std::collections::BTreeMap;
use std::path::PathBuf;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_client::calls::errors;
use allotment_client::manifests::{ALL_KINDS, Input, Manifest, Origin, decode_error};
use allotment_core::kind_schema::KindSchema;
use allotment_core::requests::PLATFORM_PURPOSE;
use allotment_landscape::copies::{Key, kind_of};
use anyhow::{Context as _, Result, bail, ensure};
use kube::api::{DynamicObject, GroupVersionKind, Patch, PatchParams};
use kube::discovery::{Scope, pinned_kind};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use crate::plan::{CONFIG_MAP, NAMESPACE, REQUEST, is_moved_kind};

pub(crate) const FIELD_MANAGER: &str = "allot-bootstrap";
const RBAC: &str = include_str!("../embedded/controllers/rbac.yaml");
const DEPLOYMENT: &str = include_str!("../embedded/controllers/deployment.yaml");

/// The objects in the user's files.
#[derive(Debug)]
pub struct Landscape {
    /// The objects, Namespaces first.
    pub(crate) objects: Vec<DynamicObject>,
    /// The ClusterRequest with the purpose `platform`.
    pub(crate) request: Key,
    origins: BTreeMap<Key, Origin>,
}

impl Landscape {
    /// Reads and checks the files.
    pub fn read(paths: &[PathBuf], recursive: bool) -> Result<Self> {
        let mut objects = Vec::new();
        let mut origins = BTreeMap::new();
        for manifest in Input::read_bounded(paths, recursive, ALL_KINDS)?.strict()? {
            let mut object = decode(&manifest)?;
            if kind_of(&object) == REQUEST {
                object.metadata.namespace.get_or_insert_with(|| "default".to_owned());
            }
            origins.insert(Key::of(&object), manifest.origin);
            objects.push(object);
        }
        Ok(Landscape { origins, ..Landscape::of(objects)? })
    }

    pub(crate) fn of(mut objects: Vec<DynamicObject>) -> Result<Self> {
        objects.sort_by_key(|object| kind_of(object) != NAMESPACE);
        let is_platform = |object: &&DynamicObject| {
            let mut purposes = object.data["spec"]["purposes"].as_array().into_iter().flatten();
            kind_of(object) == REQUEST && purposes.any(|purpose| purpose == PLATFORM_PURPOSE)
        };
        let request = match &objects.iter().filter(is_platform).map(Key::of).collect::<Vec<_>>()[..] {
            [request] => request.clone(),
            [] => bail!("the files have no ClusterRequest with the purpose {PLATFORM_PURPOSE}; add one"),
            [first, second, ..] => bail!("{first} and {second} both have the purpose {PLATFORM_PURPOSE}; keep one"),
        };
        Ok(Landscape { objects, request, origins: BTreeMap::new() })
    }

    /// Works like [`apply`] for objects of the files. An error names the file and the line.
    pub(crate) async fn apply(&self, client: &Client, objects: &[&DynamicObject]) -> Result<()> {
        for object in objects {
            let Err(error) = apply(client, [*object]).await else { continue };
            let Some(origin) = self.origins.get(&Key::of(object)) else { return Err(error) };
            bail!("{}: {}", origin.file(), origin.with_line(&errors::describe(&error)));
        }
        Ok(())
    }

    /// Returns the bootstrap server's objects, with the other ClusterRequests in a second list. Those wait for the
    /// platform's request, because they could take the only cluster that suits it.
    pub(crate) fn stages(&self) -> (Vec<&DynamicObject>, Vec<&DynamicObject>) {
        let objects = self.objects.iter().filter(|object| is_applied_first(object));
        objects.partition(|object| kind_of(object) != REQUEST || Key::of(object) == self.request)
    }
}

/// Returns whether an object of the files is applied to the bootstrap server. The others wait for the move.
pub(crate) fn is_applied_first(object: &DynamicObject) -> bool {
    let kind = kind_of(object);
    kind == NAMESPACE || (is_moved_kind(kind) && kind != CONFIG_MAP)
}

/// Returns the controllers' ServiceAccount and permissions.
pub(crate) fn rbac() -> Result<Vec<DynamicObject>> {
    embedded("rbac.yaml", RBAC)
}

/// Returns the controllers' Deployment, Services and volume.
pub(crate) fn deployment(image: &str) -> Result<Vec<DynamicObject>> {
    let mut objects = embedded("deployment.yaml", DEPLOYMENT)?;
    let field = objects.iter_mut().find_map(|it| it.data.pointer_mut("/spec/template/spec/containers/0/image"));
    *field.with_context(|| format!("the manifests for {SYSTEM_NAMESPACE} have no container"))? = json!(image);
    Ok(objects)
}

fn embedded(name: &str, text: &str) -> Result<Vec<DynamicObject>> {
    let mut input = Input::default();
    input.add(name, text.to_owned(), ALL_KINDS)?;
    input.strict()?.iter().map(decode).collect()
}

fn decode(manifest: &Manifest) -> Result<DynamicObject> {
    ensure!(manifest.duplicates.is_empty(), manifest.error(&manifest.duplicates));
    let object = serde_json::from_slice::<DynamicObject>(&manifest.value.to_vec());
    let object = object.map_err(|error| manifest.error(&[decode_error(&error)]))?;
    ensure!(object.metadata.name.is_some(), manifest.error(&["metadata.name: Required value".to_owned()]));
    let (group, kind) = kind_of(&object);
    if let Some(schema) = KindSchema::find(group, kind) {
        // An apply may omit required fields that the stored object has, so only the server checks the values.
        let errors = [manifest.header_errors(schema), schema.mistakes(&manifest.value).unknown].concat();
        ensure!(errors.is_empty(), manifest.error(&errors));
    }
    Ok(object)
}

/// Applies the objects in order, as `kubectl apply --server-side --force-conflicts` does.
pub(crate) async fn apply(client: &Client, objects: impl IntoIterator<Item = &DynamicObject>) -> Result<()> {
    for object in objects {
        apply_one(client, object).await.with_context(|| format!("cannot apply {}", Key::of(object)))?;
    }
    Ok(())
}

async fn apply_one(client: &Client, object: &DynamicObject) -> Result<()> {
    let kind = GroupVersionKind::try_from(object.types.as_ref().context("it has no kind")?)?;
    let (resource, capabilities) = pinned_kind(client, &kind).await.context("its kind is not served")?;
    let api: Api<DynamicObject> = match capabilities.scope {
        Scope::Cluster => Api::all_with(client.clone(), &resource),
        Scope::Namespaced => {
            Api::namespaced_with(client.clone(), object.metadata.namespace.as_deref().unwrap_or("default"), &resource)
        }
    };
    api.patch(&object.name_any(), &PatchParams::apply(FIELD_MANAGER).force(), &Patch::Apply(object)).await?;
    Ok(())
}
