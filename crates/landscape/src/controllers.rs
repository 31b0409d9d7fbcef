//! A handle to the running controllers, for components that outlive their restarts.

use std::sync::{Arc, RwLock};

use allotment_controllers::Controllers;
use allotment_machinery::sync::IgnorePoison;

/// The controllers that were published last, if any.
#[derive(Debug, Default)]
pub(crate) struct CurrentControllers(RwLock<Option<Arc<Controllers>>>);

impl CurrentControllers {
    pub(crate) fn get(&self) -> Option<Arc<Controllers>> {
        self.0.read().ignore_poison().clone()
    }

    /// Returns the controllers if their index is complete.
    pub(crate) fn with_complete_index(&self) -> Option<Arc<Controllers>> {
        self.get().filter(|controllers| controllers.has_snapshot())
    }

    pub(crate) fn set(&self, controllers: Arc<Controllers>) {
        *self.0.write().ignore_poison() = Some(controllers);
    }

    pub(crate) fn clear(&self) {
        *self.0.write().ignore_poison() = None;
    }
}
