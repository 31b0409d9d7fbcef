//! Runs a command in a transfer Pod through `exec`. Each command has its own connection, which no other stream waits for.

use std::fmt::Write as _;
use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_volumes::{Chunks, Exec, Failure, Mount, Output, Outputs};
use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt as _, Sink, SinkExt as _, StreamExt as _, TryStreamExt as _, stream};
use http::Request;
use tokio::time::timeout;

use super::Volumes;
use super::site::unavailable;

/// The channels of the protocol. Each message starts with its channel.
const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;
const MAX_MESSAGE_BYTES: usize = 64 << 10;
const MAX_ERROR_BYTES: usize = 1 << 10;
/// The time for which a command may neither read nor write. Emptying a volume and flushing one are silent.
const STALL_TIMEOUT: Duration = Duration::from_secs(300);

/// A command that runs.
struct Session {
    messages: BoxStream<'static, Result<Bytes, Failure>>,
    /// Sends the input, until that has ended.
    sending: Option<BoxFuture<'static, Result<(), Failure>>>,
    errors: Vec<u8>,
}

#[async_trait]
impl Exec for Volumes {
    async fn run(&self, mount: &Mount, command: Vec<String>, input: Option<Chunks>) -> Result<Outputs, Failure> {
        let site = self.site(&mount.place).await?;
        let Mount { place, pod, container, .. } = mount;
        let mut uri = format!("/api/v1/namespaces/{}/pods/{pod}/exec?container={container}", place.namespace);
        uri.push_str(if input.is_some() { "&stdin=true&stdout=true&stderr=true" } else { "&stdout=true&stderr=true" });
        for argument in command {
            uri.push_str("&command=");
            for byte in argument.bytes() {
                _ = if byte.is_ascii_alphanumeric() {
                    write!(uri, "{}", char::from(byte))
                } else {
                    write!(uri, "%{byte:02X}")
                };
            }
        }
        let connect = async {
            let request = Request::get(uri).body(Vec::new()).map_err(kube::Error::HttpError)?;
            site.api().client.connect(request).await
        };
        let (sink, messages) = site.request(connect).await?.into_stream().split();
        let sink = sink.sink_map_err(drop).with(|message: Vec<u8>| std::future::ready(Ok::<_, ()>(message.into())));
        let host = place.host.clone();
        let messages = messages
            .map_err(move |error| unavailable(&host, &error))
            .try_filter_map(|message| std::future::ready(Ok(message.is_binary().then(|| message.into_data()))));
        let sending = input.map(|input| send(input, sink).boxed());
        let session = Session { messages: messages.boxed(), sending, errors: Vec::new() };
        let outputs = stream::try_unfold(session, |mut session| async move {
            let output = session.next().await?;
            Ok(output.map(|output| (output, session)))
        });
        Ok(outputs.boxed())
    }
}

impl Session {
    async fn next(&mut self) -> Result<Option<Output>, Failure> {
        while let Some(message) = self.receive().await? {
            match message.split_first() {
                // A server opens each channel with an empty message.
                None | Some((_, [])) => {}
                Some((&STDOUT, _)) => return Ok(Some(Output::Data(message.slice(1..)))),
                Some((&STDERR, text)) => {
                    let room = MAX_ERROR_BYTES.saturating_sub(self.errors.len());
                    self.errors.extend(text.iter().take(room));
                }
                Some((&STATUS, status)) => {
                    let code = exit_code(status)?;
                    return Ok(Some(Output::Exit { code, errors: std::mem::take(&mut self.errors) }));
                }
                Some(_) => {}
            }
        }
        Ok(None)
    }

    /// Returns the next message, and sends the input meanwhile.
    async fn receive(&mut self) -> Result<Option<Bytes>, Failure> {
        if let Some(sending) = &mut self.sending {
            tokio::select! {
                biased;
                message = self.messages.next() => return message.transpose(),
                sent = sending => sent?,
            }
            self.sending = None;
        }
        timeout(STALL_TIMEOUT, self.messages.next()).await.map_err(|_| stalled())?.transpose()
    }
}

/// Sends a command's input. It reads the next chunk only once the host has taken the last one.
async fn send(mut input: Chunks, mut sink: impl Sink<Vec<u8>, Error = ()> + Unpin) -> Result<(), Failure> {
    while let Some(chunk) = input.try_next().await? {
        for part in chunk.chunks(MAX_MESSAGE_BYTES) {
            let sent = timeout(STALL_TIMEOUT, sink.send([&[STDIN][..], part].concat())).await.map_err(|_| stalled())?;
            // The command has probably ended, and its status says why.
            if sent.is_err() {
                return Ok(());
            }
        }
        // Both ends can be fast enough never to wait, and the thread also serves requests.
        tokio::task::yield_now().await;
    }
    Ok(())
}

/// Reads the Status with which a server ends a command.
fn exit_code(status: &[u8]) -> Result<i64, Failure> {
    let status = json::parse(status).unwrap_or_default();
    if status.text("status") == "Success" {
        return Ok(0);
    }
    let cause = status.list("details.causes").iter().find(|cause| cause.text("reason") == "ExitCode");
    match cause.and_then(|cause| cause.text("message").parse::<i64>().ok()) {
        Some(code) if code != 0 => Ok(code),
        _ => Err(Failure::transient(format!("the transfer Pod did not run its command: {}", status.text("message")))),
    }
}

fn stalled() -> Failure {
    Failure::transient("the transfer Pod has not responded for five minutes")
}
