//! Opens connections to a server, directly or through a proxy, and pools them.

use std::error::Error;
use std::time::Duration;

use http::Uri;
use hyper_rustls::{FixedServerNameResolver, HttpsConnectorBuilder, MaybeHttpsStream};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::rt::{TokioExecutor, TokioIo};
use kube::client::Body;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tower::timeout::Timeout;
use tower::timeout::error::Elapsed;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, ServiceExt as _};

use super::config::ClientConfig;
use super::error::{ConfigError, RequestError, invalid};
use super::proxy::{Proxy, port};
use crate::framework::error_chain;

/// Timeout for connecting, including the proxy's and the server's handshakes.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// Idle time before TCP probes a connection, so that a watch notices a vanished server. client-go uses the same.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(30);

/// A connection to the next hop, which is encrypted if that is an HTTPS proxy.
type Hop = MaybeHttpsStream<TokioIo<TcpStream>>;
type Connector<Stream> = BoxCloneSyncService<Uri, Stream, BoxError>;
/// The connections that share one TLS configuration.
pub(super) type Pool = Client<Connector<MaybeHttpsStream<Hop>>, Body>;

pub(super) fn pool(config: &ClientConfig, tls: rustls::ClientConfig) -> Result<Pool, ConfigError> {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_keepalive(Some(KEEPALIVE_INTERVAL));
    let hop: Connector<Hop> = match &config.proxy {
        None => BoxCloneSyncService::new(tcp.map_response(MaybeHttpsStream::Http).map_err(BoxError::from)),
        Some(proxy) => through_proxy(proxy, tcp, tls.clone()),
    };
    let mut builder = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
    if let Some(name) = &config.tls_server_name {
        let name = ServerName::try_from(name.clone());
        let name = name.map_err(|_| invalid("has a tls-server-name that is not a host name or IP address"))?;
        builder = builder.with_server_name_resolver(FixedServerNameResolver::new(name));
    }
    let connector = Timeout::new(builder.enable_http1().wrap_connector(hop), CONNECT_TIMEOUT).map_err(name_timeout);
    Ok(Client::builder(TokioExecutor::new()).build(BoxCloneSyncService::new(connector)))
}

fn name_timeout(error: BoxError) -> BoxError {
    if error.is::<Elapsed>() { RequestError::Timeout(CONNECT_TIMEOUT).into() } else { error }
}

fn through_proxy(proxy: &Proxy, tcp: HttpConnector, tls: rustls::ClientConfig) -> Connector<Hop> {
    let url = proxy.0.uri();
    let address = url.authority().map(ToString::to_string).unwrap_or_default();
    let failed = move |error: &(dyn Error + 'static)| -> BoxError {
        RequestError::Proxy { address: address.clone(), cause: error_chain(error) }.into()
    };
    if proxy.is_socks() {
        let mut socks = SocksV5::new(url.clone(), tcp);
        if let Some((user, password)) = proxy.0.raw_auth() {
            socks = socks.with_auth(user.to_owned(), password.to_owned());
        }
        let socks = socks.map_response(MaybeHttpsStream::Http).map_err(move |error| failed(&error));
        return BoxCloneSyncService::new(socks.map_request(with_port));
    }
    // Like kubectl, verify an HTTPS proxy with the cluster's CA bundle.
    let next_hop = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1().wrap_connector(tcp);
    let mut tunnel = Tunnel::new(url.clone(), next_hop);
    if let Some(authorization) = proxy.0.basic_auth() {
        tunnel = tunnel.with_auth(authorization.clone());
    }
    BoxCloneSyncService::new(tunnel.map_err(move |error| failed(&error)).map_request(with_port))
}

/// Makes the port explicit, because the proxy connectors assume 443.
fn with_port(url: Uri) -> Uri {
    let (scheme, host) = (url.scheme_str().unwrap_or_default(), url.host().unwrap_or_default());
    format!("{scheme}://{host}:{}", port(&url)).parse().unwrap_or(url)
}
