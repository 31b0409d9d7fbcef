//! Publishes Ingresses and routes, and reports a cluster's URLs and inactive objects.

use std::collections::BTreeSet;
use std::time::Duration;

use allotment_api::hosts::{Freedom, INACTIVE, InactiveObject, Need, URLS, is_within};
use allotment_api::requests::DeletionPolicy;
use allotment_fields::Fields as _;
use allotment_framework::{Next, ObjectKey, ReconcileError};
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_store::Resource;
use allotment_workloads::{Kind, Object};

use super::host_names::Holder;
use super::visits::VisitMode;
use super::{Result, Scope, Syncer, Work};
use crate::api::{code, rejection};
use crate::names::{PASSED_ANNOTATIONS, Source};
use crate::policy::protection;
use crate::replica::request_of;
use crate::settings::PORT_QUOTAS;
use crate::translate::traffic::{self, Publication, Publisher, forced, route, urls, visits};
use crate::views::Route;

/// The kinds whose copies hold host names.
pub(super) const ROUTE_KINDS: [Kind; 3] = [Kind::Ingress, Kind::HTTPRoute, Kind::GRPCRoute];
/// The versions in which the releases of the Gateway API serve routes.
const ROUTE_VERSIONS: [&str; 4] = ["v1", "v1beta1", "v1alpha3", "v1alpha2"];
/// The time for which changes are collected before they are reported.
const REPORT_DELAY: Duration = Duration::from_millis(500);
/// The listener for visits knows only the host names in these URLs.
pub(crate) const MAX_URLS: usize = 20;
/// The size of the list of inactive objects. The default quota allows fewer.
const MAX_INACTIVE_BYTES: usize = 32 << 10;
/// The Events about one object.
pub(super) const MAX_NOTES: usize = 10;

/// Returns whether the objects of a stored resource decide what is published of the Ingresses and routes.
pub(super) fn affects_routes(resource: &str) -> bool {
    matches!(Kind::of_resource(resource), Some(Kind::Gateway | Kind::IngressClass | Kind::ReferenceGrant))
        || resource.split_once('.').is_some_and(|(plural, group)| route::POLICIES.contains(&(group, plural)))
}

impl Syncer {
    /// Records the host names of an Ingress or a route on the host, also for a cluster that is not served.
    pub(super) fn observe_host_names(&self, kind: Kind, object: &Object) {
        let Some(source) = Source::of_copy(object) else { return };
        let current = self.cache.get(kind, object.namespace(), object.name());
        let names = current.map(|copy| owned_names(kind, &copy)).unwrap_or_default();
        let holder = Holder { namespace: object.namespace().to_owned(), source };
        let unblocked = self.host_names.lock().ignore_poison().observe(holder, names);
        // A certificate must not name what another cluster holds, which can happen in a team's domain or with any name.
        let changed = traffic::host_names(kind, object);
        let mut teams = self.connection.settings.ingress.iter().flat_map(|ingress| &ingress.team_domains);
        let is_in_team_domain = teams.any(|team| changed.iter().any(|name| is_within(name, &team.domain)));
        if is_in_team_domain || self.connection.settings.allows(Freedom::HostNames) {
            self.enqueue_all(&Work::Certificates);
        }
        self.enqueue_holders(unblocked);
    }

    pub(super) fn enqueue_holders(&self, holders: BTreeSet<Holder>) {
        for Holder { namespace, source } in holders {
            if let Some(state) = self.state(&namespace) {
                self.enqueue(&state, &Work::Object(source));
            }
        }
    }
}

