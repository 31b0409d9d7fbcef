//! The `controllers` check of `/readyz`.

use allotment_apiserver::ReadinessCheck;
use allotment_macros::async_impl;

use crate::controllers::CurrentControllers;

/// A readiness check that passes once the controllers' caches have synced.
#[derive(Debug, Default)]
pub(crate) struct ControllersSynced {
    pub(crate) controllers: CurrentControllers,
}

#[async_impl]
impl ReadinessCheck for ControllersSynced {
    fn name(&self) -> &str {
        "controllers"
    }

    async fn check(&self) -> Result<(), String> {
        match self.controllers.get() {
            Some(controllers) if controllers.is_synced() => Ok(()),
            Some(_) => Err("caches have not synced yet".to_owned()),
            None => Err("controllers are not running".to_owned()),
        }
    }
}
