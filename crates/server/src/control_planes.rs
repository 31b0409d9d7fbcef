//! Builds the settings of the control plane area.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use allotment_api::controlplanes::{ComponentKind, RuntimeKind};
use allotment_controllers::controlplanes::ControlPlaneOptions;
use allotment_controllers::nodes::NodeOptions;
use allotment_core::controlplanes::kubernetes::ServiceType;
use allotment_core::placement::Strategy;
use allotment_processes::assets::{self, Assets};
use allotment_processes::control_planes::ProcessRuntime;
use allotment_processes::control_planes::substitute::FlagCheck;
use allotment_processes::nodes::{NamespaceMachines, check_machine};
use allotment_system::exit::{Code, Failure};
use tracing::warn;

/// How a server runs nested control planes.
#[derive(Clone, Debug)]
pub struct ControlPlaneSettings {
    /// The default runtime. If unset, the kind of server decides.
    pub runtime: Option<RuntimeKind>,
    pub scheduling_strategy: Strategy,
    /// A directory that replaces the built-in channels.
    pub channels: Option<PathBuf>,
    /// The directory of the installed programs.
    pub assets: Option<PathBuf>,
    /// The kinds of components whose controllers do not run.
    pub disabled: BTreeSet<ComponentKind>,
    pub image_registry: Option<String>,
    pub service_type: ServiceType,
    pub node_address: Option<String>,
    /// Whether NodePools may run nodes on this machine.
    pub local_nodes: bool,
    pub check_flags: FlagCheck,
}

impl ControlPlaneSettings {
    /// Returns the defaults.
    pub fn new(check_flags: FlagCheck) -> Self {
        ControlPlaneSettings {
            runtime: None,
            scheduling_strategy: Strategy::default(),
            channels: None,
            assets: None,
            disabled: BTreeSet::new(),
            image_registry: None,
            service_type: ServiceType::default(),
            node_address: None,
            local_nodes: false,
            check_flags,
        }
    }
}

/// Returns the settings. It does not touch `data_dir`, which this process may not own yet.
///
/// Replicas on etcd have no process runtime, because the next leader may run on another machine.
pub(crate) fn options(
    settings: &ControlPlaneSettings,
    default_runtime: RuntimeKind,
    data_dir: &Path,
    leaf_lifetime: Duration,
    uses_etcd: bool,
) -> Result<ControlPlaneOptions, Failure> {
    let mut options = ControlPlaneOptions::new(settings.runtime.unwrap_or(default_runtime));
    if let Some(dir) = &settings.channels {
        options.channels = assets::load_channels(dir)?.into();
    }
    options.disabled.clone_from(&settings.disabled);
    options.image_registry.clone_from(&settings.image_registry);
    options.exposure.service_type = settings.service_type;
    options.exposure.node_address.clone_from(&settings.node_address);
    options.leaf_lifetime = leaf_lifetime;
    options.nodes = Some(NodeOptions::default());
    if !uses_etcd {
        let assets = Arc::new(Assets::new(settings.assets.clone()));
        // The programs can be installed later, and clusters without nodes must keep working.
        if settings.local_nodes
            && let Err(problem) = check_machine(&assets)
        {
            warn!("--local-nodes: {problem}");
        }
        let machines = NamespaceMachines::new(data_dir, assets.clone(), settings.local_nodes);
        options.nodes.get_or_insert_default().machines = Some(Arc::new(machines));
        options.runtimes.push(Arc::new(ProcessRuntime::new(data_dir, assets, settings.check_flags)));
    } else if settings.local_nodes {
        let message = "--local-nodes cannot be used with --etcd-servers, because local nodes need the process runtime; \
                       use manual nodes or Cluster API";
        return Err(Failure::new(Code::Usage, message));
    } else if options.default_runtime == RuntimeKind::Process {
        let message = "--controlplane-runtime process cannot be used with --etcd-servers, because its control planes \
                       keep their data on one machine; use the logical or kubernetes runtime";
        return Err(Failure::new(Code::Usage, message));
    }
    Ok(options)
}
