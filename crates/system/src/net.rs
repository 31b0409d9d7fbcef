//! Opens listening sockets, and recognizes loopback URLs.

use std::io;
use std::net::SocketAddr;

use tokio::net::TcpListener;

use crate::exit::{Code, Failure};

/// Returns whether a URL points to this machine.
pub fn is_loopback(url: &http::Uri) -> bool {
    url.host().is_some_and(|host| ["localhost", "127.0.0.1", "[::1]"].contains(&host))
}

pub async fn bind(address: SocketAddr) -> Result<TcpListener, Failure> {
    TcpListener::bind(address).await.map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => Failure::new(
            Code::AddressInUse,
            format!(
                "--listen: {address} is already in use; stop the other process, or choose another port (0 picks \
                 a free one)"
            ),
        ),
        _ => Failure::new(Code::Failed, format!("--listen: cannot listen on {address}: {error}")),
    })
}

/// Listens on the address that `flag` selects.
pub async fn bind_flag(flag: &str, address: SocketAddr) -> Result<TcpListener, Failure> {
    TcpListener::bind(address).await.map_err(|error| {
        let code = if error.kind() == io::ErrorKind::AddrInUse { Code::AddressInUse } else { Code::Failed };
        Failure::new(code, format!("{flag}: cannot listen on {address}: {error}"))
    })
}
