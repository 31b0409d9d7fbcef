//! Pools the connections to a server.

use std::time::Duration;

use allotment_http::{Connector, ProxyError, connector};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use kube::client::Body;
use rustls::pki_types::ServerName;
use tower::timeout::Timeout;
use tower::timeout::error::Elapsed;
use tower::{BoxError, ServiceExt as _};

use super::config::ClientConfig;
use super::error::{ConfigError, RequestError, invalid};
use crate::error_chain;

/// Timeout for connecting, including the proxy's and the server's handshakes.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);

/// The connections that share one TLS configuration.
pub(super) type Pool = Client<Connector, Body>;

pub(super) fn pool(config: &ClientConfig, tls: rustls::ClientConfig) -> Result<Pool, ConfigError> {
    let name = config.tls_server_name.clone().map(ServerName::try_from).transpose();
    let name = name.map_err(|_| invalid("has a tls-server-name that is not a host name or IP address"))?;
    let connector = Timeout::new(connector(config.proxy.as_ref(), tls, name), CONNECT_TIMEOUT).map_err(classify);
    Ok(Client::builder(TokioExecutor::new()).build(Connector::new(connector)))
}

/// Turns timeouts and the failures of a proxy into a [`RequestError`].
fn classify(error: BoxError) -> BoxError {
    match error.downcast_ref::<ProxyError>() {
        Some(ProxyError { address, cause }) => {
            RequestError::Proxy { address: address.clone(), cause: error_chain(&**cause) }.into()
        }
        None if error.is::<Elapsed>() => RequestError::Timeout(CONNECT_TIMEOUT).into(),
        None => error,
    }
}
