//! Prepares an external API server for a landscape's objects, before any controller runs there.

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_framework::{Env, LogThrottle};
use k8s_openapi::api::admissionregistration::v1::ValidatingWebhookConfiguration;
use kube::{Api, Client, ResourceExt};

use super::conflicts;
use super::manifests::Installer;
use crate::areas::{self, Area};
use crate::error::{LandscapeError, call_failed};
use crate::webhook::{CONFIGURATIONS, Configurations, CrdWebhook, LEADER_ANNOTATION, Paths, WebhookAddress};

const FIELD_MANAGER: &str = "allot-bootstrap";
/// The Service in deploy/controllers/deployment.yaml.
const WEBHOOK_SERVICE: &str = "allot-webhooks";
/// The areas that `allot controllers` runs with the permissions in deploy/controllers/rbac.yaml.
const AREAS: &[Area] = &[
    areas::requests::AREA,
    areas::catalog::AREA,
    areas::tenancy::AREA,
    areas::controlplanes::AREA,
    areas::nodes::AREA,
    areas::gardener::AREA,
    areas::hosts::AREA,
];

/// An installer for the API server that a landscape moves to.
pub struct DestinationInstaller {
    client: Client,
    env: Env,
}

impl DestinationInstaller {
    /// Creates an installer. `client` needs full permissions.
    pub fn new(client: Client, env: Env) -> Self {
        DestinationInstaller { client, env }
    }

    /// Returns the ConfigMaps in `allot-system` that keep deleted default objects from being created again.
    pub fn markers() -> impl Iterator<Item = &'static str> {
        AREAS.iter().filter_map(|area| area.defaults).map(|defaults| defaults.marker)
    }

    /// Checks that no other system serves the platform's kinds, and creates the platform's namespaces.
    ///
    /// # Errors
    /// Fails on a conflict, or if a request fails.
    pub async fn ensure_namespaces(&self) -> Result<(), LandscapeError> {
        conflicts::check_api_services(&self.client, AREAS).await?;
        conflicts::check_resources(&self.client, AREAS).await?;
        self.installer().namespaces().await
    }

    /// Installs or upgrades the CRDs and roles. It creates no default objects.
    ///
    /// # Errors
    /// Fails if a request fails.
    pub async fn ensure_kinds(&self) -> Result<(), LandscapeError> {
        self.installer().crds().await?;
        self.installer().roles().await
    }

    /// Installs webhook configurations that reject all writes of the platform's kinds, except those of `exempt_user`.
    /// The first leader replaces them.
    ///
    /// # Errors
    /// Fails if a request fails.
    pub async fn reject_writes(&self, exempt_user: Option<&str>) -> Result<(), LandscapeError> {
        let namespace = SYSTEM_NAMESPACE.to_owned();
        let name = WEBHOOK_SERVICE.to_owned();
        let configurations = Configurations {
            client: &self.client,
            env: &self.env,
            manager: FIELD_MANAGER,
            term: FIELD_MANAGER,
            address: &WebhookAddress::Service { namespace, name, port: 443 },
            paths: &Paths::without_tokens(),
            user: exempt_user.unwrap_or_default(),
            bundle: "",
            areas: AREAS,
            disabled: &[],
            crd_webhook: CrdWebhook::observe(&self.client).await?,
            is_initialized: false,
            is_takeover: true,
        };
        configurations.apply_without_server().await
    }

    /// Returns whether a leader has replaced the configurations of [`Self::reject_writes`].
    ///
    /// # Errors
    /// Fails if the configuration cannot be read.
    pub async fn has_admission(&self) -> Result<bool, LandscapeError> {
        let stored = Api::<ValidatingWebhookConfiguration>::all(self.client.clone()).get_opt(CONFIGURATIONS).await;
        let stored = stored.map_err(|error| call_failed("read the webhook configuration".to_owned(), error))?;
        Ok(stored.is_some_and(|it| it.annotations().get(LEADER_ANNOTATION).is_some_and(|by| by != FIELD_MANAGER)))
    }

    fn installer(&self) -> Installer<'static> {
        Installer::new(self.client.clone(), FIELD_MANAGER, AREAS).preserving_foreign(LogThrottle::default())
    }
}
