//! Creates the copy of a new Service during its admission, on any replica.

use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};
use kube::Result;

use super::HostNamespace;
use crate::api::code;
use crate::settings::Settings;
use crate::translate::namespace::{API_SERVICE, Wiring};
use crate::views::{Metadata, Service};

impl HostNamespace<'_> {
    /// Returns a Service like `desired` that has an address. Creates the namespace if it is missing.
    pub(crate) async fn admit_service(&self, settings: &Settings, wiring: &Wiring, desired: Value) -> Result<Object> {
        let error = match self.create_or_reuse_service(desired.clone()).await {
            Ok(service) => return Ok(service),
            Err(error) => error,
        };
        match code(&error) {
            // The leader sees the new namespace, and completes it.
            Some(403 | 404) if !self.is_complete().await => self.ensure_guards(settings, wiring).await?,
            // Another writer has created or deleted the Service, or has changed the quota's usage.
            Some(404 | 409) => {}
            _ => return Err(error),
        }
        self.create_or_reuse_service(desired).await
    }

    /// Reads first, because the host's quota also counts the create of a Service that exists.
    async fn create_or_reuse_service(&self, desired: Value) -> Result<Object> {
        let existing = self.fetch(Kind::Service, Metadata(&desired).name()).await?;
        match existing {
            // A headless Service cannot get an address.
            Some(headless) if Service(&headless).is_headless() => self.delete(Kind::Service, &headless).await?,
            // The copy of a deleted Service with this name keeps its address.
            Some(copy) => return self.apply(Kind::Service, Some(copy), desired).await,
            None => {}
        }
        self.create(Kind::Service, desired).await
    }

    /// Returns whether the namespace has the Service that leads to the platform, which comes last.
    async fn is_complete(&self) -> bool {
        matches!(self.fetch(Kind::Service, API_SERVICE).await, Ok(Some(_)))
    }
}
