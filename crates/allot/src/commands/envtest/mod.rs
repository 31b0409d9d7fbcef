//! The replacement for the programs that controller-runtime's envtest starts (ADR 39).

pub(super) mod apiserver;
pub(super) mod assets;
mod authentication;
pub(super) mod etcd;
mod plugins;
mod reload;

use std::io;
use std::net::SocketAddr;

use tokio::net::TcpListener;

use crate::exit::{Code, Failure};

/// Listens on the address that `flag` selects.
pub(super) async fn bind(flag: &str, address: SocketAddr) -> Result<TcpListener, Failure> {
    TcpListener::bind(address).await.map_err(|error| {
        let code = if error.kind() == io::ErrorKind::AddrInUse { Code::AddressInUse } else { Code::Failed };
        Failure::new(code, format!("{flag}: cannot listen on {address}: {error}"))
    })
}
