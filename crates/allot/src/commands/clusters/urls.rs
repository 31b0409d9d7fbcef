//! Tells the user of a new cluster where its Ingresses answer.

use std::net::SocketAddrV4;

use allotment_api::requests::ClusterRequest;
use allotment_client::access::own_access::is_remote;
use allotment_client::calls::scope::Scope;
use allotment_client::clusters::{local_nodes, request_status};
use allotment_controllers::providers::host_name;
use allotment_core::nodes::IngressAliases;
use allotment_views::{host_features, request};
use kube::ResourceExt as _;

use crate::commands::hosts::local_host;
use crate::output::note;

/// Prints the URLs, and the failed add-ons of the local host. Returns the URL of the cluster's own host name.
pub(super) async fn report(scope: &Scope, request: &ClusterRequest) -> Option<String> {
    let traits = request::granted(request).map_or(&[][..], |granted| &granted.traits);
    let label = host_name::of_request(&scope.namespace, &request.name_any());
    let url = host_features::default_url(&label, traits);
    if let Some(url) = &url {
        note(&format!("An Ingress without a host name gets {url}"));
    }
    let is_on_local_host = url.as_ref().is_some_and(|url| url.contains(".localhost"));
    if !is_on_local_host && request.spec.nodes.is_none() {
        return url;
    }

    let nodes = local_nodes::serving(scope, request).await;
    let port = nodes.as_ref().and_then(|nodes| nodes.ingress_port);
    if let (None, Some(port)) = (&url, port) {
        note(&format!("An Ingress with a host name such as app.localhost answers at http://app.localhost:{port}"));
    }
    if is_remote(&scope.platform.server) {
        if is_on_local_host || port.is_some() {
            note("Only the platform's machine reaches that URL. From here, use `kubectl port-forward`.");
        }
    } else if let Some(address) = url.as_ref().and_then(|url| alias_of(url, &label))
        && (port.is_some() || is_on_host_of_this_machine(scope, request).await)
    {
        note(&format!("If a client cannot resolve that name, use http://{address}"));
    }
    if is_on_local_host {
        for problem in nodes.map(|nodes| nodes.degradations()).unwrap_or_default() {
            note(&format!("warning: the host's add-ons do not all work: {problem}"));
        }
    }
    url
}

/// Returns the address at which local nodes serve the URL of a cluster's own host name.
fn alias_of(url: &str, label: &str) -> Option<SocketAddrV4> {
    let name = format!("{label}.localhost");
    let port = url.strip_prefix(&format!("http://{name}:"))?.parse().ok()?;
    Some(IngressAliases::address_of(&name, port))
}

/// A team's member cannot read the host, but sees its name.
async fn is_on_host_of_this_machine(scope: &Scope, request: &ClusterRequest) -> bool {
    let cluster = request_status::cluster(&scope.platform, request).await;
    cluster.is_some_and(|cluster| cluster.spec.cluster_provider_ref.profile == local_host::NAME)
}
