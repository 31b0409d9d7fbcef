//! A proxy in front of a logical cluster. It serves `exec` itself, and forwards every other request with its credentials.

use std::convert::Infallible;
use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use allotment_fields::Fields as _;
use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::{
    AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    UPGRADE,
};
use http::{Request, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::Pod;
use kube::client::Body;
use kube::config::{AuthInfo, KubeConfigOptions, Kubeconfig};
use kube::{Api, Client, Config, ResourceExt as _};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::Storage;
use super::container::Container;
use super::exec::{self, Options};

const PROTOCOL: &str = "v5.channel.k8s.io";

#[derive(Clone)]
pub(super) struct Gateway {
    pub(super) administrator: Client,
    /// A client that adds no credentials.
    upstream: Client,
    storage: Arc<Storage>,
}

impl Gateway {
    pub(super) async fn connect(kubeconfig: &Path, storage: Arc<Storage>) -> Result<Self> {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let kubeconfig = Kubeconfig::read_from(kubeconfig)?;
        let mut config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?;
        ensure!(config.auth_info.token.is_some(), "the gateway can forward only tokens");
        let administrator = Client::try_from(config.clone())?;
        config.auth_info = AuthInfo::default();
        config.default_retry = false;
        Ok(Gateway { administrator, upstream: Client::try_from(config)?, storage })
    }

    /// Binds a port, makes `kubeconfig` name it, and returns the future that serves it.
    pub(super) async fn listen(self, kubeconfig: &Path) -> Result<impl Future<Output = ()> + use<>> {
        let (tls, authority) = crate::issuer::certificates(Ipv4Addr::LOCALHOST)?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let mut document = json!(Kubeconfig::read_from(kubeconfig)?);
        document["clusters"][0]["cluster"] = json!({"server": format!("https://{}", listener.local_addr()?),
            "certificate-authority-data": STANDARD.encode(authority)});
        fs::write(kubeconfig, document.to_string())?;
        Ok(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(self.clone().serve(tls.clone(), stream));
                while connections.try_join_next().is_some() {}
            }
        })
    }

    async fn serve(self, tls: TlsAcceptor, stream: TcpStream) -> Result<()> {
        stream.set_nodelay(true)?;
        let stream = TokioIo::new(tls.accept(stream).await?);
        let service = service_fn(move |request| {
            let gateway = self.clone();
            async move {
                let response = gateway.respond(request).await;
                Ok::<_, Infallible>(response.unwrap_or_else(|error| failure(503, "ServiceUnavailable", &error)))
            }
        });
        Ok(http1::Builder::new().serve_connection(stream, service).with_upgrades().await?)
    }

    async fn respond(&self, request: Request<Incoming>) -> Result<Response<Body>> {
        let path = request.uri().path().to_owned();
        let parts: Vec<&str> = path.split('/').collect();
        if let ["", "api", "v1", "namespaces", namespace, "pods", name, "exec"] = parts[..] {
            return self.exec(request, namespace, name).await;
        }
        let (mut head, body) = request.into_parts();
        head.headers.remove(HOST);
        head.extensions.clear();
        let body = Body::from(body.collect().await?.to_bytes());
        Ok(self.upstream.send(Request::from_parts(head, body)).await?)
    }

    async fn exec(&self, mut request: Request<Incoming>, namespace: &str, name: &str) -> Result<Response<Body>> {
        // From Kubernetes 1.35, a WebSocket needs both verbs.
        for verb in ["get", "create"] {
            let action = json!({"namespace": namespace, "name": name, "resource": "pods", "subresource": "exec",
                "verb": verb});
            if !self.is_allowed(&request, &action).await? {
                return Ok(failure(403, "Forbidden", &format!("cannot {verb} pods/exec in namespace {namespace}")));
            }
        }
        let pods = Api::<Pod>::namespaced(self.administrator.clone(), namespace);
        let Some(pod) = pods.get_opt(name).await? else {
            return Ok(failure(404, "NotFound", &format!("pods {name:?} not found")));
        };
        let pod = json!(pod);
        let options = Options::parse(request.uri().query().unwrap_or_default());
        if pod["status"]["phase"] != "Running" || !options.is_complete() {
            return Ok(failure(400, "BadRequest", &"exec needs a running Pod, a command and a stream"));
        }
        let response = accept_websocket(&request)?;
        let container = Container::prepare(&self.administrator, &self.storage, &pod, &options.container).await?;
        let child = container.spawn(&options.command)?;
        self.storage.record_command();

        let upgrade = hyper::upgrade::on(&mut request);
        let storage = self.storage.clone();
        tokio::spawn(async move {
            let Ok(connection) = upgrade.await else { return };
            let socket = WebSocketStream::from_raw_socket(TokioIo::new(connection), Role::Server, None).await;
            tokio::select! {
                biased;
                _ = Box::pin(exec::relay(socket, child, &options, &storage)) => {}
                () = wait_for_end(&pods, &pod) => {}
            }
        });
        Ok(response)
    }

    async fn is_allowed(&self, request: &Request<Incoming>, action: &Value) -> Result<bool> {
        let Some(credentials) = request.headers().get(AUTHORIZATION) else { return Ok(false) };
        let review = json!({"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview",
            "spec": {"resourceAttributes": action}});
        let post = Request::post("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews");
        let post = post.header(AUTHORIZATION, credentials).header(CONTENT_TYPE, "application/json");
        let answer: Value = self.upstream.request(post.body(review.to_string().into_bytes())?).await?;
        Ok(answer["status"]["allowed"] == true)
    }
}

fn accept_websocket(request: &Request<Incoming>) -> Result<Response<Body>> {
    let key = request.headers().get(SEC_WEBSOCKET_KEY).context("the gateway serves exec only over WebSocket")?;
    let response = Response::builder().status(101).header(CONNECTION, "Upgrade").header(UPGRADE, "websocket");
    let response = response.header(SEC_WEBSOCKET_ACCEPT, derive_accept_key(key.as_bytes()));
    Ok(response.header(SEC_WEBSOCKET_PROTOCOL, PROTOCOL).body(Body::empty())?)
}

/// Waits until a Pod is deleted or has stopped, which ends its commands.
async fn wait_for_end(pods: &Api<Pod>, pod: &Value) {
    loop {
        tokio::time::sleep(Duration::from_millis(100)).await;
        // The host is unavailable while its platform restarts.
        let Ok(found) = pods.get_opt(pod.text("metadata.name")).await else { continue };
        let Some(found) = found else { return };
        let is_same = found.uid().as_deref() == Some(pod.text("metadata.uid"));
        if !is_same || found.metadata.deletion_timestamp.is_some() || json!(found.status)["phase"] != "Running" {
            return;
        }
    }
}

fn failure(code: u16, reason: &str, message: &impl std::fmt::Display) -> Response<Body> {
    let status = json!({"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code, "reason": reason,
        "message": format!("{message:#}")});
    let response = Response::builder().status(code).header(CONTENT_TYPE, "application/json");
    response.body(Body::from(status.to_string().into_bytes())).expect("a valid response")
}
