//! Observes what the sleep of a cluster that wakes on a visit depends on (docs/adr/visits.md).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use allotment_api::hosts::URLS;
use allotment_api::reasons::HostCondition;
use allotment_core::nodes::ImageFault;
use allotment_fields::Fields as _;
use allotment_lifecycle::{Backend, Backends, START_TIMEOUT};
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object, has_outdated_pods, is_finished, pod_selector};
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::pods::scheduling_message;
use super::{Lifecycle, Result, failed};
use crate::connections::has_passed;
use crate::host::visits::{has_unrouted_entrance, is_routed};
use crate::names::Source;
use crate::replica::parse;
use crate::settings::Settings;
use crate::sync::{MAX_URLS, PublishedRoute};
use crate::translate::stop::{Mark, runs_to_completion};
use crate::translate::traffic::visits::{BackendPort, backend_ports, selects_other_protocol};
use crate::translate::{readiness, restarts};
use crate::views::Service;

/// The restarts after which a container counts as failing. Many exit once or twice until their database is ready.
const MAX_RESTARTS: i32 = 3;

/// A Service behind a route, with the state of its best Pod.
pub(super) struct ObservedBackend {
    source: Source,
    /// `None` if the Service does not exist.
    service: Option<Object>,
    ports: BTreeSet<BackendPort>,
    state: Backend,
    /// Says why the Service has no ready Pod.
    cause: String,
}

impl ObservedBackend {
    /// Returns the ports of a Pod to which this Service leads the requests of routes.
    pub(super) fn ports_of(&self, pod: &Object) -> Vec<u16> {
        let Some(service) = self.service.as_ref().filter(|it| Service(it).has_selector()) else { return Vec::new() };
        if service.namespace() != pod.namespace() || !pod_selector(Kind::Service, service).matches(pod.labels()) {
            return Vec::new();
        }
        self.ports.iter().filter_map(|port| port.target(service, pod)).collect()
    }
}

