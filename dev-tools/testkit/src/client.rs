//! A raw HTTP/1.1 client. Requests reuse one connection, and each watch opens its own.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_machinery::json::{self, Value};
use allotment_machinery::sync::IgnorePoison;
use allotment_machinery::yaml;
use anyhow::{Context, Result, bail};
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::target::Target;

/// Must exceed the longest intentional wait of any generated request.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// The servers derive the default field manager from this.
const USER_AGENT: &str = "live/1.0";
/// Maximum attempts for a throttled request.
const MAX_ATTEMPTS: usize = 20;

/// An HTTP request.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// HTTP method.
    pub method: String,
    /// Path with query.
    pub path: String,
    /// Headers that extend or override the defaults.
    pub headers: Vec<(String, String)>,
    /// Body, as sent.
    pub body: Option<Vec<u8>>,
}

/// An HTTP response with its complete body.
#[derive(Clone, Debug)]
pub struct Response {
    /// HTTP status.
    pub status: u16,
    /// Headers.
    pub headers: HeaderMap,
    /// Body.
    pub body: Bytes,
}

impl Response {
    /// Parses the body as JSON.
    pub fn json(&self) -> Option<Value> {
        json::parse(&self.body).ok()
    }

    /// Parses the body as JSON or YAML, according to its content type.
    pub fn value(&self) -> Option<Value> {
        if self.header("content-type").iter().any(|kind| kind.contains("yaml")) {
            let text = std::str::from_utf8(&self.body).ok()?;
            return yaml::parse_stream(text).ok()?.pop().map(|document| document.value);
        }
        self.json()
    }

    /// Returns all values of a header.
    pub fn header(&self, name: &str) -> Vec<String> {
        self.headers.get_all(name).iter().map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned()).collect()
    }
}

/// A client that sends one request at a time to one server.
#[derive(Debug)]
pub struct Client {
    target: Target,
    connection: Option<SendRequest<Full<Bytes>>>,
    /// Connection drivers, aborted when the client is dropped.
    tasks: JoinSet<()>,
}

impl Client {
    /// Creates a client that connects on first use.
    pub fn new(target: Target) -> Client {
        Client { target, connection: None, tasks: JoinSet::new() }
    }

    /// Returns the server's connection details.
    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Sends a GET request for `path`.
    ///
    /// # Errors
    /// Fails if the server does not respond.
    pub async fn get(&mut self, path: &str) -> Result<Response> {
        self.send(&Request { method: "GET".to_owned(), path: path.to_owned(), ..Request::default() }).await
    }

