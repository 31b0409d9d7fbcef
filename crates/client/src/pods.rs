//! Lists the Pods of a cluster that the platform serves, with the token in an access Secret.
//!
//! A tenant can edit that Secret. Its address is therefore used only below a trusted URL, and its kubeconfig is ignored.

use std::time::Duration;

use allotment_api::names::access_secret;
use allotment_controllers::client::RequestTimeout;
use allotment_machinery::names::dns1123_label;
use allotment_pki::{Kubeconfig, KubeconfigUser};
use anyhow::{anyhow, ensure};
use k8s_openapi::api::core::v1::Secret;
use serde_json::Value;

use crate::{access, connection, errors};

/// Maximum number of Pods to read, which is one page of the console.
const MAX_PODS: usize = 50;
/// Each row has the metadata of a Pod, whose size a tenant chooses.
const MAX_RESPONSE_BYTES: usize = 2 << 20;
/// A page waits for the list.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);

/// The first Pods of a cluster or a namespace.
pub struct PodList {
    pub pods: Vec<PodSummary>,
    pub has_more: bool,
}

/// The columns of `kubectl get pods`.
pub struct PodSummary {
    pub namespace: String,
    pub name: String,
    pub ready: String,
    pub status: String,
    pub restarts: String,
    pub age: String,
}

/// Lists Pods in one namespace or all. Returns `None`, without connecting, unless a trusted URL serves the cluster.
pub async fn list(trusted_urls: &[&str], secret: &Secret, namespace: Option<&str>) -> anyhow::Result<Option<PodList>> {
    let server = access::text(secret, access_secret::HOST)?;
    if !trusted_urls.iter().any(|url| is_served_by(url, &server)) {
        return Ok(None);
    }
    ensure!(namespace.is_none_or(|name| dns1123_label(name).is_empty()), "the access names an invalid namespace");
    let kubeconfig = Kubeconfig {
        name: "cluster".to_owned(),
        server,
        ca_pem: Some(access::text(secret, access_secret::CA_CRT)?),
        tls_server_name: None,
        namespace: None,
        user: KubeconfigUser::Token(bearer_token(secret)?.into()),
    };
    let scope = namespace.map(|name| format!("/namespaces/{name}")).unwrap_or_default();
    let request = http::Request::get(format!("/api/v1{scope}/pods?limit={MAX_PODS}"))
        .header(http::header::ACCEPT, "application/json;as=Table;v=v1;g=meta.k8s.io")
        .extension(RequestTimeout(LIST_TIMEOUT))
        .body(Vec::new())?;
    let client = connection::from_text_with_limit(&kubeconfig.to_yaml(), MAX_RESPONSE_BYTES)?;
    let table: Value = client.request(request).await.map_err(|error| anyhow!(errors::explain(&error)))?;
    Ok(Some(PodList {
        pods: table["rows"].as_array().into_iter().flatten().map(summarize).collect(),
        has_more: table["metadata"]["continue"].as_str().is_some_and(|token| !token.is_empty()),
    }))
}

fn bearer_token(secret: &Secret) -> anyhow::Result<String> {
    let token = access::text(secret, access_secret::TOKEN)?;
    ensure!(token.bytes().all(|byte| byte.is_ascii_graphic()), "the token in the access Secret is malformed");
    Ok(token)
}

fn is_served_by(url: &str, server: &str) -> bool {
    let id = server.strip_prefix(url.trim_end_matches('/')).and_then(|path| path.strip_prefix("/clusters/"));
    id.is_some_and(|id| dns1123_label(id).is_empty())
}

fn summarize(row: &Value) -> PodSummary {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let [name, ready, status, restarts, age] = std::array::from_fn(|column| text(&row["cells"][column]));
    PodSummary { namespace: text(&row["object"]["metadata"]["namespace"]), name, ready, status, restarts, age }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_clusters_below_the_trusted_url() {
        assert!(is_served_by("https://a.example/", "https://a.example/clusters/c-1"));
        for rest in
            ["", ".b/clusters/c", "@b/clusters/c", ":1/clusters/c", "/clusters/", "/clusters/..", "/clusters/c/api"]
        {
            assert!(!is_served_by("https://a.example", &format!("https://a.example{rest}")), "{rest}");
        }
    }
}
