//! The IngressClasses and Gateways through which requests enter a host.

use std::fmt;

use allotment_api::hosts::IngressSettings;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::Kind;

use super::visits::{VISIT_PORT, VISIT_SERVICE};
use crate::views::{Ingress, Reference, Route};

/// An IngressClass or a Gateway of a host. The probe's stored report has its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Entrance {
    Class(String),
    Gateway { namespace: String, name: String },
}

impl Entrance {
    /// Returns the entrances that clusters can use. `has_routes` says whether the platform can create HTTPRoutes.
    pub(crate) fn offered(ingress: &IngressSettings, has_routes: bool) -> Vec<Entrance> {
        let mut entrances: Vec<Entrance> = ingress.classes.iter().cloned().map(Entrance::Class).collect();
        if has_routes {
            for gateway in &ingress.gateways {
                entrances.push(Entrance::Gateway { namespace: gateway.namespace.clone(), name: gateway.name.clone() });
            }
        }
        entrances
    }

    /// Returns the entrances of the copy of an Ingress or a route.
    pub(crate) fn of_copy(kind: Kind, copy: &Value) -> Vec<Entrance> {
        if kind == Kind::Ingress {
            return vec![Entrance::Class(Ingress(copy).class_field().unwrap_or_default().to_owned())];
        }
        Route(copy).parents().map(Entrance::of_parent).collect()
    }

    /// Returns the kind and the spec of an object that leads the requests for a host name to the listener for visits.
    pub(crate) fn render_route_to_listener(&self, host_name: &str) -> (Kind, Value) {
        match self {
            Entrance::Class(class) => {
                let backend = json!({"service": {"name": VISIT_SERVICE, "port": {"number": VISIT_PORT}}});
                let paths = json!([{"path": "/", "pathType": "Prefix", "backend": backend}]);
                let rules = json!([{"host": host_name, "http": {"paths": paths}}]);
                (Kind::Ingress, json!({"ingressClassName": (class.as_str()), "rules": rules}))
            }
            Entrance::Gateway { namespace, name } => {
                let parents = json!([{"namespace": (namespace.as_str()), "name": (name.as_str())}]);
                let mut spec = json!({"parentRefs": parents, "hostnames": [host_name]});
                spec.set("rules", json!([{"backendRefs": [{"name": VISIT_SERVICE, "port": VISIT_PORT}]}]));
                (Kind::HTTPRoute, spec)
            }
        }
    }

    fn of_parent(parent: Reference<'_>) -> Entrance {
        let namespace = parent.namespace().unwrap_or_default().to_owned();
        Entrance::Gateway { namespace, name: parent.name().to_owned() }
    }
}

impl fmt::Display for Entrance {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Entrance::Class(class) => write!(formatter, "IngressClass {class}"),
            Entrance::Gateway { namespace, name } => write!(formatter, "Gateway {namespace}/{name}"),
        }
    }
}
