//! Connections for a server that has no credential of its own, and forwards the token of each user.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use allotment_framework::client::{ClientConfig, ConfigError, Kubeconfig, Retry};
use allotment_machinery::sync::IgnorePoison as _;
use anyhow::{Context as _, anyhow};
use http::header::AUTHORIZATION;
use http::{HeaderValue, Request, Response};
use kube::client::Body;
use serde_json::json;
use tokio::sync::Semaphore;
use tower::BoxError;

use super::{OnWarning, PlatformClient, check_reachable, forward_warnings};

/// Maximum number of requests with one token that wait for a response. A watch does not count.
const MAX_CONCURRENCY: usize = 6;
/// Maximum size of a response. A page of ordinary objects has less than 1 MiB.
const MAX_RESPONSE_BYTES: usize = 16 << 20;

/// A pool of connections to the platform. All users share it, because a connection carries no identity.
#[derive(Clone)]
pub struct Upstream {
    client: kube::Client,
    config: ClientConfig,
}

impl Upstream {
    /// Checks that the server responds. Without a file of CAs, the system's CAs verify it.
    pub async fn connect(server: &str, authority: Option<&Path>) -> anyhow::Result<Self> {
        let cluster = json!({"server": server, "certificate-authority": authority.map(Path::to_string_lossy)});
        let kubeconfig = json!({
            "contexts": [{"name": "platform", "context": {"cluster": "platform"}}],
            "clusters": [{"name": "platform", "cluster": cluster}],
        });
        let kubeconfig = Kubeconfig::parse(kubeconfig.to_string().as_bytes())?;
        let unusable = |error: ConfigError| anyhow!("the connection to {server} is unusable: {error}");
        let config = ClientConfig::new(&kubeconfig.context(Some("platform"))?).map_err(unusable)?;
        let config = config.with_retry(Retry::ReadsAndWrites).with_max_response_bytes(MAX_RESPONSE_BYTES);
        let client = config.client().map_err(unusable)?;
        check_reachable(&client, server, None, "check that the API server is running").await?;
        Ok(Upstream { client, config })
    }
}

/// The bearer token of one user. A change applies to all clients that use it.
pub struct ForwardedToken {
    upstream: Upstream,
    header: Mutex<Option<HeaderValue>>,
    permits: Semaphore,
}

impl PlatformClient {
    /// Returns the user's token, if this connection forwards one.
    pub(crate) fn forwarded_token(&self) -> Option<String> {
        let header = self.forwarded.as_ref()?.header.lock().ignore_poison().clone()?;
        Some(header.to_str().ok()?.strip_prefix("Bearer ")?.to_owned())
    }
}

impl ForwardedToken {
    pub fn new(upstream: Upstream, token: &str) -> anyhow::Result<Arc<Self>> {
        let forwarded = ForwardedToken { upstream, header: Mutex::default(), permits: Semaphore::new(MAX_CONCURRENCY) };
        forwarded.replace(token)?;
        Ok(Arc::new(forwarded))
    }

    pub fn replace(&self, token: &str) -> anyhow::Result<()> {
        let mut header = HeaderValue::try_from(format!("Bearer {token}")).context("the token is malformed")?;
        header.set_sensitive(true);
        *self.header.lock().ignore_poison() = Some(header);
        Ok(())
    }

    /// Forgets the token. Later requests fail without reaching the server.
    pub fn discard(&self) {
        *self.header.lock().ignore_poison() = None;
    }

    /// Returns a connection that acts as the user. It has no kubeconfig and no context.
    pub fn connect(self: &Arc<Self>, namespace: &str, on_warning: OnWarning) -> PlatformClient {
        let shared = Arc::new((self.clone(), on_warning));
        let service = tower::service_fn(move |request: Request<Body>| {
            let shared = shared.clone();
            async move {
                let (head, body) = shared.0.send(request).await?.into_parts();
                forward_warnings(&head, &shared.1);
                Ok::<_, BoxError>(Response::from_parts(head, body))
            }
        });
        PlatformClient {
            client: kube::Client::new(service, namespace),
            namespace: namespace.to_owned(),
            kubeconfig: PathBuf::new(),
            files: Vec::new(),
            context: String::new(),
            server: self.upstream.config.server(),
            config: self.upstream.config.clone(),
            forwarded: Some(self.clone()),
        }
    }

    async fn send(&self, mut request: Request<Body>) -> Result<Response<Body>, BoxError> {
        let is_watch = request.uri().query().is_some_and(|query| query.split('&').any(|pair| pair == "watch=true"));
        let _permit = if is_watch { None } else { Some(self.permits.acquire().await?) };
        let header = self.header.lock().ignore_poison().clone().ok_or("the session has ended")?;
        request.headers_mut().insert(AUTHORIZATION, header);
        Ok(self.upstream.client.send(request).await?)
    }
}
