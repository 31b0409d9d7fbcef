//! A connection that concurrent requests share, with either version of HTTP.

use std::sync::Arc;

use anyhow::{Result, bail};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;

use crate::caller::Caller;

pub(super) const JSON: &str = "application/json";

#[derive(Clone, Copy)]
pub(super) enum Protocol {
    Http1,
    Http2,
}

pub(super) struct Connection {
    caller: Caller,
    sender: Sender,
    /// Closes the connection when it is dropped.
    _driver: JoinSet<hyper::Result<()>>,
}

enum Sender {
    /// The requests take turns.
    Http1(Mutex<http1::SendRequest<Full<Bytes>>>),
    Http2(http2::SendRequest<Full<Bytes>>),
}

impl Connection {
    pub(super) async fn open(caller: &Caller, protocol: Protocol) -> Result<Connection> {
        let mut tls = caller.tls_config()?;
        tls.alpn_protocols = match protocol {
            Protocol::Http1 => vec![b"http/1.1".to_vec()],
            Protocol::Http2 => vec![b"h2".to_vec()],
        };
        let connector = TlsConnector::from(Arc::new(tls));
        let address = caller.target.address;
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let stream = TokioIo::new(connector.connect(address.ip().into(), stream).await?);

        let mut driver = JoinSet::new();
        let sender = match protocol {
            Protocol::Http1 => {
                let (sender, connection) = http1::handshake::<_, Full<Bytes>>(stream).await?;
                driver.spawn(connection);
                Sender::Http1(Mutex::new(sender))
            }
            Protocol::Http2 => {
                let (sender, connection) = http2::handshake::<_, _, Full<Bytes>>(TokioExecutor::new(), stream).await?;
                driver.spawn(connection);
                Sender::Http2(sender)
            }
        };
        Ok(Connection { caller: caller.clone(), sender, _driver: driver })
    }

    pub(super) async fn get(&self, path: &str) -> Result<Bytes> {
        self.send("GET", path, JSON, Vec::new()).await
    }

    /// Returns the whole body of the response.
    pub(super) async fn send(&self, method: &str, path: &str, media_type: &str, body: Vec<u8>) -> Result<Bytes> {
        let response = self.start(method, path, media_type, body).await?;
        Ok(response.collect().await?.to_bytes())
    }

    /// Returns the body of the response as a stream. Fails unless the status reports a success.
    pub(super) async fn start(&self, method: &str, path: &str, media_type: &str, body: Vec<u8>) -> Result<Incoming> {
        let target = &self.caller.target;
        let path = self.caller.request(method, path, None).path;
        let mut request = http::Request::builder().method(method);
        request = request.header("user-agent", "training/1.0").header("accept", JSON);
        if !target.token.is_empty() {
            request = request.header("authorization", format!("Bearer {}", target.token));
        }
        if !body.is_empty() {
            request = request.header("content-type", media_type);
        }
        let body = Full::new(Bytes::from(body));

        let response = match &self.sender {
            Sender::Http1(sender) => {
                let request = request.uri(path.as_str()).header("host", target.address.to_string()).body(body)?;
                let mut sender = sender.lock().await;
                sender.ready().await?;
                sender.send_request(request).await?
            }
            Sender::Http2(sender) => {
                let request = request.uri(format!("https://{}{path}", target.address)).body(body)?;
                let mut sender = sender.clone();
                sender.send_request(request).await?
            }
        };
        let status = response.status();
        if !status.is_success() {
            let text = response.into_body().collect().await?.to_bytes();
            bail!("{method} {path} returned {status}: {}", String::from_utf8_lossy(&text));
        }
        Ok(response.into_body())
    }
}