impl Lifecycle<'_> {
    /// Returns the time since which one syncer has had the cluster. Visits before it may have got an error.
    pub(super) fn synced_since(&self) -> Option<Timestamp> {
        if self.hosts.is_stopping() {
            return None;
        }
        self.hosts.syncer(&self.cluster.host)?.synced_since(self.cluster)
    }

    /// Says why no visit reaches the listener of the cluster's host.
    pub(super) fn find_host_obstacle(&self) -> Option<String> {
        let host = &self.cluster.host;
        let config = self.hosts.config(host)?;
        let audience = self.hosts.audience(host);
        if config.spec.ingress.is_none() {
            let fix = audience.can(&format!("run `allot create host {host} --domain DOMAIN`"));
            return Some(format!("host {host} publishes no routes, so no visit can wake it; {fix}"));
        }
        if has_passed(&config, HostCondition::Visits) {
            return None;
        }
        let fix = audience.can(&format!("check the condition Visits of host {host}"));
        let routes = self.published_routes();
        // A cluster without routes could get one at any entrance while it sleeps.
        if routes.is_empty() || !has_unrouted_entrance(&config) {
            return Some(format!("the host's check of visits has not passed; {fix}"));
        }

        routes.iter().find_map(|route| {
            let entrance = route.entrances.iter().find(|entrance| !is_routed(&config, entrance))?;
            let route = describe(&route.source);
            Some(format!("{route} uses {entrance}, through which no visit reaches the platform; {fix}"))
        })
    }

    /// Names an object whose traffic the listener cannot take.
    pub(super) async fn find_route_obstacle(&self) -> Result<Option<String>> {
        const FIX: &str = "to sleep anyway, run `allot sleep cluster` with --wake-on-visit=false and --after-idle";
        if let Some(service) = self.find_published_service().await? {
            return Ok(Some(format!("{service} is published, and the platform cannot see its visits; {FIX}")));
        }
        if self.object.annotations().get(URLS).is_some_and(|urls| urls.split(' ').count() >= MAX_URLS) {
            return Ok(Some(format!("it has {MAX_URLS} or more URLs; publish fewer host names, or use a wildcard")));
        }
        if self.hosts.syncer(&self.cluster.host).is_some_and(|syncer| syncer.lacks_visit_service(self.cluster)) {
            let message = "the host rejects the Service through which visits reach the platform; leave room for one \
                           more Service in the cluster's quota";
            return Ok(Some(message.to_owned()));
        }
        let Some(config) = self.hosts.config(&self.cluster.host) else { return Ok(None) };
        let settings = Settings::new(&config.spec);
        for route in self.published_routes() {
            if let Some(problem) = self.check_route(&route, &settings).await? {
                let route = describe(&route.source);
                return Ok(Some(format!("{route} {problem}, so the platform cannot answer its visits; {FIX}")));
            }
        }
        Ok(None)
    }

    /// Names a route whose copy leads to the Pods.
    pub(super) fn find_route_to_pods(&self) -> Option<String> {
        let route = self.published_routes().into_iter().find(|route| route.leads_to_pods)?;
        Some(describe(&route.source))
    }

    pub(super) fn has_copied_routes(&self) -> bool {
        self.hosts.syncer(&self.cluster.host).is_some_and(|syncer| syncer.has_copied_routes(self.cluster))
    }

    /// Returns whether a controller has yet to replace Pods, which a wake would otherwise start.
    pub(super) async fn is_rolling_out(&self) -> Result<bool> {
        for kind in [Kind::Deployment, Kind::StatefulSet] {
            if self.find(kind, |workload| has_outdated_pods(kind, workload).then(String::new)).await?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn published_routes(&self) -> Vec<PublishedRoute> {
        let syncer = self.hosts.syncer(&self.cluster.host);
        syncer.map(|syncer| syncer.published_routes(self.cluster)).unwrap_or_default()
    }

    async fn read(&self, source: &Source) -> Result<Option<Object>> {
        self.sources().get(&self.cluster.tenant, source).await.map_err(failed)
    }

    /// Says why the listener cannot replace the backends of a route.
    async fn check_route(&self, route: &PublishedRoute, settings: &Settings) -> Result<Option<String>> {
        let kind = route.source.kind;
        if kind == Kind::GRPCRoute {
            return Ok(Some("serves gRPC".to_owned()));
        }
        if route.has_protected_backend {
            return Ok(Some("is protected by an annotation of its Service".to_owned()));
        }
        let Some(object) = self.read(&route.source).await? else { return Ok(None) };
        if selects_other_protocol(settings, kind, &object) {
            return Ok(Some("uses TLS or gRPC to reach its backend".to_owned()));
        }
        for port in BTreeSet::from_iter(backend_ports(kind, &object)) {
            let Some(service) = self.read(&port.service).await? else { continue };
            if port.has_other_protocol(&service) || selects_other_protocol(settings, Kind::Service, &service) {
                return Ok(Some(format!("uses TLS or gRPC to reach {}", describe(&port.service))));
            }
        }
        Ok(None)
    }

    pub(super) async fn read_backends(&self) -> Result<Vec<ObservedBackend>> {
        let mut services: BTreeMap<Source, BTreeSet<BackendPort>> = BTreeMap::new();
        for route in self.published_routes() {
            let Some(object) = self.read(&route.source).await? else { continue };
            for port in backend_ports(route.source.kind, &object) {
                services.entry(port.service.clone()).or_default().insert(port);
            }
        }
        let mut backends = Vec::new();
        for (source, ports) in services {
            let service = self.read(&source).await?;
            // The endpoints of a Service without a selector are up to the tenant.
            let is_manual = service.as_ref().is_some_and(|service| !Service(service).has_selector());
            let state = if is_manual { Backend::Ready } else { Backend::WithoutPods };
            let problem = if service.is_some() { "selects no Pod" } else { "does not exist" };
            let cause = format!("{} {problem}, but a route leads to it", describe(&source));
            backends.push(ObservedBackend { source, service, ports, state, cause });
        }
        Ok(backends)
    }

    /// Gives each backend the state of its best Pod.
    pub(super) async fn observe_backends(
        &self,
        backends: &mut [ObservedBackend],
        since_wake: Duration,
    ) -> Result<Backends> {
        let now = self.hosts.leader.env.now();
        let selectors: Vec<_> =
            backends.iter().map(|it| it.service.as_ref().map(|service| pod_selector(Kind::Service, service))).collect();
        let mut are_all_ready = true;
        let mut awaits_dependency = false;
        for entry in self.sources().entries(&self.cluster.tenant, Kind::Pod, None).await.map_err(failed)? {
            tokio::task::yield_now().await;
            let Some(pod) = parse(&entry.body()).filter(|pod| !is_finished(pod) && !pod.is_terminating()) else {
                continue;
            };
            let mut state = state_of(&pod);
            if state == Backend::Starting && is_overdue(&pod, since_wake, now) {
                state = Backend::Failing;
            }
            if state == Backend::Starting && !runs_to_completion(&pod) {
                are_all_ready = false;
                awaits_dependency |= should_become_ready(&pod, now);
            }
            for (backend, selector) in backends.iter_mut().zip(&selectors) {
                let is_selected = selector.as_ref().is_some_and(|selector| selector.matches(pod.labels()));
                if is_selected && backend.source.namespace == pod.namespace() && state > backend.state {
                    backend.state = state;
                    backend.cause = describe_unready(&pod);
                }
            }
        }

        let best = backends.iter().max_by_key(|backend| backend.state);
        let states = backends.iter().map(|backend| backend.state).collect();
        Ok(Backends { states, are_all_ready, awaits_dependency, cause: best.map(|backend| backend.cause.clone()) })
    }

    /// Returns whether the host has yet to list a ready Pod. A route that returned now would give an error.
    pub(super) async fn awaits_endpoints(&self, backends: &[ObservedBackend]) -> bool {
        let Some(syncer) = self.hosts.syncer(&self.cluster.host) else { return false };
        let unready = syncer.services_without_endpoints(self.cluster).await;
        backends.iter().any(|it| it.state == Backend::Ready && unready.contains(&it.source.copy_name()))
    }
}

fn state_of(pod: &Object) -> Backend {
    if pod.is("Ready") {
        return Backend::Ready;
    }
    let holds_no_room = matches!(Mark::of(pod), Some(Mark::Sleeping | Mark::AwaitingQuota));
    if holds_no_room && scheduling_message(pod).is_some() {
        return Backend::WithoutRoom;
    }
    let is_failing = containers(pod).any(|container| find_lasting_fault(pod, container).is_some());
    if is_failing { Backend::Failing } else { Backend::Starting }
}

/// A server that was broken before the sleep must not delay every wake. That of a new copy or rollout has no such record.
fn should_become_ready(pod: &Object, now: Timestamp) -> bool {
    if restarts::has_run_before(pod) {
        return readiness::is_returning(pod, now);
    }
    scheduling_message(pod).is_none()
}

/// A Pod starts with the wake, unless a later rollout has created it.
fn is_overdue(pod: &Object, since_wake: Duration, now: Timestamp) -> bool {
    let created = pod.time("metadata.creationTimestamp").unwrap_or(now);
    let age = Duration::try_from(now.duration_since(created)).unwrap_or_default();
    since_wake.min(age) >= START_TIMEOUT
}

fn containers(pod: &Object) -> impl Iterator<Item = &Value> {
    pod.list("status.initContainerStatuses").iter().chain(pod.list("status.containerStatuses"))
}

/// Says why a container will not become ready. The text stays the same while the kubelet retries, because each change
/// is a write and an Event.
fn find_lasting_fault(pod: &Object, container: &Value) -> Option<&'static str> {
    match container.text("state.waiting.reason") {
        reason if ImageFault::of_reason(reason).is_some() => Some("cannot get its image; see `kubectl describe pod`"),
        "CreateContainerConfigError" => Some("cannot create a container; see `kubectl describe pod`"),
        _ if restarts::since_last_stop(pod, container) >= MAX_RESTARTS && !container.flag("ready") => {
            Some("has a container that keeps exiting; see `kubectl logs --previous`")
        }
        _ => None,
    }
}

