//! A byte stream on the WebSocket protocol `v4.channel.k8s.io`, for one forwarded port.
//!
//! The first byte of a message names its channel: 0 for data, and 1 for an error. Each channel starts with the port
//! number. The protocol cannot close one direction alone.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use futures::{Sink, SinkExt as _, Stream, StreamExt as _};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const DATA_CHANNEL: u8 = 0;
const ERROR_CHANNEL: u8 = 1;
/// Maximum data in one message. It limits the write buffer.
const MAX_MESSAGE_BYTES: usize = 32 << 10;

pub(super) struct PortStream<S> {
    /// The binary messages of the WebSocket.
    messages: S,
    port: u16,
    /// The bytes of the port number that each channel has yet to send.
    preamble: [usize; 2],
    unread: Bytes,
}

impl<S> PortStream<S> {
    pub(super) fn new(messages: S, port: u16) -> Self {
        PortStream { messages, port, preamble: [size_of::<u16>(); 2], unread: Bytes::new() }
    }
}

impl<S: Stream<Item = io::Result<Bytes>> + Unpin> AsyncRead for PortStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        while self.unread.is_empty() {
            let Some(mut message) = ready!(self.messages.poll_next_unpin(cx)?) else { return Poll::Ready(Ok(())) };
            let Ok(channel @ (DATA_CHANNEL | ERROR_CHANNEL)) = message.try_get_u8() else { continue };
            let preamble = &mut self.preamble[usize::from(channel)];
            *preamble -= message.split_to(message.len().min(*preamble)).len();
            if channel == DATA_CHANNEL {
                self.unread = message;
            } else if !message.is_empty() {
                // The runtime's message names the host's sandbox.
                tracing::debug!(error = %String::from_utf8_lossy(&message), "port forwarding failed");
                let cause = format!("the Pod refused or reset the connection to localhost:{}", self.port);
                return Poll::Ready(Err(io::Error::new(io::ErrorKind::ConnectionReset, cause)));
            }
        }
        let length = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl<S: Sink<Vec<u8>, Error = io::Error> + Unpin> AsyncWrite for PortStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.messages.poll_ready_unpin(cx))?;
        let data = &data[..data.len().min(MAX_MESSAGE_BYTES)];
        self.messages.start_send_unpin([&[DATA_CHANNEL], data].concat())?;
        Poll::Ready(Ok(data.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.messages.poll_flush_unpin(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.messages.poll_close_unpin(cx)
    }
}
