//! Installs namespaces, CRDs, roles and default objects.

use allotment_api::names::{INITIALIZED_MARKER, PLANES_NAMESPACE, SYSTEM_NAMESPACE};
use allotment_api::reasons::EventReason;
use allotment_api::tenancy::names::PROJECT_REQUESTS;
use allotment_framework::{Env, LogThrottle, emit_warning, is_conflict, log_failure};
use allotment_machinery::json::Value;
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{ObjectMeta, PartialObjectMeta, PostParams};
use kube::{Api, Client, ResourceExt};

use crate::areas::{Area, Defaults, Manifest, Ownership};
use crate::error::{LandscapeError, call_failed};
use crate::install::definitions::Definitions;
use crate::install::{crds, roles};
use crate::migrations;

/// A `resourceVersion` that no CRD has. An apply with it creates a missing CRD, and conflicts with an existing one.
const UNMATCHED_VERSION: &str = "1";
/// Maximum number of times to apply a CRD. A new CRD changes a few times until it is established.
const MAX_APPLY_ATTEMPTS: usize = 8;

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
        let areas = self.areas.iter().filter_map(|area| area.defaults).collect::<Vec<_>>();
        try_join_all(areas.into_iter().map(|defaults| self.create_defaults(defaults))).await.map(drop)
    }

    /// Returns whether a landscape was installed on this server before.
    pub(crate) async fn is_initialized(&self) -> Result<bool, LandscapeError> {
        self.has_marker(INITIALIZED_MARKER).await
    }

    async fn create_defaults(&self, Defaults { marker, objects }: Defaults) -> Result<(), LandscapeError> {
        if self.has_marker(marker).await? {
            return Ok(());
        }
        try_join_all(objects()?.into_iter().map(|manifest| self.create(manifest))).await?;
        let metadata = ObjectMeta { name: Some(marker.to_owned()), ..ObjectMeta::default() };
        let settings = [(migrations::MIGRATION, migrations::LATEST.to_string()), (PROJECT_REQUESTS, "true".to_owned())];
        let settings = settings.map(|(key, value)| (key.to_owned(), value));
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

    async fn ensure_crd(&self, area: &Area, mut desired: Value) -> Result<(), LandscapeError> {
        let name = crds::name(&desired).to_owned();
        for attempt in 1.. {
            let existing = crds::get(&self.client, &name).await?;
            // With the precondition, a former leader's delayed write cannot replace the CRD of a newer version.
            let replaced = match &existing {
                Some(existing) if crds::is_up_to_date(existing, &desired) => match crds::is_established(existing) {
                    true => return Ok(()),
                    false => break,
                },
                Some(existing) if self.preserves(area, existing, &desired) => return Ok(()),
                Some(existing) => crds::resource_version(existing),
                None => UNMATCHED_VERSION,
            };
            match crds::apply(&self.client, self.manager, &mut desired, replaced).await {
                Err(error) if is_conflict(&error) && attempt < MAX_APPLY_ATTEMPTS => {}
                Err(error) => return Err(call_failed(format!("apply CRD {name}"), error)),
                Ok(applied) => {
                    self.report_repair(replaced, &applied).await?;
                    break;
                }
            }
        }
        crds::wait_until_established(&self.client, &name).await
    }

    /// Reports a repair, unless the CRD in the response `applied` still has the resourceVersion `replaced`.
    async fn report_repair(&self, replaced: &str, applied: &str) -> Result<(), LandscapeError> {
        let Some(env) = &self.repairs else { return Ok(()) };
        let applied: &PartialObjectMeta<CustomResourceDefinition> = &serde_json::from_str(applied)
            .map_err(|error| call_failed("read a repaired CRD".to_owned(), kube::Error::SerdeError(error)))?;
        let text = match replaced {
            _ if applied.metadata.resource_version.as_deref() == Some(replaced) => return Ok(()),
            UNMATCHED_VERSION => "recreated the deleted CRD; its objects were deleted with it",
            _ => "repaired the modified CRD; objects may have been stored without its schema",
        };
        let name = applied.name_any();
        tracing::warn!(%name, "{text}");
        let emitted = emit_warning(&self.client, env, applied, EventReason::Repaired, text).await;
        emitted.map_err(|error| call_failed(format!("emit an event for CRD {name}"), error))
    }

    /// Returns whether `existing` is a foreign CRD that must not be overwritten, and logs it if so.
    fn preserves(&self, area: &Area, existing: &Value, desired: &Value) -> bool {
        let Some(throttle) = &self.foreign_log else {
            // Even on the embedded server, an external Gardener provider may have installed its own kinds.
            return crds::group(desired) == allotment_api::gardener::GROUP
                && !crds::is_installed_by_us(existing, desired);
        };
        if area.ownership == Ownership::Groups || crds::is_installed_by_us(existing, desired) {
            return false;
        }
        let error = (area.conflict_error)(format!("CustomResourceDefinition {}", crds::name(existing)));
        log_failure(throttle, "skipping a CRD that another system installed", &error);
        true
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

fn ignore_conflict<T>(result: Result<T, kube::Error>, what: impl FnOnce() -> String) -> Result<(), LandscapeError> {
    match result {
        Err(error) if !is_conflict(&error) => Err(call_failed(what(), error)),
        _ => Ok(()),
    }
}
