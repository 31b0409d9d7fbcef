//! An HTTP/2 connection to one member. Messages pass through tonic as bytes, so that it is compiled only once.

use std::io;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt as _, Stream, StreamExt as _};
use http::Uri;
use http::uri::PathAndQuery;
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use prost::Message;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::metadata::MetadataValue;
use tonic::{Request, Status, Streaming};

use crate::proto::{Streamed, Unary};

const DEFAULT_PORT: u16 = 2379;

/// The address and settings of a connection.
#[derive(Clone)]
pub struct Target {
    /// The member's client URL.
    pub url: Uri,
    /// The TLS configuration, or `None` for plain HTTP.
    pub tls: Option<ClientConfig>,
    /// The name that the member's certificate must have, if it is not the URL's host.
    pub server_name: Option<&'static str>,
    /// Interval of the HTTP/2 pings that end an abandoned connection. etcd rejects intervals below 5 seconds.
    pub ping_interval: Option<Duration>,
    pub max_response_bytes: usize,
}

/// A failure to connect.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error("{0}")]
    Unreachable(String),
    /// The member's certificate is not trusted, or it does not speak TLS.
    #[error("{0}")]
    Tls(String),
}

/// The behaviour of a request while the member has no leader.
#[derive(Clone, Copy, PartialEq)]
pub enum Leader {
    /// The request fails at once.
    Required,
    /// The member responds from its own state if it can, and waits otherwise.
    Optional,
}

/// A connection without timeouts. It stays open until the last clone and the last stream are dropped.
#[derive(Clone)]
pub struct Connection {
    sender: http2::SendRequest<Body>,
    url: Uri,
    max_response_bytes: usize,
    _driver: Arc<JoinSet<()>>,
}

impl Connection {
    pub fn open(target: Target) -> BoxFuture<'static, Result<Connection, ConnectError>> {
        Connection::connect(target).boxed()
    }

    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Calls a method that has one response.
    pub async fn call<R: Unary>(&self, request: R, leader: Leader) -> Result<R::Response, Status> {
        decode(self.call_encoded(R::PATH, request.encode_to_vec(), leader).await?)
    }

    /// Calls a method that has a stream of responses.
    pub async fn stream<R: Streamed>(
        &self,
        requests: impl Stream<Item = R> + Send + 'static,
        leader: Leader,
    ) -> Result<Responses<R::Response>, Status> {
        let requests = requests.map(|request| request.encode_to_vec()).boxed();
        let messages = self.stream_encoded(R::PATH, requests, leader).await?;
        Ok(Responses { messages, _connection: self.clone(), response: PhantomData })
    }

    async fn connect(target: Target) -> Result<Connection, ConnectError> {
        let stream = open_socket(&target, b"h2").await?;
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder.timer(TokioTimer::new()).keep_alive_interval(target.ping_interval);
        let (sender, connection) = builder.handshake(TokioIo::new(stream)).await.map_err(unreachable)?;
        let mut driver = JoinSet::new();
        // A connection error also fails the requests, which report it.
        driver.spawn(connection.map(drop));
        let Target { url, max_response_bytes, .. } = target;
        Ok(Connection { sender, url, max_response_bytes, _driver: Arc::new(driver) })
    }

    fn call_encoded(
        &self,
        path: &'static str,
        message: Vec<u8>,
        leader: Leader,
    ) -> BoxFuture<'static, Result<Bytes, Status>> {
        let mut grpc = self.grpc();
        let path = PathAndQuery::from_static(path);
        async move { Ok(grpc.unary(request(message, leader), path, Encoded).await?.into_inner()) }.boxed()
    }

    fn stream_encoded(
        &self,
        path: &'static str,
        messages: BoxStream<'static, Vec<u8>>,
        leader: Leader,
    ) -> BoxFuture<'static, Result<Streaming<Bytes>, Status>> {
        let mut grpc = self.grpc();
        let path = PathAndQuery::from_static(path);
        let messages = Messages(messages);
        async move { Ok(grpc.streaming(request(messages, leader), path, Encoded).await?.into_inner()) }.boxed()
    }

    fn grpc(&self) -> Grpc<Channel> {
        let grpc = Grpc::with_origin(Channel(self.sender.clone()), self.url.clone());
        grpc.max_decoding_message_size(self.max_response_bytes)
    }
}

/// The responses of a streaming call.
pub struct Responses<T> {
    messages: Streaming<Bytes>,
    _connection: Connection,
    response: PhantomData<T>,
}

impl<T: Message + Default> Responses<T> {
    /// Returns the next response, or `None` after the last one.
    pub async fn message(&mut self) -> Result<Option<T>, Status> {
        self.messages.message().await?.map(decode).transpose()
    }
}

/// Returns the address of a client URL.
pub fn host_and_port(url: &Uri) -> (&str, u16) {
    (url.host().unwrap_or_default().trim_matches(['[', ']']), url.port_u16().unwrap_or(DEFAULT_PORT))
}

/// Connects to the member. With TLS, it asks for the application `protocol`.
pub(crate) async fn open_socket(target: &Target, protocol: &[u8]) -> Result<Box<dyn Socket>, ConnectError> {
    let (host, port) = host_and_port(&target.url);
    let stream = TcpStream::connect((host, port)).await.map_err(unreachable)?;
    stream.set_nodelay(true).map_err(unreachable)?;
    let Some(mut tls) = target.tls.clone() else { return Ok(Box::new(stream)) };

    tls.alpn_protocols = vec![protocol.to_vec()];
    let name = ServerName::try_from(target.server_name.unwrap_or(host).to_owned());
    let name = name.map_err(|error| ConnectError::Tls(error.to_string()))?;
    match TlsConnector::from(Arc::new(tls)).connect(name, stream).await {
        Ok(stream) => Ok(Box::new(stream)),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(ConnectError::Tls(error.to_string())),
        Err(error) => Err(unreachable(error)),
    }
}

pub(crate) fn unreachable(error: impl ToString) -> ConnectError {
    ConnectError::Unreachable(error.to_string())
}

fn request<T>(message: T, leader: Leader) -> Request<T> {
    let mut request = Request::new(message);
    if leader == Leader::Required {
        request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    }
    request
}

fn decode<T: Message + Default>(message: Bytes) -> Result<T, Status> {
    T::decode(message).map_err(|error| Status::internal(error.to_string()))
}

pub(crate) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// A stream of requests. rustc cannot prove that a future is `Send` if it passes the bare trait object to tonic.
struct Messages(BoxStream<'static, Vec<u8>>);

impl Stream for Messages {
    type Item = Vec<u8>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Vec<u8>>> {
        self.0.poll_next_unpin(cx)
    }
}

/// The codec for messages that are already encoded.
struct Encoded;

impl Codec for Encoded {
    type Encode = Vec<u8>;
    type Decode = Bytes;
    type Encoder = Encoded;
    type Decoder = Encoded;

    fn encoder(&mut self) -> Encoded {
        Encoded
    }

    fn decoder(&mut self) -> Encoded {
        Encoded
    }
}

impl Encoder for Encoded {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&message);
        Ok(())
    }
}

impl Decoder for Encoded {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}

/// Adapts hyper's HTTP/2 connection to tonic.
struct Channel(http2::SendRequest<Body>);

impl tower::Service<http::Request<Body>> for Channel {
    type Response = http::Response<Incoming>;
    type Error = hyper::Error;
    type Future = BoxFuture<'static, Result<Self::Response, Self::Error>>;

    /// hyper queues requests without a limit, so the channel is always ready.
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        self.0.send_request(request).boxed()
    }
}
