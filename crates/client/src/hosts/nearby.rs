//! Finds the clusters that the user already runs on this machine, such as those of Docker Desktop, Colima and kind.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use allotment_api::nodes::names::POOL_LABEL;
use allotment_framework::client::{Context, Kubeconfig, Section};
use futures::future::join_all;
use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};

use super::HostTarget;
use crate::access::merge;
use crate::connection::{CONTEXT_PREFIX, is_platform};

/// Such a cluster is often stopped.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// The nodes that an offer names. They reveal a tunnel to a remote cluster.
const MAX_NODES: u32 = 5;
/// Earlier versions of Docker Desktop use this name for 127.0.0.1.
const DOCKER_DESKTOP: &str = "kubernetes.docker.internal";

/// A running cluster that could become a host.
pub struct NearbyCluster {
    pub file: PathBuf,
    pub target: HostTarget,
    /// The names of its first nodes.
    pub nodes: Vec<String>,
}

/// Returns the current context if its cluster qualifies, and else the first context whose cluster does.
pub async fn find() -> Option<NearbyCluster> {
    let kubeconfig = Kubeconfig::load(&merge::candidates().ok()?).ok()?;
    let mut names = kubeconfig.names(Section::Contexts);
    names.sort_by_key(|name| Some(*name) != kubeconfig.current_context());
    let contexts = names.into_iter().filter_map(|name| kubeconfig.context(Some(name)).ok());
    join_all(contexts.filter(is_candidate).map(inspect)).await.into_iter().flatten().next()
}

/// Returns whether a context may be contacted before the user has agreed.
fn is_candidate(context: &Context<'_>) -> bool {
    let server = context.cluster.text("server").ok().flatten().unwrap_or_default();
    // A credential plugin can open a browser, and usually belongs to a tunnel to a remote cluster.
    let has_plugin = ["exec", "auth-provider"].iter().any(|field| !context.user.value(field).is_null());
    is_on_this_machine(server) && !has_plugin && !context.name.starts_with(CONTEXT_PREFIX)
}

fn is_on_this_machine(server: &str) -> bool {
    let Ok(url) = server.parse::<http::Uri>() else { return false };
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    // k3d writes 0.0.0.0.
    let is_own_address = host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback() || ip.is_unspecified());
    // A logical cluster has a path, and so has a cluster behind a proxy.
    (is_own_address || ["localhost", DOCKER_DESKTOP].contains(&host)) && url.path() == "/"
}

async fn inspect(context: Context<'_>) -> Option<NearbyCluster> {
    // `allot create host` reads a single file.
    let [file] = context.files[..] else { return None };
    let target = HostTarget::load(file, Some(context.name)).ok()?;
    let client = target.client().ok()?;
    let read_nodes = async {
        let nodes =
            Api::<Node>::all(client.clone()).list_metadata(&ListParams::default().limit(MAX_NODES)).await.ok()?;
        let is_ours = nodes.iter().any(|node| node.labels().contains_key(POOL_LABEL)) || is_platform(&client).await;
        (!is_ours && !nodes.items.is_empty()).then(|| nodes.iter().map(|node| node.name_any()).collect())
    };
    let nodes = tokio::time::timeout(RESPONSE_TIMEOUT, read_nodes).await.ok()??;
    Some(NearbyCluster { file: file.to_owned(), target, nodes })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn qualifies(name: &str, server: &str, user: &str) -> bool {
        let text = format!(
            "clusters: [{{name: c, cluster: {{server: '{server}'}}}}]\nusers: [{{name: u, user: {user}}}]\n\
             contexts: [{{name: '{name}', context: {{cluster: c, user: u}}}}]"
        );
        is_candidate(&Kubeconfig::parse(text.as_bytes()).unwrap().context(Some(name)).unwrap())
    }

    #[test]
    fn offers_only_other_clusters_on_this_machine() {
        let token = "{token: t}";
        for host in ["127.0.0.1", "0.0.0.0", "[::1]", "localhost", DOCKER_DESKTOP] {
            assert!(qualifies("kind", &format!("https://{host}:6443"), token), "{host}");
        }
        for server in ["192.0.2.1", "localhost.example.com", "127.0.0.1@example.com", "127.0.0.1:7443/clusters/a"] {
            assert!(!qualifies("kind", &format!("https://{server}"), token), "{server}");
        }
        assert!(!qualifies("allot:default/real", "https://127.0.0.1:6443", token));
        assert!(!qualifies("tunnel", "https://127.0.0.1:6443", "{exec: {command: login}}"));
    }
}
