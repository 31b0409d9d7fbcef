//! Receives an archive from a transfer Pod, at the pace of its consumer (docs/adr/volumes.md#streams).
//!
//! # Guarantees
//! The stream of `exec` is always read. The container sends only what it has credit for, and that fits the buffer.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::channel::mpsc;
use futures::{StreamExt as _, stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::scripts::{CONFIRMATION, CREDIT_BYTES, READ, RECORD_BYTES, command};
use super::{Exec, Outputs, next_data};
use crate::archive::Scanner;
use crate::contents::{Chunks, Mount};
use crate::failure::Failure;

/// The most that a container sends ahead of the consumer. It must cover the round trip of a credit.
pub(super) const WINDOW_BYTES: usize = 4 * CREDIT_BYTES;
const CHUNK_BYTES: usize = 256 << 10;
/// The time for which an archive may send nothing while it has credit. The script first looks at every file.
const STALL_TIMEOUT: Duration = Duration::from_secs(300);
/// Load balancers close a connection that is idle for a minute, and a slow consumer takes longer for one credit.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// The lines for the standard input of [`READ`].
#[derive(Clone)]
struct Lines(mpsc::UnboundedSender<&'static [u8]>);

/// The consumer's end of the buffer.
struct Download {
    buffer: DuplexStream,
    /// The task that fills the buffer. It stops when the consumer drops the archive.
    receiver: JoinSet<Result<(), Failure>>,
    lines: Lines,
    /// The consumed bytes that have not been turned into a credit yet.
    consumed: usize,
}

/// Starts to read the archive of a claim.
pub(super) async fn start(exec: &impl Exec, mount: &Mount) -> Result<Chunks, Failure> {
    let (sender, sent) = mpsc::unbounded();
    let lines = Lines(sender);
    // The first part needs no credit.
    for _ in 1..WINDOW_BYTES / CREDIT_BYTES {
        lines.send_credit();
    }

    // The script ignores spaces at the start of a line.
    let spaces = stream::repeat(()).then(|()| sleep(KEEP_ALIVE_INTERVAL)).map(|()| b" ".as_slice());
    let input = stream::select(sent, spaces).map(|text| Ok(Bytes::from_static(text)));
    let outputs = exec.run(mount, command(READ, 0), Some(input.boxed())).await?;

    let (inlet, buffer) = tokio::io::duplex(WINDOW_BYTES);
    let mut receiver = JoinSet::new();
    receiver.spawn(receive(outputs, inlet, lines.clone()));
    let download = Download { buffer, receiver, lines, consumed: 0 };
    Ok(stream::try_unfold(download, Download::next).boxed())
}

/// Checks the archive, and puts it into the buffer.
async fn receive(mut outputs: Outputs, mut buffer: DuplexStream, lines: Lines) -> Result<(), Failure> {
    let mut scanner = Scanner::new(u64::MAX);
    let mut received = 0;
    while let Some(data) = next_data(&mut outputs).await? {
        scanner.push(&data)?;
        buffer.write_all(&data).await.map_err(|_| interrupted())?;

        received += data.len();
        if scanner.has_ended() && received.is_multiple_of(RECORD_BYTES) {
            lines.send(CONFIRMATION);
        }
    }
    scanner.finish().map(drop)
}

impl Download {
    async fn next(mut self) -> Result<Option<(Bytes, Self)>, Failure> {
        let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
        let read = timeout(STALL_TIMEOUT, self.buffer.read_buf(&mut chunk)).await.map_err(|_| stalled())?;
        if read.map_err(|_| interrupted())? == 0 {
            let result = self.receiver.join_next().await.and_then(Result::ok).ok_or_else(interrupted)?;
            return result.map(|()| None);
        }

        self.consumed += chunk.len();
        while self.consumed >= CREDIT_BYTES {
            self.consumed -= CREDIT_BYTES;
            self.lines.send_credit();
        }
        Ok(Some((chunk.freeze(), self)))
    }
}

impl Lines {
    fn send_credit(&self) {
        self.send(b"\n");
    }

    fn send(&self, line: &'static [u8]) {
        // A command that has ended needs no more input.
        _ = self.0.unbounded_send(line);
    }
}

fn stalled() -> Failure {
    Failure::transient("its archive has sent nothing for five minutes")
}

fn interrupted() -> Failure {
    Failure::transient("the platform has stopped reading its archive")
}
