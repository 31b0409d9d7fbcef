//! Decides what the host publishes of an Ingress or a route, and renders the copy.
//!
//! A tenant can store any such object. The parts that the host does not offer stay inactive, and a note says why. Admission
//! shows the notes as warnings, and the syncer as Events.
//!
//! [`domains`] has the rules for host names.

mod certificate;
mod controllers;
mod domains;
pub(crate) mod forced;
mod ingress;
mod path_pattern;
pub(crate) mod route;
mod route_entrance;
mod route_fields;
mod route_status;
#[cfg(test)]
mod tests;
pub(crate) mod urls;
pub(crate) mod visits;

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::hosts::Need;
use allotment_fields::Fields as _;
use allotment_framework::ObjectKey;
use allotment_machinery::field::Path;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};

pub(crate) use self::controllers::Controllers;
pub(crate) use self::domains::describe_holder;
pub(crate) use self::route_entrance::Entrance;
pub(crate) use self::route_status::is_reported_before_copy;
use super::entries;
use crate::names::{PASSED_ANNOTATIONS, Source, VirtualCluster};
use crate::settings::{AllowedAnnotations, Settings};
use crate::views::{CLASS_ANNOTATION, Ingress, IngressRule, Metadata, Route};

/// Parts of the annotation keys of tools that handle no traffic, separated by spaces.
const TOOLS: &str = "allotment.dev/ argoproj.io/ cert-manager.io/ external-dns. fluxcd.io/ helm.sh/ \
                     kubectl.kubernetes.io/ prometheus.io/";
const ALL_IPV4: &str = "0.0.0.0/0";
const ALL_IPV6: &str = "::/0";

/// The facts about a cluster that decide what the host publishes.
pub(crate) struct Publisher<'a> {
    pub(crate) cluster: &'a VirtualCluster,
    pub(crate) settings: &'a Settings,
    /// The cluster's ClusterRequest, while it has one.
    pub(crate) request: Option<ObjectKey>,
    /// Those of the object's IngressClass and Gateways that the tenant has created. They never reach the host.
    pub(crate) tenant_parents: Vec<Source>,
    /// The ReferenceGrants in the namespaces of the backends. Without them, every reference counts as permitted.
    pub(crate) grants: Option<Vec<Object>>,
    /// The host names that other clusters hold.
    pub(crate) taken: Vec<String>,
    /// The ClusterRequest that holds each of those, if the cluster's users may know that.
    pub(crate) holders: BTreeMap<String, ObjectKey>,
}

/// The result for one object.
#[derive(Debug, Default)]
pub(crate) struct Publication {
    /// The host object, unless nothing is published.
    pub(crate) copy: Option<Value>,
    /// The Services and Secrets that the copy uses.
    pub(crate) used: Vec<Source>,
    /// The reasons why the object, or a part of it, is inactive.
    pub(crate) notes: Vec<String>,
    /// The settings of the host with which more of the object would be public.
    pub(crate) needs: Vec<Need>,
    /// Whether the object asks for a class or a Gateway that the host offers.
    pub(crate) is_for_host: bool,
}

impl<'a> Publisher<'a> {
    /// Returns a publisher that knows nothing of the cluster's other objects, or of other clusters.
    pub(crate) fn new(cluster: &'a VirtualCluster, settings: &'a Settings, request: Option<ObjectKey>) -> Self {
        Publisher {
            cluster,
            settings,
            request,
            tenant_parents: Vec::new(),
            grants: None,
            taken: Vec::new(),
            holders: BTreeMap::new(),
        }
    }

    pub(crate) fn publish(&self, kind: Kind, object: &Object) -> Publication {
        let mut result = if kind == Kind::Ingress { self.ingress(object) } else { self.route(kind, object) };
        forced::apply(self.settings, kind, object, &mut result);
        result
    }

    /// Returns whether the host's settings permit the annotations, host names and paths of an existing copy.
    pub(crate) fn permits_copy(&self, kind: Kind, copy: &Object) -> bool {
        if !forced::permits_copy(self.settings, kind, copy) {
            return false;
        }

        let mut names = host_names(kind, copy);
        if kind == Kind::Ingress {
            if !self.settings.path_patterns && ingress::has_pattern(Ingress(copy)) {
                return false;
            }
            names.extend(Ingress(copy).tls().flat_map(|tls| tls.hosts()));
        }
        names.into_iter().all(|name| self.may_use(name))
    }

    fn copy_of(&self, kind: Kind, object: &Object, spec: Value) -> Value {
        let mut copy = self.cluster.copy_of(kind, object);
        copy.set("spec", spec);
        pass_annotations(self.settings, kind, object, &mut copy);
        copy
    }
}

impl Publication {
    fn note(&mut self, path: &Path, detail: &str) {
        self.notes.push(format!("{path}: {detail}"));
    }

    /// Returns the name of an object's copy, and records that the object is used.
    fn use_copy(&mut self, source: Source) -> String {
        let name = source.copy_name();
        self.used.push(source);
        name
    }
}

