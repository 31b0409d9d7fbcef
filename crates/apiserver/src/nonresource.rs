//! Non-resource URLs: discovery, version, health, OpenAPI and metrics.

use std::sync::Arc;

use allotment_machinery::json;
use allotment_machinery::json::Value;
use http::header::{self, HeaderValue};
use http::request::Parts;
use http::{Method, Response};

use crate::auth;
use crate::body::ResponseBody;
use crate::discovery::{self, Listing};
use crate::endpoints::render::encoded;
use crate::health;
use crate::negotiation::{self, Accept, ContentKind, Media};
use crate::openapi;
use crate::proxy;
use crate::query::Query;
use crate::server::Context;
use crate::service::{errors_accept, plain_not_found, response, status_response, text};
use crate::status::ApiError;

const PLAIN: &str = "text/plain; charset=utf-8";
/// The work of building a discovery document, for each version of a kind that it lists, and of one that it skips.
const LISTED_KIND_STEPS: usize = 2000;
const OTHER_KIND_STEPS: usize = 100;

/// Returns whether a path bypasses flow control. Health and metrics matter most under overload.
pub(crate) fn bypasses_flow_control(path: &str) -> bool {
    let first = path.trim_start_matches('/').split('/').next().unwrap_or_default();
    matches!(first, "healthz" | "livez" | "readyz" | "metrics")
}

/// Handles a request to a non-resource URL.
pub(crate) async fn handle(cx: &Context, parts: &Parts, query: &Query) -> Response<ResponseBody> {
    let path = cx.info.path.trim_matches('/').to_owned();
    let segments: Vec<&str> = path.split('/').collect();
    let handled = match segments.as_slice() {
        ["healthz" | "livez" | "readyz", ..] => Some(health::handle(cx, &segments, query).await),
        ["metrics", "slis"] => Some(metrics(health::render_slis(&cx.server).await)),
        ["metrics"] if !cx.tenant.tenant.is_platform() => Some(metrics(cx.server.render_cluster_metrics(&cx.tenant))),
        // These metrics and the usage cover all tenants, so only the platform serves them.
        ["metrics"] => Some(metrics(cx.server.render_metrics().await)),
        ["usage"] if cx.tenant.tenant.is_platform() => {
            cx.server.usage_report().await.map(|report| response(200, "application/json", ResponseBody::full(report)))
        }
        ["usage", "self"] if !cx.tenant.tenant.is_platform() => {
            let usage = cx.share.holder().and_then(|holder| cx.server.own_usage(&cx.tenant.tenant, holder));
            usage.map(|usage| response(200, "application/json", ResponseBody::full(format!("{usage:#}\n"))))
        }
        [".well-known" | "openid", ..] => auth::openid_document(cx, parts).map(|document| openid(parts, document)),
        ["openapi", rest @ ..] => {
            let served = cx.metered(Box::pin(openapi::serve(cx, parts, query, rest))).await;
            served.unwrap_or_else(|error| Some(status_response(&error, errors_accept(parts))))
        }
        _ => None,
    };
    if let Some(response) = handled {
        return read_only(parts, response);
    }
    let served = async {
        let mut extensions = Vec::new();
        if let ["apis"] | ["apis", _] = segments.as_slice() {
            extensions = proxy::available_versions(cx).await?;
            // The cached aggregated document has the metrics API already.
            let is_cached = extensions.is_empty()
                && segments.len() == 1
                && discovery::wants_aggregated(text(&parts.headers, &header::ACCEPT));
            extensions.extend(proxy::metrics_version(cx).filter(|it| !is_cached && !extensions.contains(it)));
        }
        cx.meter.spend(document_steps(cx, parts, &segments, !extensions.is_empty())).await;
        document(cx, parts, &segments, &extensions)
    };
    match cx.metered(Box::pin(served)).await.flatten() {
        Ok(Some(response)) => response,
        Ok(None) => plain_not_found(),
        Err(error) => status_response(&error, errors_accept(parts)),
    }
}

/// Serves an OpenID document, or 406 if the client does not accept its media type.
fn openid(parts: &Parts, document: auth::OpenIdDocument) -> Response<ResponseBody> {
    let media = document.content_type;
    if negotiation::accepts(text(&parts.headers, &header::ACCEPT), media) {
        return response(200, media, ResponseBody::full(document.body));
    }
    let message = format!("406: Not Acceptable\n\nAvailable representations: {media}");
    status_response(&ApiError::new(406, "NotAcceptable", message), Accept::default())
}

