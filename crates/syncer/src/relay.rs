//! Reaches into a Pod on the host through the host's API server: logs, upgraded streams and single ports.

mod port_stream;

use allotment_apiserver::server::{HostNames, PodError, PodStream, RelayBody, RelayRequest};
use allotment_fields::Fields as _;
use allotment_framework::client::StreamResponse;
use allotment_machinery::json;
use futures::{SinkExt as _, StreamExt as _, TryStreamExt as _};
use http::{Request, Response, StatusCode};
use kube::client::Body;
use tracing::warn;

use port_stream::PortStream;

/// Maximum bytes that are read from an error response.
const MAX_ERROR_BYTES: usize = 16 << 10;

/// A Pod on the host.
pub(crate) struct HostPod {
    /// A client without a limit on the size of responses, which would end long logs.
    pub(crate) client: kube::Client,
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl HostPod {
    /// Sends a request for a subresource, and returns a response with the status 101 or 2xx. It has no timeout.
    pub(crate) async fn relay(&self, request: RelayRequest) -> Result<Response<RelayBody>, PodError> {
        let RelayRequest { subresource, method, query, headers } = request;
        let request = Request::builder().method(method).uri(self.uri(subresource, &query)).extension(StreamResponse);
        let mut request = request.body(Body::empty()).map_err(|error| self.failed(&error))?;
        *request.headers_mut() = headers;
        let mut response = self.client.send(request).await.map_err(|error| self.failed(&error))?.map(RelayBody::new);
        let status = response.status();
        if status == StatusCode::SWITCHING_PROTOCOLS || status.is_success() {
            response.extensions_mut().insert(HostNames::new(&self.namespace, &self.name));
            return Ok(response);
        }
        let mut body = response.into_body();
        let mut text = Vec::new();
        while text.len() < MAX_ERROR_BYTES
            && let Some(Ok(frame)) = body.next().await
        {
            text.extend_from_slice(&frame);
        }
        text.truncate(MAX_ERROR_BYTES);
        Err(match json::parse(&text) {
            Ok(error) if error.text("kind") == "Status" => self.api_error(status.as_u16(), error.text("message")),
            // A kubelet rejects an upgrade in plain text.
            _ if matches!(status.as_u16(), 400 | 404 | 500) => {
                self.rejected(status.as_u16(), String::from_utf8_lossy(&text).trim())
            }
            _ => self.api_error(status.as_u16(), &String::from_utf8_lossy(&text)),
        })
    }

    /// Opens a connection to a port through `pods/portforward`. The container runtime dials it inside the Pod.
    pub(crate) async fn connect(&self, port: u16) -> Result<PodStream, PodError> {
        let request = Request::get(self.uri("portforward", &format!("ports={port}"))).body(Vec::new());
        let socket = match self.client.connect(request.map_err(|error| self.failed(&error))?).await {
            Ok(connection) => connection.into_stream(),
            Err(kube::Error::Api(status)) => return Err(self.api_error(status.code, &status.message)),
            Err(error) => return Err(self.failed(&error)),
        };
        // kube's own port forwarder spawns a task and buffers 2 MiB for each port.
        let messages = socket
            .sink_map_err(std::io::Error::other)
            .with(|message: Vec<u8>| std::future::ready(Ok::<_, std::io::Error>(message.into())))
            .map_err(std::io::Error::other)
            .try_filter_map(|message| std::future::ready(Ok(message.is_binary().then(|| message.into_data()))));
        Ok(Box::new(PortStream::new(messages, port)))
    }

    fn uri(&self, subresource: &str, query: &str) -> String {
        format!("/api/v1/namespaces/{}/pods/{}/{subresource}?{query}", self.namespace, self.name)
    }

    /// Classifies an error of the host's API server. Only one about the Pod's state reaches the tenant, because the
    /// others name the platform's user or the host's addresses.
    fn api_error(&self, code: u16, message: &str) -> PodError {
        match code {
            400 | 422 => self.rejected(code, message),
            404 => PodError::NotRunning,
            _ => {
                warn!(namespace = self.namespace, pod = self.name, code, error = message, "the host rejected a stream");
                let cause = match code {
                    401 | 403 => "the host cluster denies the platform's request",
                    _ => "the host cluster failed to reach the Pod's node",
                };
                PodError::Unavailable(format!("{cause}; the platform's log has details"))
            }
        }
    }

    fn rejected(&self, code: u16, message: &str) -> PodError {
        let host_namespace = self.namespace.clone();
        let host_name = self.name.clone();
        PodError::Rejected { code, message: message.to_owned(), host_namespace, host_name }
    }

    fn failed(&self, error: &dyn std::error::Error) -> PodError {
        warn!(namespace = self.namespace, pod = self.name, %error, "failed to open a stream on the host");
        PodError::Unavailable("the host cluster is unreachable; the platform's log has details".to_owned())
    }
}

#[cfg(test)]
mod tests;