fn describe_unready(pod: &Object) -> String {
    let name = format!("Pod {}/{}", pod.namespace(), pod.name());
    if let Some(message) = scheduling_message(pod) {
        return format!("{name} cannot start: {message}");
    }
    match containers(pod).find_map(|container| find_lasting_fault(pod, container)) {
        Some(fault) => format!("{name} {fault}"),
        None => format!("{name} does not become ready; see `kubectl describe pod` and `kubectl logs`"),
    }
}

fn describe(source: &Source) -> String {
    format!("{} {}/{}", source.kind.name(), source.namespace, source.name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod_with(container: &serde_json::Value) -> Object {
        let metadata = json!({"namespace": "shop", "name": "web", "creationTimestamp": "2027-01-01T00:00:00Z"});
        let pod = json!({"metadata": metadata, "status": {"containerStatuses": [container]}});
        parse(pod.to_string().as_bytes()).unwrap()
    }

    #[test]
    fn failing_pod_is_described_by_its_cause() {
        let waiting = |reason: &str| json!({"state": {"waiting": {"reason": reason}}});
        let cases = [
            (waiting("ContainerCreating"), Backend::Starting, "does not become ready"),
            (json!({"restartCount": 2}), Backend::Starting, "does not become ready"),
            (json!({"restartCount": 3}), Backend::Failing, "keeps exiting"),
            (waiting("ErrImagePull"), Backend::Failing, "cannot get its image"),
            (waiting("ImagePullBackOff"), Backend::Failing, "cannot get its image"),
            (waiting("CreateContainerConfigError"), Backend::Failing, "cannot create a container"),
        ];
        for (container, state, cause) in cases {
            let pod = pod_with(&container);
            assert_eq!(state_of(&pod), state, "{container}");
            assert!(describe_unready(&pod).contains(cause), "{container}");
        }
    }

    #[test]
    fn earlier_sleeps_do_not_make_a_pod_fail() {
        let state_after_five_sleeps = |restart_count: i32| {
            let metadata = json!({"annotations": {"virtual.allotment.dev/earlier-restarts": r#"{"web":5}"#}});
            let status = json!({"containerStatuses": [{"name": "web", "restartCount": restart_count}]});
            let pod = json!({"metadata": metadata, "status": status});
            state_of(&parse(pod.to_string().as_bytes()).unwrap())
        };

        assert_eq!([5, 7, 8].map(state_after_five_sleeps), [Backend::Starting, Backend::Starting, Backend::Failing]);
    }

    #[test]
    fn pod_of_a_later_rollout_gets_its_own_time_to_start() {
        let pod = pod_with(&json!({}));
        let created = pod.time("metadata.creationTimestamp").unwrap();
        let long = START_TIMEOUT * 2;
        assert!(is_overdue(&pod, long, created + long));
        assert!(!is_overdue(&pod, long, created + Duration::from_secs(1)));
        assert!(!is_overdue(&pod, Duration::from_secs(1), created + long));
    }

    #[test]
    fn routes_wait_for_a_server_unless_it_was_broken_before_or_has_no_node() {
        let has_run = r#"virtual.allotment.dev/earlier-restarts: '{"main":1}'"#;
        let unschedulable = "conditions: [{type: PodScheduled, reason: Unschedulable, message: full}]";
        for (annotations, status, expected) in [
            (String::new(), "", true),
            (String::new(), unschedulable, false),
            (has_run.to_owned(), "", false),
            (format!("{has_run}, virtual.allotment.dev/was-ready: 'true'"), "", true),
        ] {
            let pod = crate::translate::tests::object(
                Kind::Pod,
                &format!("metadata: {{annotations: {{{annotations}}}}}, status: {{{status}}}"),
            );
            assert_eq!(should_become_ready(&pod, Timestamp::UNIX_EPOCH), expected, "{annotations} {status}");
        }
    }
}
