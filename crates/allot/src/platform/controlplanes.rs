//! Builds the settings of the control plane area from the command line.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::controlplanes::RuntimeKind;
use allotment_controllers::controlplanes::ControlPlaneOptions;

use super::process::ProcessRuntime;
use crate::assets::Assets;
use crate::cli::ControlPlaneFlags;
use crate::exit::{Code, Failure};

/// Returns the settings. It does not touch `data_dir`, which this process may not own yet.
///
/// Replicas on etcd have no process runtime, because the next leader may run on another machine.
pub(super) fn options(
    flags: &ControlPlaneFlags,
    default_runtime: RuntimeKind,
    data_dir: &Path,
    leaf_lifetime: Duration,
    uses_etcd: bool,
) -> Result<ControlPlaneOptions, Failure> {
    let mut options = ControlPlaneOptions::new(flags.controlplane_runtime.unwrap_or(default_runtime));
    if let Some(dir) = &flags.channels {
        options.channels = crate::assets::load_channels(dir)?.into();
    }
    options.disabled.clone_from(&flags.disabled);
    options.image_registry.clone_from(&flags.image_registry);
    options.exposure.service_type = flags.controlplane_service_type;
    options.exposure.node_address.clone_from(&flags.controlplane_node_address);
    options.leaf_lifetime = leaf_lifetime;
    if !uses_etcd {
        let assets = Arc::new(Assets::new(flags.assets.clone()));
        options.runtimes.push(Arc::new(ProcessRuntime::new(data_dir, assets)));
    } else if options.default_runtime == RuntimeKind::Process {
        let message = "--controlplane-runtime process cannot be used with --etcd-servers, because its control planes \
                       keep their data on one machine; use the logical or kubernetes runtime";
        return Err(Failure::new(Code::Usage, message));
    }
    Ok(options)
}
