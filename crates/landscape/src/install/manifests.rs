//! Installs namespaces, CRDs, roles and default objects.

use std::time::Duration;

use allotment_api::names::{PLANES_NAMESPACE, SYSTEM_NAMESPACE};
use allotment_api::reasons::EventReason;
use allotment_api::tenancy::names::PROJECT_REQUESTS;
use allotment_controllers::framework::{Env, LogThrottle, emit_warning, is_conflict, log_failure, watch_object};
use allotment_controllers::strict_defaults::{INITIALIZED_MARKER, STRICT_DEFAULTS};
use futures::TryStreamExt;
use futures::future::{ready, try_join_all};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{ObjectMeta, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde::Serialize;

pub(super) use crate::admission::INSTALLED_BY;
use crate::areas::{Area, Defaults, Manifest, Ownership};
use crate::error::{LandscapeError, call_failed};
use crate::install::definitions::Definitions;
use crate::install::{purposes, roles};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// A `resourceVersion` that no CRD has. An apply with it creates a missing CRD, and conflicts with an existing one.
const UNMATCHED_VERSION: &str = "1";
/// Maximum number of times to apply a CRD. A new CRD changes a few times until it is established.
const MAX_APPLY_ATTEMPTS: usize = 8;

/// Timeout for an applied CRD to become established.
const ESTABLISHED_TIMEOUT: Duration = Duration::from_secs(60);

/// An installer for one API server and field manager.
pub(crate) struct Installer<'a> {
    client: Client,
    manager: &'static str,
    areas: &'a [Area],
    /// If set, foreign CRDs in shared groups are logged here instead of being overwritten.
    foreign_log: Option<LogThrottle>,
    /// If set, the CRDs were installed before, so each change is reported as a repair.
    repairs: Option<Env>,
}

impl<'a> Installer<'a> {
    pub(crate) fn new(client: Client, manager: &'static str, areas: &'a [Area]) -> Self {
        Installer { client, manager, areas, foreign_log: None, repairs: None }
    }

    /// Makes the installer preserve and log CRDs that another system installed in a shared group.
    pub(crate) fn preserving_foreign(self, throttle: LogThrottle) -> Self {
        Installer { foreign_log: Some(throttle), ..self }
    }

    /// Makes the installer log each CRD that it changes, and emit a warning Event for it.
    pub(crate) fn reporting_repairs(self, env: Env) -> Self {
        Installer { repairs: Some(env), ..self }
    }

    /// Installs everything that is missing. `definitions` must yield those of the installer's areas.
    pub(crate) async fn ensure(&self, definitions: impl Future<Output = Definitions>) -> Result<(), LandscapeError> {
        let crds = async { self.ensure_crds(definitions.await).await };
        futures::future::try_join3(self.namespaces(), crds, self.roles()).await?;
        self.defaults().await
    }

    /// Applies the roles of all areas. Concurrent writes share their disk syncs and the aggregation of roles.
    pub(crate) async fn roles(&self) -> Result<(), LandscapeError> {
        let areas = self.areas.iter().map(|area| roles::apply(&self.client, self.manager, (area.roles)()));
        try_join_all(areas).await.map(drop)
    }

    /// Creates the platform's namespaces.
    pub(crate) async fn namespaces(&self) -> Result<(), LandscapeError> {
        let mut names = vec![SYSTEM_NAMESPACE, PLANES_NAMESPACE];
        names.extend(self.areas.iter().flat_map(|area| area.namespaces));
        try_join_all(names.into_iter().map(|name| self.namespace(name))).await.map(drop)
    }

    /// Creates each area's default objects, unless they were created before.
    pub(crate) async fn defaults(&self) -> Result<(), LandscapeError> {
        for area in self.areas {
            if let Some(defaults) = area.defaults {
                self.create_defaults(defaults).await?;
            }
        }
        Ok(())
    }

    /// Returns whether a landscape was installed on this server before.
    pub(crate) async fn is_initialized(&self) -> Result<bool, LandscapeError> {
        self.has_marker(INITIALIZED_MARKER).await
    }

    async fn create_defaults(&self, Defaults { marker, objects }: Defaults) -> Result<(), LandscapeError> {
        if self.has_marker(marker).await? {
            if marker == INITIALIZED_MARKER {
                purposes::upgrade(&self.client, self.manager, objects()?).await?;
            }
            return Ok(());
        }
        try_join_all(objects()?.into_iter().map(|manifest| self.create(manifest))).await?;
        let metadata = ObjectMeta { name: Some(marker.to_owned()), ..ObjectMeta::default() };
        let settings = [STRICT_DEFAULTS, PROJECT_REQUESTS].map(|key| (key.to_owned(), "true".to_owned()));
        let data = (marker == INITIALIZED_MARKER).then(|| settings.into());
        let created =
            self.markers().create(&self.params(), &ConfigMap { metadata, data, ..ConfigMap::default() }).await;
        ignore_conflict(created, || format!("create ConfigMap {marker}"))
    }

    async fn has_marker(&self, name: &str) -> Result<bool, LandscapeError> {
        let marker = self.markers().get_opt(name).await;
        Ok(marker.map_err(|error| call_failed(format!("read ConfigMap {name}"), error))?.is_some())
    }

    fn markers(&self) -> Api<ConfigMap> {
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
        self.ensure_crds(Definitions::of(self.areas)).await
    }

    async fn ensure_crds(&self, Definitions(by_area): Definitions) -> Result<(), LandscapeError> {
        let mut installs = Vec::new();
        for (area, crds) in self.areas.iter().zip(by_area) {
            installs.extend(crds.into_iter().map(|crd| self.ensure_crd(area, crd)));
        }
        try_join_all(installs).await.map(drop)
    }

