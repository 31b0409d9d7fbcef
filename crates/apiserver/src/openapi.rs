//! Serves `/openapi/v2` and `/openapi/v3`, which clients use for `kubectl explain`, client-side validation and
//! discovery of supported parameters.
//!
//! This module handles content negotiation and HTTP caching. [`document`] defines the documents, and [`cache`] stores
//! the rendered ones.
//!
//! # Caching
//! The v3 index lists each document with a digest of its inputs, so serving the index renders nothing. A response to a
//! request with the current digest is immutable. A request with a stale digest is redirected to the current one.

mod builder;
mod cache;
mod custom;
mod descriptions;
mod document;
mod gnostic;
mod names;
mod operations;
mod parameters;
mod render;
mod types;

use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};
use http::Response;
use http::header::{self, HeaderName, HeaderValue};
use http::request::Parts;
use jiff::ToSpan;

pub(crate) use cache::DocumentCache;

use crate::body::ResponseBody;
use crate::negotiation::clauses;
use crate::proxy;
use crate::query::Query;
use crate::registry::Registry;
use crate::server::Context;
use crate::service::{GZIP_THRESHOLD, accepts_gzip, errors_accept, response, status_response, text};
use cache::CachedDocument;
use document::{Document, Encoding};

/// The work of adding one version of a kind to a digest.
const DIGEST_STEPS: usize = 500;

const JSON: &str = "application/json";
/// The protobuf media type for OpenAPI v2, followed by its deprecated spelling.
const PROTOBUF_V2: [&str; 2] = [
    "application/com.github.proto-openapi.spec.v2.v1.0+protobuf",
    "application/com.github.proto-openapi.spec.v2@v1.0+protobuf",
];
/// The protobuf media type for OpenAPI v3, followed by its deprecated spelling.
const PROTOBUF_V3: [&str; 2] = [
    "application/com.github.proto-openapi.spec.v3.v1.0+protobuf",
    "application/com.github.proto-openapi.spec.v3@v1.0+protobuf",
];

/// Serves a path below `/openapi`. Returns `None` if the path is unknown.
pub(crate) async fn serve(
    cx: &Context,
    parts: &Parts,
    query: &Query,
    segments: &[&str],
) -> Option<Response<ResponseBody>> {
    let registry = cx.tenant.registry();
    cx.meter.spend(registry.custom_kinds().map(|kind| kind.versions.len() * DIGEST_STEPS).sum()).await;
    let version = &cx.tenant.current_version();
    match segments {
        ["v2"] => {
            let document = document::v2_document(&registry, version);
            let digest = document.digest();
            Some(serve_document(cx, parts, &document, &digest, PROTOBUF_V2).await)
        }
        ["v3"] => {
            let body = match proxy::available_versions(cx).await {
                Ok(extensions) => index(&registry, version, &extensions).to_vec(),
                Err(error) => return Some(status_response(&error, errors_accept(parts))),
            };
            Some(response(200, "text/plain; charset=utf-8", ResponseBody::full(body)))
        }
        ["v3", path @ ..] => {
            let path = path.join("/");
            let mut documents = document::documents(&registry, version);
            Some(match documents.remove(&path) {
                Some(document) => serve_v3(cx, parts, query, &path, &document).await,
                None => not_found(),
            })
        }
        _ => None,
    }
}

/// Returns a 404 with an empty body, as kube-apiserver does for an unknown document.
fn not_found() -> Response<ResponseBody> {
    let mut res = response(404, JSON, ResponseBody::empty());
    res.headers_mut().remove(header::CONTENT_TYPE);
    res
}

/// Returns the URL of a document, including its digest.
fn url(path: &str, digest: &str) -> String {
    format!("/openapi/v3/{path}?hash={digest}")
}

/// Lists the v3 documents. Those of `extensions` have no digest, because [`proxy`] forwards the requests for them.
fn index(registry: &Registry, version: &str, extensions: &[(String, String)]) -> Value {
    let documents = document::documents(registry, version).into_iter();
    let mut paths: Map = documents
        .map(|(path, document)| {
            let url = url(&path, &document.digest());
            (path, json!({ "serverRelativeURL": url }))
        })
        .collect();
    for (group, version) in extensions {
        let path = format!("apis/{group}/{version}");
        let url = format!("/openapi/v3/{path}");
        paths.insert(path, json!({ "serverRelativeURL": url }));
    }
    json!({ "paths": (Value::Object(paths)) })
}

