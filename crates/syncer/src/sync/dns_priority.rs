//! Lets CoreDNS take free quota before the cluster's other Pods.

use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_framework::ReconcileError;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object, is_finished};
use tokio::time::Instant;

use super::{Result, Scope, Work};
use crate::cache;
use crate::names::Source;
use crate::settings::{BASIC_RESOURCES, Settings, quantity};
use crate::translate::dns;
use crate::translate::pod::References;
use crate::translate::pod::resources::{self, HostRules, LIMITS, REQUESTS};

/// The time for which each attempt to start a Pod waits for CoreDNS. It is twice the grace period of CoreDNS. The wait
/// must end, because CoreDNS can depend on another Pod, such as that of a webhook.
const DNS_TIMEOUT: Duration = Duration::from_secs(10);
/// An upper bound for the ConfigMaps, or the Secrets, that hold the Corefile, CA certificates and two Pods' tokens.
const MAX_SYSTEM_OBJECTS: usize = 8;

impl Scope<'_> {
    /// Returns how much longer a Pod must wait for CoreDNS before its next attempt to start.
    pub(super) async fn dns_delay(&self, source: &Source, pod: &Object) -> Result<Option<Duration>> {
        let must_wait = !dns::is_pod(&source.namespace, &source.name) && self.dns_needs_quota(pod).await?;
        let mut memory = self.state.memory();
        let now = Instant::now();
        let deadline = memory.dns_deadlines.remove(source).unwrap_or(now + DNS_TIMEOUT);
        if !must_wait || deadline <= now {
            return Ok(None);
        }
        memory.dns_deadlines.insert(source.clone(), deadline);
        Ok(Some(deadline - now))
    }

    /// Returns whether a Pod of CoreDNS is not on the host yet, or is about to be created and must precede `waiting`.
    async fn dns_needs_quota(&self, waiting: &Object) -> Result<bool> {
        let sources = &self.syncer.leader.replica.sources;
        let tenant = &self.cluster.tenant;
        let mut pods = sources.entries(tenant, Kind::Pod, Some(dns::NAMESPACE)).await.map_err(ReconcileError::other)?;
        pods.retain(|pod| dns::is_pod(&pod.namespace, &pod.name));
        let mut has_active_copy = false;
        for pod in pods {
            let name = Source::new(Kind::Pod, &pod.namespace, &pod.name).copy_name();
            let Some(copy) = self.syncer.cache.text(Kind::Pod, &self.cluster.namespace, &name) else { return Ok(true) };
            if !has_active_copy {
                self.turn.spend(copy.len()).await;
                has_active_copy = cache::parse(&copy).is_some_and(|copy| !copy.is_terminating() && !is_finished(&copy));
            }
        }
        if has_active_copy {
            return Ok(false);
        }
        if let Some(deployment) = self.read(&Source::new(Kind::Deployment, dns::NAMESPACE, dns::DEPLOYMENT)).await? {
            return Ok(deployment.int("spec.replicas") != Some(0));
        }
        // A cluster's only Pod creates CoreDNS while it starts, which is faster, but takes its quota first.
        let has_many_pods = sources.count(tenant, Kind::Pod).await.map_err(ReconcileError::other)? > 1;
        let must_wait = has_many_pods || !leaves_room_for_dns(waiting, self.settings, &self.host_rules(None));
        if must_wait {
            self.enqueue(&Work::Dns);
        }
        Ok(must_wait)
    }
}

/// Returns whether an unused quota clearly fits both `pod` and CoreDNS. An overestimate costs only a short wait.
fn leaves_room_for_dns(pod: &Object, settings: &Settings, rules: &HostRules) -> bool {
    // Only the host knows the overhead of a RuntimeClass.
    if settings.runtime_class.is_some() {
        return false;
    }
    let Some((_, deployment)) = dns::objects(&settings.dns_image).pop() else { return false };
    let mut specs = [pod.field("spec").clone(), deployment.field("spec.template.spec").clone()];
    specs.iter_mut().for_each(|spec| resources::apply_defaults(spec, settings, rules));
    let objects = References::of(pod).sources.len() + settings.image_pull_secrets.len() + MAX_SYSTEM_OBJECTS;
    settings.quota.iter().all(|(entry, hard)| {
        let resource = ["count/", "requests.", "limits."].into_iter().find_map(|prefix| entry.strip_prefix(prefix));
        match resource.unwrap_or(entry) {
            "pods" => settings.limit(entry) >= Some(specs.len()),
            "configmaps" | "secrets" => settings.limit(entry) >= Some(objects),
            // The CPU limit of CoreDNS depends on the host's rules.
            _ if entry == "limits.cpu" => false,
            resource if BASIC_RESOURCES.contains(&resource) => {
                let list = if entry.starts_with("limits.") { LIMITS } else { REQUESTS };
                let [own, server] = specs.each_ref().map(|spec| max_usage(spec, list, resource));
                // The other half is for the containers that the syncer or the host adds.
                own.saturating_add(server) <= nanos(hard) / 2
            }
            _ => true,
        }
    })
}

/// Returns an upper bound for the requests or the limits of a Pod's spec, in billionths of the resource's unit.
fn max_usage(spec: &Value, list: &str, resource: &str) -> i128 {
    let holders = spec.list("initContainers").iter().chain(spec.list("containers")).chain([spec]);
    holders.filter_map(|holder| holder.field(list).get(resource)).map(nanos).fold(0, i128::saturating_add)
}

fn nanos(amount: &Value) -> i128 {
    quantity(amount.text("")).map_or(0, |amount| amount.nanos())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::{object, settings};

    #[test]
    fn only_a_pod_well_within_the_quota_leaves_room_for_coredns() {
        for (config, spec, expected) in [
            ("", "containers: [{}]", true),
            ("", "containers: [{resources: {requests: {cpu: '2', memory: 4Gi}}}]", true),
            ("", "containers: [{resources: {requests: {cpu: '8'}}}]", false),
            ("", "initContainers: [{resources: {limits: {memory: 32Gi}}}]", false),
            ("", "resources: {requests: {memory: 16Gi}}", false),
            ("quota: {pods: 2}", "containers: [{}]", true),
            ("quota: {count/pods: 1}", "containers: [{}]", false),
            ("quota: {secrets: 1}", "containers: [{}]", false),
            ("quota: {limits.memory: 2Gi}", "containers: [{}, {}, {}, {}]", false),
            ("runtimeClassName: kata", "containers: [{}]", false),
        ] {
            let pod = object(Kind::Pod, &format!("spec: {{{spec}}}"));
            assert_eq!(
                leaves_room_for_dns(&pod, &settings(config), &HostRules::default()),
                expected,
                "{config}; {spec}"
            );
        }
    }
}