    async fn ensure_crd(&self, area: &Area, mut desired: CustomResourceDefinition) -> Result<(), LandscapeError> {
        desired.annotations_mut().insert(INSTALLED_BY.to_owned(), VERSION.to_owned());
        let api = Api::<CustomResourceDefinition>::all(self.client.clone());
        let name = desired.name_any();
        let mut attempts = 1;
        let current = loop {
            let existing = api.get_opt(&name).await;
            let existing = existing.map_err(|error| call_failed(format!("read CRD {name}"), error))?;
            // With the precondition, a former leader's delayed write cannot replace the CRD of a newer version.
            desired.metadata.resource_version = match existing {
                Some(existing) if is_newer(&existing) => break existing,
                Some(existing)
                    if is_current_version(&existing)
                        && covers(&to_value(&existing.spec)?, &to_value(&desired.spec)?) =>
                {
                    break existing;
                }
                Some(existing) if self.preserves(area, &existing, &desired)? => return Ok(()),
                Some(existing) => existing.metadata.resource_version,
                None => Some(UNMATCHED_VERSION.to_owned()),
            };
            match api.patch(&name, &PatchParams::apply(self.manager).force(), &Patch::Apply(&desired)).await {
                Err(error) if is_conflict(&error) && attempts < MAX_APPLY_ATTEMPTS => attempts += 1,
                applied => {
                    let applied = applied.map_err(|error| call_failed(format!("apply CRD {name}"), error))?;
                    self.report_repair(&desired, &applied).await?;
                    break applied;
                }
            }
        };
        if is_established(Some(&current)) {
            return Ok(());
        }
        let established = watch_object(api, &name).try_any(|crd| ready(is_established(crd.as_ref())));
        match tokio::time::timeout(ESTABLISHED_TIMEOUT, established).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => {
                let source = Box::new(error);
                Err(LandscapeError::Wait { what: format!("CRD {name}"), source })
            }
            Err(error) => Err(LandscapeError::Wait { what: format!("CRD {name}"), source: Box::new(error) }),
        }
    }

    /// Reports a repair, unless the apply changed nothing. `sent` has the resourceVersion that it replaced.
    async fn report_repair(
        &self,
        sent: &CustomResourceDefinition,
        applied: &CustomResourceDefinition,
    ) -> Result<(), LandscapeError> {
        let replaced = sent.resource_version();
        let Some(env) = self.repairs.as_ref().filter(|_| replaced != applied.resource_version()) else { return Ok(()) };
        let text = match replaced.as_deref() {
            Some(UNMATCHED_VERSION) => "recreated the deleted CRD; its objects were deleted with it",
            _ => "repaired the modified CRD; objects may have been stored without its schema",
        };
        let name = applied.name_any();
        tracing::warn!(%name, "{text}");
        let emitted = emit_warning(&self.client, env, applied, EventReason::Repaired, text).await;
        emitted.map_err(|error| call_failed(format!("emit an event for CRD {name}"), error))
    }

    /// Returns whether `existing` is a foreign CRD that must not be overwritten, and logs it if so.
    fn preserves(
        &self,
        area: &Area,
        existing: &CustomResourceDefinition,
        desired: &CustomResourceDefinition,
    ) -> Result<bool, LandscapeError> {
        let Some(throttle) = &self.foreign_log else {
            // Even on the embedded server, an external Gardener provider may have installed its own kinds.
            return Ok(desired.spec.group == allotment_api::gardener::GROUP && !is_installed_by_us(existing, desired)?);
        };
        if area.ownership == Ownership::Groups || is_installed_by_us(existing, desired)? {
            return Ok(false);
        }
        let error = (area.conflict_error)(format!("CustomResourceDefinition {}", existing.name_any()));
        log_failure(throttle, "skipping a CRD that another system installed", &error);
        Ok(true)
    }

    async fn create(&self, Manifest { resource, object }: Manifest) -> Result<(), LandscapeError> {
        let api = match &object.metadata.namespace {
            Some(namespace) => Api::namespaced_with(self.client.clone(), namespace, &resource),
            None => Api::all_with(self.client.clone(), &resource),
        };
        let created = api.create(&self.params(), &object).await;
        ignore_conflict(created, || format!("create {} {}", resource.kind, object.name_any()))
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
    if existing.annotations().contains_key(INSTALLED_BY) {
        return Ok(true);
    }
    // A CRD that was applied from an earlier release's manifests has other descriptions.
    let mut desired = to_value(&desired.spec)?;
    remove_descriptions(&mut desired);
    Ok(covers(&to_value(&existing.spec)?, &desired))
}

fn remove_descriptions(value: &mut serde_json::Value) {
    if let Some(fields) = value.as_object_mut() {
        // A property named `description` is an object, and stays.
        fields.retain(|name, value| name != "description" || !value.is_string());
        fields.values_mut().for_each(remove_descriptions);
    } else if let Some(items) = value.as_array_mut() {
        items.iter_mut().for_each(remove_descriptions);
    }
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

    #[test]
    fn adopts_crds_that_differ_only_in_descriptions() {
        let desired = allotment_api::catalog::crds().remove(0);
        let adopts = |from: &str, to: &str| {
            let existing = serde_json::to_string(&desired).expect("JSON").replace(from, to);
            is_installed_by_us(&serde_json::from_str(&existing).expect("a CRD"), &desired).expect("comparable CRDs")
        };
        assert!(adopts(r#""description":""#, r#""description":"Older wording. "#));
        assert!(!adopts(r#""type":"string""#, r#""type":"integer""#));
    }
}
