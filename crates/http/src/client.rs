//! Sends each request on a new connection, and follows redirects.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use allotment_pki::tls::{ServerVerifier, client_builder};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::header::{AUTHORIZATION, HOST, LOCATION, PROXY_AUTHORIZATION, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method, Request, Response, Uri};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use percent_encoding::percent_decode_str;
use rustls::ClientConfig;
use tokio::task::JoinSet;
use tower::ServiceExt as _;

use crate::url::{is_https, is_same_origin, resolve, split_authority};
use crate::{Error, Proxy, connector};

/// Timeout for connecting, including the proxy's and the server's handshakes.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a stalled response. A slow one can take any time.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_REDIRECTS: usize = 10;
const AGENT: &str = concat!("allot/", env!("CARGO_PKG_VERSION"));

type SelectProxy = Box<dyn Fn(&Uri) -> Result<Option<Proxy>, Error> + Send + Sync>;

/// A client that keeps no connections.
pub struct Client {
    /// The system's CAs are loaded on first use, because plain HTTP must work without them.
    tls: OnceLock<Result<Arc<ClientConfig>, Error>>,
    pub(crate) select_proxy: SelectProxy,
    connect_timeout: Duration,
    pub(crate) read_timeout: Duration,
    allows_downgrade: bool,
}

impl Client {
    /// Returns a client that uses the system's CAs and the environment's proxy, and gives up on a stalled server.
    pub fn from_environment() -> Self {
        Client {
            tls: OnceLock::new(),
            select_proxy: Box::new(Proxy::for_download),
            connect_timeout: CONNECT_TIMEOUT,
            read_timeout: READ_TIMEOUT,
            allows_downgrade: false,
        }
    }

    /// Returns a client that uses no proxy and leaves timeouts to the caller.
    pub fn direct(tls: Arc<ClientConfig>) -> Self {
        Client {
            tls: OnceLock::from(Ok(tls)),
            select_proxy: Box::new(|_| Ok(None)),
            connect_timeout: Duration::MAX,
            read_timeout: Duration::MAX,
            allows_downgrade: false,
        }
    }

    /// Returns a [direct](Self::direct) client that does not verify servers, for probing a process on this machine.
    pub fn insecure() -> Self {
        Client::direct(Arc::new(client_builder(Arc::new(ServerVerifier::insecure())).with_no_client_auth()))
    }

    /// Verifies servers with `tls` instead of the system's CAs.
    pub fn with_tls(self, tls: Arc<ClientConfig>) -> Self {
        Client { tls: OnceLock::from(Ok(tls)), ..self }
    }

    /// Permits redirects from `https` to `http`, for content that the caller verifies.
    pub fn allow_downgrade(self) -> Self {
        Client { allows_downgrade: true, ..self }
    }

