//! A webhook's `clientConfig`, and its resolution to socket addresses or Pods.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, OnceLock};

use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Map, Value};
use allotment_pki::sha256;
use allotment_store::{Key, ListQuery, Resource, Scope, StoreError};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Uri;
use rustls::ClientConfig;

use super::limits::CallLimits;
use super::tls;
use crate::builtin::accessors::{int, items, object, object_at, string, strings};
use crate::proxy::{Backend, ServicePort};
use crate::server::Context;
use crate::status::ApiError;

const HTTPS_PORT: u16 = 443;
const SERVICE_NAME_LABEL: &str = "kubernetes.io/service-name";

/// The location of a webhook and the CAs that verify it.
#[derive(Debug)]
pub(crate) struct Target {
    /// The URL without a query. A Service has the host `NAME.NAMESPACE.svc`.
    pub(super) url: String,
    /// The Service, if the configuration refers to one.
    service: Option<ServiceRef>,
    ca_bundle: Vec<u8>,
    /// A digest of the URL's host and the CA bundle. Targets with equal digests can share connections.
    pub(super) identity: [u8; 32],
    tls: OnceLock<Result<Arc<ClientConfig>, &'static str>>,
}

#[derive(Debug)]
struct ServiceRef {
    namespace: String,
    name: String,
}

/// A destination of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Peer {
    Address(SocketAddr),
    Pod(Backend),
}

impl ServiceRef {
    async fn read(&self, cx: &Context) -> Result<Option<Value>, StoreError> {
        let key = Key {
            tenant: cx.tenant.tenant.clone(),
            resource: Resource::new("services", ""),
            namespace: self.namespace.as_str().into(),
            name: self.name.as_str().into(),
        };
        let entry = cx.server.store().get(&key).await?;
        Ok(entry.and_then(|entry| json::parse(&entry.body()).ok()))
    }

    /// Returns the ready endpoints of the port `port_name` in all of the Service's EndpointSlices.
    async fn endpoints(&self, cx: &Context, port_name: &str) -> Result<Vec<Peer>, StoreError> {
        let scope = Scope {
            tenant: cx.tenant.tenant.clone(),
            resource: Resource::new("endpointslices", "discovery.k8s.io"),
            namespace: Some(self.namespace.as_str().into()),
        };
        let page = cx.server.store().list(ListQuery { scope, at: None, after: None, limit: 0 }).await?;
        let mut peers = Vec::new();
        for entry in page.entries {
            let Ok(Value::Object(slice)) = json::parse(&entry.body()) else { continue };
            let addresses = ready_endpoints(&slice, &self.name, port_name);
            peers.extend(addresses.into_iter().map(Peer::Address));
        }
        Ok(peers)
    }
}

impl Target {
    /// Reads a validated `clientConfig`.
    pub(crate) fn new(config: &Map) -> Self {
        let service = object(config, "service");
        let url = match service {
            Some(service) => service_url(service),
            None => string(config, "url").trim_end_matches(['?', '#']).to_owned(),
        };
        let service = service.map(|service| ServiceRef {
            namespace: string(service, "namespace").to_owned(),
            name: string(service, "name").to_owned(),
        });
        let ca_bundle = STANDARD.decode(string(config, "caBundle")).unwrap_or_default();
        let host = url.split('/').nth(2).unwrap_or_default();
        let identity = sha256(&[host.as_bytes(), b"/".as_slice(), ca_bundle.as_slice()].concat());
        Target { url, service, ca_bundle, identity, tls: OnceLock::new() }
    }

