//! The views of the objects of the Gateway API.
//!
//! The tenant installs their CRDs, and can change the schemas. So any field can have any type.

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_workloads::Kind;

/// The Gateway API's own limit.
const MAX_PARENTS: usize = 32;

/// A route of any kind.
#[derive(Clone, Copy)]
pub(crate) struct Route<'a>(pub(crate) &'a Value);

impl<'a> Route<'a> {
    pub(crate) fn spec(self) -> &'a Value {
        self.0.field("spec")
    }

    pub(crate) fn host_names(self) -> impl Iterator<Item = &'a str> {
        self.0.list("spec.hostnames").iter().map(|name| name.text(""))
    }

    /// Returns the first [`MAX_PARENTS`] parents, because a changed schema can admit any number.
    pub(crate) fn parents(self) -> impl Iterator<Item = Reference<'a>> {
        self.0.list("spec.parentRefs").iter().take(MAX_PARENTS).map(Reference)
    }

    pub(crate) fn rules(self) -> &'a Value {
        self.0.field("spec.rules")
    }

    /// Returns the status that each parent's controller has reported.
    pub(crate) fn parent_statuses(self) -> &'a [Value] {
        self.0.list("status.parents")
    }

    /// Returns whether any Gateway has accepted the route.
    pub(crate) fn is_accepted(self) -> bool {
        let mut conditions = self.parent_statuses().iter().flat_map(|parent| parent.list("conditions"));
        conditions.any(|condition| condition.text("type") == "Accepted" && condition.text("status") == "True")
    }
}

/// A rule of an HTTPRoute or a GRPCRoute.
#[derive(Clone, Copy)]
pub(crate) struct RouteRule<'a>(pub(crate) &'a Value);

impl<'a> RouteRule<'a> {
    pub(crate) fn backends(self) -> impl Iterator<Item = Reference<'a>> {
        self.0.list("backendRefs").iter().map(Reference)
    }
}

/// A reference to another object, such as a route's parent or backend.
#[derive(Clone, Copy)]
pub(crate) struct Reference<'a>(pub(crate) &'a Value);

impl<'a> Reference<'a> {
    pub(crate) fn group(self) -> &'a str {
        self.0.text("group")
    }

    pub(crate) fn kind(self) -> &'a str {
        self.0.text("kind")
    }

    pub(crate) fn name(self) -> &'a str {
        self.0.text("name")
    }

    pub(crate) fn namespace(self) -> Option<&'a str> {
        self.0.field("namespace").as_str()
    }

    /// Returns whether the namespace is set, even to a value that is no string.
    pub(crate) fn has_namespace(self) -> bool {
        self.0.has("namespace")
    }

    /// Returns whether a parent is a Gateway, which is the default.
    pub(crate) fn is_gateway(self) -> bool {
        matches!(self.kind(), "" | "Gateway")
    }

    /// Returns whether a backend is a Service, which is the default.
    pub(crate) fn is_service(self) -> bool {
        self.group().is_empty() && matches!(self.kind(), "" | "Service")
    }
}

/// A permission for objects in other namespaces to refer to those in the grant's own.
#[derive(Clone, Copy)]
pub(crate) struct ReferenceGrant<'a>(pub(crate) &'a Value);

impl ReferenceGrant<'_> {
    pub(crate) fn is_from(self, kind: Kind, namespace: &str) -> bool {
        self.0.list("spec.from").iter().map(Reference).any(|from| {
            let is_route = from.group() == kind.group() && from.kind() == kind.name();
            is_route && from.namespace().unwrap_or_default() == namespace
        })
    }

    pub(crate) fn is_to_service(self, name: &str) -> bool {
        self.0.list("spec.to").iter().map(Reference).any(|to| {
            let is_service = to.group().is_empty() && to.kind() == "Service";
            // An entry without a name covers all Services.
            is_service && (to.name().is_empty() || to.name() == name)
        })
    }
}

/// A policy that attaches to routes, Gateways or Services.
#[derive(Clone, Copy)]
pub(crate) struct RoutePolicy<'a>(pub(crate) &'a Value);

impl<'a> RoutePolicy<'a> {
    pub(crate) fn targets(self) -> impl Iterator<Item = Reference<'a>> {
        self.0.list("spec.targetRefs").iter().chain([self.0.field("spec.targetRef")]).map(Reference)
    }

    pub(crate) fn has_target_selectors(self) -> bool {
        !self.0.list("spec.targetSelectors").is_empty()
    }
}
