//! Accepts HTTP connections, and keeps anonymous clients from using them up.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

use crate::response::Response;

/// The delay after a failed accept, which usually means that file descriptors are exhausted.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum size of a request's headers, which include the cookies of other servers in the domain.
const MAX_HEADER_BYTES: usize = 64 * 1024;

/// A function that responds to a request.
pub(crate) type Handler = Rc<dyn Fn(Request<Incoming>, Connection) -> LocalBoxFuture<'static, Response>>;

/// The connection on which a request arrived.
pub(crate) struct Connection(Weak<()>);

impl Connection {
    /// Protects the connection from being closed in favor of a new one, until the result is dropped.
    pub(crate) fn protect(&self) -> Option<Rc<()>> {
        self.0.upgrade()
    }
}

/// Serves connections until `stop` completes. Past the limit, a new connection closes the oldest unprotected one.
/// It must run in a `LocalSet`.
pub(crate) async fn serve(
    listener: TcpListener,
    max_connections: usize,
    handler: Handler,
    stop: impl Future<Output = ()>,
) {
    let mut stop = pin!(stop);
    let mut tasks = JoinSet::new();
    // Each further reference to a connection's marker is a protection.
    let mut open: BTreeMap<u64, (Rc<()>, AbortHandle)> = BTreeMap::new();
    for id in 0..u64::MAX {
        tokio::select! {
            biased;
            () = &mut stop => return,
            Some(finished) = tasks.join_next() => {
                if let Ok(finished) = finished {
                    open.remove(&finished);
                }
            }
            accepted = listener.accept() => match accepted {
                Ok((socket, _)) => {
                    let marker = Rc::new(());
                    let serving = serve_connection(socket, Rc::downgrade(&marker), handler.clone());
                    open.insert(id, (marker, tasks.spawn_local(serving.map(move |()| id))));
                }
                Err(_) => sleep(ACCEPT_RETRY_INTERVAL).await,
            },
        }
        if open.len() > max_connections
            && let Some((&oldest, (_, task))) = open.iter().find(|(_, (marker, _))| Rc::strong_count(marker) == 1)
        {
            task.abort();
            open.remove(&oldest);
        }
    }
}

async fn serve_connection(socket: TcpStream, marker: Weak<()>, handler: Handler) {
    let _ = socket.set_nodelay(true);
    let service = service_fn(move |request| handler(request, Connection(marker.clone())).map(Ok::<_, Infallible>));
    let mut builder = http1::Builder::new();
    // The timer enables the timeout for request headers.
    builder.timer(TokioTimer::new()).max_buf_size(MAX_HEADER_BYTES).max_header_size(MAX_HEADER_BYTES);
    // An error means that the browser has left.
    let _ = builder.serve_connection(TokioIo::new(socket), service).await;
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use http::StatusCode;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::task::LocalSet;

    use super::*;
    use crate::response;

    async fn is_served(socket: &mut TcpStream) -> bool {
        socket.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
        socket.read(&mut [0; 4096]).await.unwrap() > 0
    }

    #[tokio::test]
    async fn new_connection_closes_a_silent_one_but_no_protected_one() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let protected = RefCell::new(Vec::new());
        let handler: Handler = Rc::new(move |_, connection: Connection| {
            protected.borrow_mut().push(connection.protect());
            async { response::text(StatusCode::OK, "") }.boxed_local()
        });
        let clients = async {
            let mut user = TcpStream::connect(address).await.unwrap();
            assert!(is_served(&mut user).await);
            let mut silent = TcpStream::connect(address).await.unwrap();
            let mut newcomer = TcpStream::connect(address).await.unwrap();
            assert!(is_served(&mut newcomer).await && is_served(&mut user).await);
            assert_eq!(silent.read(&mut [0]).await.unwrap(), 0);
        };
        LocalSet::new().run_until(serve(listener, 2, handler, clients)).await;
    }
}
