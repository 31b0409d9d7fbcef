//! Reads the objects of the bootstrap server, and creates and deletes their copies on the platform Cluster.

use allotment_framework::{is_conflict, is_not_found};
use allotment_landscape::copies::{Key, kind_of};
use anyhow::{Context as _, Result, anyhow};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams, PostParams, TypeMeta,
};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use crate::copies::{moved_from, render_copy, render_ownership, render_status, uids_of};
use crate::plan::{Plan, is_moved_kind};

const FIELD_MANAGER: &str = "allot-bootstrap-move";
/// The platform Cluster can have many large Secrets of its own.
const PAGE_SIZE: u32 = 200;

/// The bootstrap server's objects at one time, and the resources that serve them.
pub(crate) struct Transfer {
    pub(crate) plan: Plan,
    resources: Vec<ApiResource>,
}

impl Transfer {
    /// Reads the bootstrap server.
    pub(crate) async fn read(source: &Client) -> Result<Self> {
        let crds = Api::<CustomResourceDefinition>::all(source.clone()).list(&ListParams::default()).await;
        let custom = crds.context("cannot list the CRDs")?.items.into_iter().filter_map(|crd| {
            let served = crd.spec.versions.iter().filter(|version| version.served);
            let version = served.max_by_key(|version| version.storage)?;
            let kind = GroupVersionKind::gvk(&crd.spec.group, &version.name, &crd.spec.names.kind);
            Some(ApiResource::from_gvk_with_plural(&kind, &crd.spec.names.plural))
        });
        let built_in = [
            ApiResource::erase::<Namespace>(&()),
            ApiResource::erase::<Secret>(&()),
            ApiResource::erase::<ConfigMap>(&()),
        ];
        let resources: Vec<_> = built_in.into_iter().chain(custom).collect();
        let mut all = Vec::new();
        for resource in &resources {
            all.extend(list(source, resource, |_| true).await?);
        }
        Ok(Transfer { plan: Plan::of(all), resources })
    }

    /// Lists the copies on the platform Cluster, and any other objects of the platform's kinds.
    pub(crate) async fn list_copies(&self, destination: &Client) -> Result<Vec<DynamicObject>> {
        let mut all = Vec::new();
        for resource in self.resources.iter().filter(|it| is_moved_kind((it.group.as_str(), it.kind.as_str()))) {
            let is_relevant = |object: &DynamicObject| !resource.group.is_empty() || moved_from(object).is_some();
            all.extend(list(destination, resource, is_relevant).await?);
        }
        Ok(all)
    }

    /// Creates the copies that are missing, and then completes all of them.
    pub(crate) async fn copy(&self, destination: &Client) -> Result<()> {
        let Plan { namespaces, objects, .. } = &self.plan;
        let mut uids = uids_of(&self.list_copies(destination).await?);
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        for namespace in namespaces {
            let name = namespace.name_any();
            let labels = namespace.labels();
            let annotations = namespace.annotations();
            let metadata = json!({"name": name, "labels": labels, "annotations": annotations});
            let patch = Patch::Apply(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}));
            let applied = self.api(destination, namespace)?.patch(&name, &params.clone().force(), &patch).await;
            applied.with_context(|| format!("cannot create Namespace {name}"))?;
        }
        let create = PostParams { field_manager: params.field_manager.clone(), ..PostParams::default() };
        for original in objects {
            if uids.copy_of(original).is_some() {
                continue;
            }
            let key = Key::of(original);
            let copy = match self.api(destination, original)?.create(&create, &render_copy(original, &uids)).await {
                Err(error) if is_conflict(&error) => {
                    Err(anyhow!("the platform Cluster has another {key}; delete or rename one of the two"))
                }
                result => result.with_context(|| format!("cannot copy {key}")),
            };
            uids.insert(original.uid().unwrap_or_default(), copy?.uid().unwrap_or_default());
        }
        for original in objects {
            let api = self.api(destination, original)?;
            let key = Key::of(original);
            if let Some(status) = render_status(original, objects, &uids) {
                let patched = api.patch_status(&key.name, &params, &Patch::Merge(json!({"status": status}))).await;
                patched.with_context(|| format!("cannot copy the status of {key}"))?;
            }
            let patched = api.patch(&key.name, &params, &Patch::Merge(render_ownership(original, &uids))).await;
            patched.with_context(|| format!("cannot copy the owners of {key}"))?;
        }
        Ok(())
    }

    /// Deletes all copies without running their finalizers. The caller must hold the controllers' Lease.
    pub(crate) async fn delete_copies(&self, destination: &Client) -> Result<()> {
        for copy in self.list_copies(destination).await?.iter().filter(|copy| moved_from(copy).is_some()) {
            let api = self.api(destination, copy)?;
            let key = Key::of(copy);
            let deletion = async {
                if !copy.finalizers().is_empty() {
                    let patch = Patch::Merge(json!({"metadata": {"finalizers": null}}));
                    api.patch(&key.name, &PatchParams::default(), &patch).await?;
                }
                api.delete(&key.name, &DeleteParams::background()).await
            };
            if let Err(error) = deletion.await
                && !is_not_found(&error)
            {
                return Err(error).with_context(|| format!("cannot delete the copy of {key}"));
            }
        }
        Ok(())
    }

    fn api(&self, client: &Client, object: &DynamicObject) -> Result<Api<DynamicObject>> {
        let resource = self.resources.iter().find(|it| (it.group.as_str(), it.kind.as_str()) == kind_of(object));
        let resource = resource.with_context(|| format!("no resource serves {}", Key::of(object)))?;
        Ok(match &object.metadata.namespace {
            Some(namespace) => Api::namespaced_with(client.clone(), namespace, resource),
            None => Api::all_with(client.clone(), resource),
        })
    }
}

async fn list(
    client: &Client,
    resource: &ApiResource,
    keep: impl Fn(&DynamicObject) -> bool,
) -> Result<Vec<DynamicObject>> {
    let api = Api::<DynamicObject>::all_with(client.clone(), resource);
    // The items of a built-in kind's list have no type.
    let types = TypeMeta { api_version: resource.api_version.clone(), kind: resource.kind.clone() };
    let mut params = ListParams::default().limit(PAGE_SIZE);
    let mut objects = Vec::new();
    loop {
        let page = api.list(&params).await.with_context(|| format!("cannot list {}", resource.plural))?;
        let kept = page.items.into_iter().filter(&keep);
        objects.extend(kept.map(|object| DynamicObject { types: Some(types.clone()), ..object }));
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => params = params.continue_token(&token),
            None => return Ok(objects),
        }
    }
}