    /// Sends a GET request and follows redirects. Any final status is a success.
    pub fn get(&self, url: &str, headers: HeaderMap) -> BoxFuture<'_, Result<Response<Body>, Error>> {
        self.follow(url.parse().ok(), headers).boxed()
    }

    /// Sends one request and follows no redirect. Any status is a success.
    pub fn send(&self, method: Method, url: &str, headers: HeaderMap) -> BoxFuture<'_, Result<Response<Body>, Error>> {
        let url = url.parse::<Uri>();
        async move { self.exchange(method, &url.map_err(|_| Error::Url)?, headers, Vec::new()).await }.boxed()
    }

    /// Sends one request with a body, like [`Client::send`].
    pub fn request(&self, request: Request<Vec<u8>>) -> BoxFuture<'_, Result<Response<Body>, Error>> {
        let (head, body) = request.into_parts();
        async move { self.exchange(head.method, &head.uri, head.headers, body).await }.boxed()
    }

    async fn follow(&self, url: Option<Uri>, mut headers: HeaderMap) -> Result<Response<Body>, Error> {
        let mut url = url.ok_or(Error::Url)?;
        for _ in 0..=MAX_REDIRECTS {
            if let (Some(user_info), _) = split_authority(&url) {
                let user_info = percent_decode_str(user_info).decode_utf8_lossy();
                let (user, password) = user_info.split_once(':').unwrap_or((&user_info, ""));
                headers.entry(AUTHORIZATION).or_insert(basic_auth(user, password));
            }
            let response = self.exchange(Method::GET, &url, headers.clone(), Vec::new()).await?;
            let is_redirect = matches!(response.status().as_u16(), 301..=303 | 307 | 308);
            let Some(location) = response.headers().get(LOCATION).filter(|_| is_redirect) else { return Ok(response) };
            let next = resolve(&url, location.as_bytes()).ok_or(Error::Url)?;
            if is_https(&url) && !is_https(&next) && !self.allows_downgrade {
                return Err(Error::Downgrade);
            }
            if !is_same_origin(&url, &next) {
                headers.remove(AUTHORIZATION);
            }
            url = next;
        }
        Err(Error::TooManyRedirects)
    }

    async fn exchange(
        &self,
        method: Method,
        url: &Uri,
        mut headers: HeaderMap,
        body: Vec<u8>,
    ) -> Result<Response<Body>, Error> {
        let (Some("http" | "https"), (_, host)) = (url.scheme_str(), split_authority(url)) else {
            return Err(Error::Url);
        };
        headers.entry(HOST).or_insert(host.parse().map_err(|_| Error::Url)?);
        headers.entry(USER_AGENT).or_insert(HeaderValue::from_static(AGENT));
        let mut target = format!("{}{}", url.path(), url.query().map(|query| format!("?{query}")).unwrap_or_default());
        let proxy = (self.select_proxy)(url)?;
        let tls = self.tls(is_https(url) || proxy.as_ref().is_some_and(|proxy| is_https(proxy.url())))?;
        let connecting = match &proxy {
            // HTTP proxies often permit tunnels only to port 443, so they get a plain request to forward.
            Some(proxy) if !is_https(url) && !proxy.is_socks() => {
                target = format!("http://{host}{target}");
                headers.extend(proxy.0.basic_auth().map(|value| (PROXY_AUTHORIZATION, value.clone())));
                connector(None, tls, None).oneshot(proxy.url().clone())
            }
            proxy => connector(proxy.as_ref(), tls, None).oneshot(url.clone()),
        };
        let stream = within(self.connect_timeout, connecting).await?.map_err(Error::transport)?;
        let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await.map_err(Error::transport)?;
        let mut driver = JoinSet::new();
        // A connection error also fails the request or the body, which reports it.
        driver.spawn(connection.map(drop));

        let request = Request::builder().method(method).uri(target).body(Full::new(Bytes::from(body)));
        let mut request = request.map_err(|_| Error::Url)?;
        *request.headers_mut() = headers;
        let response = within(self.read_timeout, sender.send_request(request)).await?.map_err(Error::transport)?;
        Ok(response.map(|frames| Body { frames, read_timeout: self.read_timeout, _driver: driver }))
    }

    fn tls(&self, is_used: bool) -> Result<ClientConfig, Error> {
        if !is_used {
            return Ok(client_builder(Arc::new(ServerVerifier::reject_all())).with_no_client_auth());
        }
        let tls = self.tls.get_or_init(|| {
            let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
            let verifier = rustls_platform_verifier::Verifier::new(provider).map_err(Error::transport)?;
            Ok(Arc::new(client_builder(Arc::new(verifier)).with_no_client_auth()))
        });
        tls.clone().map(Arc::unwrap_or_clone)
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

/// A response body. Dropping it closes the connection.
pub struct Body {
    frames: Incoming,
    read_timeout: Duration,
    _driver: JoinSet<()>,
}

impl Body {
    /// Returns the next part of the body, which may be empty, or `None` at its end.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        let frame = within(self.read_timeout, self.frames.frame()).await?.transpose().map_err(Error::transport)?;
        Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
    }

    /// Reads the whole body. Fails if it is longer than `max_bytes`.
    pub async fn bytes(mut self, max_bytes: usize) -> Result<Vec<u8>, Error> {
        let mut bytes = Vec::new();
        while let Some(chunk) = self.chunk().await? {
            if chunk.len() > max_bytes - bytes.len() {
                return Err(Error::TooLarge(max_bytes));
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    }
}

/// Returns the `Authorization` header for a password.
pub fn basic_auth(user: &str, password: &str) -> HeaderValue {
    let value = format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}")));
    let mut value = HeaderValue::try_from(value).expect("Base64 is valid in a header");
    value.set_sensitive(true);
    value
}

async fn within<T>(timeout: Duration, future: impl Future<Output = T>) -> Result<T, Error> {
    tokio::time::timeout(timeout, future).await.map_err(|_| Error::Timeout(timeout))
}