/// Returns whether a kind has rules for incoming traffic, as Ingresses and all routes do.
pub(crate) fn has_rules(kind: Kind) -> bool {
    kind == Kind::Ingress || route::is_route(kind)
}

/// Returns the host names of an Ingress or a route. A rule without one has the empty name.
pub(crate) fn host_names(kind: Kind, object: &Value) -> Vec<&str> {
    if route::is_route(kind) {
        return Route(object).host_names().collect();
    }
    Ingress(object).rules().map(IngressRule::host).collect()
}

/// Returns the IngressClass or the Gateways that an object names.
pub(crate) fn parents(kind: Kind, object: &Object) -> Vec<Source> {
    if route::is_route(kind) {
        return route::gateways(object);
    }
    Vec::from_iter(Ingress(object).class().map(|name| Source::new(Kind::IngressClass, "", name)))
}

/// Returns the host's IngressClasses whose controllers can read the annotations of a copy.
pub(crate) fn classes_of(kind: Kind, copy: &Value) -> Vec<&str> {
    if kind == Kind::Ingress { Vec::from_iter(Ingress(copy).class_field()) } else { Vec::new() }
}

/// Returns the host's IngressClasses whose controllers can read the annotations of a backend Service.
pub(crate) fn offered_classes(settings: &Settings) -> Vec<&str> {
    settings.ingress.iter().flat_map(|ingress| &ingress.classes).map(String::as_str).collect()
}

/// Gives a copy the allowed annotations of its source, and lists them so that an update can remove them.
pub(super) fn pass_annotations(settings: &Settings, kind: Kind, source: &Value, copy: &mut Value) {
    let mut passed = Vec::new();
    for (key, value) in entries(source, "metadata.annotations") {
        if settings.annotations.allows(kind, key, value.text("")) {
            copy.set_entry("metadata.annotations", key, value.clone());
            passed.push(key);
        }
    }
    if !passed.is_empty() {
        copy.set_entry("metadata.annotations", PASSED_ANNOTATIONS, passed.join(" "));
    }
}

/// Returns whether an annotation is meant for a tool that handles no traffic.
pub(crate) fn is_for_tool(key: &str) -> bool {
    TOOLS.split(' ').any(|part| key.contains(part))
}

/// Returns whether an annotation could restrict access, but has a value that does not.
///
/// It still stays off the host, where it would override a restriction that the administrator has set for all objects.
pub(crate) fn restricts_nothing(key: &str, value: &str) -> bool {
    let Some((_, name)) = key.split_once('/') else { return false };
    let ranges = || -> BTreeSet<&str> { value.split(',').map(str::trim).collect() };
    let all_addresses = BTreeSet::from([ALL_IPV4, ALL_IPV6]);
    match name {
        // One of the two ranges alone would exclude the clients of the other family.
        "allow-list" | "allowlist-source-range" | "inbound-cidrs" | "whitelist" | "whitelist-source-range" => {
            ranges() == all_addresses
        }
        // The Services of a virtual cluster have only IPv4.
        "load-balancer-source-ranges" => ranges().contains(ALL_IPV4) && ranges().is_subset(&all_addresses),
        "canary" | "enable-csrf" | "ssl-passthrough" => value == "false",
        "auth-tls-verify-client" => value == "off",
        "ingress.allow-http" => value == "true",
        _ => false,
    }
}

/// Returns a warning for each annotation that has no effect on the host, unless it is meant for a tool in the cluster.
pub(crate) fn ignored_annotations(
    settings: &Settings,
    controllers: &Controllers,
    kind: Kind,
    source: &Value,
) -> Vec<String> {
    let annotations = Metadata(source).annotations();
    annotations.filter_map(|(key, value)| ignored_annotation(settings, controllers, kind, key, value)).collect()
}

/// Returns the warning of [`ignored_annotations`] for one annotation.
pub(crate) fn ignored_annotation(
    settings: &Settings,
    controllers: &Controllers,
    kind: Kind,
    key: &str,
    value: &str,
) -> Option<String> {
    // The class annotation takes effect through the class of the copy.
    if key == CLASS_ANNOTATION || is_for_tool(key) || restricts_nothing(key, value) {
        return None;
    }
    let path = Path::new("metadata").child("annotations").key(key);
    // Allowing such an annotation would not help, so this cause comes first.
    if let Some(detail) = controllers.describe_foreign(key) {
        return Some(format!("{path}: {detail}"));
    }
    if settings.annotations.allows(kind, key, value) {
        return None;
    }
    let fix = if AllowedAnnotations::names_host_object(kind, key) {
        "remove it, because it would name an object of the host".to_owned()
    } else if let Some(pattern) = settings.annotations.pattern(key) {
        format!("use a value that matches {pattern}")
    } else {
        settings.audience().can("add it to spec.allowedAnnotations")
    };
    Some(format!("{path}: the host does not see this annotation; {fix}"))
}
