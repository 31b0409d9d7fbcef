//! The API for a listener that Pods reach.

use allotment_store::Tenant;
use http::request::Parts;
use http::{Method, Request, Response, header};
use hyper::body::Incoming;

use super::{ApiService, errors_accept, finish, resolve_tenant, response, status_response};
use crate::body::ResponseBody;
use crate::builtin::Minor;
use crate::endpoints::render::encoded;
use crate::listener::RequestHandler;
use crate::negotiation::Accept;
use crate::server::ApiServer;
use crate::status::ApiError;
use crate::{health, nonresource, websocket};

/// A request extension that marks the requests of this listener.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FromPod;

/// A handler that serves only the tenants that run Pods. A Pod's token selects its tenant. Without one, a Pod gets
/// only the platform's version and health.
#[derive(Clone, Debug)]
pub struct PodService(ApiService);

impl PodService {
    pub fn new(server: ApiServer) -> Self {
        PodService(ApiService::new(server))
    }
}

impl RequestHandler for PodService {
    async fn answer(&self, request: Request<Incoming>) -> Response<ResponseBody> {
        let server = self.0.server();
        let (mut parts, body) = request.into_parts();
        websocket::extract_token(&mut parts.headers);
        let tenant = resolve_tenant(server, &parts).map(|(tenant, _)| tenant);
        let Some(tenant) = tenant.filter(|tenant| server.pod_host(tenant).is_some()) else {
            let rejected = || status_response(&ApiError::unauthorized(), errors_accept(&parts));
            let response = serve_anonymous(server, &parts).await.unwrap_or_else(rejected);
            return finish(server, &parts, response);
        };
        // Without this, the request would fall back to the platform if its tenant were removed now.
        parts.extensions.insert(super::ConnectionTenant(tenant));
        parts.extensions.insert(FromPod);
        self.0.answer(Request::from_parts(parts, body)).await
    }
}

/// Serves the paths of the ClusterRole `system:public-info-viewer` to a client without a token.
async fn serve_anonymous(server: &ApiServer, parts: &Parts) -> Option<Response<ResponseBody>> {
    if parts.headers.contains_key(header::AUTHORIZATION) || !matches!(parts.method, Method::GET | Method::HEAD) {
        return None;
    }
    match parts.uri.path().trim_matches('/') {
        "version" => {
            // In external mode, the platform's API is on another server.
            let version = server.tenant(&Tenant::platform()).map(|platform| platform.current_version().to_string());
            let version = nonresource::version(&version.unwrap_or_else(|| format!("{}.0", Minor::NEWEST)));
            Some(response(200, "application/json", encoded(&version, Accept::default())))
        }
        endpoint if health::ENDPOINTS.contains(&endpoint) => Some(health::summary(server, endpoint).await),
        _ => None,
    }
}
