//! Lists the machine's TCP servers, as `ss` does.
//!
//! `/proc/net/tcp` has the same data, but each read walks the kernel's whole table of connections.

use std::io::{self, Read as _};
use std::net::{IpAddr, SocketAddr};

use rustix::io::Errno;
use socket2::{Domain, Protocol, Socket, Type};

// See netlink(7) and sock_diag(7).
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const AF_NETLINK: i32 = 16;
const NETLINK_SOCK_DIAG: i32 = 4;
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// `NLM_F_REQUEST` and `NLM_F_DUMP`.
const DUMP_FLAGS: u16 = 0x301;
const IPPROTO_TCP: u8 = 6;
const TCP_LISTEN: u32 = 10;
const HEADER_BYTES: usize = 16;
/// The size of a header and an `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;
/// The kernel sends no larger datagram.
const MAX_RESPONSE_BYTES: usize = 32 << 10;

/// Returns the addresses on which a program in this network namespace listens for TCP connections.
pub fn tcp_addresses() -> io::Result<Vec<SocketAddr>> {
    let mut addresses = dump(AF_INET)?;
    // A kernel can lack IPv6.
    addresses.extend(dump(AF_INET6).unwrap_or_default());
    Ok(addresses)
}

fn dump(family: u8) -> io::Result<Vec<SocketAddr>> {
    let mut socket = Socket::new(Domain::from(AF_NETLINK), Type::DGRAM, Some(Protocol::from(NETLINK_SOCK_DIAG)))?;
    socket.send(&request(family))?;
    let mut addresses = Vec::new();
    let mut buffer = vec![0; MAX_RESPONSE_BYTES];
    loop {
        let length = socket.read(&mut buffer)?;
        let mut messages = &buffer[..length];
        while !messages.is_empty() {
            let size = u32::from_ne_bytes(bytes_at(messages, 0)?) as usize;
            let body = messages.get(HEADER_BYTES..size).ok_or(io::ErrorKind::InvalidData)?;
            match u16::from_ne_bytes(bytes_at(messages, 4)?) {
                // Both start with zero, or with a negated error number.
                NLMSG_DONE | NLMSG_ERROR => match i32::from_ne_bytes(bytes_at(body, 0)?) {
                    0 => return Ok(addresses),
                    code => return Err(Errno::from_raw_os_error(-code).into()),
                },
                _ => addresses.push(local_address(family, body)?),
            }
            messages = messages.get(size.next_multiple_of(4)..).unwrap_or_default();
        }
    }
}

fn request(family: u8) -> Vec<u8> {
    let mut request = Vec::new();
    request.extend(REQUEST_BYTES.to_ne_bytes());
    request.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    request.extend(DUMP_FLAGS.to_ne_bytes());
    request.resize(HEADER_BYTES, 0);
    request.extend([family, IPPROTO_TCP, 0, 0]);
    request.extend((1_u32 << TCP_LISTEN).to_ne_bytes());
    request.resize(REQUEST_BYTES as usize, 0);
    request
}

/// Reads the source address and port of an `inet_diag_msg`.
fn local_address(family: u8, message: &[u8]) -> io::Result<SocketAddr> {
    let port = u16::from_be_bytes(bytes_at(message, 4)?);
    let address = match family {
        AF_INET => IpAddr::from(bytes_at::<4>(message, 8)?),
        _ => IpAddr::from(bytes_at::<16>(message, 8)?),
    };
    Ok(SocketAddr::new(address, port))
}

fn bytes_at<const N: usize>(bytes: &[u8], offset: usize) -> io::Result<[u8; N]> {
    let found = bytes.get(offset..).and_then(<[u8]>::first_chunk);
    found.copied().ok_or_else(|| io::ErrorKind::InvalidData.into())
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn lists_a_server_but_not_its_client() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(server.local_addr().unwrap()).unwrap();
        let listed = tcp_addresses().unwrap();
        assert!(listed.contains(&server.local_addr().unwrap()), "{listed:?}");
        assert!(!listed.contains(&client.local_addr().unwrap()), "{listed:?}");
    }
}
