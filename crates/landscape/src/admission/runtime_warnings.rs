//! Warns about the settings that a control plane's runtime ignores.
//!
//! A component has the settings and its NestedControlPlane has the runtime, so the later write gets the warning.

use std::fmt::Debug;

use allotment_admission::controlplanes::ChangedSettings;
use allotment_admission::warnings::bounded;
use allotment_api::controlplanes::{
    Component, ComponentKind, ComponentSpec, ComponentSummary, NestedAPIServer, NestedConfigSpec, NestedControlPlane,
    NestedControllerManager, NestedEtcd, RuntimeKind,
};
use allotment_controllers::controlplanes::ControlPlaneOptions;
use allotment_core::controlplanes::ControlPlane;
use allotment_core::controlplanes::ignored::{ignored_settings, not_applied_message};
use allotment_core::controlplanes::ownership::{is_external, owning_control_plane};
use allotment_core::providers::nested::component_spec;
use allotment_machinery::names::dns1123_subdomain;
use k8s_openapi::NamespaceResourceScope;
use kube::api::ListParams;
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;

use super::context::Context;
use super::lookup::LOOKUP_TIMEOUT;

/// Maximum number of control planes that are searched for a reference to a new component. Without a limit, filling a
/// namespace would take quadratic time.
const MAX_CANDIDATES: u32 = 100;

/// Returns the warnings. A failed lookup does not fail the write, because the `NotApplied` condition follows anyway.
pub(super) async fn runtime_warnings(context: &Context, namespace: &str, settings: ChangedSettings<'_>) -> Vec<String> {
    let Some((options, client)) = context.control_planes.get().zip(context.client()) else { return Vec::new() };
    let review = Review { options, client, namespace };
    let warnings = async {
        match settings {
            ChangedSettings::ControlPlane(ncp) => review.control_plane(ncp).await,
            ChangedSettings::ProviderConfig(config) => review.provider_config(config).await,
            ChangedSettings::Component(component) => match review.find_control_plane(component).await {
                Some(ncp) => review.component(&ncp, component).await,
                None => Vec::new(),
            },
        }
    };
    let warnings = tokio::time::timeout(LOOKUP_TIMEOUT, Box::pin(warnings)).await.unwrap_or_default();
    bounded(warnings, 0, "; see the NotApplied condition")
}

struct Review<'a> {
    options: &'a ControlPlaneOptions,
    client: &'a Client,
    namespace: &'a str,
}

impl Review<'_> {
    async fn control_plane(&self, ncp: &NestedControlPlane) -> Vec<String> {
        let mut warnings = Vec::new();
        for kind in ComponentKind::REFERENCED {
            let Some(component) = self.find_component(ncp, kind).await else { continue };
            let found = self.component(ncp, &component).await;
            warnings.extend(found.iter().map(|warning| format!("{kind} {}: {warning}", component.name())));
        }
        warnings
    }

    async fn provider_config(&self, config: &NestedConfigSpec) -> Vec<String> {
        let runtime = config.runtime.unwrap_or_else(|| self.options.provider_runtime());
        let mut warnings = Vec::new();
        for kind in ComponentKind::REFERENCED {
            if config.component(kind).is_none() || self.options.disabled.contains(&kind) {
                continue;
            }
            let found = self.spec(runtime, kind, &component_spec(config, kind, "example"), &[]).await;
            warnings.extend(found.into_iter().map(|warning| with_config_paths(kind, warning)));
        }
        warnings
    }

    async fn component(&self, ncp: &NestedControlPlane, component: &Component) -> Vec<String> {
        if is_external(component, &self.options.disabled) {
            return Vec::new();
        }
        let runtime = ControlPlane::of(ncp, self.options.default_runtime).runtime;
        let running = ncp.status.as_ref().map_or(&[][..], |status| &status.components);
        self.spec(runtime, component.kind, &component.spec, running).await
    }

    async fn spec(
        &self,
        kind: RuntimeKind,
        role: ComponentKind,
        spec: &ComponentSpec,
        running: &[ComponentSummary],
    ) -> Vec<String> {
        let mut settings = ignored_settings(kind, role, spec);
        if let Some(runtime) = self.options.runtime(kind) {
            settings.extend(runtime.ignored_settings(role, spec, running).await);
        }
        settings.iter().map(|setting| not_applied_message(kind, setting)).collect()
    }

    async fn find_control_plane(&self, component: &Component) -> Option<NestedControlPlane> {
        if let Some(name) = &component.control_plane {
            return self.get(name).await;
        }
        // Most components set nothing that a runtime could ignore.
        let replicas = component.spec.replicas.filter(|replicas| *replicas <= 1);
        if component.spec == (ComponentSpec { replicas, ..ComponentSpec::default() }) {
            return None;
        }
        if let Some(owner) = owning_control_plane(&component.metadata) {
            return self.get(&owner.name).await;
        }
        let api = Api::<NestedControlPlane>::namespaced(self.client.clone(), self.namespace);
        let candidates = api.list(&ListParams::default().limit(MAX_CANDIDATES)).await.ok()?;
        candidates.into_iter().find(|ncp| ncp.spec.component_name(component.kind) == Some(component.name()))
    }

    async fn find_component(&self, ncp: &NestedControlPlane, kind: ComponentKind) -> Option<Component> {
        let name = ncp.spec.component_name(kind)?;
        Some(match kind {
            ComponentKind::Etcd => self.get::<NestedEtcd>(name).await?.into(),
            ComponentKind::ApiServer => self.get::<NestedAPIServer>(name).await?.into(),
            ComponentKind::ControllerManager => self.get::<NestedControllerManager>(name).await?.into(),
            ComponentKind::Scheduler => return None,
        })
    }

    async fn get<K>(&self, name: &str) -> Option<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned,
    {
        // In a URL path, an invalid name could resolve to another object.
        let name = dns1123_subdomain(name).is_empty().then_some(name)?;
        Api::namespaced(self.client.clone(), self.namespace).get(name).await.ok()
    }
}

/// Replaces the paths of a component's fields with their paths in a ProviderConfig.
fn with_config_paths(kind: ComponentKind, warning: String) -> String {
    ["replicas", "resources", "patches"].into_iter().fold(warning, |warning, field| {
        warning.replace(&format!(" spec.{field}"), &format!(" spec.{}.{field}", kind.field()))
    })
}
