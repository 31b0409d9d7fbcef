//! Installs namespaces, CRDs, roles and default objects.

use std::fmt::Debug;
use std::time::Duration;

use allotment_api::catalog::GROUP as CATALOG_GROUP;
use allotment_api::names::{CLUSTERS_NAMESPACE, PLANES_NAMESPACE, SYSTEM_NAMESPACE};
use allotment_api::requests::{ClusterProvider, ProviderConfig, Purpose};
use allotment_controllers::frame::{Troubles, is_conflict, tell};
use allotment_machinery::json::Value;
use allotment_machinery::yaml;
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{ObjectMeta, Patch, PatchParams, PostParams};
use kube::runtime::wait::await_condition;
use kube::{Api, Client, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{LandscapeError, call_failed};
use crate::install::roles;

const PROVIDER: &str = include_str!("../../../../examples/provider.yaml");
const PURPOSES: &str = include_str!("../../../../examples/purposes.yaml");
/// Says that the landscape was made: what its owner deletes from it stays deleted.
const MADE: &str = "landscape-made";

/// Annotation with the version of the platform that installed a CRD.
const INSTALLED_BY: &str = "cluster.openmcp.cloud/installed-by";
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Timeout for an applied CRD to become established.
const ESTABLISHED_TIMEOUT: Duration = Duration::from_secs(60);

/// An installer for one API server and field manager.
#[derive(Clone)]
pub(crate) struct Installer {
    client: Client,
    manager: &'static str,
    /// The catalog's kinds are somebody else's.
    without_catalog: bool,
    /// Definitions of the catalog that are somebody else's are left alone, and told here.
    foreign: Option<Troubles>,
}

impl Installer {
    pub(crate) fn new(client: Client, manager: &'static str) -> Self {
        Installer { client, manager, without_catalog: false, foreign: None }
    }

    /// The same, which leaves the catalog's kinds alone if that is asked for.
    pub(crate) fn without_catalog(self, without_catalog: bool) -> Self {
        Installer { without_catalog, ..self }
    }

    /// The same, which leaves a definition of the catalog alone that somebody else made, and tells of it.
    pub(crate) fn leaving_foreign(self, throttle: Troubles) -> Self {
        Installer { foreign: Some(throttle), ..self }
    }

    /// Installs everything that is missing.
    pub(crate) async fn ensure(&self) -> Result<(), LandscapeError> {
        futures::future::try_join3(self.namespaces(), self.crds(), self.roles()).await?;
        self.defaults().await
    }

    /// The roles that come with the catalog.
    pub(crate) async fn roles(&self) -> Result<(), LandscapeError> {
        if self.without_catalog {
            return Ok(());
        }
        roles::apply(&self.client, self.manager).await
    }

    /// Creates the platform's namespaces.
    pub(crate) async fn namespaces(&self) -> Result<(), LandscapeError> {
        let names = [SYSTEM_NAMESPACE, PLANES_NAMESPACE, CLUSTERS_NAMESPACE];
        try_join_all(names.map(|name| self.namespace(name))).await.map(drop)
    }

    /// Provider `local` and the Purposes, unless they have been made before.
    pub(crate) async fn defaults(&self) -> Result<(), LandscapeError> {
        if self.is_initialized().await? {
            return Ok(());
        }
        let providers: Vec<ClusterProvider> = parse(PROVIDER, "ClusterProvider")?;
        let configs: Vec<ProviderConfig> = parse(PROVIDER, "ProviderConfig")?;
        let purposes: Vec<Purpose> = parse(PURPOSES, "Purpose")?;
        futures::future::try_join3(self.create_all(&providers), self.create_all(&configs), self.create_all(&purposes))
            .await?;
        let mark = ConfigMap {
            metadata: ObjectMeta { name: Some(MADE.to_owned()), ..ObjectMeta::default() },
            ..ConfigMap::default()
        };
        ignore_conflict(self.marks().create(&self.params(), &mark).await, || format!("create ConfigMap {MADE}"))
    }

    /// Whether a landscape was made here before.
    pub(crate) async fn is_initialized(&self) -> Result<bool, LandscapeError> {
        let made = self.marks().get_opt(MADE).await;
        Ok(made.map_err(|error| call_failed(format!("read ConfigMap {MADE}"), error))?.is_some())
    }

    fn marks(&self) -> Api<ConfigMap> {
        Api::namespaced(self.client.clone(), SYSTEM_NAMESPACE)
    }

    fn params(&self) -> PostParams {
        PostParams { field_manager: Some(self.manager.to_owned()), ..PostParams::default() }
    }

    async fn namespace(&self, name: &str) -> Result<(), LandscapeError> {
        let api = Api::<Namespace>::all(self.client.clone());
        let namespace = Namespace {
            metadata: ObjectMeta { name: Some(name.to_owned()), ..ObjectMeta::default() },
            ..Namespace::default()
        };
        ignore_conflict(api.create(&self.params(), &namespace).await, || format!("create namespace {name}"))
    }

    /// Installs or upgrades all CRDs concurrently and waits until they are established.
    pub(crate) async fn crds(&self) -> Result<(), LandscapeError> {
        let desired = if self.without_catalog { allotment_api::request_crds() } else { allotment_api::crds() };
        try_join_all(desired.into_iter().map(|desired| self.ensure_crd(desired))).await.map(drop)
    }

    async fn ensure_crd(&self, mut desired: CustomResourceDefinition) -> Result<(), LandscapeError> {
        let plain = desired.clone();
        desired.annotations_mut().insert(INSTALLED_BY.to_owned(), VERSION.to_owned());
        let api = Api::<CustomResourceDefinition>::all(self.client.clone());
        let name = desired.name_any();
        let existing = api.get_opt(&name).await;
        let existing = existing.map_err(|error| call_failed(format!("read CRD {name}"), error))?;
        let current = match existing {
            Some(existing) if is_newer(&existing) => existing,
            Some(existing)
                if is_current_version(&existing) && covers(&to_value(&existing.spec)?, &to_value(&desired.spec)?) =>
            {
                existing
            }
            Some(existing) if self.leaves(&existing, &plain)? => return Ok(()),
            _ => {
                let params = PatchParams::apply(self.manager).force();
                let applied = api.patch(&name, &params, &Patch::Apply(&desired)).await;
                applied.map_err(|error| call_failed(format!("apply CRD {name}"), error))?
            }
        };
        if is_established(Some(&current)) {
            return Ok(());
        }
        let established = await_condition(api, &name, is_established);
        match tokio::time::timeout(ESTABLISHED_TIMEOUT, established).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => {
                let source = Box::new(error);
                Err(LandscapeError::Wait { what: format!("CRD {name}"), source })
            }
            Err(error) => Err(LandscapeError::Wait { what: format!("CRD {name}"), source: Box::new(error) }),
        }
    }

    /// Whether this is a definition of somebody else's to leave alone; then it is told.
    fn leaves(
        &self,
        existing: &CustomResourceDefinition,
        desired: &CustomResourceDefinition,
    ) -> Result<bool, LandscapeError> {
        let Some(throttle) = self.foreign.as_ref().filter(|_| desired.spec.group == CATALOG_GROUP) else {
            return Ok(false);
        };
        if is_installed_by_us(existing, desired)? {
            return Ok(false);
        }
        let error =
            LandscapeError::ForeignCatalog { found: format!("CustomResourceDefinition {}", existing.name_any()) };
        tell(throttle, "a definition is left as it is", &error);
        Ok(true)
    }

    async fn create_all<K>(&self, objects: &[K]) -> Result<(), LandscapeError>
    where
        K: kube::Resource<DynamicType = ()> + Clone + Debug + Serialize + DeserializeOwned,
    {
        let api = Api::<K>::all(self.client.clone());
        let creations = objects.iter().map(|object| {
            let api = &api;
            async move {
                let what = || format!("create {} {}", K::kind(&()), object.name_any());
                ignore_conflict(api.create(&self.params(), object).await, what)
            }
        });
        try_join_all(creations).await.map(drop)
    }
}

