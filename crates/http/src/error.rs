//! The errors of a request.

use std::time::Duration;

use tower::BoxError;

/// A request that received no complete response.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error("the address is not an http or https URL")]
    Url,
    /// The named environment variable is malformed.
    #[error("{0} is not an http, https or socks5 URL")]
    ProxyVariable(&'static str),
    #[error("timed out after {0:?}")]
    Timeout(Duration),
    #[error("too many redirects")]
    TooManyRedirects,
    #[error("the server redirected from https to http")]
    Downgrade,
    /// The body is longer than this number of bytes.
    #[error("the response exceeds the limit of {0} bytes")]
    TooLarge(usize),
    /// The root cause of a network, TLS or HTTP failure.
    #[error("{0}")]
    Transport(String),
}

impl Error {
    pub(crate) fn transport(error: impl Into<BoxError>) -> Self {
        Error::Transport(root_cause(&*error.into()))
    }
}

/// A proxy that is unreachable or refused the connection.
#[derive(Debug, thiserror::Error)]
#[error("the proxy {address} failed: {}", root_cause(&**.cause))]
pub struct ProxyError {
    /// The proxy's host and port.
    pub address: String,
    pub cause: BoxError,
}

fn root_cause(mut error: &(dyn std::error::Error + 'static)) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
