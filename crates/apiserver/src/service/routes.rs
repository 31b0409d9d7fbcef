//! The routes that the server's owner adds. They authenticate their own callers.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use allotment_machinery::sync::IgnorePoison as _;
use allotment_store::Tenant;
use async_trait::async_trait;
use http::Response;
use http::request::Parts;
use http_body_util::{BodyExt as _, Limited};

use super::{BODY_TIMEOUT, ConnectionTenant, FromPod, RequestBody, response, status_response};
use crate::audit::Audit;
use crate::auth::UserInfo;
use crate::body::ResponseBody;
use crate::listener::ConnectionState;
use crate::negotiation::Accept;
use crate::query::Query;
use crate::request::RequestInfo;
use crate::server::ApiServer;
use crate::status::ApiError;

const MAX_BODY_BYTES: usize = 4096;

/// A handler for the paths below one prefix. Pods and the connections of a single cluster do not reach it.
#[async_trait]
pub trait Routes: Send + Sync + 'static {
    /// Returns the first segment of the paths, with its leading slash.
    fn prefix(&self) -> &'static str;

    /// Returns the response as JSON.
    async fn handle(&self, request: RouteRequest<'_>) -> Result<String, ApiError>;
}

/// A request for one of the [`Routes`].
pub struct RouteRequest<'a> {
    pub server: &'a ApiServer,
    pub method: &'a http::Method,
    pub path: &'a str,
    pub bearer_token: Option<&'a str>,
    pub body: &'a [u8],
    pub peer: Option<IpAddr>,
    identity: &'a Mutex<Identity>,
}

/// What the handler has learned for the request's audit event.
#[derive(Default)]
struct Identity {
    user: Option<UserInfo>,
    annotations: Vec<(&'static str, String)>,
}

impl RouteRequest<'_> {
    /// Names the caller in the audit event, also if the request then fails.
    pub fn audit_user(&self, user: &UserInfo) {
        self.identity.lock().ignore_poison().user = Some(user.clone());
    }

    /// Adds an annotation to the audit event. It must contain no secret.
    pub fn audit(&self, key: &'static str, value: impl Into<String>) {
        self.identity.lock().ignore_poison().annotations.push((key, value.into()));
    }
}

/// Returns the owner's handler, if the request is for it.
pub(super) fn of<'a>(server: &'a ApiServer, parts: &Parts) -> Option<&'a dyn Routes> {
    server.routes().filter(|routes| is_below(routes.prefix(), parts))
}

/// Returns whether a request may reach the routes with this prefix, and names one of them.
pub(super) fn is_below(prefix: &str, parts: &Parts) -> bool {
    let Some(rest) = parts.uri.path().strip_prefix(prefix) else { return false };
    let is_bound = parts.extensions.get::<ConnectionTenant>().is_some() || parts.extensions.get::<FromPod>().is_some();
    !is_bound && (rest.is_empty() || rest.starts_with('/'))
}

pub(super) async fn serve(
    server: &ApiServer,
    routes: &dyn Routes,
    parts: &Parts,
    body: RequestBody,
) -> Response<ResponseBody> {
    let info = RequestInfo::parse(&parts.method, parts.uri.path(), &Query::parse(""));
    let mut audit = Audit::begin(server, &Tenant::platform(), parts, &info);
    let identity = Mutex::default();
    let connection = parts.extensions.get::<Arc<ConnectionState>>();
    let body = Limited::new(body.map_err(|()| "the request body ended unexpectedly"), MAX_BODY_BYTES).collect();
    let result = match tokio::time::timeout(connection.map_or(BODY_TIMEOUT, |it| it.body_timeout()), body).await {
        Ok(Ok(body)) => {
            let method = &parts.method;
            let path = parts.uri.path();
            let bearer_token = crate::auth::bearer_token(parts);
            let body = &body.to_bytes();
            let peer = connection.and_then(|it| it.peer());
            routes.handle(RouteRequest { server, method, path, bearer_token, body, peer, identity: &identity }).await
        }
        _ => Err(ApiError::bad_request(format!("the request body is incomplete, or exceeds {MAX_BODY_BYTES} bytes"))),
    };
    let Identity { user, annotations } = identity.into_inner().ignore_poison();
    audit.authenticated(user.as_ref(), &info);
    for (key, value) in annotations {
        audit.annotate(key, &value);
    }
    audit.responded(match result {
        Ok(json) => response(200, "application/json", ResponseBody::full(json)),
        Err(error) => status_response(&error, Accept::default()),
    })
}
