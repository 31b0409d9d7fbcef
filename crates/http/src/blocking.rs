//! A blocking interface, for callers that feed a response to a [`Read`] consumer such as an archive reader.

use std::io::{self, Read};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use http::{HeaderMap, Response};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, timeout_at};

use crate::{Body, Client, Error};

/// A client with its own runtime. Its methods panic in an asynchronous task, so use `spawn_blocking` there.
pub struct BlockingClient {
    client: Client,
    /// `None` only while the client is dropped.
    runtime: Option<Runtime>,
    /// The time at which the client was created, and the total time that it may take.
    limit: Option<(Instant, Duration)>,
}

impl BlockingClient {
    /// Wraps a client. If there is a `timeout`, it applies to all requests and bodies together.
    pub fn new(client: Client, timeout: Option<Duration>) -> io::Result<Self> {
        let runtime = Some(Builder::new_current_thread().enable_all().build()?);
        Ok(BlockingClient { client, runtime, limit: timeout.map(|timeout| (Instant::now(), timeout)) })
    }

    /// Sends a request like [`Client::get`].
    pub fn get(&self, url: &str, headers: HeaderMap) -> Result<Response<Reader<'_>>, Error> {
        let response = self.block_on(self.client.get(url, headers))?;
        Ok(response.map(|body| Reader { client: self, body: Ok(body), chunk: Bytes::new() }))
    }

    fn block_on<T>(&self, future: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        self.runtime.as_ref().expect("the client is not dropped").block_on(async {
            let Some((start, timeout)) = self.limit else { return future.await };
            timeout_at(start + timeout, future).await.map_err(|_| Error::Timeout(timeout))?
        })
    }
}

impl Drop for BlockingClient {
    /// Does not wait for a name lookup that has timed out.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// A response body.
pub struct Reader<'a> {
    client: &'a BlockingClient,
    /// A failure is kept, so that it is never mistaken for the end.
    body: Result<Body, Error>,
    chunk: Bytes,
}

impl Reader<'_> {
    /// Reads the whole body. Fails if it is longer than `max_bytes`.
    pub fn into_bytes(self, max_bytes: usize) -> Result<Vec<u8>, Error> {
        self.client.block_on(self.body?.bytes(max_bytes))
    }
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            // Callers use the error's kind to tell a failed transfer from malformed content.
            let body = self.body.as_mut().map_err(|error| io::Error::new(io::ErrorKind::BrokenPipe, error.clone()))?;
            match self.client.block_on(body.chunk()) {
                Ok(Some(chunk)) => self.chunk = chunk,
                Ok(None) => break,
                Err(error) => self.body = Err(error),
            }
        }
        (&mut self.chunk).reader().read(buffer)
    }
}
