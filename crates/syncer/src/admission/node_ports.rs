//! Decides whether a Service can have the node ports that it names. All clusters of a host share its ports.

use allotment_api::hosts::Freedom;
use allotment_apiserver::server::AdmissionRequest;
use allotment_apiserver::status::ApiError;
use allotment_framework::ObjectKey;
use allotment_machinery::field::{FieldError, Path};
use allotment_workloads::{Kind, Object};

use super::{host_unavailable, invalid};
use crate::connections::{Connection, within_timeout};
use crate::names::{CLUSTER, Source, VirtualCluster};
use crate::replica::{VirtualClusters, request_of};
use crate::translate::node_ports::mark_fixed;
use crate::views::Service;

impl VirtualClusters {
    /// Marks the `chosen` ports of an active Service as fixed, or says why it cannot have them.
    pub(super) async fn fix_node_ports(
        &self,
        request: &mut AdmissionRequest<'_>,
        cluster: &VirtualCluster,
        host: &Connection,
        chosen: &[i64],
    ) -> Result<(), ApiError> {
        let path = Path::new("spec").child("ports");
        if !host.settings.allows(Freedom::NodePorts) {
            let Some(port) = chosen.first() else { return Ok(()) };
            let detail = format!("the host allocates node ports; remove the node port {port}");
            return Err(invalid(request, &[FieldError::forbidden(&path, detail)]));
        }
        // The host decides a race, but its message does not say who has the port.
        let services = within_timeout(host.api.list(Kind::Service, "")).await.map_err(|_| host_unavailable())?;
        for service in services.iter().filter(|service| service.namespace() != cluster.namespace) {
            let Some(port) = Service(service).node_ports().into_iter().find(|port| chosen.contains(port)) else {
                continue;
            };
            let holder = self.describe_holder(host, service).await;
            let detail = format!(
                "{holder} has the node port {port}, and all clusters of the host share its ports; choose another port, \
                 or remove nodePort to get a free one"
            );
            return Err(invalid(request, &[FieldError::forbidden(&path, detail)]));
        }
        mark_fixed(request.object, chosen);
        Ok(())
    }

    async fn describe_holder(&self, host: &Connection, service: &Object) -> String {
        let Some(source) = Source::of_copy(service) else { return "a Service of the host".to_owned() };
        match self.find_request(host, service.namespace()).await {
            Some(request) => format!("Service {}/{} in cluster {request}", source.namespace, source.name),
            None => "another cluster".to_owned(),
        }
    }

    /// Returns the request of the cluster with this host namespace. Tenants must not learn about each other.
    async fn find_request(&self, host: &Connection, namespace: &str) -> Option<ObjectKey> {
        if !host.config.spec.serves_only_owner() {
            return None;
        }
        let namespace = within_timeout(host.api.get(Kind::Namespace, "", namespace)).await.ok()??;
        let (home, name) = namespace.annotation(CLUSTER)?.split_once('/')?;
        request_of(&*self.directory.controllers()?.cluster(&ObjectKey::new(home, name))?)
    }
}