/// Returns whether a newer version installed the CRD. Downgrading it would drop stored fields.
fn is_newer(crd: &CustomResourceDefinition) -> bool {
    let numbers = |version: &str| version.split('.').map(|part| part.parse().unwrap_or(0)).collect::<Vec<u64>>();
    let version = crd.annotations().get(INSTALLED_BY);
    version.is_some_and(|version| numbers(version) > numbers(VERSION))
}

fn is_current_version(crd: &CustomResourceDefinition) -> bool {
    crd.annotations().get(INSTALLED_BY).is_some_and(|version| version == VERSION)
}

/// Returns whether any version of the platform installed the CRD, or it contains the desired spec.
pub(crate) fn is_installed_by_us(
    existing: &CustomResourceDefinition,
    desired: &CustomResourceDefinition,
) -> Result<bool, LandscapeError> {
    Ok(existing.annotations().contains_key(INSTALLED_BY)
        || covers(&to_value(&existing.spec)?, &to_value(&desired.spec)?))
}

fn is_established(crd: Option<&CustomResourceDefinition>) -> bool {
    let status = crd.and_then(|crd| crd.status.as_ref());
    let conditions = status.and_then(|status| status.conditions.as_deref()).unwrap_or_default();
    conditions.iter().any(|condition| condition.type_ == "Established" && condition.status == "True")
}