impl Scope<'_> {
    /// Returns the cluster's ClusterRequest, while it has one.
    pub(super) fn request(&self) -> Option<ObjectKey> {
        request_of(&*self.cached_cluster()?)
    }

    /// Returns whether the cluster only waits for its deletion, or for its first request. It then publishes nothing.
    pub(super) fn is_unclaimed(&self) -> bool {
        let cluster = self.cached_cluster();
        cluster.is_some_and(|it| it.spec.deletion_policy == Some(DeletionPolicy::WhenIdle) && request_of(&it).is_none())
    }

    /// Enqueues the work that depends on the cluster's request, if that has changed.
    pub(super) fn follow_request(&self) {
        self.follow_mounts();
        self.follow_filling();
        let previous_quota = self.state.memory().quota.replace(self.settings.quota.clone());
        if previous_quota.is_some_and(|previous| previous != self.settings.quota) {
            self.enqueue(&Work::Namespace);
        }
        let request = self.request();
        let previous_request = std::mem::replace(&mut self.state.memory().request, request.clone());
        if previous_request != request {
            // The request decides which domains and offers the cluster can use.
            for work in [Work::Certificates, Work::Routes, Work::Offers, Work::NetworkPolicies, Work::Attribution] {
                self.enqueue(&work);
            }
        }
    }

    pub(super) async fn enqueue_routes(&self) -> Result<()> {
        let has_ports = PORT_QUOTAS.iter().any(|it| self.settings.limit(it) != Some(0));
        for kind in ROUTE_KINDS.into_iter().chain(route::UNPUBLISHED_KINDS).chain(has_ports.then_some(Kind::Service)) {
            self.keys(kind).await?.into_iter().for_each(|source| self.enqueue(&Work::Object(source)));
        }
        Ok(())
    }

    pub(super) async fn sync_route(&self, source: &Source) -> Result<Next> {
        self.release_data();
        self.report_visit_change();
        let Some(object) = self.read(source).await? else {
            self.reserve_names(source, Vec::new());
            self.record_needs(source, Vec::new());
            return self.unpublish(source).await;
        };
        let mut publisher = self.publisher(source.kind, &object).await?;
        // The first result has the names that the cluster may use, and only those are reserved. If another cluster
        // holds some of them, a second result leaves them out.
        let mut result = self.publish(source.kind, &object, &publisher).await?;
        let wanted = result.copy.as_ref().map(|copy| owned_names(source.kind, copy));
        publisher.taken = self.reserve_names(source, wanted.unwrap_or_default());
        if !publisher.taken.is_empty() {
            publisher.holders = self.find_holders(&publisher.taken);
            result = self.publish(source.kind, &object, &publisher).await?;
        }
        let Publication { copy, used, mut notes, needs, .. } = result;
        for source in used.iter().filter_map(Source::secret_of_certificate) {
            let Some(secret) = self.read(&source).await? else { continue };
            if let Err(problem) = self.check_certificate(&secret) {
                notes.push(format!("spec.tls: Secret {} is not used: {problem}", source.name));
            }
        }
        self.record_needs(source, needs);
        for note in notes.iter().take(MAX_NOTES) {
            self.warn(source.kind, &object, "Inactive", note).await;
        }
        let Some(mut desired) = copy else {
            if route::is_route(source.kind) {
                let reason = notes.first().map_or("", String::as_str);
                self.set_route_status(source.kind, &object, publisher.route_status(&object, Err(reason), &used))
                    .await?;
            } else if self.host.cached(source.kind, &source.copy_name()).is_some() {
                // Without a copy, the status belongs to the cluster's own ingress controller.
                self.tenant.set_status(source.kind, &object, json!({"loadBalancer": {}})).await?;
            }
            return self.unpublish(source).await;
        };
        self.report_ignored_annotations(source, &object).await;
        if let Some(retry) = self.follow_backends(&used, &mut desired).await? {
            return Ok(retry);
        }
        let mode = self.follow_visits();
        if mode == VisitMode::Listening && self.ensure_listener_service().await? {
            visits::lead_to_listener(source.kind, &mut desired);
        }
        match self.copy(source, &object, desired, &used).await? {
            Err(retry) if mode == VisitMode::Listening => return Ok(retry),
            Err(retry) => return self.unpublish_if_stranded(source).await.map(|()| retry),
            // A sleep must not change the tenant's route.
            Ok(copy) if mode != VisitMode::Off && traffic::is_reported_before_copy(&object, &copy) => {}
            Ok(copy) if route::is_route(source.kind) => {
                self.set_route_status(source.kind, &object, publisher.route_status(&object, Ok(&copy), &used)).await?;
            }
            Ok(copy) => drop(self.tenant.set_status(source.kind, &object, copy.field("status").clone()).await?),
        }
        Ok(Next::Change)
    }

    /// Reports the annotations that an object's copy is about to lose, or that its controller does not know. Admission
    /// has not warned about them, if the host has changed since.
    async fn report_ignored_annotations(&self, source: &Source, object: &Object) {
        let Some(copy) = self.host.cached(source.kind, &source.copy_name()) else { return };
        let controllers = self.ingress_controllers(&traffic::classes_of(source.kind, &copy));
        for key in copy.annotation(PASSED_ANNOTATIONS).unwrap_or_default().split(' ') {
            let Some(value) = object.annotation(key) else { continue };
            if let Some(warning) = traffic::ignored_annotation(self.settings, &controllers, source.kind, key, value) {
                self.warn(source.kind, object, "AnnotationIgnored", &warning).await;
            }
        }
    }

    async fn publisher(&self, kind: Kind, object: &Object) -> Result<Publisher<'_>> {
        let sources = &self.syncer.leader.replica.sources;
        let own = sources.own_parents(&self.cluster.tenant, kind, object).await.map_err(ReconcileError::other)?;
        let mut grants = Vec::new();
        let namespaces: BTreeSet<String> = route::backends(object).map(|service| service.namespace).collect();
        for namespace in namespaces.iter().filter(|namespace| *namespace != object.namespace()) {
            grants.extend(self.list(Kind::ReferenceGrant, Some(namespace)).await?);
        }
        Ok(Publisher {
            tenant_parents: own,
            grants: Some(grants),
            ..Publisher::new(self.cluster, self.settings, self.request())
        })
    }

    /// Adds the obstacles that only the syncer knows to the publisher's result.
    async fn publish(&self, kind: Kind, object: &Object, publisher: &Publisher<'_>) -> Result<Publication> {
        let mut result = publisher.publish(kind, object);
        let Some(copy) = &result.copy else { return Ok(result) };
        let protection = if route::is_route(kind) {
            self.route_protection(kind, object).await?
        } else {
            forced::describe_unread(self.settings, &self.ingress_controllers(&traffic::classes_of(kind, copy)))
        };
        let obstacle = if self.is_unclaimed() {
            Some("the cluster has no request".to_owned())
        } else {
            self.violations(kind, object).or(protection)
        };
        if let Some(obstacle) = obstacle {
            // The first note becomes the reason in a route's status.
            result.notes.insert(0, format!("the {} is not published: {obstacle}", kind.name()));
            result.copy = None;
        }
        Ok(result)
    }

    /// Describes the first protection that the copy of a route would lack.
    async fn route_protection(&self, kind: Kind, object: &Object) -> Result<Option<String>> {
        if let Some(key) = protection::keys(kind, object, self.settings).first() {
            return Ok(Some(protection::error(key, None).to_string()));
        }
        for source in route::backends(object).collect::<BTreeSet<_>>() {
            let Some(service) = self.read(&source).await? else { continue };
            if let Some(key) = protection::backend_keys(&service, self.settings).first() {
                return Ok(Some(protection::error(key, Some(&source.name)).to_string()));
            }
        }
        for (group, plural) in route::POLICIES {
            for entry in self.entries_at(Resource::new(plural, group), None).await?.1 {
                if self.parse(&entry).await?.is_some_and(|policy| route::is_attached(&policy, kind, object)) {
                    return Ok(Some(format!(
                        "{plural}.{group} {}/{} may restrict access, but the host does not see it; restrict access in the \
                         application or in a proxy in this cluster, and delete the policy",
                        entry.namespace, entry.name
                    )));
                }
            }
        }
        Ok(None)
    }

    async fn set_route_status(&self, kind: Kind, object: &Object, status: Value) -> Result<()> {
        let mut result = self.tenant.set_status(kind, object, status.clone()).await;
        // A stored object does not name its version, so the syncer tries each until the tenant's CRD serves one.
        for version in ROUTE_VERSIONS {
            if result.as_ref().is_err_and(|error| code(error) == Some(404)) {
                result = self.tenant.set_status_in_version(kind, version, object, status.clone()).await;
            }
        }
        match result {
            // The tenant's CRD can lack the status, or have another schema.
            Err(error) if code(&error) == Some(404) || rejection(&error).is_some() => Ok(()),
            result => Ok(result.map(drop)?),
        }
    }

    async fn unpublish(&self, source: &Source) -> Result<Next> {
        if let Some(copy) = self.host.cached(source.kind, &source.copy_name()) {
            self.host.delete(source.kind, &copy).await?;
        }
        Ok(Next::Change)
    }

    /// Reserves host names for an object, and returns those that other clusters hold.
    fn reserve_names(&self, source: &Source, names: Vec<String>) -> Vec<String> {
        let holder = Holder { namespace: self.cluster.namespace.clone(), source: source.clone() };
        let mut all = self.syncer.host_names.lock().ignore_poison();
        // The reservations of a cluster that has been removed would never end.
        let names = if self.state.lanes.is_closed() { Vec::new() } else { names };
        let reservation = all.reserve(holder, names);
        drop(all);
        self.syncer.enqueue_holders(reservation.unblocked);
        reservation.taken
    }

    /// Records what an object waits for, and schedules the cluster's report.
    pub(super) fn record_needs(&self, source: &Source, needs: Vec<Need>) {
        let mut memory = self.state.memory();
        if needs.is_empty() {
            memory.needs.remove(source);
        } else {
            memory.needs.insert(source.clone(), needs);
        }
        drop(memory);
        self.schedule_traffic_report();
    }

    pub(super) fn schedule_traffic_report(&self) {
        // The listener must know a new host name before the ingress controller does.
        let is_listening = self.state.memory().visit_mode == VisitMode::Listening;
        let delay = if is_listening { Duration::ZERO } else { REPORT_DELAY };
        self.syncer.queue.add_after(Work::Traffic.key(&self.cluster.namespace), delay);
    }

    /// Lists the URLs and the inactive objects on the Cluster.
    pub(super) async fn report_traffic(&self) -> Result<()> {
        self.report_urls().await?;
        self.report_inactive_objects().await
    }

    async fn report_urls(&self) -> Result<()> {
        let settings = self.settings.ingress.as_ref();
        let mut all = Vec::new();
        all.extend(self.map_copies(Kind::Ingress, |copy| Some(urls::of_ingress(copy, settings))).await);
        let of_accepted_route = |copy: &Object| Route(copy).is_accepted().then(|| urls::of_route(copy, settings));
        for kind in route::PUBLISHED_KINDS {
            all.extend(self.map_copies(kind, of_accepted_route).await);
        }
        all.extend(self.map_copies(Kind::Service, |copy| Some(urls::of_service(copy))).await);
        if self.settings.allows(Freedom::NodePorts) {
            all.extend(self.map_copies(Kind::Service, |copy| Some(urls::of_node_ports(copy))).await);
        }
        let distinct: BTreeSet<String> = all.into_iter().flatten().collect();
        let mut urls: Vec<String> = distinct.into_iter().collect();
        // Lists show only the first.
        urls.sort_by_key(|url| (url.contains('*'), !url.starts_with("https:")));
        urls.truncate(MAX_URLS);
        self.annotate_cluster(URLS, (!urls.is_empty()).then(|| urls.join(" "))).await
    }

    async fn report_inactive_objects(&self) -> Result<()> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        for (Source { kind, namespace, name }, needs) in &self.state.memory().needs {
            let entry = InactiveObject::new(format!("{} {namespace}/{name}", kind.name()), needs.clone());
            let entry = serde_json::to_string(&entry).map_err(ReconcileError::other)?;
            bytes += entry.len();
            if bytes <= MAX_INACTIVE_BYTES {
                entries.push(entry);
            }
        }
        self.annotate_cluster(INACTIVE, (!entries.is_empty()).then(|| format!("[{}]", entries.join(",")))).await
    }
}

fn owned_names(kind: Kind, copy: &Value) -> Vec<String> {
    traffic::host_names(kind, copy).into_iter().map(str::to_owned).collect()
}
