//! Renders the copy of an HTTPRoute or a GRPCRoute, and explains why a route of another kind has none.
//!
//! The tenant installs the CRD, and can change its schema. So a route is arbitrary JSON until the host has validated it.

use allotment_api::hosts::{Need, OfferedGateway};
use allotment_api::reasons::HostCondition;
use allotment_fields::Fields as _;
use allotment_machinery::field::Path;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};

use super::route_fields::{find_backtick, find_unsupported, references};
use super::{Publication, Publisher};
use crate::names::Source;
use crate::translate::{items_mut, list_of, pick};
use crate::views::{Reference, ReferenceGrant, Route, RoutePolicy, RouteRule};

/// The backend of a reference that no ReferenceGrant permits. No copy has this name, so the Gateway responds with 500.
pub(super) const NOT_PERMITTED: &str = "reference-not-permitted";

/// The kinds of routes that a host can publish. Their host names keep the clusters on one Gateway apart.
pub(crate) const PUBLISHED_KINDS: [Kind; 2] = [Kind::HTTPRoute, Kind::GRPCRoute];
/// The kinds of routes that would take a whole listener of a Gateway, or whose connections it cannot inspect.
pub(crate) const UNPUBLISHED_KINDS: [Kind; 3] = [Kind::TCPRoute, Kind::TLSRoute, Kind::UDPRoute];

/// The groups and resources of the policies that restrict access to the route, Gateway or Service that they target.
pub(crate) const POLICIES: [(&str, &str); 12] = [
    ("agentgateway.dev", "agentgatewaypolicies"),
    ("gateway.envoyproxy.io", "backendtrafficpolicies"),
    ("gateway.envoyproxy.io", "envoyextensionpolicies"),
    ("gateway.envoyproxy.io", "securitypolicies"),
    ("gateway.kgateway.dev", "trafficpolicies"),
    ("gateway.networking.k8s.io", "backendtlspolicies"),
    ("gateway.nginx.org", "snippetspolicies"),
    ("kuadrant.io", "authpolicies"),
    ("kuadrant.io", "ratelimitpolicies"),
    ("networking.gke.io", "gcpbackendpolicies"),
    ("security.istio.io", "authorizationpolicies"),
    ("security.istio.io", "requestauthentications"),
];

/// A route's reference to a Gateway that the host offers.
pub(super) struct HostParent<'a> {
    /// The reference as the tenant has written it.
    pub(super) source: &'a Value,
    pub(super) on_host: Value,
}

