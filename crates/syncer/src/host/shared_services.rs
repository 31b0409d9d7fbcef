//! Reads the Services that a host shares. This runs with each check of the host, so a cluster adds no request.

use allotment_api::reasons::HostReason;
use allotment_fields::Fields as _;
use allotment_workloads::{Kind, Object};
use futures::future::try_join_all;
use http::Method;

use super::ingress_access::read_controllers;
use crate::connections::{Connection, Problem, within_timeout};
use crate::translate::network_policy::SharedBackend;
use crate::translate::offers::Alias;
use crate::views::Service;

#[derive(Default)]
pub(super) struct SharedServices {
    pub(super) usable: Vec<SharedBackend>,
    pub(super) aliases: Vec<Alias>,
    /// The problem with each of the others.
    faults: Vec<String>,
    /// The Services of the ingress controllers, if Pods may reach them.
    pub(super) controllers: Vec<SharedBackend>,
    /// Whether `spec.ingress.reachableFromPods` has no effect.
    lacks_controller: bool,
}

impl SharedServices {
    pub(super) async fn read(host: &Connection) -> Result<Self, Problem> {
        let mut names: Vec<_> = host.settings.shared_services.iter().map(|it| (&it.namespace, &it.name)).collect();
        names.sort_unstable();
        names.dedup();
        // The platform's role can list Services everywhere, but get them only in its own namespaces.
        let path = |(namespace, name): &(&String, &String)| {
            format!("{}?fieldSelector=metadata.name%3D{name}", Kind::Service.path(namespace, ""))
        };
        let paths: Vec<String> = names.iter().map(path).collect();
        let reads: Vec<_> = paths.iter().map(|path| host.api.send(Method::GET, path, None)).collect();
        let lists = within_timeout(try_join_all(reads)).await.map_err(|error| Problem::of_request(&error))?;
        let mut shared = SharedServices::default();
        for ((namespace, name), list) in names.into_iter().zip(lists) {
            let Some(service) = list.list("items").first() else {
                shared.faults.push(format!("Service {namespace}/{name} does not exist"));
                continue;
            };
            if Service(service).is_external_name() {
                let external_name = service.text("spec.externalName").to_owned();
                shared.aliases.push(Alias { namespace: namespace.clone(), name: name.clone(), external_name });
                continue;
            }
            match SharedBackend::of(&Object::new(service.clone())) {
                Ok(backend) => shared.usable.push(backend),
                Err(lack) => shared.faults.push(format!("Service {namespace}/{name} needs {lack}")),
            }
        }
        shared.controllers = read_controllers(host).await.map_err(|error| Problem::of_request(&error))?;
        let is_wanted = host.settings.ingress.as_ref().is_some_and(|ingress| ingress.reachable_from_pods);
        shared.lacks_controller = is_wanted && shared.controllers.is_empty();
        Ok(shared)
    }

    /// Returns the result of the condition `SharedServices`, unless the host shares none.
    pub(super) fn result(&self) -> Option<Result<(), Problem>> {
        if self.lacks_controller {
            let message = "spec.ingress.reachableFromPods has no effect, because no Service with a selector in \
                           spec.ingress.namespaces has the port for HTTP; correct spec.ingress.httpPort, or add the \
                           controller's address to spec.egress";
            return Some(Err(Problem::new(HostReason::InvalidConfig, message)));
        }
        if self.faults.is_empty() {
            return (!self.usable.is_empty() || !self.aliases.is_empty()).then_some(Ok(()));
        }
        let message = format!("{}; correct the Service on the host, or spec.sharedServices", self.faults.join("; "));
        Some(Err(Problem::new(HostReason::InvalidConfig, message)))
    }
}
