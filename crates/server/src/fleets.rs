//! Connects fleets to the payload loader and the process's environment.

use std::sync::Arc;

use allotment_controllers::FleetOptions;
use allotment_core::fleet::Defaults;
use allotment_payload::Loader;

pub(crate) fn options() -> FleetOptions {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let defaults = Defaults { profile: variable("CLUSTER_PROFILE"), exclude: variable("EXCLUDE_MANIFESTS") };
    FleetOptions::new(Arc::new(Loader), defaults)
}
