//! Connection limits and timeouts.

use std::time::Duration;

/// The limits of one listener. Servers use [`Limits::default`], unless they have few file descriptors. Tests use
/// shorter timeouts.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Maximum concurrent connections. An HTTP/1.1 client needs one for each watch.
    pub connections: usize,
    /// Maximum concurrent requests per HTTP/2 connection, as in kube-apiserver. Includes cancelled requests that are
    /// still running.
    pub streams: u32,
    /// The TLS handshake timeout.
    pub handshake: Duration,
    /// The timeout for a connection's first request. kube-apiserver allows 32 s for request headers.
    pub first_request: Duration,
    /// The idle timeout. It exceeds the 90 s of Go clients, so the client closes first.
    pub idle: Duration,
    /// The timeout for reading a request body. kube-apiserver allows 60 s for a whole request.
    pub body: Duration,
    /// The write timeout: how long a client may read nothing from its socket.
    pub stalled: Duration,
    /// How long an HTTP/2 client may leave one response unread while it still reads from the connection. A client that
    /// pauses for longer, for example in a pager, must repeat the request.
    pub unread: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            connections: 4096,
            streams: 250,
            handshake: Duration::from_secs(10),
            first_request: Duration::from_secs(30),
            idle: Duration::from_secs(100),
            body: Duration::from_secs(60),
            stalled: Duration::from_secs(60),
            unread: Duration::from_secs(300),
        }
    }
}