    /// Sends a request and returns the response, whatever its status. Retries a 429 that has `Retry-After`.
    ///
    /// # Errors
    /// Fails if the server does not respond or keeps throttling the request.
    pub async fn send(&mut self, request: &Request) -> Result<Response> {
        for _ in 0..MAX_ATTEMPTS {
            let response = match self.attempt(request).await {
                Ok(response) => response,
                // The server may have closed an idle connection.
                Err(_) if self.connection.take().is_some() => self.attempt(request).await?,
                Err(error) => return Err(error),
            };
            if response.status != 429 || response.header("retry-after").is_empty() {
                return Ok(response);
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        bail!("{} {}: still throttled after {MAX_ATTEMPTS} attempts", request.method, request.path)
    }

    /// Sends a request once.
    pub(crate) async fn attempt(&mut self, request: &Request) -> Result<Response> {
        let exchange = async {
            let response = self.start_request(request).await?;
            let (parts, body) = response.into_parts();
            let body = body.collect().await.context("failed to read the response body")?.to_bytes();
            Ok(Response { status: parts.status.as_u16(), headers: parts.headers, body })
        };
        tokio::time::timeout(RESPONSE_TIMEOUT, exchange)
            .await
            .with_context(|| format!("{} {}: timed out after {RESPONSE_TIMEOUT:?}", request.method, request.path))?
    }

    /// Opens a watch on a new connection.
    ///
    /// # Errors
    /// Fails if the server does not respond. An error status is returned in [`Watch::reply`].
    pub async fn watch(&mut self, request: &Request) -> Result<Watch> {
        let mut sender = self.connect().await?;
        let response =
            tokio::time::timeout(RESPONSE_TIMEOUT, sender.send_request(self.build_request(request)?)).await??;
        let (parts, body) = response.into_parts();
        let mut response = Response { status: parts.status.as_u16(), headers: parts.headers, body: Bytes::new() };
        let state = Arc::new(Mutex::new(WatchState::default()));
        if response.status == 200 {
            let shared = Arc::clone(&state);
            self.tasks.spawn(async move {
                read_events(body, &shared).await;
                drop(sender);
            });
        } else {
            response.body = body.collect().await?.to_bytes();
        }
        Ok(Watch { reply: response, state })
    }

    async fn start_request(&mut self, request: &Request) -> Result<http::Response<Incoming>> {
        let http_request = self.build_request(request)?;
        let mut sender = match self.connection.take() {
            Some(sender) if !sender.is_closed() => sender,
            _ => self.connect().await?,
        };
        sender.ready().await?;
        let response = sender.send_request(http_request).await?;
        self.connection = Some(sender);
        Ok(response)
    }

    fn build_request(&self, request: &Request) -> Result<http::Request<Full<Bytes>>> {
        let body = request.body.clone().map(Bytes::from);
        let mut builder = http::Request::builder().method(request.method.as_str()).uri(request.path.as_str());
        let headers = builder.headers_mut().context("invalid request method or path")?;
        headers.insert("host", HeaderValue::from_str(&self.target.address.to_string())?);
        headers.insert("user-agent", HeaderValue::from_static(USER_AGENT));
        headers.insert("accept", HeaderValue::from_static("application/json"));
        if !self.target.token.is_empty() {
            headers.insert("authorization", HeaderValue::from_str(&format!("Bearer {}", self.target.token))?);
        }
        if body.is_some() {
            headers.insert("content-type", HeaderValue::from_static("application/json"));
        }
        for (name, _) in &request.headers {
            headers.remove(name.as_str());
        }
        for (name, value) in &request.headers {
            headers.append(HeaderName::from_bytes(name.as_bytes())?, HeaderValue::from_str(value)?);
        }
        Ok(builder.body(Full::new(body.unwrap_or_default()))?)
    }

    async fn connect(&mut self) -> Result<SendRequest<Full<Bytes>>> {
        let stream = TcpStream::connect(self.target.address)
            .await
            .with_context(|| format!("cannot connect to {} at {}", self.target.name, self.target.address))?;
        stream.set_nodelay(true)?;
        match self.target.tls.clone() {
            None => self.handshake(stream).await,
            Some(connector) => {
                let name = ServerName::from(self.target.address.ip());
                let stream = connector.connect(name, stream).await?;
                self.handshake(stream).await
            }
        }
    }

    async fn handshake<S>(&mut self, stream: S) -> Result<SendRequest<Full<Bytes>>>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        while self.tasks.try_join_next().is_some() {}
        self.tasks.spawn(async move {
            // A connection error also fails the request, which reports it.
            let _ = connection.await;
        });
        Ok(sender)
    }
}

/// A watch's initial response and the events received so far.
#[derive(Clone, Debug)]
pub struct Watch {
    /// Status and headers. Includes the body if the watch was rejected.
    pub reply: Response,
    state: Arc<Mutex<WatchState>>,
}

#[derive(Debug, Default)]
struct WatchState {
    events: Vec<Value>,
    ended: bool,
}

impl Watch {
    /// Returns the number of events received and whether the watch has ended.
    pub fn count(&self) -> (usize, bool) {
        let state = self.state.lock().ignore_poison();
        (state.events.len(), state.ended || self.reply.status != 200)
    }

    /// Returns the events received so far, without periodic bookmarks.
    pub fn events(&self) -> Vec<Value> {
        self.state.lock().ignore_poison().events.clone()
    }
}

async fn read_events(mut body: Incoming, state: &Mutex<WatchState>) {
    let mut pending = Vec::new();
    while let Some(Ok(frame)) = body.frame().await {
        let Ok(data) = frame.into_data() else { continue };
        pending.extend_from_slice(&data);
        while let Some(end) = pending.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = pending.drain(..=end).collect();
            let event = json::parse(&line).unwrap_or_else(|_| String::from_utf8_lossy(&line).into_owned().into());
            if !is_periodic_bookmark(&event) {
                state.lock().ignore_poison().events.push(event);
            }
        }
    }
    state.lock().ignore_poison().ended = true;
}

/// Returns true for any bookmark except the one that ends the initial events.
fn is_periodic_bookmark(event: &Value) -> bool {
    let ends_list = event.at(&["object", "metadata", "annotations", "k8s.io/initial-events-end"]).is_some();
    event.get("type").and_then(Value::as_str) == Some("BOOKMARK") && !ends_list
}
