//! Serves the requests that reach into the Pods of a tenant with a [`PodHost`]: logs, `exec`,
//! `attach`, port forwarding, the Pod and Service proxies, aggregated APIs, and metrics.
//!
//! # Guarantees
//! - Every connection goes through the host and names a Pod by its UID. No address that a tenant wrote is dialed.
//! - Neither the host nor a Pod receives the client's credentials.
//! - A stream holds no flow control seat. It counts against its client's shares, and ends with its access.

mod backend;
mod extensions;
mod forward;
mod front_proxy;
mod metrics;
mod ports;
mod relay;
mod session;
pub(crate) mod sleep;
mod status_filter;
mod tunnel;

use std::sync::Arc;

use http::request::Parts;
use http::{Method, Response};

use crate::body::{RequestBody, ResponseBody};
use crate::query::Query;
use crate::request::RequestInfo;
use crate::server::{ApiServer, Context, PodHost, TenantState};
use crate::status::ApiError;

pub(crate) use backend::{Backend, ServicePort};
pub(crate) use extensions::{
    Extension, RegisteredVersion, Unavailable, available_versions, check_availability, delete_content,
    registered_versions,
};
pub(crate) use front_proxy::authentication_data;
pub(crate) use metrics::{METRICS_API, metrics_discovery, metrics_version};
pub(crate) use sleep::REVIEW_GROUPS;

/// A request that a Pod or its host responds to.
pub(crate) enum Route {
    /// A subresource of the Pod on the host.
    Relay(&'static str),
    /// The proxy of a Pod or a Service.
    Port,
    /// An API version that only an APIService can serve, or the metrics API.
    Extension,
}

impl Route {
    /// Returns the route of a request, or `None` if the server itself responds to it.
    pub(crate) fn of(cx: &Context, method: &Method) -> Option<Self> {
        cx.server.pod_host(&cx.tenant.tenant)?;
        let info = &cx.info;
        if let Some((group, version)) = extensions::group_version(&info.path) {
            return extensions::is_free(cx, group, version).then_some(Route::Extension);
        }
        let is_core = info.group.is_empty() && info.version == "v1";
        if !is_core || !info.names_object || info.namespace.is_empty() || info.verb == "watch" {
            return None;
        }
        Some(match (info.resource.as_str(), info.subresource.as_str(), method.as_str()) {
            ("pods" | "services", "proxy", "GET" | "HEAD" | "POST" | "PUT" | "PATCH" | "DELETE" | "OPTIONS") => {
                Route::Port
            }
            _ if info.has_surplus => return None,
            ("pods", "log", "GET") => Route::Relay("log"),
            ("pods", "exec", "GET" | "POST") => Route::Relay("exec"),
            ("pods", "attach", "GET" | "POST") => Route::Relay("attach"),
            ("pods", "portforward", "GET" | "POST") => Route::Relay("portforward"),
            _ => return None,
        })
    }

    /// Serves an authorized request. Its flow control seat is released before it leaves the server.
    pub(crate) async fn serve(
        self,
        cx: &Context,
        parts: &Parts,
        query: &Query,
        body: RequestBody,
    ) -> Result<Response<ResponseBody>, ApiError> {
        match self {
            Route::Relay(subresource) => relay::serve(cx, parts, query, subresource).await,
            Route::Port => ports::serve(cx, parts, body).await,
            Route::Extension if metrics::is_built_in(cx).await? => metrics::serve(cx, parts, query).await,
            Route::Extension => extensions::serve(cx, parts, body).await,
        }
    }
}

/// Returns whether a read may have a [`Route`] or call a conversion webhook. It needs no user, and errs toward `true`.
pub(crate) fn may_need_pod(server: &ApiServer, state: &TenantState, info: &RequestInfo) -> bool {
    if server.pod_host(&state.tenant).is_none() {
        return false;
    }
    let registry = state.registry();
    if !info.is_resource {
        let group_version = extensions::group_version(&info.path);
        return group_version.is_some_and(|(group, version)| !registry.has_group_version(group, version));
    }
    let resource = registry.find(&info.group, &info.version, &info.resource);
    !info.subresource.is_empty() || resource.is_none_or(|it| it.kind.strategy.conversion_webhook().is_some())
}

fn host(cx: &Context) -> Result<&Arc<dyn PodHost>, ApiError> {
    cx.server.pod_host(&cx.tenant.tenant).ok_or_else(|| service_unavailable("this cluster runs no Pods"))
}

/// Builds a 503 error without `Retry-After`, which would make kubectl retry ten times.
fn service_unavailable(message: impl Into<String>) -> ApiError {
    ApiError::new(503, "ServiceUnavailable", message)
}
