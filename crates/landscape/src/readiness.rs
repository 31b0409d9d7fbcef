//! The `controllers` check of `/readyz`.

use std::sync::{Arc, PoisonError, RwLock};

use allotment_apiserver::ReadinessCheck;
use allotment_controllers::Controllers;
use async_trait::async_trait;

/// A readiness check that passes once the controllers' caches have synced.
#[derive(Debug, Default)]
pub(crate) struct ControllersSynced {
    controllers: RwLock<Option<Arc<Controllers>>>,
}

impl ControllersSynced {
    pub(crate) fn clear_controllers(&self) {
        *self.controllers.write().unwrap_or_else(PoisonError::into_inner) = None;
    }

    pub(crate) fn set_controllers(&self, controllers: Arc<Controllers>) {
        *self.controllers.write().unwrap_or_else(PoisonError::into_inner) = Some(controllers);
    }
}

#[async_trait]
impl ReadinessCheck for ControllersSynced {
    fn name(&self) -> &str {
        "controllers"
    }

    async fn check(&self) -> Result<(), String> {
        match &*self.controllers.read().unwrap_or_else(PoisonError::into_inner) {
            Some(controllers) if controllers.is_synced() => Ok(()),
            Some(_) => Err("caches have not synced yet".to_owned()),
            None => Err("controllers are not running".to_owned()),
        }
    }
}
