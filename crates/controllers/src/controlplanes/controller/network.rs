//! Determines the API server's addresses, and maintains its Service on the runtimes that have no Pods.

use std::sync::Arc;

use allotment_api::controlplanes::{ApiEndpoint, ComponentKind, RuntimeKind};
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_core::controlplanes::endpoint::{
    external_network, render_endpoint_slice, render_service, set_default_endpoint, user_endpoint,
};
use allotment_core::controlplanes::joinable::{first_service_ips, tunnel};
use allotment_core::controlplanes::orphaning::reclaim;
use allotment_core::controlplanes::ownership::has_claimed_name;
use allotment_core::controlplanes::update::{has_untried_patches, last_good};
use allotment_core::controlplanes::{FIRST_SERVICE_IP, Network, Problem};
use allotment_framework::{ObjectKey, is_conflict, with_timeout};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::{Api, ResourceExt};

use super::{Pass, bounded};
use crate::controlplanes::RuntimeError;
use crate::controlplanes::writes::Object;

impl Pass<'_> {
    /// Returns the addresses for certificates and kubeconfigs.
    pub(super) async fn ensure_network(&mut self) -> Result<Network, RuntimeError> {
        if !has_claimed_name(&self.ncp) {
            return Ok(Network::default());
        }
        let apiserver = self.report.get(ComponentKind::ApiServer);
        let mut service = self.report.workload(ComponentKind::ApiServer).and_then(|workload| workload.service.clone());
        if let Some(service) = service.as_mut().filter(|_| self.nodes.has_tunnel()) {
            tunnel::add_port(service);
        }
        let mut network = bounded(self.runtime()?.prepare(&self.plane, service.as_ref())).await?;
        let is_managed = apiserver.is_some_and(|report| report.is_managed());
        if !is_managed {
            self.delete_service().await?;
        } else if self.plane.runtime != RuntimeKind::Kubernetes {
            self.ensure_service(&network.endpoint).await?;
        }
        let external = apiserver.filter(|report| report.is_external);
        let external = external.and_then(|report| external_network(&self.ncp, &report.component));
        if is_managed || external.is_some() {
            network = external.unwrap_or(network);
            self.controller.writes.edit(&mut self.ncp, |ncp| set_default_endpoint(ncp, &network.endpoint)).await?;
        }
        if let Some(endpoint) = user_endpoint(&self.ncp) {
            network.extra_sans.push(std::mem::replace(&mut network.endpoint, endpoint.clone()).host);
        }
        network.extra_sans.extend(self.cluster.as_ref().and_then(|cluster| cluster.endpoint_host.clone()));
        network.extra_sans.extend(self.service_ips());
        Ok(network)
    }

    /// Returns the addresses that the Service `kubernetes` can have.
    fn service_ips(&self) -> Vec<String> {
        let role = ComponentKind::ApiServer;
        // The logical runtime applies no flags.
        let Some(planned) = self.report.workload(role).filter(|_| self.plane.runtime != RuntimeKind::Logical) else {
            return vec![FIRST_SERVICE_IP.to_owned()];
        };
        // The last good spec keeps running if the program rejects new patches.
        let changed = self.report.get(role).filter(|report| has_untried_patches(&report.component));
        let previous = changed.and_then(|report| last_good(&report.component, |spec| self.render(role, spec)));
        previous.iter().map(|(_, workload)| workload).chain([planned]).flat_map(first_service_ips).collect()
    }

    pub(super) async fn delete_service(&self) -> Result<(), kube::Error> {
        let (service, slice) = self.owned_service();
        if let Some(slice) = slice {
            self.controller.writes.delete(slice.as_ref()).await?;
        }
        match service.filter(|_| self.plane.runtime != RuntimeKind::Kubernetes) {
            Some(service) => self.controller.writes.delete(service.as_ref()).await,
            None => Ok(()),
        }
    }

    async fn ensure_service(&self, endpoint: &ApiEndpoint) -> Result<(), RuntimeError> {
        let (service, slice) = self.owned_service();
        self.ensure_object(service, render_service(&self.plane, endpoint), |service| {
            let spec = service.spec.as_ref()?;
            Some((spec.selector.clone(), spec.ports.as_ref()?.first()?.port))
        })
        .await?;
        self.ensure_object(slice, render_endpoint_slice(&self.plane, endpoint), |slice| {
            Some((slice.endpoints.as_ref()?.first()?.addresses.clone(), slice.ports.as_ref()?.first()?.port))
        })
        .await
    }

    /// Creates an object, or recreates it if its `target` differs. Some of the fields involved are immutable.
    async fn ensure_object<K, T: PartialEq>(
        &self,
        existing: Option<Arc<K>>,
        desired: K,
        target: fn(&K) -> T,
    ) -> Result<(), RuntimeError>
    where
        K: Object<Scope = NamespaceResourceScope> + std::fmt::Debug,
    {
        let writes = &self.controller.writes;
        match existing {
            Some(existing) if target(&existing) == target(&desired) => return Ok(()),
            Some(existing) => writes.delete(existing.as_ref()).await?,
            None => {}
        }
        match writes.create(&desired).await {
            Err(error) if is_conflict(&error) => {}
            result => return Ok(result.map(drop)?),
        }
        let api = Api::<K>::namespaced(self.controller.client.clone(), &self.plane.namespace);
        let name = desired.name_any();
        let mut live = with_timeout(api.get(&name)).await?;
        writes.edit(&mut live, |live| reclaim(live.meta_mut(), &self.plane)).await?;
        if !self.plane.owns(live.meta()) {
            let message = format!("{} {name} does not belong to this control plane; delete it", K::kind(&()));
            return Err(Problem::new(Reason::NameConflict, message).into());
        }
        // Either the cache lags, or the label that the watch selects was removed.
        Ok(writes.edit(&mut live, |live| live.labels_mut().extend(desired.labels().clone())).await?)
    }

    fn owned_service(&self) -> (Option<Arc<Service>>, Option<Arc<EndpointSlice>>) {
        let key = ObjectKey::new(&self.plane.namespace, self.plane.workload_name(ComponentKind::ApiServer));
        let state = self.controller.cache.read();
        let service = state.services.get(&key).filter(|service| self.plane.owns(&service.metadata));
        let slice = state.endpoint_slices.get(&key).filter(|slice| self.plane.owns(&slice.metadata));
        (service.cloned(), slice.cloned())
    }
}
