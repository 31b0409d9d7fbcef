//! Serves each TCP port of the host at [`MACHINE_ADDRESS`] in the router.
//!
//! The gateway listens only on the ports that have a server, so a Pod that waits for one is refused until it starts.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};
use std::time::Duration;

use allotment_core::nodes::{MACHINE_ADDRESS, MACHINE_NAME};
use allotment_system::listening::tcp_addresses;
use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::warn;

use super::gateway::{Sockets, accept, listen};

/// A test can start a server and call it from a Pod at once. A listing takes about 0.1 ms.
const WATCH_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Each port takes a socket.
const MAX_PORTS: usize = 4096;

/// Follows the host's servers until the process ends.
pub(super) async fn follow(sockets: Sockets) {
    let mut open: BTreeMap<u16, JoinSet<()>> = BTreeMap::new();
    loop {
        let servers = match tcp_addresses() {
            Ok(servers) => servers,
            Err(error) => {
                warn!(%error, "cannot list the servers for {MACHINE_NAME}; the kernel needs the module tcp_diag");
                sleep(RETRY_INTERVAL).await;
                continue;
            }
        };
        let ports: BTreeSet<u16> = servers.iter().map(SocketAddr::port).collect();
        open.retain(|port, _| ports.contains(port));
        for port in ports.into_iter().take(MAX_PORTS) {
            if !open.contains_key(&port)
                && let Ok(task) = serve(&sockets, port).await
            {
                open.insert(port, task);
            }
        }
        sleep(WATCH_INTERVAL).await;
    }
}

async fn serve(sockets: &Sockets, port: u16) -> io::Result<JoinSet<()>> {
    let listener = listen(sockets.create().await?, SocketAddrV4::new(MACHINE_ADDRESS, port))?;
    let mut task = JoinSet::new();
    task.spawn(accept(listener, move |client| {
        // The connection must outlast the listener, because a server can stop listening before it has responded.
        tokio::spawn(relay(client, port));
        ready(Ok(()))
    }));
    Ok(task)
}

async fn relay(mut client: TcpStream, port: u16) -> io::Result<()> {
    // A registry has no login, so a tenant's Pod could replace the owner's images.
    if super::registry::has_port(port) {
        return Ok(());
    }
    for address in addresses_to_try(&tcp_addresses()?, port) {
        if let Ok(mut server) = TcpStream::connect((address, port)).await {
            server.set_nodelay(true)?;
            return copy_bidirectional(&mut client, &mut server).await.map(drop);
        }
    }
    Ok(())
}

/// Returns the addresses of the servers with this port. The one that `localhost` leads to comes first.
fn addresses_to_try(servers: &[SocketAddr], port: u16) -> Vec<IpAddr> {
    let reachable = |server: &SocketAddr| match server.ip().to_canonical() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        address => address,
    };
    let mut addresses: Vec<IpAddr> = servers.iter().filter(|server| server.port() == port).map(reachable).collect();
    // A server on `::` usually accepts IPv4 too, also where the machine has no address `::1`.
    if addresses.contains(&Ipv6Addr::LOCALHOST.into()) {
        addresses.push(Ipv4Addr::LOCALHOST.into());
    }
    addresses.sort_by_key(|address| (*address != Ipv4Addr::LOCALHOST, *address != Ipv6Addr::LOCALHOST, *address));
    addresses.dedup();
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_comes_before_the_other_addresses() {
        for (servers, expected) in [
            ("192.168.1.5:80 127.0.0.1:81", "[192.168.1.5]"),
            ("192.168.1.5:80 0.0.0.0:80", "[127.0.0.1, 192.168.1.5]"),
            ("127.0.0.53:80 [::]:80", "[127.0.0.1, ::1, 127.0.0.53]"),
            ("[::ffff:127.0.0.1]:80", "[127.0.0.1]"),
        ] {
            let servers: Vec<SocketAddr> = servers.split(' ').map(|server| server.parse().unwrap()).collect();
            assert_eq!(format!("{:?}", addresses_to_try(&servers, 80)), expected);
        }
    }
}
