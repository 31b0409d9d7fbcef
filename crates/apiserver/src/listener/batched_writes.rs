//! Sends several frames of a large HTTP/2 response in one system call.
//!
//! h2 flushes after each DATA frame, which has at most 16 KiB for most clients. It also flushes whenever its task runs,
//! so a flush can be skipped if the task is woken again.

use std::io::{self, IoSlice, Write as _};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::server::TlsStream;

/// The size of a full DATA frame, after which another one is likely.
const FULL_FRAME_BYTES: usize = 16 * 1024;

/// A TLS stream that leaves full frames in the send buffer of rustls, which holds 64 KiB.
pub(crate) struct BatchedWrites<S> {
    stream: TlsStream<S>,
    is_http2: bool,
    skips_flush: bool,
}

impl<S> BatchedWrites<S> {
    pub(crate) fn new(stream: TlsStream<S>) -> Self {
        let is_http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2".as_slice());
        BatchedWrites { stream, is_http2, skips_flush: false }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for BatchedWrites<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for BatchedWrites<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let len: usize = bufs.iter().map(|buf| buf.len()).sum();
        self.skips_flush = self.is_http2 && len >= FULL_FRAME_BYTES;
        if !self.is_http2 || len == 0 {
            return Pin::new(&mut self.stream).poll_write_vectored(cx, bufs);
        }
        loop {
            match self.stream.get_mut().1.writer().write_vectored(bufs)? {
                0 => ready!(Pin::new(&mut self.stream).poll_flush(cx))?,
                written => return Poll::Ready(Ok(written)),
            }
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if std::mem::take(&mut self.skips_flush) {
            cx.waker().wake_by_ref();
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
