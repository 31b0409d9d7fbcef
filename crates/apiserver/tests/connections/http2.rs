//! A raw HTTP/2 client (RFC 9113). Libraries do not send the invalid traffic that these tests need.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::{TIMEOUT, TOKEN};

pub(super) const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
pub(super) const RST_STREAM: u8 = 3;
pub(super) const SETTINGS: u8 = 4;
const PING: u8 = 6;
pub(super) const GOAWAY: u8 = 7;
pub(super) const CONTINUATION: u8 = 9;

pub(super) const END_STREAM: u8 = 1;
pub(super) const END_HEADERS: u8 = 4;
const ACK: u8 = 1;

/// The RST_STREAM error code for streams beyond the limit.
pub(super) const REFUSED_STREAM: u32 = 7;

pub(super) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).expect("fits").to_be_bytes();
    let mut out = length[1..].to_vec();
    out.extend([kind, flags]);
    out.extend(stream.to_be_bytes());
    out.extend(payload);
    out
}

fn literal(out: &mut Vec<u8>, name: &[u8], value: &str) {
    out.extend(name);
    out.push(u8::try_from(value.len()).ok().filter(|len| *len < 127).expect("a short value"));
    out.extend(value.as_bytes());
}

/// Encodes a header block (RFC 7541) without using the dynamic table.
pub(super) fn header_block(method: &str, path: &str) -> Vec<u8> {
    let mut out = vec![0x86];
    literal(&mut out, &[0x02], method);
    literal(&mut out, &[0x04], path);
    literal(&mut out, &[0x01], "x");
    literal(&mut out, &[0x0f, 0x08], &format!("Bearer {TOKEN}"));
    out
}

/// Encodes a GET request as one frame.
pub(super) fn get(stream: u32, path: &str) -> Vec<u8> {
    frame(HEADERS, END_HEADERS | END_STREAM, stream, &header_block("GET", path))
}

pub(super) fn reset(stream: u32) -> Vec<u8> {
    frame(RST_STREAM, 0, stream, &8u32.to_be_bytes())
}

/// A client's side of a connection.
pub(super) struct Connection(pub(super) TcpStream);

/// A received frame.
#[derive(Debug)]
pub(super) struct Frame {
    pub(super) kind: u8,
    pub(super) flags: u8,
    pub(super) stream: u32,
    pub(super) payload: Vec<u8>,
}

impl Frame {
    /// Returns the error code of a RST_STREAM frame.
    pub(super) fn code(&self) -> u32 {
        u32::from_be_bytes(self.payload[..4].try_into().expect("four bytes"))
    }
}

impl Connection {
    pub(super) async fn open(stream: TcpStream) -> Connection {
        let mut connection = Connection(stream);
        connection.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await;
        connection.send(&frame(SETTINGS, 0, 0, &[])).await;
        connection
    }

    pub(super) async fn send(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).await.expect("writes");
    }

    /// Returns the next relevant frame, acknowledging SETTINGS and PING. Returns `None` once the connection has closed.
    pub(super) async fn next(&mut self) -> Option<Frame> {
        loop {
            let frame = self.read_frame().await?;
            match frame.kind {
                SETTINGS if frame.flags & ACK == 0 => {
                    self.0.write_all(&super::http2::frame(SETTINGS, ACK, 0, &[])).await.ok()?
                }
                PING if frame.flags & ACK == 0 => {
                    self.0.write_all(&super::http2::frame(PING, ACK, 0, &frame.payload)).await.ok()?;
                }
                DATA | HEADERS | RST_STREAM | GOAWAY | PING => return Some(frame),
                _ => {}
            }
        }
    }

    async fn read_frame(&mut self) -> Option<Frame> {
        let reading = async {
            let mut head = [0; 9];
            self.0.read_exact(&mut head).await.ok()?;
            let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
            self.0.read_exact(&mut payload).await.ok()?;
            let stream = u32::from_be_bytes([head[5], head[6], head[7], head[8]]);
            Some(Frame { kind: head[3], flags: head[4], stream, payload })
        };
        tokio::time::timeout(TIMEOUT, reading).await.expect("a frame or the end, in time")
    }

    /// Waits until the server has processed everything sent so far.
    pub(super) async fn round_trip(&mut self) {
        self.send(&frame(PING, 0, 0, b"are you?")).await;
        while self.next().await.expect("the connection stays open").kind != PING {}
    }

    /// Reads until the connection closes. Returns whether the server sent GOAWAY.
    pub(super) async fn ends_with_goaway(&mut self) -> bool {
        let mut saw_goaway = false;
        while let Some(frame) = self.next().await {
            saw_goaway |= frame.kind == GOAWAY;
        }
        saw_goaway
    }
}
