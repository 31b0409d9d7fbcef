//! Keeps the names that a cluster's CoreDNS resolves for the platform's machine current.

use std::net::Ipv4Addr;

use allotment_api::hosts::Freedom;
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};

use super::traffic::ROUTE_KINDS;
use super::{REJECTION_RETRY_INTERVAL, Result, Scope, Syncer, Work};
use crate::api::{code, rejection};
use crate::names::Source;
use crate::translate::dns;
use crate::translate::local_names::{self, IMPORT, LocalNames};
use crate::translate::traffic::host_names;

/// Annotation on the copy of a CoreDNS Pod: the version of the names that its volume should have.
const NAMES_VERSION: &str = "virtual.allotment.dev/names-version";

impl Syncer {
    /// Returns the address to which published names lead in Pods, if the address for visitors is a loopback address.
    pub(super) fn local_controller(&self) -> Option<Ipv4Addr> {
        let settings = &self.connection.settings;
        let is_local = settings.owner.is_some() || settings.ingress.as_ref().is_some_and(|it| it.domain == "localhost");
        if !is_local {
            return None;
        }
        Some(self.wiring.controllers.first()?.cluster_ip)
    }
}

impl Scope<'_> {
    /// Creates the ConfigMap of CoreDNS, or updates the names in it.
    pub(super) async fn ensure_dns_config(&self, mut desired: Value) -> Result<Object> {
        let names = self.local_names().await;
        names.apply(&mut desired);
        let current = self.read_or_create(Kind::ConfigMap, desired).await?;
        let mut next = current.to_value();
        names.apply(&mut next);
        self.report_names(&names, &current, &next).await;
        if next != *current {
            self.write_names(&current, next).await?;
        }
        Ok(current)
    }

    async fn local_names(&self) -> LocalNames {
        let has_machine = self.settings.allows(Freedom::Machine);
        let mut names = LocalNames { has_machine, controller: self.syncer.local_controller(), published: [].into() };
        if names.controller.is_none() {
            return names;
        }
        for kind in ROUTE_KINDS {
            let of_copy = |copy: &Object| Some(Vec::from_iter(host_names(kind, copy).into_iter().map(str::to_owned)));
            names.published.extend(self.map_copies(kind, of_copy).await.into_iter().flatten());
        }
        names
    }

    /// Tells the tenant about the names that the next state of the ConfigMap does not resolve.
    async fn report_names(&self, names: &LocalNames, current: &Object, next: &Value) {
        for name in names.withdrawn_from(current) {
            let message = format!(
                "Pods no longer reach {name}, because the host serves tenants or its settings have changed; an \
                 administrator can check `allot get hosts`"
            );
            self.warn(Kind::ConfigMap, current, "Inactive", &message).await;
        }
        if names.lack_import(next) {
            let message = format!(
                "Pods cannot resolve the machine and the cluster's published names; add the line `{IMPORT}` to the \
                 server block of the Corefile"
            );
            self.warn(Kind::ConfigMap, current, "Inactive", &message).await;
        } else if let Some(line) = names.missing_stamp(next) {
            let message = format!(
                "CoreDNS can miss a change of the cluster's published names; add the line `{line}` to the server \
                 block of the Corefile"
            );
            self.warn(Kind::ConfigMap, current, "Inactive", &message).await;
        }
    }

    /// Updates the ConfigMap. If the cluster rejects that, its Pods run on with the earlier names.
    async fn write_names(&self, current: &Object, next: Value) -> Result<()> {
        let Err(error) = self.tenant.update(Kind::ConfigMap, "", next).await else { return Ok(()) };
        let cause = match rejection(&error) {
            Some(message) => message,
            // The Pods of that webhook must be able to start.
            None if code(&error) == Some(500) => "the API server has failed, for example to call a webhook",
            None => return Err(error.into()),
        };
        let message = format!(
            "the names of the machine and the cluster's published names are outdated, because the platform cannot \
             update this ConfigMap: {cause}; allow the update, or delete the ConfigMap to get a new one"
        );
        self.warn(Kind::ConfigMap, current, "FailedSync", &message).await;
        self.syncer.queue.add_after(Work::Dns.key(&self.cluster.namespace), REJECTION_RETRY_INTERVAL);
        Ok(())
    }

    /// Makes the kubelet update the volume of CoreDNS. Unless the Pod changes, it does that only once in a minute.
    pub(super) async fn refresh_names(&self) -> Result<()> {
        let source = Source::new(Kind::ConfigMap, dns::NAMESPACE, dns::DEPLOYMENT);
        let config_map = self.read(&source).await?;
        let Some(version) = config_map.and_then(|it| local_names::version(&it)) else { return Ok(()) };
        let outdated = |copy: &Object| {
            let pod = Source::of_copy(copy)?;
            let is_current = copy.is_terminating() || copy.annotation(NAMES_VERSION) == Some(&version);
            (dns::is_pod(&pod.namespace, &pod.name) && !is_current).then(|| copy.to_value())
        };
        for mut copy in self.map_copies(Kind::Pod, outdated).await {
            // The store's watch may not have reported the ConfigMap's change yet, and its copy must come first.
            self.state.memory().copies.insert(source.clone(), false);
            self.ensure_data(std::slice::from_ref(&source)).await?;
            copy.set_entry("metadata.annotations", NAMES_VERSION, version.as_str());
            self.host.update(Kind::Pod, "", copy).await?;
        }
        Ok(())
    }
}
