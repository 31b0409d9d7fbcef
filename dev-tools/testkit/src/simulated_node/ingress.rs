//! Stands in for the ingress controllers and Gateways of a host, for the requests of its probe.
//!
//! A request follows the probe's own objects to the port that their endpoints name, and the real listener must answer.
//! The host's domain leads to every controller. No Gateway object has to exist.

use std::io;
use std::net::Ipv4Addr;

use allotment_fields::Fields as _;
use k8s_openapi::api::core::v1::Pod;
use kube::{Client, ResourceExt as _};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// The controller of an IngressClass that reads only Endpoints, as Traefik 2 does. All others read EndpointSlices.
pub const ENDPOINTS_CONTROLLER: &str = "example.com/endpoints";
/// The controller of an IngressClass that skips endpoints without a Pod, as AWS's load balancers do.
pub const PODS_CONTROLLER: &str = "example.com/pods";

/// The port of a Service to which a controller sends a request.
struct Backend {
    controller: String,
    service: String,
    port: Value,
}

/// Returns the lines with a host name and its URLs, if a Pod is the probe's visitor.
pub(super) fn visits_of(pod: &Pod) -> Option<&str> {
    variable(pod, "VISITS")
}

/// Returns the visitor's report, or `None` while the listener does not answer.
pub(super) async fn send_visits(host: &Client, pod: &Pod, visits: &str) -> kube::Result<Option<String>> {
    let namespace = pod.namespace().unwrap_or_default();
    let path = variable(pod, "PROBE_PATH").unwrap_or_default();
    let answer = variable(pod, "PROBE_ANSWER").unwrap_or_default();

    let mut arrived = Vec::new();
    for line in visits.lines() {
        let Some((name, urls)) = line.split_once(' ') else { continue };
        if !urls.contains(&format!("http://{name}:")) {
            continue;
        }
        let Some(backend) = find_backend(host, &namespace, name).await? else { continue };
        let Some(port) = find_port(host, &namespace, &backend).await? else { continue };

        let Ok(response) = request(port, name, path).await else { return Ok(None) };
        if response.starts_with("HTTP/1.1 200") && response.contains(answer) {
            arrived.extend(name.split('.').next());
        }
    }
    Ok(Some(arrived.join("\n")))
}

fn variable<'a>(pod: &'a Pod, name: &str) -> Option<&'a str> {
    let container = pod.spec.as_ref()?.containers.first()?;
    container.env.iter().flatten().find(|variable| variable.name == name)?.value.as_deref()
}

async fn find_backend(host: &Client, namespace: &str, name: &str) -> kube::Result<Option<Backend>> {
    let ingresses = get(host, &format!("/apis/networking.k8s.io/v1/namespaces/{namespace}/ingresses")).await?;
    if let Some(ingress) = ingresses.list("items").iter().find(|it| it["spec"]["rules"][0]["host"] == name) {
        let class = ingress.text("spec.ingressClassName");
        let class = get(host, &format!("/apis/networking.k8s.io/v1/ingressclasses/{class}")).await?;
        let service = &ingress["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"];
        return Ok(class["spec"]["controller"].as_str().map(|controller| Backend {
            controller: controller.to_owned(),
            service: service.text("name").to_owned(),
            port: service["port"]["number"].clone(),
        }));
    }

    let routes = get(host, &format!("/apis/gateway.networking.k8s.io/v1/namespaces/{namespace}/httproutes")).await?;
    let route = routes.list("items").iter().find(|it| it["spec"]["hostnames"][0] == name);
    // Without a namespace, the parent would be a Gateway in the probe's own.
    let route = route.filter(|it| it["spec"]["parentRefs"][0]["namespace"].is_string());
    Ok(route.map(|route| {
        let service = &route["spec"]["rules"][0]["backendRefs"][0];
        Backend { controller: String::new(), service: service.text("name").to_owned(), port: service["port"].clone() }
    }))
}

/// Returns the port of the backend's first ready endpoint.
async fn find_port(host: &Client, namespace: &str, backend: &Backend) -> kube::Result<Option<u16>> {
    let name = &backend.service;
    let service = get(host, &format!("/api/v1/namespaces/{namespace}/services/{name}")).await?;
    let Some(service_port) = service.list("spec.ports").iter().find(|port| port["port"] == backend.port) else {
        return Ok(None);
    };

    let ports = if backend.controller == ENDPOINTS_CONTROLLER {
        let endpoints = get(host, &format!("/api/v1/namespaces/{namespace}/endpoints/{name}")).await?;
        let subset = &endpoints["subsets"][0];
        subset["addresses"][0]["ip"].is_string().then(|| subset.list("ports").to_vec())
    } else {
        let query = format!("labelSelector=kubernetes.io/service-name%3D{name}");
        let slices =
            get(host, &format!("/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices?{query}")).await?;
        let slice = &slices["items"][0];
        let endpoint = &slice["endpoints"][0];
        let is_skipped = backend.controller == PODS_CONTROLLER && endpoint["targetRef"].is_null();
        (endpoint["conditions"]["ready"] == true && !is_skipped).then(|| slice.list("ports").to_vec())
    };

    let port = ports.iter().flatten().find(|port| port["name"] == service_port["name"]);
    Ok(port.and_then(|port| u16::try_from(port["port"].as_u64()?).ok()))
}

/// An endpoint cannot have a loopback address, but that is where the platform of a test listens.
async fn request(port: u16, name: &str, path: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: {name}\r\nConnection: close\r\n\r\n").as_bytes()).await?;

    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

/// Returns null for what does not exist.
async fn get(host: &Client, path: &str) -> kube::Result<Value> {
    let request = http::Request::get(path).body(Vec::new()).map_err(kube::Error::HttpError)?;
    match host.request(request).await {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(Value::Null),
        result => result,
    }
}