impl Publisher<'_> {
    pub(super) fn route(&self, kind: Kind, route: &Object) -> Publication {
        let mut result = Publication::default();
        if UNPUBLISHED_KINDS.contains(&kind) {
            self.explain_kind(kind, route, &mut result);
            return result;
        }
        let parents: Vec<Value> = self.host_parents(route).into_iter().map(|parent| parent.on_host).collect();
        if parents.is_empty() {
            self.explain_parents(kind, route, &mut result);
            return result;
        }
        if kind == Kind::GRPCRoute && !self.settings.offers(HostCondition::GrpcRoutes) {
            let detail = format!(
                "the route is not published, because the platform cannot create GRPCRoutes on the host; {}",
                self.settings.audience().can(&format!("check the condition GrpcRoutes of host {}", self.cluster.host))
            );
            result.note(&Path::new("kind"), &detail);
            return result;
        }
        result.is_for_host = true;
        if let Some(path) = find_unsupported(Route(route)) {
            result.note(&path, "the route is not published, because the host does not support this; remove it");
            return result;
        }
        if let Some(path) = find_backtick(Route(route)) {
            result.note(&path, "the route is not published, because some Gateways do not escape a backtick; remove it");
            return result;
        }
        let mut requested: Vec<&str> = Route(route).host_names().collect();
        // A route without names would match every name of the Gateway, so it gets the cluster's default name.
        if requested.is_empty() {
            requested.push("");
        }
        let mut names = Vec::new();
        for (index, name) in requested.into_iter().enumerate() {
            let path = Path::new("spec").child("hostnames").index(index);
            if let Some(name) = self.resolve(route, name, &path, &mut result) {
                names.push(Value::from(name));
            }
        }
        // For the same reason, a route whose names are all denied has no copy.
        if names.is_empty() {
            return result;
        }
        let mut spec = json!({"parentRefs": parents, "hostnames": names});
        spec.set("rules", Route(route).rules().clone());
        for rule in items_mut(&mut spec, "rules") {
            self.translate_mirrors(kind, route, rule, &mut result);
            for backend in items_mut(rule, "backendRefs") {
                self.translate_mirrors(kind, route, backend, &mut result);
                self.translate_backend(kind, route, backend, &mut result);
            }
        }
        result.copy = Some(self.copy_of(kind, route, spec));
        result
    }

    /// Returns a route's references to the Gateways that the host offers.
    pub(super) fn host_parents<'a>(&self, route: &'a Object) -> Vec<HostParent<'a>> {
        let Some(offer) = &self.settings.ingress else { return Vec::new() };
        if !self.settings.offers(HostCondition::Routes) {
            return Vec::new();
        }
        let mut parents = Vec::new();
        for parent in Route(route).parents() {
            let Some(named) = gateway(route, parent) else { continue };
            // The tenant's own Gateway wins over one of the host with the same name.
            if self.tenant_parents.contains(&named) {
                continue;
            }
            // Most manifests omit the namespace, and the host's namespaces do not exist in the cluster.
            let is_meant = |offered: &&OfferedGateway| {
                offered.name == named.name && (!parent.has_namespace() || offered.namespace == named.namespace)
            };
            let Some(offered) = offer.gateways.iter().find(is_meant) else { continue };
            let mut on_host = pick(parent.0, &["port", "sectionName"]);
            on_host.set("namespace", offered.namespace.as_str());
            on_host.set("name", offered.name.as_str());
            parents.push(HostParent { source: parent.0, on_host });
        }
        parents
    }

    /// Says that the host publishes no route of this kind, unless the route has all of its Gateways in the cluster.
    fn explain_kind(&self, kind: Kind, route: &Object, result: &mut Publication) {
        if gateways(route).iter().all(|gateway| self.tenant_parents.contains(gateway)) {
            return;
        }
        let detail = format!(
            "the {} is not published, because the host publishes only HTTPRoutes and GRPCRoutes; use a LoadBalancer \
             Service, or a Gateway in this cluster",
            kind.name()
        );
        result.note(&Path::new("kind"), &detail);
    }

    /// Says why a route has no Gateway of the host, unless it has all of its Gateways in the cluster.
    fn explain_parents(&self, kind: Kind, route: &Object, result: &mut Publication) {
        let missing: Vec<String> =
            gateways(route).into_iter().filter(|it| !self.tenant_parents.contains(it)).map(|it| it.name).collect();
        if missing.is_empty() {
            return;
        }
        let offered = self.settings.ingress.iter().flat_map(|ingress| &ingress.gateways);
        let offered: Vec<String> = offered.map(|it| format!("{}/{}", it.namespace, it.name)).collect();
        let host = &self.cluster.host;
        let problem = if offered.is_empty() {
            let fix = format!("run `allot create host {host} --domain DOMAIN --gateway NAMESPACE/NAME`");
            format!("the host offers no Gateway; {}", self.settings.audience().can(&fix))
        } else if !self.settings.offers(HostCondition::Routes) {
            let fix = format!("check the condition Routes of host {host}");
            format!("the platform cannot create routes on the host; {}", self.settings.audience().can(&fix))
        } else {
            format!("neither this cluster nor the host has its Gateway; use one of {offered:?}")
        };
        result.note(&Path::new("spec").child("parentRefs"), &format!("the route is not published, because {problem}"));
        result.needs.push(Need::Gateway(missing));
        self.need_names(kind, route, result);
    }

    fn translate_mirrors(&self, kind: Kind, route: &Object, holder: &mut Value, result: &mut Publication) {
        for filter in items_mut(holder, "filters").iter_mut().filter(|filter| filter.has("requestMirror")) {
            self.translate_backend(kind, route, filter.field_mut("requestMirror.backendRef"), result);
        }
    }

    /// Points a backend to the copy of its Service, if the route may use that.
    fn translate_backend(&self, kind: Kind, route: &Object, backend: &mut Value, result: &mut Publication) {
        let service = referent(Kind::Service, route, Reference(backend));
        // On the host, a namespace could name the Service of another cluster.
        backend.take_field("namespace");
        if self.may_refer_to(kind, route, &service) {
            backend.set("name", result.use_copy(service));
            return;
        }
        backend.set("name", NOT_PERMITTED);
        let Source { namespace, name, .. } = service;
        let detail = format!("Service {namespace}/{name} gets no requests; create a ReferenceGrant in its namespace");
        result.note(&Path::new("spec").child("rules"), &detail);
    }

    /// Checks the ReferenceGrants. The host cannot, because all namespaces of a cluster are one there.
    fn may_refer_to(&self, kind: Kind, route: &Object, service: &Source) -> bool {
        if service.namespace == route.namespace() {
            return true;
        }
        // Admission does not read the grants. It only warns, and the syncer decides.
        let Some(grants) = &self.grants else { return true };
        let in_namespace = grants.iter().filter(|grant| grant.namespace() == service.namespace);
        in_namespace
            .map(|grant| ReferenceGrant(grant))
            .any(|grant| grant.is_from(kind, route.namespace()) && grant.is_to_service(&service.name))
    }
}

