//! Connects a command to a WebSocket with the protocol of `exec`. The first byte of each message is its channel.

use std::process::ExitStatus;

use anyhow::{Context as _, Result};
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt as _, StreamExt as _};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStdin};
use tokio::sync::Mutex;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

use super::Storage;

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;
/// Closes the channel that the message's second byte names.
const CLOSE: u8 = 255;
/// The size of the buffer with which a kubelet copies a stream.
const CHUNK_BYTES: usize = 32 << 10;

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// The query of an `exec` request.
#[derive(Default)]
pub(super) struct Options {
    pub(super) container: String,
    pub(super) command: Vec<String>,
    channels: Vec<u8>,
}

impl Options {
    pub(super) fn parse(query: &str) -> Self {
        let mut options = Options::default();
        for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            let value = percent_decode_str(&value.replace('+', " ")).decode_utf8_lossy().into_owned();
            match (name, value.as_str()) {
                ("container", _) => options.container = value,
                ("command", _) => options.command.push(value),
                ("stdin", "true" | "1") => options.channels.push(STDIN),
                ("stdout", "true" | "1") => options.channels.push(STDOUT),
                ("stderr", "true" | "1") => options.channels.push(STDERR),
                _ => {}
            }
        }
        options
    }

    pub(super) fn is_complete(&self) -> bool {
        !self.command.is_empty() && !self.channels.is_empty()
    }
}

/// Relays the streams of a command until it ends. As on a kubelet, a lost connection closes its input and does not kill it.
pub(super) async fn relay(socket: Socket, mut child: Child, options: &Options, storage: &Storage) -> Result<()> {
    let (sink, messages) = socket.split();
    let output = Output { sink: Mutex::new(sink), options, storage };
    let mut stdin = child.stdin.take();
    if !options.channels.contains(&STDIN) {
        stdin = None;
    }
    let stdout = child.stdout.take().context("no stdout")?;
    let stderr = child.stderr.take().context("no stderr")?;
    let finish = async {
        // An empty message tells the client that the streams are ready.
        output.send(STDOUT, &[]).await;
        tokio::join!(output.copy(STDOUT, stdout), output.copy(STDERR, stderr));
        output.send(STATUS, describe(child.wait().await?).to_string().as_bytes()).await;
        output.sink.lock().await.close().await.context("cannot close the connection")
    };
    // The client's messages are read until it closes, because unread data would reset the connection.
    tokio::join!(finish, copy_input(messages, stdin, storage)).0
}

async fn copy_input(mut messages: SplitStream<Socket>, mut stdin: Option<ChildStdin>, storage: &Storage) {
    let mut total = 0;
    while let Some(Ok(message)) = messages.next().await {
        let Message::Binary(message) = message else { continue };
        match &message[..] {
            [CLOSE, STDIN] => stdin = None,
            [STDIN, data @ ..] => {
                for chunk in data.chunks(CHUNK_BYTES) {
                    storage.wait_while_stalled(total).await;
                    total += chunk.len();
                    if let Some(pipe) = &mut stdin {
                        // A command may end before it has read everything.
                        let _ = pipe.write_all(chunk).await;
                    }
                }
            }
            _ => {}
        }
    }
}

struct Output<'a> {
    sink: Mutex<SplitSink<Socket, Message>>,
    options: &'a Options,
    storage: &'a Storage,
}

impl Output<'_> {
    async fn copy(&self, channel: u8, mut pipe: impl AsyncRead + Unpin) {
        let mut buffer = vec![0; CHUNK_BYTES];
        let mut total = 0;
        while let Ok(length @ 1..) = pipe.read(&mut buffer).await {
            self.storage.wait_while_stalled(total).await;
            total += length;
            if self.options.channels.contains(&channel) {
                self.send(channel, &buffer[..length]).await;
            }
        }
    }

    async fn send(&self, channel: u8, data: &[u8]) {
        let message = Message::binary([&[channel][..], data].concat());
        // Unread output is discarded.
        let _ = self.sink.lock().await.send(message).await;
    }
}

fn describe(status: ExitStatus) -> Value {
    if status.success() {
        return json!({"metadata": {}, "status": "Success"});
    }
    let code = status.code().unwrap_or(137);
    json!({"metadata": {}, "status": "Failure", "reason": "NonZeroExitCode",
        "message": format!("command terminated with non-zero exit code: exit status {code}"),
        "details": {"causes": [{"reason": "ExitCode", "message": code.to_string()}]}})
}