/// Replaces the response with 405 unless the method is GET or HEAD.
fn read_only(parts: &Parts, response: Response<ResponseBody>) -> Response<ResponseBody> {
    if matches!(parts.method, Method::GET | Method::HEAD) {
        response
    } else {
        status_response(&ApiError::method_not_allowed(), Accept::default())
    }
}

/// Estimates the work of [`document`], which grows with the tenant's CRDs unless the response is cached.
fn document_steps(cx: &Context, parts: &Parts, segments: &[&str], has_extensions: bool) -> usize {
    let registry = cx.tenant.registry();
    let accept = text(&parts.headers, &header::ACCEPT);
    let cached = match segments {
        _ if has_extensions => None,
        ["api" | "apis"] if discovery::wants_aggregated(accept) => {
            registry.documents().has_aggregated(listing(cx, segments)).then_some(0)
        }
        ["apis"] | ["apis", _] | ["apis", _, _] | ["api", _] => {
            let accept = negotiation::accept(accept, ContentKind::Document).unwrap_or_default();
            let is_as_cached = accept.media == Media::Json && !accept.pretty;
            registry.documents().plain_len(&segments.join("/")).map(|len| if is_as_cached { 0 } else { 2 * len })
        }
        [""] => None,
        _ => Some(0),
    };
    cached.unwrap_or_else(|| {
        let is_listed = |group: &str| matches!(segments, [""] | ["apis"]) || segments.get(1) == Some(&group);
        let steps = |group| if is_listed(group) { LISTED_KIND_STEPS } else { OTHER_KIND_STEPS };
        registry.custom_kinds().map(|kind| kind.versions.len() * steps(&kind.group)).sum()
    })
}

fn listing(cx: &Context, segments: &[&str]) -> Listing {
    match segments {
        ["api"] => Listing::Core,
        _ if proxy::metrics_version(cx).is_some() => Listing::GroupsAndMetrics,
        _ => Listing::Groups,
    }
}

/// Serves a discovery document or the version. Returns `None` for unknown paths. `extensions` are the groups and
/// versions of aggregated APIs.
fn document(
    cx: &Context,
    parts: &Parts,
    segments: &[&str],
    extensions: &[(String, String)],
) -> Result<Option<Response<ResponseBody>>, ApiError> {
    let registry = cx.tenant.registry();
    let accept_header = text(&parts.headers, &header::ACCEPT);
    // kube-apiserver treats PUT like GET on some of these paths, and rejects other methods.
    let bad_method = !matches!(parts.method, Method::GET | Method::HEAD | Method::PUT);
    let is_put = parts.method == Method::PUT;
    let cached = |build: &dyn Fn() -> Option<Value>| {
        cx.server.discovery_cache().plain(&registry, &segments.join("/"), build).map(Document::Cached)
    };
    // Only an extension API server knows its resources, so clients must fall back to one request for each version.
    let falls_back = !extensions.is_empty() && negotiation::accept(accept_header, ContentKind::Document).is_ok();
    let content = match segments {
        ["api" | "apis"] if !bad_method && !falls_back && discovery::wants_aggregated(accept_header) => {
            let document = cx.server.discovery_cache().aggregated(&registry, listing(cx, segments));
            return Ok(Some(with_etag(parts, &document)));
        }
        ["api"] => Some(Document::Value(discovery::api_versions(server_address(cx)))),
        ["apis"] if extensions.is_empty() => cached(&|| Some(discovery::api_group_list(&registry, &[]))),
        ["apis"] => Some(Document::Value(discovery::api_group_list(&registry, extensions))),
        ["apis", group] if extensions.is_empty() => cached(&|| discovery::api_group(&registry, &[], group)),
        ["apis", group] => discovery::api_group(&registry, extensions, group).map(Document::Value),
        ["api", version] => {
            let list = cached(&|| discovery::api_resource_list(&registry, "", version));
            Some(list.ok_or_else(ApiError::unknown_resource)?)
        }
        ["apis", group, version] => {
            let list = cached(&|| discovery::api_resource_list(&registry, group, version));
            if list.is_none() && registry.has_builtin_group(group) {
                return Err(ApiError::unknown_resource());
            }
            list
        }
        ["version"] if is_put => return Err(ApiError::method_not_allowed()),
        ["version"] => Some(Document::Value(version(&cx.tenant.current_version()))),
        [""] => Some(Document::Value(paths(cx))),
        _ => None,
    };
    let Some(content) = content else { return Ok(None) };
    if bad_method {
        return Err(ApiError::method_not_allowed());
    }
    match segments {
        ["version"] => negotiation::check_produced(accept_header, &["application/json"])?,
        ["api"] | ["api", _] => negotiation::check_produced(accept_header, negotiation::ONE_BODY)?,
        ["apis", group, _] if registry.has_builtin_group(group) => {
            negotiation::check_produced(accept_header, negotiation::ONE_BODY)?;
        }
        _ => {}
    }
    let accept = negotiation::accept(accept_header, ContentKind::Document)?;
    Ok(Some(response(200, accept.media.content_type(), content.encoded(accept))))
}

