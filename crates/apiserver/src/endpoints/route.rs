//! Checks a request's path, verb and media types before its handler runs, in the same order as kube-apiserver.
//!
//! There, built-in kinds have routes, so their errors come from the router (`github.com/emicklei/go-restful`). Custom
//! resources share one handler for all paths (`k8s.io/apiextensions-apiserver/pkg/apiserver`).

use http::header;
use http::request::Parts;

use super::patch;
use super::store::subject;
use crate::negotiation::{self, Accept, BODY_OR_STREAM, ContentKind, ONE_BODY};
use crate::registry::RegisteredResource;
use crate::request::RequestInfo;
use crate::server::Context;
use crate::service::text;
use crate::status::ApiError;

const OBJECT_VERBS: &[&str] = &["get", "update", "patch", "delete", "watch"];
const COLLECTION_VERBS: &[&str] = &["list", "watch", "create", "deletecollection"];
/// The verbs of a namespaced collection whose URL has no namespace.
const ALL_NAMESPACES_VERBS: &[&str] = &["list", "watch"];
const SUBRESOURCE_VERBS: &[&str] = &["get", "update", "patch"];

/// Checks that the route exists and negotiates the response format. Adds a warning if the version is deprecated.
pub(crate) fn negotiate(cx: &Context, resource: &RegisteredResource, parts: &Parts) -> Result<Accept, ApiError> {
    let accept = text(&parts.headers, &header::ACCEPT);
    if resource.kind.custom {
        warn(cx, resource);
        check_custom(resource, &cx.info, parts)?;
    } else {
        check_built_in(resource, &cx.info, parts)?;
        warn(cx, resource);
    }
    // A review is not stored, so it has no Table or metadata form.
    let is_review = resource.kind.connect.is_some();
    negotiation::accept(accept, if is_review { ContentKind::Document } else { ContentKind::Objects })
}

fn warn(cx: &Context, resource: &RegisteredResource) {
    if let Some(warning) = &resource.version().deprecation_warning {
        cx.warn(warning.as_str());
    }
}

/// The verbs that a path supports: the intersection of both lists.
struct Verbs<'a>(&'static [&'static str], &'a [&'static str]);

impl Verbs<'_> {
    fn contains(&self, verb: &str) -> bool {
        self.0.contains(&verb) && self.1.contains(&verb)
    }

    fn is_empty(&self) -> bool {
        !self.0.iter().any(|verb| self.1.contains(verb))
    }
}

fn check_built_in(resource: &RegisteredResource, info: &RequestInfo, parts: &Parts) -> Result<(), ApiError> {
    let verbs = verbs(resource, info).filter(|verbs| !verbs.is_empty()).ok_or_else(ApiError::unknown_resource)?;
    // The API does not support HEAD.
    if parts.method == http::Method::HEAD || !verbs.contains(info.verb) {
        return Err(ApiError::method_not_allowed());
    }
    if info.verb == "patch" && !patch::is_builtin_patch_type(text(&parts.headers, &header::CONTENT_TYPE)) {
        return Err(ApiError::new(415, "UnsupportedMediaType", "415: Unsupported Media Type").with_details());
    }
    let streams = matches!(info.verb, "list" | "watch");
    negotiation::check_produced(text(&parts.headers, &header::ACCEPT), if streams { BODY_OR_STREAM } else { ONE_BODY })
}

/// Returns the verbs of a built-in kind's path, or `None` if there is no such route.
fn verbs<'a>(resource: &'a RegisteredResource, info: &RequestInfo) -> Option<Verbs<'a>> {
    let version = resource.version();
    // A Namespace's URL has its own name in the namespace position.
    let is_namespace = info.group.is_empty() && info.resource == "namespaces";
    let no_namespace = info.namespace.is_empty();
    let wrong_scope =
        if resource.kind.namespaced { no_namespace && info.names_object } else { !no_namespace && !is_namespace };
    // The proxy subresource accepts any subpath.
    let is_proxy = info.subresource == "proxy" && !info.resource.is_empty();
    if wrong_scope || info.has_surplus && !is_proxy {
        return None;
    }
    match info.subresource.as_str() {
        "" if info.names_object => Some(Verbs(OBJECT_VERBS, version.verbs)),
        "" if resource.kind.namespaced && no_namespace => Some(Verbs(ALL_NAMESPACES_VERBS, version.verbs)),
        "" => Some(Verbs(COLLECTION_VERBS, version.verbs)),
        _ if info.verb == "watch" => None,
        "status" if version.subresources.status => Some(Verbs(SUBRESOURCE_VERBS, SUBRESOURCE_VERBS)),
        "scale" if version.subresources.scale.is_some() => Some(Verbs(SUBRESOURCE_VERBS, SUBRESOURCE_VERBS)),
        name => {
            let other = version.subresources.others.iter().find(|other| other.name == name)?;
            Some(Verbs(&["get", "update", "patch", "create", "delete"], other.verbs))
        }
    }
}

fn check_custom(resource: &RegisteredResource, info: &RequestInfo, parts: &Parts) -> Result<(), ApiError> {
    let subresources = &resource.version().subresources;
    let supported = match info.subresource.as_str() {
        "" => resource.version().verbs.contains(&info.verb),
        "status" if subresources.status => SUBRESOURCE_VERBS.contains(&info.verb),
        "scale" if subresources.scale.is_some() => SUBRESOURCE_VERBS.contains(&info.verb),
        name => match subresources.others.iter().find(|other| other.name == name) {
            Some(other) => other.verbs.contains(&info.verb),
            None => return Err(ApiError::not_found(subject(resource, &info.name))),
        },
    };
    if !supported {
        return Err(not_supported(resource, info.verb));
    }
    if info.verb == "patch" {
        patch::check_custom_patch_type(text(&parts.headers, &header::CONTENT_TYPE))?;
    }
    let needs_name = matches!(info.verb, "update" | "patch");
    if needs_name && !info.names_object { Err(ApiError::bad_request("name must be provided")) } else { Ok(()) }
}

/// Builds the 405 error for custom resources.
fn not_supported(resource: &RegisteredResource, verb: &str) -> ApiError {
    let subject = subject(resource, "");
    let message = format!("{verb} is not supported on resources of kind \"{}.{}\"", subject.resource, subject.group);
    let mut error = ApiError::new(405, "MethodNotAllowed", message).with_details();
    let details = error.details.get_or_insert_default();
    (details.group, details.kind) = (subject.group.to_owned(), subject.resource.to_owned());
    error
}
