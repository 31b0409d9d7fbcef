//! The API for a listener that Pods reach.

use http::{Request, Response};
use hyper::body::Incoming;

use super::{ApiService, errors_accept, finish, resolve_tenant, status_response};
use crate::body::ResponseBody;
use crate::listener::RequestHandler;
use crate::server::ApiServer;
use crate::status::ApiError;

/// A handler that serves only the tenants that run Pods. A Pod's token selects its tenant.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct PodService(ApiService);

impl PodService {
    pub fn new(server: ApiServer) -> Self {
        PodService(ApiService::new(server))
    }
}

impl RequestHandler for PodService {
    async fn answer(&self, request: Request<Incoming>) -> Response<ResponseBody> {
        let (server, (mut parts, body)) = (self.0.server(), request.into_parts());
        let tenant = resolve_tenant(server, &parts).map(|(tenant, _)| tenant);
        let Some(tenant) = tenant.filter(|tenant| server.pod_host(tenant).is_some()) else {
            return finish(server, &parts, status_response(&ApiError::unauthorized(), errors_accept(&parts)));
        };
        // Without this, the request would fall back to the platform if its tenant were removed now.
        parts.extensions.insert(super::ConnectionTenant(tenant));
        self.0.answer(Request::from_parts(parts, body)).await
    }
}