/// The content of a discovery or version response.
enum Document {
    Value(Value),
    /// Pre-encoded JSON from the cache.
    Cached(Arc<discovery::EncodedDocument>),
}

impl Document {
    fn encoded(&self, accept: Accept) -> ResponseBody {
        match self {
            Document::Value(value) => encoded(value, accept),
            Document::Cached(document) if accept.media == Media::Json && !accept.pretty => {
                ResponseBody::full(document.body.clone())
            }
            Document::Cached(document) => encoded(&json::parse(&document.body).unwrap_or_default(), accept),
        }
    }
}

/// Returns the host and port of the tenant's URL.
fn server_address(cx: &Context) -> &str {
    let url = cx.tenant.server_url.as_str();
    let host = url.split_once("://").map_or(url, |(_, rest)| rest);
    host.split('/').next().unwrap_or_default()
}

/// Serves an aggregated document with its ETag, or 304 if the client's copy is current.
fn with_etag(parts: &Parts, document: &discovery::EncodedDocument) -> Response<ResponseBody> {
    let etag = document.etag.as_str();
    let mut reply = response(200, discovery::AGGREGATED, ResponseBody::full(document.body.clone()));
    if openapi::matches_etag(parts, etag) {
        reply = response(304, discovery::AGGREGATED, ResponseBody::empty());
        reply.headers_mut().remove(header::CONTENT_TYPE);
    }
    let headers = reply.headers_mut();
    if let Ok(value) = HeaderValue::from_str(etag) {
        headers.insert(header::ETAG, value);
    }
    headers.insert(header::VARY, HeaderValue::from_static("Accept"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("public"));
    reply
}

/// Builds the document for `/version` (`k8s.io/apimachinery/pkg/version.Info`).
pub(crate) fn version(version: &str) -> Value {
    let mut parts = version.split('.');
    let major = parts.next().unwrap_or_default();
    let minor = parts.next().unwrap_or_default();
    let platform = format!("{}/{}", std::env::consts::OS, go_architecture());
    json!({
        "major": major, "minor": minor, "gitVersion": (format!("v{version}")), "gitCommit": "", "gitTreeState": "clean",
        "buildDate": "1970-01-01T00:00:00Z", "goVersion": "", "compiler": "rustc", "platform": platform
    })
}

/// Returns Go's name for the CPU architecture, which clients expect.
fn go_architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// Builds the list of paths for `/`.
fn paths(cx: &Context) -> Value {
    let registry = cx.tenant.registry();
    let mut paths: Vec<String> = [
        "/api",
        "/api/v1",
        "/apis",
        "/healthz",
        "/livez",
        "/metrics",
        "/metrics/slis",
        "/openapi/v2",
        "/openapi/v3",
        "/readyz",
        "/version",
    ]
    .map(str::to_owned)
    .to_vec();
    for kind in registry.kinds().filter(|kind| !kind.group.is_empty() && kind.is_served()) {
        paths.push(format!("/apis/{}", kind.group));
        let served = kind.versions.iter().filter(|version| version.served);
        paths.extend(served.map(|version| format!("/apis/{}/{}", kind.group, version.name)));
    }
    paths.sort();
    paths.dedup();
    json!({ "paths": (paths.into_iter().map(Value::from).collect::<Vec<_>>()) })
}

fn metrics(text: String) -> Response<ResponseBody> {
    response(200, "text/plain; version=0.0.4; charset=utf-8", ResponseBody::full(text))
}

/// Builds a plain text response.
pub(crate) fn plain(code: u16, text: impl Into<String>) -> Response<ResponseBody> {
    response(code, PLAIN, ResponseBody::full(text.into()))
}
