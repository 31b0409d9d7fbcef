//! The arguments and results of the calls that reach into a Pod through its host.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use allotment_store::Tenant;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _};
use http::{HeaderMap, Method};
use http_body::Body;
use http_body_util::BodyExt as _;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::status::ApiError;

/// A Pod, as its tenant knows it.
#[derive(Clone, Copy, Debug)]
pub struct PodId<'a> {
    pub tenant: &'a Tenant,
    pub namespace: &'a str,
    pub name: &'a str,
    pub uid: &'a str,
}

/// An authorized request for a subresource of a Pod. It contains no credentials.
#[derive(Clone, Debug)]
pub struct RelayRequest {
    /// `log`, `exec`, `attach` or `portforward`.
    pub subresource: &'static str,
    pub method: Method,
    /// The encoded query, without `?`.
    pub query: String,
    pub headers: HeaderMap,
}

/// The names of a Pod on its host. As an extension of a relayed response, they are replaced in the stream's errors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostNames {
    namespace: String,
    name: String,
}

/// The body of a response, as it arrives.
pub struct RelayBody(BoxStream<'static, io::Result<Bytes>>);

/// A bidirectional stream of bytes.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for S {}

/// A connection to a port of a Pod. Dropping it closes the connection.
pub type PodStream = Box<dyn ByteStream>;

/// The reason why a host did not reach a Pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodError {
    /// The host has no Pod with this UID.
    NotRunning,
    /// The Pod's state does not allow the request. The tenant sees `message` with its own names in place of the host's.
    Rejected { code: u16, message: String, host_namespace: String, host_name: String },
    /// The host has failed. The tenant sees this text, so it must not describe the host.
    Unavailable(String),
}

impl HostNames {
    pub fn new(namespace: &str, name: &str) -> Self {
        HostNames { namespace: namespace.to_owned(), name: name.to_owned() }
    }

    /// Replaces these names in `message` with the tenant's.
    pub(crate) fn restore(&self, message: &str, namespace: &str, name: &str) -> String {
        let parts = message.split(&self.name).map(|part| part.replace(&self.namespace, namespace));
        parts.collect::<Vec<_>>().join(name)
    }
}

impl RelayBody {
    pub fn new<B>(body: B) -> Self
    where
        B: Body<Data = Bytes> + Send + 'static,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        RelayBody(body.into_data_stream().map(|frame| frame.map_err(io::Error::other)).boxed())
    }
}

impl Stream for RelayBody {
    type Item = io::Result<Bytes>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(cx)
    }
}

impl PodError {
    /// Returns the error for the tenant's client.
    pub(crate) fn for_tenant(self, pod: PodId<'_>) -> ApiError {
        match self {
            PodError::NotRunning => ApiError::bad_request(format!("pod {} is not running", pod.name)),
            PodError::Rejected { code, message, host_namespace, host_name } => {
                let names = HostNames { namespace: host_namespace, name: host_name };
                let reason = match code {
                    400 => "BadRequest",
                    404 => "NotFound",
                    _ => "",
                };
                ApiError::new(code, reason, names.restore(&message, pod.namespace, pod.name))
            }
            PodError::Unavailable(cause) => {
                ApiError::new(503, "ServiceUnavailable", format!("cannot reach pod {}: {cause}", pod.name))
            }
        }
    }
}
