//! Builds HTTP responses, which all have the security headers.

use std::convert::Infallible;

use bytes::Bytes;
use futures::stream::LocalBoxStream;
use http::header::{CONTENT_TYPE, LOCATION};
use http::{HeaderValue, StatusCode};
use http_body::Frame;
use http_body_util::{Either, Full, StreamBody};
use maud::Markup;

use crate::guard::SECURITY_HEADERS;

pub(crate) type Events = LocalBoxStream<'static, Result<Frame<Bytes>, Infallible>>;

type Body = Either<Full<Bytes>, StreamBody<Events>>;

pub(crate) type Response = http::Response<Body>;

pub(crate) fn text(status: StatusCode, text: &'static str) -> Response {
    full(status, "text/plain; charset=utf-8", text)
}

pub(crate) fn html(status: StatusCode, document: Markup) -> Response {
    full(status, "text/html; charset=utf-8", document.into_string())
}

pub(crate) fn json(status: StatusCode, value: &serde_json::Value) -> Response {
    full(status, "application/json", value.to_string())
}

pub(crate) fn redirect(url: &str) -> Response {
    let mut response = text(StatusCode::SEE_OTHER, "");
    response.headers_mut().insert(LOCATION, url.parse().unwrap_or(HeaderValue::from_static("/")));
    response
}

pub(crate) fn events(events: Events) -> Response {
    let mut response = respond(StatusCode::OK, "text/event-stream", Either::Right(StreamBody::new(events)));
    // nginx would otherwise hold events back until its buffer is full.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

pub(crate) fn full(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response {
    respond(status, content_type, Either::Left(Full::new(body.into())))
}

fn respond(status: StatusCode, content_type: &'static str, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    for (name, value) in SECURITY_HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