/// Serves a v3 document. It is immutable if `hash` is the current digest. Any other `hash` gets a redirect.
async fn serve_v3(
    cx: &Context,
    parts: &Parts,
    query: &Query,
    path: &str,
    document: &Document<'_>,
) -> Response<ResponseBody> {
    let digest = document.digest();
    let requested = query.get("hash").filter(|hash| !hash.is_empty());
    if requested.is_some_and(|requested| requested != digest) {
        let mut res = response(301, JSON, ResponseBody::empty());
        // Keep the tenant's path prefix.
        let prefix = parts.uri.path().split_once("/openapi/v3").map_or("", |(prefix, _)| prefix);
        set_header(&mut res, header::LOCATION, &format!("{prefix}{}", url(path, &digest)));
        set_header(&mut res, header::ETAG, &format!("\"{digest}\""));
        set_header(&mut res, header::VARY, "Accept");
        return res;
    }
    let mut res = serve_document(cx, parts, document, &digest, PROTOBUF_V3).await;
    if requested.is_some() && !res.status().is_client_error() {
        set_header(&mut res, header::CACHE_CONTROL, "public, immutable");
        let expires = cx.server.clock().now().to_zoned(jiff::tz::TimeZone::UTC).checked_add(1.year());
        if let Ok(expires) = expires {
            set_header(&mut res, header::EXPIRES, &expires.strftime("%a, %d %b %Y %H:%M:%S GMT").to_string());
        }
    }
    res
}

/// Chooses the encoding and response media type from the `Accept` header.
fn negotiate_encoding(parts: &Parts, protobuf: [&'static str; 2]) -> Option<(Encoding, &'static str)> {
    let accepted = text(&parts.headers, &header::ACCEPT).filter(|accepted| !accepted.trim().is_empty());
    let Some(accepted) = accepted else { return Some((Encoding::Json, JSON)) };
    clauses(accepted).iter().find_map(|clause| {
        if clause.matches(JSON) {
            return Some((Encoding::Json, JSON));
        }
        protobuf.iter().any(|media| clause.matches(media)).then_some((Encoding::Protobuf, protobuf[0]))
    })
}

async fn serve_document(
    cx: &Context,
    parts: &Parts,
    document: &Document<'_>,
    digest: &str,
    protobuf: [&'static str; 2],
) -> Response<ResponseBody> {
    let Some((encoding, media)) = negotiate_encoding(parts, protobuf) else {
        let mut res = response(406, JSON, ResponseBody::empty());
        res.headers_mut().remove(header::CONTENT_TYPE);
        set_header(&mut res, header::VARY, "Accept");
        return res;
    };
    let etag = format!("\"{digest}\"");
    let mut res = if matches_etag(parts, &etag) {
        let mut res = response(304, media, ResponseBody::empty());
        res.headers_mut().remove(header::CONTENT_TYPE);
        res
    } else {
        match cx.server.documents().get(digest, document, encoding, cx).await {
            Ok(cached) => document_response(parts, media, &cached),
            Err(error) => return status_response(&error, errors_accept(parts)),
        }
    };
    set_header(&mut res, header::ETAG, &etag);
    res.headers_mut().append(header::VARY, HeaderValue::from_static("Accept"));
    res
}

/// Returns whether the `If-None-Match` header matches `etag`.
pub(crate) fn matches_etag(parts: &Parts, etag: &str) -> bool {
    text(&parts.headers, &header::IF_NONE_MATCH)
        .is_some_and(|tags| tags.split(',').any(|tag| tag.trim().trim_start_matches("W/") == etag || tag.trim() == "*"))
}

/// Builds the response, using the cached gzip data if the document is large and the client accepts it.
fn document_response(parts: &Parts, media: &'static str, cached: &CachedDocument) -> Response<ResponseBody> {
    if cached.len <= GZIP_THRESHOLD || !accepts_gzip(&parts.headers) {
        return response(200, media, ResponseBody::full(cached.decompress()));
    }
    let mut res = response(200, media, ResponseBody::full(cached.gzip.clone()));
    set_header(&mut res, header::CONTENT_ENCODING, "gzip");
    set_header(&mut res, header::VARY, "Accept-Encoding");
    res
}

fn set_header(res: &mut Response<ResponseBody>, name: HeaderName, value: &str) {
    if let Ok(value) = HeaderValue::from_str(value) {
        res.headers_mut().insert(name, value);
    }
}
