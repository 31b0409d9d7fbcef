//! A handle to the running controllers, for components that outlive their restarts.

use std::sync::{Arc, PoisonError, RwLock};

use allotment_controllers::Controllers;

/// The controllers that were published last, if any.
#[derive(Debug, Default)]
pub(crate) struct CurrentControllers(RwLock<Option<Arc<Controllers>>>);

impl CurrentControllers {
    pub(crate) fn get(&self) -> Option<Arc<Controllers>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the controllers if their snapshot is complete.
    pub(crate) fn with_complete_snapshot(&self) -> Option<Arc<Controllers>> {
        self.get().filter(|controllers| controllers.has_snapshot())
    }

    pub(crate) fn set(&self, controllers: Arc<Controllers>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = Some(controllers);
    }

    pub(crate) fn clear(&self) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = None;
    }
}
