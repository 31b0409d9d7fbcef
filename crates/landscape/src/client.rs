//! Clients of the API server in this process.

use allotment_apiserver::auth::UserInfo;
use allotment_apiserver::server::{ApiServer, WeakApiServer};
use allotment_apiserver::service::ApiService;
use allotment_store::Tenant;
use http::Request;
use http::uri::{PathAndQuery, Uri};
use kube::Client;
use tower::{ServiceExt as _, service_fn};

/// Returns a client for a storage tenant that calls the server in process as `user`.
pub fn client_of(server: &ApiServer, tenant: &Tenant, user: UserInfo) -> Client {
    let prefix = prefix(tenant);
    let service = ApiService::new(server.clone()).map_request(move |mut request: Request<kube::client::Body>| {
        add_prefix(&mut request, prefix.as_deref());
        request.extensions_mut().insert(user.clone());
        request
    });
    Client::new(service, "default")
}

/// Returns a client for a storage tenant that sends its requests through a client for the platform API.
pub(crate) fn client_through(platform: Client, tenant: &Tenant) -> Client {
    let prefix = prefix(tenant);
    let service = service_fn(move |mut request: Request<kube::client::Body>| {
        add_prefix(&mut request, prefix.as_deref());
        let platform = platform.clone();
        async move { platform.send(request).await }
    });
    Client::new(service, "default")
}

fn prefix(tenant: &Tenant) -> Option<String> {
    (!tenant.is_platform()).then(|| format!("/clusters/{}", tenant.as_str()))
}

fn add_prefix(request: &mut Request<kube::client::Body>, prefix: Option<&str>) {
    let Some(prefix) = prefix else { return };
    let rest = request.uri().path_and_query().map_or("/", PathAndQuery::as_str);
    // Adding this prefix to a valid path cannot make it invalid.
    if let Ok(uri) = Uri::try_from(format!("{prefix}{rest}")) {
        *request.uri_mut() = uri;
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the API server has stopped")]
struct Stopped;

/// Returns a platform API client that does not keep the server alive, for components that the server owns.
pub(crate) fn weak_client_of(server: WeakApiServer, user: UserInfo) -> Client {
    let service = service_fn(move |mut request: Request<kube::client::Body>| {
        request.extensions_mut().insert(user.clone());
        let server = server.upgrade();
        async move {
            match server {
                Some(server) => match ApiService::new(server).oneshot(request).await {
                    Ok(response) => Ok(response),
                    Err(never) => match never {},
                },
                None => Err(Stopped),
            }
        }
    });
    Client::new(service, "default")
}
