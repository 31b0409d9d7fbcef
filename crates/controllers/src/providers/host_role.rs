//! Installs the platform's identity and permissions on a host of virtual clusters.
//!
//! `allot create host` does so for an external host, and the provider `virtual` for one of the platform's Clusters.

use std::time::Duration;

use allotment_api::hosts::HostConfig;
use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Value};
use allotment_machinery::yaml;
use allotment_pki::KubeconfigUser;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::CONTENT_TYPE;
use http::{Method, Request};
use kube::{Client, ResourceExt as _};

use super::host_name::digest;

/// The objects, as a YAML stream.
pub const MANIFESTS: &str = include_str!("host_role.yaml");
/// The ClusterRole that the syncer binds in each of its namespaces.
pub const NAMESPACE_ROLE: &str = "allot-syncer-namespace";

const KUBECONFIG_KEY: &str = "kubeconfig";
const TOKEN_PATH: &str = "/api/v1/namespaces/allot-host/secrets/syncer-token";
const TOKEN_POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_TOKEN_POLLS: usize = 300;

/// A failure to install the role.
#[derive(Debug, thiserror::Error)]
pub enum RoleError {
    /// A request to the host failed.
    #[error("the host rejected the request for {object}")]
    Request {
        /// The kind and name of the object.
        object: String,
        /// The cause.
        #[source]
        source: Box<kube::Error>,
    },
    /// The ServiceAccount got no token in time.
    #[error("the host did not fill in Secret allot-host/syncer-token; check that its kube-controller-manager runs")]
    NoToken,
}

/// Returns the objects in the order of their installation.
pub fn objects() -> Vec<Value> {
    let documents = yaml::parse_stream(MANIFESTS).expect("the embedded manifests are valid");
    documents.into_iter().map(|document| document.value).collect()
}

/// Returns the name and the key of the Secret with a host's kubeconfig. The leader writes that of a `clusterRef`.
pub fn secret_of(config: &HostConfig) -> Option<(String, &str)> {
    let host = &config.spec.host;
    let given = host.kubeconfig_ref.as_ref().map(|it| (it.name.clone(), it.key.as_deref().unwrap_or(KUBECONFIG_KEY)));
    given.or_else(|| {
        let cluster = host.cluster_ref.as_ref()?;
        let cluster = format!("{}/{}", cluster.namespace.as_deref().unwrap_or_default(), cluster.name);
        Some((format!("host-{}-{}", config.name_any(), digest(cluster.as_bytes())), KUBECONFIG_KEY))
    })
}

/// Applies the objects through an administrator's client, and returns the credentials of the ServiceAccount.
///
/// # Errors
/// Fails if the host rejects an object or issues no token.
pub async fn install(admin: &Client) -> Result<KubeconfigUser, RoleError> {
    for object in objects() {
        let path = format!("{}?fieldManager=allot&force=true", path(&object));
        send(admin, Method::PATCH, &path, object.to_vec()).await.map_err(|source| failed(&object, source))?;
    }
    for _ in 0..MAX_TOKEN_POLLS {
        let secret = send(admin, Method::GET, TOKEN_PATH, Vec::new()).await;
        let secret =
            secret.map_err(|source| RoleError::Request { object: "its token".into(), source: source.into() })?;
        let secret = json::parse(secret.as_bytes()).unwrap_or_default();
        let token = STANDARD.decode(secret.text("data.token")).ok().and_then(|token| String::from_utf8(token).ok());
        if let Some(token) = token.filter(|token| !token.is_empty()) {
            return Ok(KubeconfigUser::Token(token.into()));
        }
        tokio::time::sleep(TOKEN_POLL_INTERVAL).await;
    }
    Err(RoleError::NoToken)
}

async fn send(client: &Client, method: Method, path: &str, body: Vec<u8>) -> kube::Result<String> {
    let request = Request::builder().method(method).uri(path).header(CONTENT_TYPE, "application/apply-patch+yaml");
    client.request_text(request.body(body).map_err(kube::Error::HttpError)?).await
}

fn failed(object: &Value, source: kube::Error) -> RoleError {
    let object = format!("{} {}", object.text("kind"), object.text("metadata.name"));
    RoleError::Request { object, source: source.into() }
}

fn path(object: &Value) -> String {
    let version = object.text("apiVersion");
    let kind = object.text("kind").to_lowercase();
    let plural = kind.strip_suffix('y').map_or_else(|| format!("{kind}s"), |stem| format!("{stem}ies"));
    let namespace = match object.text("metadata.namespace") {
        "" => String::new(),
        namespace => format!("/namespaces/{namespace}"),
    };
    let root = if version.contains('/') { "apis" } else { "api" };
    format!("/{root}/{version}{namespace}/{plural}/{}", object.text("metadata.name"))
}
