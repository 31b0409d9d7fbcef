//! The settings of the control plane area.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::controlplanes::{ComponentKind, RuntimeKind};
use allotment_core::controlplanes::Channels;
use allotment_core::controlplanes::kubernetes::Exposure;

use super::Runtime;
use crate::instance::CurrentInstance;
use crate::nodes::NodeOptions;

const DEFAULT_LEAF_LIFETIME: Duration = Duration::from_secs(90 * 24 * 60 * 60);

/// The settings of the control plane controller.
#[derive(Clone, Debug)]
pub struct ControlPlaneOptions {
    /// The runtime of control planes that do not select one.
    pub default_runtime: RuntimeKind,
    /// The channels and templates.
    pub channels: Arc<Channels>,
    /// The component kinds that are left to external controllers.
    pub disabled: BTreeSet<ComponentKind>,
    /// The lifetime of leaf certificates, including the admin kubeconfig.
    pub leaf_lifetime: Duration,
    /// A registry that replaces the one in the templates' images.
    pub image_registry: Option<String>,
    /// How the kubernetes runtime exposes API servers.
    pub exposure: Exposure,
    /// The runtimes that need more than an API client. The kubernetes runtime is built in.
    pub runtimes: Vec<Arc<dyn Runtime>>,
    /// The settings of worker nodes, if the API server has their kinds.
    pub nodes: Option<NodeOptions>,
    /// The instance that runs the controllers.
    pub instance: CurrentInstance,
}

impl ControlPlaneOptions {
    /// Returns the default settings.
    pub fn new(default_runtime: RuntimeKind) -> Self {
        ControlPlaneOptions {
            default_runtime,
            channels: Channels::embedded(),
            disabled: BTreeSet::new(),
            leaf_lifetime: DEFAULT_LEAF_LIFETIME,
            image_registry: None,
            exposure: Exposure::default(),
            runtimes: Vec::new(),
            nodes: None,
            instance: CurrentInstance::default(),
        }
    }

    /// Returns the entry of [`Self::runtimes`] with this kind.
    pub fn runtime(&self, kind: RuntimeKind) -> Option<&Arc<dyn Runtime>> {
        self.runtimes.iter().find(|runtime| runtime.kind() == kind)
    }

    /// Returns the runtime for the ProviderConfigs of the provider `nested` that select none.
    pub fn provider_runtime(&self) -> RuntimeKind {
        match self.default_runtime {
            // Users choose that provider for the upstream programs. `local` already offers logical clusters.
            RuntimeKind::Logical if self.runtime(RuntimeKind::Process).is_some() => RuntimeKind::Process,
            default => default,
        }
    }
}
