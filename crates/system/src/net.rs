//! Opens listening sockets, and recognizes loopback URLs.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket};

use crate::exit::{Code, Failure};

/// The length of the queue of connections that wait to be accepted. The kernel lowers it to its own limit.
const MAX_BACKLOG: u32 = 4096;

/// A listening socket.
#[derive(Debug)]
pub struct Listener {
    pub socket: TcpListener,
    /// The address with its actual port. `0.0.0.0` keeps that form, because kubeconfigs and certificates contain it.
    pub address: SocketAddr,
}

impl Listener {
    /// Listens on `address`. As in Go, both wildcard addresses serve both IP families, or IPv4 if there is no IPv6.
    pub async fn bind(mut address: SocketAddr) -> io::Result<Self> {
        let socket = match address.ip().is_unspecified().then(|| bind_dual_stack(address.port())) {
            None => TcpListener::bind(address).await,
            Some(Err(error)) if error.kind() != io::ErrorKind::AddrInUse => {
                address.set_ip(Ipv4Addr::UNSPECIFIED.into());
                TcpListener::bind(address).await
            }
            Some(result) => result,
        }?;
        address.set_port(socket.local_addr()?.port());
        Ok(Listener { socket, address })
    }
}

/// Returns whether a URL points to this machine.
pub fn is_loopback(url: &http::Uri) -> bool {
    url.host().is_some_and(|host| ["localhost", "127.0.0.1", "[::1]"].contains(&host))
}

/// Raises the soft open-file limit, which is often low for the sake of `select`, to the hard limit. Returns the limit
/// that now applies, if there is one.
pub fn raise_open_file_limit() -> Option<u64> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    for limit in higher_limits(current, maximum) {
        if setrlimit(Resource::Nofile, Rlimit { current: limit, maximum }).is_ok() {
            return limit;
        }
    }
    current
}

/// Returns the soft limits to try, the highest first. `None` is unlimited.
fn higher_limits(current: Option<u64>, maximum: Option<u64>) -> Vec<Option<u64>> {
    // Older versions of macOS report an unlimited maximum, but accept at most this.
    const MACOS_MAX_OPEN_FILES: u64 = 10_240;
    let mut limits = vec![maximum];
    if maximum.is_none() && current.is_some_and(|current| current < MACOS_MAX_OPEN_FILES) {
        limits.push(Some(MACOS_MAX_OPEN_FILES));
    }
    limits
}

pub async fn bind(address: SocketAddr) -> Result<Listener, Failure> {
    Listener::bind(address).await.map_err(|error| match error.kind() {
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
pub async fn bind_flag(flag: &str, address: SocketAddr) -> Result<Listener, Failure> {
    Listener::bind(address).await.map_err(|error| {
        let code = if error.kind() == io::ErrorKind::AddrInUse { Code::AddressInUse } else { Code::Failed };
        Failure::new(code, format!("{flag}: cannot listen on {address}: {error}"))
    })
}

fn bind_dual_stack(port: u16) -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v6()?;
    SockRef::from(&socket).set_only_v6(false)?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv6Addr::UNSPECIFIED, port).into())?;
    socket.listen(MAX_BACKLOG)
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;
    use std::process::Command;

    use super::*;

    const IS_ISOLATED: &str = "ALLOTMENT_TEST_IS_ISOLATED";

    /// Runs the current test again in a network namespace, whose IPv6 sockets serve no IPv4 by default.
    fn rerun_isolated() {
        let script = r#"ip link set lo up; echo 1 > /proc/sys/net/ipv6/bindv6only; exec "$@""#;
        let mut isolated = Command::new("unshare");
        isolated.args(["--net", "sh", "-ec", script, "sh"]).env(IS_ISOLATED, "1");
        let (program, test) = (std::env::current_exe().unwrap(), std::thread::current());
        let output = isolated.arg(program).args(["--ignored", "--exact", test.name().unwrap()]).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains("1 passed"), "{output:?}");
    }

    #[tokio::test]
    #[ignore = "needs root"]
    async fn only_wildcard_addresses_serve_both_families() {
        if std::env::var_os(IS_ISOLATED).is_none() {
            return rerun_isolated();
        }
        for (ip, expected) in [("0.0.0.0", [true, true]), ("::", [true, true]), ("127.0.0.1", [true, false])] {
            let Listener { socket: _socket, address } = bind(SocketAddr::new(ip.parse().unwrap(), 0)).await.unwrap();
            assert_eq!(address.ip().to_string(), ip);
            assert_eq!(
                ["127.0.0.1", "::1"].map(|to| TcpStream::connect((to, address.port())).is_ok()),
                expected,
                "{ip}"
            );
            assert_eq!(bind(address).await.unwrap_err().code, Code::AddressInUse);
        }
    }

    #[test]
    fn unlimited_maximum_has_a_finite_fallback() {
        assert_eq!(higher_limits(Some(256), None), [None, Some(10_240)]);
        assert_eq!(higher_limits(Some(65_536), None), [None]);
        assert_eq!(higher_limits(Some(256), Some(4096)), [Some(4096)]);
    }
}
