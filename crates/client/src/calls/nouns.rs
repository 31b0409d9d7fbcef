//! The names of kinds on the command line, and the calls that are the same for all kinds.

use std::borrow::Cow;

use allotment_api::catalog::{CloudProfile, NamespacedCloudProfile, PrivateCloudProfile, Shoot};
use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::hosts::HostConfig;
use allotment_api::nodes::NodePool;
use allotment_api::placement::Seed;
use allotment_api::requests::{AccessRequest, ClusterProvider, ClusterRequest, ClusterSnapshot, Purpose};
use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_views::objects::Table;
use anyhow::anyhow;
use k8s_openapi::api::core::v1::Namespace;
use kube::Resource;
use kube::core::{ClusterResourceScope, NamespaceResourceScope};
use serde::Deserialize;
use serde_json::Value;

use crate::calls::errors;
use crate::calls::listing::{Form, List, ListError, TABLE};
use crate::connection::PlatformClient;

/// A kind under the name that users type.
#[derive(Clone, Copy, Debug)]
pub struct Noun {
    pub singular: &'static str,
    pub plural: &'static str,
    pub aliases: &'static [&'static str],
    pub is_namespaced: bool,
    kind: fn(&()) -> Cow<'_, str>,
    url_path: fn(&(), Option<&str>) -> String,
}

static NOUNS: [Noun; 17] = [
    Noun::CLUSTER,
    Noun::SNAPSHOT,
    Noun::namespaced::<AccessRequest>("access", "access").or(&["accessrequest", "accessrequests"]),
    Noun::namespaced::<NestedControlPlane>("controlplane", "controlplanes").or(&["ncp", "cp"]),
    Noun::namespaced::<NodePool>("nodepool", "nodepools"),
    Noun::namespaced::<Shoot>("shoot", "shoots"),
    Noun::namespaced::<SeedBinding>("seedbinding", "seedbindings"),
    Noun::namespaced::<PrivateCloudProfile>("privatecloudprofile", "privatecloudprofiles").or(&["pcp"]),
    Noun::namespaced::<NamespacedCloudProfile>("namespacedcloudprofile", "namespacedcloudprofiles")
        .or(&["nsprofile", "nscpfl"]),
    Noun::cluster_scoped::<CloudProfile>("cloudprofile", "cloudprofiles"),
    Noun::cluster_scoped::<Seed>("seed", "seeds"),
    Noun::cluster_scoped::<Project>("team", "teams").or(&["project", "projects"]),
    Noun::cluster_scoped::<ProjectGroup>("projectgroup", "projectgroups"),
    Noun::cluster_scoped::<Purpose>("purpose", "purposes"),
    Noun::cluster_scoped::<ClusterProvider>("provider", "providers"),
    Noun::cluster_scoped::<HostConfig>("host", "hosts"),
    Noun::cluster_scoped::<Namespace>("namespace", "namespaces"),
];

/// The fields of a list, and of its items, that [`Noun::names`] reads.
#[derive(Deserialize)]
struct Named {
    metadata: Metadata,
    items: Option<Vec<Named>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    name: String,
    namespace: String,
    r#continue: Option<String>,
}

impl Noun {
    /// Users know a cluster by the name of its request.
    pub const CLUSTER: Noun = Noun::namespaced::<ClusterRequest>("cluster", "clusters");
    pub(crate) const SNAPSHOT: Noun = Noun::namespaced::<ClusterSnapshot>("snapshot", "snapshots");

