//! Reads and writes objects as JSON.

use allotment_fields::Fields as _;
use allotment_machinery::yaml;
use anyhow::{Context as _, Result};
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::core::GroupVersionKind;
use kube::{Api, Client};
use serde_json::{Value, json};

/// The objects of one kind in one namespace. The empty namespace stands for all, or for a cluster-scoped kind.
pub struct Resource {
    api: Api<DynamicObject>,
    types: ApiResource,
}

impl Resource {
    pub fn new(client: &Client, api_version: &str, kind: &str, namespace: &str) -> Self {
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let types = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
        let api = match namespace {
            "" => Api::all_with(client.clone(), &types),
            _ => Api::namespaced_with(client.clone(), namespace, &types),
        };
        Resource { api, types }
    }

    /// Returns the objects of a kind of `clusters.openmcp.cloud`.
    pub fn openmcp(client: &Client, kind: &str, namespace: &str) -> Self {
        Resource::new(client, "clusters.openmcp.cloud/v1alpha1", kind, namespace)
    }

    pub async fn find(&self, name: &str) -> Result<Option<Value>> {
        let object = self.api.get_opt(name).await.with_context(|| self.failure("read", name))?;
        Ok(object.map(serde_json::to_value).transpose()?)
    }

    pub async fn get(&self, name: &str) -> Result<Value> {
        self.find(name).await?.with_context(|| format!("{} {name} does not exist", self.types.kind))
    }

    pub async fn list(&self) -> Result<Vec<Value>> {
        let list = self.api.list(&ListParams::default()).await.with_context(|| self.failure("list", "objects"))?;
        Ok(list.items.iter().map(serde_json::to_value).collect::<Result<_, _>>()?)
    }

    /// Creates an object, which needs no `apiVersion` and `kind`.
    pub async fn create(&self, mut object: Value) -> Result<Value> {
        object.set("apiVersion", self.types.api_version.as_str());
        object.set("kind", self.types.kind.as_str());
        let failure = self.failure("create", object.text("metadata.name"));
        let object = serde_json::from_value(object)?;
        let created = self.api.create(&PostParams::default(), &object).await.context(failure)?;
        Ok(serde_json::to_value(created)?)
    }

    pub async fn patch(&self, name: &str, patch: Value) -> Result<Value> {
        let patched = self.api.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await;
        Ok(serde_json::to_value(patched.with_context(|| self.failure("patch", name))?)?)
    }

    /// Patches the status, unless the object no longer exists.
    pub async fn patch_status(&self, name: &str, status: Value) -> Result<()> {
        let patch = Patch::Merge(json!({"status": status}));
        let result = self.api.patch_status(name, &PatchParams::default(), &patch).await;
        ignore_not_found(result).with_context(|| self.failure("patch the status of", name))
    }

    /// Deletes an object, if it exists.
    pub async fn delete(&self, name: &str) -> Result<()> {
        let result = self.api.delete(name, &DeleteParams::default()).await;
        ignore_not_found(result).with_context(|| self.failure("delete", name))
    }

    /// Creates an object, or patches it if it differs from `desired`. Returns whether it wrote.
    pub async fn ensure(&self, desired: Value) -> Result<bool> {
        let name = desired.text("metadata.name").to_owned();
        match self.find(&name).await? {
            Some(object) if contains(&object, &desired) => return Ok(false),
            Some(_) => self.patch(&name, desired).await?,
            None => self.create(desired).await?,
        };
        Ok(true)
    }

    pub(super) async fn add_finalizers(&self, object: &Value, added: &[&str]) -> Result<()> {
        let mut finalizers = object.texts("metadata.finalizers");
        let missing: Vec<&str> = added.iter().copied().filter(|it| !finalizers.contains(it)).collect();
        if missing.is_empty() {
            return Ok(());
        }
        finalizers.extend(missing);
        self.set_finalizers(object, &finalizers).await
    }

    pub(super) async fn remove_finalizer(&self, object: &Value, removed: &str) -> Result<()> {
        let mut finalizers = object.texts("metadata.finalizers");
        if !finalizers.contains(&removed) {
            return Ok(());
        }
        finalizers.retain(|finalizer| *finalizer != removed);
        self.set_finalizers(object, &finalizers).await
    }

    async fn set_finalizers(&self, object: &Value, finalizers: &[&str]) -> Result<()> {
        self.patch(object.text("metadata.name"), json!({"metadata": {"finalizers": finalizers}})).await?;
        Ok(())
    }

    fn failure(&self, verb: &str, name: &str) -> String {
        format!("cannot {verb} {} {name}", self.types.kind)
    }
}

/// Creates or updates the objects of a YAML stream.
pub async fn apply(client: &Client, manifests: &str) -> Result<()> {
    for document in yaml::parse_stream(manifests)? {
        let object: Value = serde_json::from_slice(&document.value.to_vec())?;
        let namespace = object.text("metadata.namespace");
        let resource = Resource::new(client, object.text("apiVersion"), object.text("kind"), namespace);
        resource.ensure(object).await?;
    }
    Ok(())
}

/// Returns whether `desired` would change nothing as a merge patch.
fn contains(actual: &Value, desired: &Value) -> bool {
    match desired.as_object() {
        Some(fields) => fields.iter().all(|(key, value)| contains(&actual[key], value)),
        None => actual == desired,
    }
}

fn ignore_not_found<T>(result: kube::Result<T>) -> kube::Result<()> {
    match result {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
        result => result.map(drop),
    }
}
