//! Links to the pages of objects.

use allotment_core::catalog::PrivateKind;
use maud::{Markup, html};

use crate::location::url;

pub(crate) fn request(namespace: &str, name: &str) -> Markup {
    object(&["requests"], namespace, name)
}

pub(crate) fn cluster(namespace: &str, name: &str) -> Markup {
    object(&["clusters"], namespace, name)
}

pub(crate) fn snapshot(namespace: &str, name: &str) -> Markup {
    object(&["snapshots"], namespace, name)
}

pub(crate) fn control_plane(namespace: &str, name: &str) -> Markup {
    object(&["control-planes"], namespace, name)
}

pub(crate) fn shoot(namespace: &str, name: &str) -> Markup {
    object(&["placement", "shoots"], namespace, name)
}

/// Links to a private profile by its qualified name, or to a CloudProfile if `namespace` is empty.
pub(crate) fn profile(namespace: &str, name: &str) -> Markup {
    let (kind, name) = PrivateKind::split(name);
    profile_of_kind(kind.as_str(), namespace, name)
}

/// Links to a profile by the kind and the name of the object.
pub(crate) fn profile_of_kind(kind: &str, namespace: &str, name: &str) -> Markup {
    let is_namespaced = kind == PrivateKind::Namespaced.as_str();
    object(if is_namespaced { &["profiles", "namespaced"] } else { &["profiles"] }, namespace, name)
}

/// Links to `/SECTION/NAMESPACE/NAME`. The namespace of a cluster-scoped object is empty.
pub(crate) fn object(section: &[&str], namespace: &str, name: &str) -> Markup {
    let segments: Vec<&str> =
        section.iter().copied().chain([namespace, name]).filter(|part| !part.is_empty()).collect();
    html! {
        a.object href=(url(&segments, &[])) {
            @if !namespace.is_empty() { span.muted { (namespace) "/" } wbr; }
            (name)
        }
    }
}