/// Returns whether a kind is a route of the Gateway API.
pub(crate) fn is_route(kind: Kind) -> bool {
    PUBLISHED_KINDS.contains(&kind) || UNPUBLISHED_KINDS.contains(&kind)
}

pub(super) fn gateways(route: &Object) -> Vec<Source> {
    Route(route).parents().filter_map(|parent| gateway(route, parent)).collect()
}

/// Returns the Services to which a route sends requests.
pub(crate) fn backends(route: &Object) -> impl Iterator<Item = Source> {
    references(Route(route)).into_iter().map(|(_, backend)| referent(Kind::Service, route, Reference(backend)))
}

/// Returns whether one of the [`POLICIES`] may apply to a route.
pub(crate) fn is_attached(policy: &Object, kind: Kind, route: &Object) -> bool {
    // Selectors are not evaluated, so they count for every route of the namespace.
    if policy.namespace() == route.namespace() && RoutePolicy(policy).has_target_selectors() {
        return true;
    }
    let mut parts: Vec<Source> = backends(route).collect();
    parts.extend(gateways(route));
    parts.push(Source::of(kind, route));
    RoutePolicy(policy).targets().any(|target| {
        let Some(kind) = Kind::named(target.kind()) else { return false };
        parts.contains(&Source::new(kind, policy.namespace(), target.name()))
    })
}

fn gateway(route: &Object, parent: Reference<'_>) -> Option<Source> {
    parent.is_gateway().then(|| referent(Kind::Gateway, route, parent))
}

/// Returns the object that a reference names. The default namespace is that of the route.
pub(super) fn referent(kind: Kind, route: &Object, reference: Reference<'_>) -> Source {
    Source::new(kind, reference.namespace().unwrap_or(route.namespace()), reference.name())
}

/// Sends every request that the copy of an HTTPRoute would forward to one Service, unchanged.
pub(super) fn lead_to_service(copy: &mut Value, name: &str, port: i64) {
    for rule in items_mut(copy, "spec.rules") {
        // The Gateway itself answers such a rule, with a redirect or an error.
        if RouteRule(rule).backends().all(|backend| backend.name() == NOT_PERMITTED) {
            continue;
        }
        // A mirror would get a request twice, and a changed header could make a client cache the redirect.
        let filters = list_of(rule.list("filters").iter().filter(|filter| filter.has("cors")).cloned());
        *rule = pick(rule, &["matches", "name"]);
        rule.set("filters", filters);
        rule.set("backendRefs", json!([{"name": name, "port": port}]));
    }
}
