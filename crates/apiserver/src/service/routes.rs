//! The routes that the server's owner adds. They authenticate their own callers.

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use http::Response;
use http::request::Parts;
use http_body_util::{BodyExt as _, Limited};

use super::{BODY_TIMEOUT, ConnectionTenant, FromPod, RequestBody, response, status_response};
use crate::body::ResponseBody;
use crate::listener::ConnectionState;
use crate::negotiation::Accept;
use crate::server::ApiServer;
use crate::status::ApiError;

const MAX_BODY_BYTES: usize = 4096;

/// A handler for the paths below one prefix. Pods and the connections of a single cluster do not reach it.
#[doc(hidden)]
#[async_trait]
pub trait Routes: Send + Sync + 'static {
    /// Returns the first segment of the paths, with its leading slash.
    fn prefix(&self) -> &'static str;

    /// Returns the response as JSON.
    async fn handle(&self, request: RouteRequest<'_>) -> Result<String, ApiError>;
}

/// A request for one of the [`Routes`].
#[doc(hidden)]
#[non_exhaustive]
pub struct RouteRequest<'a> {
    pub server: &'a ApiServer,
    pub method: &'a http::Method,
    pub path: &'a str,
    pub bearer_token: Option<&'a str>,
    pub body: &'a [u8],
    pub peer: Option<IpAddr>,
}

/// Returns the owner's handler, if the request is for it.
pub(super) fn of<'a>(server: &'a ApiServer, parts: &Parts) -> Option<&'a dyn Routes> {
    let routes = server.routes()?;
    let rest = parts.uri.path().strip_prefix(routes.prefix())?;
    let is_bound = parts.extensions.get::<ConnectionTenant>().is_some() || parts.extensions.get::<FromPod>().is_some();
    (!is_bound && (rest.is_empty() || rest.starts_with('/'))).then_some(routes)
}

pub(super) async fn serve(
    server: &ApiServer,
    routes: &dyn Routes,
    parts: &Parts,
    body: RequestBody,
) -> Response<ResponseBody> {
    let connection = parts.extensions.get::<Arc<ConnectionState>>();
    let body = Limited::new(body.map_err(|()| "the request body ended unexpectedly"), MAX_BODY_BYTES).collect();
    let result = match tokio::time::timeout(connection.map_or(BODY_TIMEOUT, |it| it.body_timeout()), body).await {
        Ok(Ok(body)) => {
            let (method, path, bearer_token) = (&parts.method, parts.uri.path(), crate::auth::bearer_token(parts));
            let (body, peer) = (&body.to_bytes(), connection.and_then(|it| it.peer()));
            routes.handle(RouteRequest { server, method, path, bearer_token, body, peer }).await
        }
        _ => Err(ApiError::bad_request(format!("the request body is incomplete, or exceeds {MAX_BODY_BYTES} bytes"))),
    };
    match result {
        Ok(json) => response(200, "application/json", ResponseBody::full(json)),
        Err(error) => status_response(&error, Accept::default()),
    }
}
