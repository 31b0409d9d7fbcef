//! The views of an Ingress and its parts.

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;

use super::{Metadata, optional_text};

/// The older way to name the class of an Ingress.
pub(crate) const CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";

/// An Ingress.
#[derive(Clone, Copy)]
pub(crate) struct Ingress<'a>(pub(crate) &'a Value);

impl<'a> Ingress<'a> {
    /// Returns the class in the spec, and ignores the annotation.
    pub(crate) fn class_field(self) -> Option<&'a str> {
        self.0.field("spec.ingressClassName").as_str()
    }

    /// Returns the class that the Ingress names in either way.
    pub(crate) fn class(self) -> Option<&'a str> {
        self.class_field().or(Metadata(self.0).annotation(CLASS_ANNOTATION))
    }

    pub(crate) fn rules(self) -> impl Iterator<Item = IngressRule<'a>> {
        self.0.list("spec.rules").iter().map(IngressRule)
    }

    pub(crate) fn tls(self) -> impl Iterator<Item = IngressTls<'a>> {
        self.0.list("spec.tls").iter().map(IngressTls)
    }

    pub(crate) fn default_backend(self) -> Option<IngressBackend<'a>> {
        let backend = self.0.field("spec.defaultBackend");
        (!backend.is_null()).then_some(IngressBackend(backend))
    }

    /// Returns the backend of each path, and the default backend.
    pub(crate) fn backends(self) -> impl Iterator<Item = IngressBackend<'a>> {
        let paths = self.rules().flat_map(IngressRule::paths);
        paths.map(IngressPath::backend).chain(self.default_backend())
    }
}

/// The paths of one host name.
#[derive(Clone, Copy)]
pub(crate) struct IngressRule<'a>(pub(crate) &'a Value);

impl<'a> IngressRule<'a> {
    /// Returns the host name, which is empty if the rule has none.
    pub(crate) fn host(self) -> &'a str {
        self.0.text("host")
    }

    pub(crate) fn paths(self) -> impl Iterator<Item = IngressPath<'a>> {
        self.0.list("http.paths").iter().map(IngressPath)
    }
}

/// A path with its backend.
#[derive(Clone, Copy)]
pub(crate) struct IngressPath<'a>(pub(crate) &'a Value);

impl<'a> IngressPath<'a> {
    pub(crate) fn path(self) -> &'a str {
        self.0.text("path")
    }

    pub(crate) fn matches_everything(self) -> bool {
        matches!(self.path(), "" | "/") && self.0.text("pathType") != "Exact"
    }

    pub(crate) fn backend(self) -> IngressBackend<'a> {
        IngressBackend(self.0.field("backend"))
    }
}

/// The Service or other resource that gets requests.
#[derive(Clone, Copy)]
pub(crate) struct IngressBackend<'a>(pub(crate) &'a Value);

impl<'a> IngressBackend<'a> {
    pub(crate) fn service_name(self) -> Option<&'a str> {
        self.0.field("service.name").as_str()
    }

    pub(crate) fn port_number(self) -> Option<i64> {
        self.0.int("service.port.number")
    }

    pub(crate) fn port_name(self) -> &'a str {
        self.0.text("service.port.name")
    }

    pub(crate) fn is_resource(self) -> bool {
        self.0.has("resource")
    }
}

/// A certificate with its host names.
#[derive(Clone, Copy)]
pub(crate) struct IngressTls<'a>(pub(crate) &'a Value);

impl<'a> IngressTls<'a> {
    pub(crate) fn has_hosts(self) -> bool {
        self.0.has("hosts")
    }

    pub(crate) fn hosts(self) -> impl Iterator<Item = &'a str> {
        self.0.list("hosts").iter().map(|name| name.text(""))
    }

    pub(crate) fn secret_name(self) -> Option<&'a str> {
        optional_text(self.0.field("secretName"))
    }
}