    pub(super) fn tls(&self) -> Result<Arc<ClientConfig>, &'static str> {
        self.tls.get_or_init(|| tls::client_config(&self.ca_bundle)).clone()
    }

    /// Returns whether the target is a Service other than an alias for an external name.
    pub(crate) async fn is_in_cluster(&self, cx: &Context) -> Result<bool, ApiError> {
        let Some(reference) = &self.service else { return Ok(false) };
        let service = reference.read(cx).await.map_err(|error| ApiError::internal(error.to_string()))?;
        Ok(service.is_none_or(|service| service.text("spec.type") != "ExternalName"))
    }

    /// Returns the addresses of the webhook at `uri`. A Service resolves to its ready Pods if the tenant runs
    /// Pods, and otherwise to its ready endpoints.
    pub(super) async fn resolve(&self, cx: &Context, limits: &CallLimits, uri: &Uri) -> Result<Vec<Peer>, String> {
        let port = uri.port_u16().unwrap_or(HTTPS_PORT);
        let Some(reference) = &self.service else { return lookup(limits, host(uri), port).await };
        let name = &reference.name;
        let not_found = || format!("service {name:?} not found");
        let service = reference.read(cx).await.map_err(|error| error.to_string())?;
        let service = service.ok_or_else(not_found)?;
        let spec = service.map("spec").ok_or_else(not_found)?;
        if string(spec, "type") == "ExternalName" {
            return lookup(limits, string(spec, "externalName"), port).await;
        }
        if cx.server.pod_host(&cx.tenant.tenant).is_some() {
            let pods = Backend::of_service(cx, &service, ServicePort::Number(port)).await;
            let pods = pods.map_err(|error| error.message)?;
            return Ok(pods.into_iter().map(Peer::Pod).collect());
        }

        // EndpointSlices list the target ports, so only the name links them to the Service's port.
        let service_port = items(spec, "ports").find(|(_, candidate)| int(candidate, "port") == Some(port.into()));
        let Some((_, service_port)) = service_port else {
            return Err(format!("no service port {port} found for service {name:?}"));
        };
        let peers = reference.endpoints(cx, string(service_port, "name")).await.map_err(|error| error.to_string())?;
        if peers.is_empty() {
            return Err(format!("no endpoints available for service {name:?}"));
        }
        Ok(peers)
    }
}

fn service_url(service: &Map) -> String {
    let name = string(service, "name");
    let namespace = string(service, "namespace");
    let port = int(service, "port").unwrap_or(HTTPS_PORT.into());
    let path = string(service, "path");
    format!("https://{name}.{namespace}.svc:{port}{path}")
}

/// Returns the host of a URI, without the brackets of an IPv6 address.
pub(super) fn host(uri: &Uri) -> &str {
    uri.host().unwrap_or_default().trim_matches(['[', ']'])
}

/// Resolves a host. A lookup cannot be cancelled and all tenants share the blocking threads, so the thread holds one of
/// the permits until it is done.
async fn lookup(limits: &CallLimits, host: &str, port: u16) -> Result<Vec<Peer>, String> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(vec![Peer::Address(SocketAddr::new(address, port))]);
    }
    let permit = Arc::clone(&limits.lookups).acquire_owned().await;
    let target = (host.to_owned(), port);
    let task = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        target.to_socket_addrs()
    });
    let addresses = task.await.unwrap_or_else(|error| Err(std::io::Error::other(error)));
    addresses.map(|found| found.map(Peer::Address).collect()).map_err(|error| format!("lookup {host}: {error}"))
}

/// Returns the ready endpoints of an EndpointSlice, if it belongs to `service` and has the port `port_name`.
fn ready_endpoints(slice: &Map, service: &str, port_name: &str) -> Vec<SocketAddr> {
    let owner = object_at(slice, &["metadata", "labels"]).map(|labels| string(labels, SERVICE_NAME_LABEL));
    if owner != Some(service) {
        return Vec::new();
    }
    let port = items(slice, "ports").find(|(_, port)| string(port, "name") == port_name);
    let port = port.and_then(|(_, port)| u16::try_from(int(port, "port")?).ok());
    let Some(port) = port else { return Vec::new() };
    let mut addresses = Vec::new();
    for (_, endpoint) in items(slice, "endpoints") {
        let ready = object(endpoint, "conditions").and_then(|conditions| conditions.get("ready")?.as_bool());
        // The EndpointSlice API defines an unset condition as ready.
        if ready == Some(false) {
            continue;
        }
        let address = strings(endpoint, "addresses").next().and_then(|address| address.parse::<IpAddr>().ok());
        if let Some(address) = address {
            addresses.push(SocketAddr::new(address, port));
        }
    }
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selects_ready_endpoints_by_service_and_port_name() {
        let slice = allotment_machinery::json!({
            "metadata": {"labels": {SERVICE_NAME_LABEL: "hooks"}},
            "ports": [{"name": "metrics", "port": 8080}, {"name": "https", "port": 9443}],
            "endpoints": [
                {"addresses": ["192.0.2.1"], "conditions": {"ready": false}},
                {"addresses": ["192.0.2.2"], "conditions": {"ready": true}},
                {"addresses": ["192.0.2.3", "192.0.2.4"]}
            ]
        });
        let found = |service, port| -> Vec<String> {
            let addresses = ready_endpoints(slice.as_object().expect("an object"), service, port);
            addresses.iter().map(ToString::to_string).collect()
        };
        assert_eq!(found("hooks", "https"), ["192.0.2.2:9443", "192.0.2.3:9443"]);
        assert!(found("other", "https").is_empty() && found("hooks", "").is_empty());
    }
}