/// Returns whether `existing` contains every field of `desired`. The server adds defaults, so they are rarely equal.
fn covers(existing: &serde_json::Value, desired: &serde_json::Value) -> bool {
    use serde_json::Value;
    match (existing, desired) {
        (Value::Object(existing), Value::Object(desired)) => {
            desired.iter().all(|(key, value)| existing.get(key).is_some_and(|found| covers(found, value)))
        }
        (Value::Array(existing), Value::Array(desired)) => {
            existing.len() == desired.len() && existing.iter().zip(desired).all(|(found, value)| covers(found, value))
        }
        _ => existing == desired,
    }
}

/// The manifests of one kind in a file of several.
fn parse<K: DeserializeOwned>(text: &str, kind: &'static str) -> Result<Vec<K>, LandscapeError> {
    let documents = yaml::parse_stream(text);
    let documents = documents.map_err(|error| LandscapeError::Manifest { kind, source: Box::new(error) })?;
    let is_of_kind = |value: &Value| value.get("kind").and_then(Value::as_str) == Some(kind);
    let of_kind = documents.into_iter().map(|document| document.value).filter(is_of_kind);
    let read = |value: Value| {
        serde_json::from_slice(&value.to_vec())
            .map_err(|error| LandscapeError::Manifest { kind, source: Box::new(error) })
    };
    of_kind.map(read).collect()
}

fn ignore_conflict<T>(result: Result<T, kube::Error>, what: impl FnOnce() -> String) -> Result<(), LandscapeError> {
    match result {
        Err(error) if !is_conflict(&error) => Err(call_failed(what(), error)),
        _ => Ok(()),
    }
}

fn to_value<T: Serialize>(object: &T) -> Result<serde_json::Value, LandscapeError> {
    let kind = "CustomResourceDefinition";
    serde_json::to_value(object).map_err(|error| LandscapeError::Manifest { kind, source: Box::new(error) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_embedded_manifests_are_what_our_kinds_read() {
        assert_eq!(parse::<ClusterProvider>(PROVIDER, "ClusterProvider").unwrap().len(), 1);
        assert_eq!(parse::<ProviderConfig>(PROVIDER, "ProviderConfig").unwrap().len(), 1);
        let purposes = parse::<Purpose>(PURPOSES, "Purpose").unwrap();
        let names: Vec<_> = purposes.iter().map(ResourceExt::name_any).collect();
        assert_eq!(names, ["platform", "onboarding", "workload", "mcp"]);
        assert_eq!(purposes[2].spec.permission_ceiling.as_ref().map(Vec::len), Some(2));
    }

    #[test]
    fn detects_crds_of_newer_versions() {
        for (version, expect) in
            [(Some("999.0.0"), true), (Some("0.0.9"), false), (Some(VERSION), false), (None, false)]
        {
            let mut crd = allotment_api::crds().remove(0);
            if let Some(version) = version {
                crd.annotations_mut().insert(INSTALLED_BY.to_owned(), version.to_owned());
            }
            assert_eq!(is_newer(&crd), expect, "{version:?}");
            assert_eq!(is_current_version(&crd), version == Some(VERSION));
        }
    }

    #[test]
    fn server_defaults_are_not_drift() {
        let desired = json!({"a": [{"b": 1}], "c": "x"});
        assert!(covers(&json!({"a": [{"b": 1, "default": true}], "c": "x", "d": {}}), &desired));
        assert!(!covers(&json!({"a": [{"b": 2}], "c": "x"}), &desired));
        assert!(!covers(&json!({"a": [{"b": 1}, {}], "c": "x"}), &desired));
    }
}