    const fn namespaced<K>(singular: &'static str, plural: &'static str) -> Self
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        Noun { singular, plural, aliases: &[], is_namespaced: true, kind: K::kind, url_path: K::url_path }
    }

    const fn cluster_scoped<K>(singular: &'static str, plural: &'static str) -> Self
    where
        K: Resource<DynamicType = (), Scope = ClusterResourceScope>,
    {
        Noun { singular, plural, aliases: &[], is_namespaced: false, kind: K::kind, url_path: K::url_path }
    }

    const fn or(self, aliases: &'static [&'static str]) -> Self {
        Noun { aliases, ..self }
    }

    /// Finds a noun by any of its spellings.
    pub fn find(word: &str) -> Option<&'static Noun> {
        NOUNS.iter().find(|noun| noun.spellings().any(|spelling| spelling == word))
    }

    pub fn kind(&self) -> Cow<'static, str> {
        (self.kind)(&())
    }

    pub fn spellings(&self) -> impl Iterator<Item = &'static str> {
        [self.singular, self.plural].into_iter().chain(self.aliases.iter().copied())
    }

    /// Returns ` in namespace NAME`, or nothing if no namespace applies.
    pub fn location(&self, namespace: Option<&str>) -> String {
        namespace.filter(|_| self.is_namespaced).map(|name| format!(" in namespace {name}")).unwrap_or_default()
    }

    /// Lists the namespace and name of each object, in one namespace or all.
    pub async fn names(
        &self,
        platform: &PlatformClient,
        namespace: Option<&str>,
    ) -> Result<Vec<(String, String)>, ListError> {
        let mut names = Vec::new();
        let mut on_page = |json: &str, is_first: bool| -> serde_json::Result<Option<String>> {
            let page: Named = serde_json::from_str(json)?;
            if is_first {
                names.clear();
            }
            names.extend(page.items.into_iter().flatten().map(|item| (item.metadata.namespace, item.metadata.name)));
            Ok(page.metadata.r#continue)
        };
        self.list_call(namespace, Form::Names).fetch(&platform.client, &mut on_page).await?;
        Ok(names)
    }

    /// Lists the objects with the columns that the API server defines.
    pub async fn list(&self, platform: &PlatformClient, namespace: Option<&str>) -> Result<Table, ListError> {
        let mut table = Table::default();
        let mut on_page = |json: &str, is_first: bool| -> serde_json::Result<Option<String>> {
            if is_first {
                table = Table::default();
            }
            let page: Value = serde_json::from_str(json)?;
            let token = page["metadata"]["continue"].as_str().map(str::to_owned);
            table.add_page(page);
            Ok(token)
        };
        self.list_call(namespace, Form::Table).fetch(&platform.client, &mut on_page).await?;
        Ok(table)
    }

    /// Reads one object as a table. The caller must validate both names, because they become part of a URL.
    pub async fn get(&self, platform: &PlatformClient, namespace: &str, name: &str) -> anyhow::Result<Table> {
        let url = format!("{}/{name}?includeObject=Object", self.path(Some(namespace)));
        let request = http::Request::get(url).header(http::header::ACCEPT, TABLE).body(Vec::new())?;
        let mut table = Table::default();
        table.add_page(platform.client.request(request).await.map_err(|error| self.error(namespace, name, &error))?);
        Ok(table)
    }

    /// Deletes an object. Returns `false` if it remains until its finalizers have run.
    pub async fn delete(&self, platform: &PlatformClient, namespace: &str, name: &str) -> anyhow::Result<bool> {
        let request = http::Request::delete(format!("{}/{name}", self.path(Some(namespace)))).body(Vec::new())?;
        let response: Value =
            platform.client.request(request).await.map_err(|error| self.error(namespace, name, &error))?;
        Ok(response["metadata"]["finalizers"].as_array().is_none_or(Vec::is_empty))
    }

    /// Sets an annotation to `true`.
    pub async fn annotate(
        &self,
        platform: &PlatformClient,
        namespace: &str,
        name: &str,
        key: &str,
    ) -> anyhow::Result<()> {
        let patch = serde_json::json!({"metadata": {"annotations": {key: "true"}}});
        let request = http::Request::patch(format!("{}/{name}", self.path(Some(namespace))));
        let request = request.header(http::header::CONTENT_TYPE, "application/merge-patch+json");
        let patched = platform.client.request::<Value>(request.body(patch.to_string().into_bytes())?).await;
        patched.map(drop).map_err(|error| self.error(namespace, name, &error))
    }

    fn path(&self, namespace: Option<&str>) -> String {
        (self.url_path)(&(), namespace.filter(|_| self.is_namespaced))
    }

    fn list_call(&self, namespace: Option<&str>, form: Form) -> List {
        List::new(self.path(namespace), form, format!("{}{}", self.plural, self.location(namespace)))
    }

    fn error(&self, namespace: &str, name: &str, error: &kube::Error) -> anyhow::Error {
        let Noun { singular, plural, .. } = self;
        let location = self.location(Some(namespace));
        match error {
            kube::Error::Api(status) if status.code == 404 && !errors::is_unknown_resource(&status.message) => {
                let flag = if self.is_namespaced { format!(" -n {namespace}") } else { String::new() };
                anyhow!("{singular} {name} does not exist{location}; run `allot get {plural}{flag}` for the names")
            }
            _ => errors::about(&format!("{singular} {name}{location}"), error),
        }
    }
}
