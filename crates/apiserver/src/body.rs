//! Response bodies: a single buffer, a sequence of segments sent in chunks, or a stream.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::fmt;
use std::io::Write;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use allotment_store::Entry;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::{Stream, StreamExt as _};
use http_body::{Body, Frame, SizeHint};

/// Target chunk size in bytes. A list of small objects needs few writes, and a large list is never copied at once.
pub(crate) const CHUNK_SIZE: usize = 64 * 1024;

type FrameStream = Pin<Box<dyn Stream<Item = Bytes> + Send>>;

/// The body of a response.
pub struct ResponseBody(Inner);

/// A part of a body.
#[derive(Clone)]
pub(crate) enum Segment {
    Bytes(Bytes),
    /// A stored object, starting at a byte offset. It is decompressed just before it is sent, so a long list of large
    /// objects is never fully in memory.
    Stored(Arc<Entry>, usize),
}

impl Segment {
    /// Returns the stored bytes of `entry`, starting at offset `from`.
    pub(crate) fn from_entry(entry: &Arc<Entry>, from: usize) -> Self {
        match entry.plain_body() {
            Some(body) => Segment::Bytes(body.slice(from..)),
            None => Segment::Stored(Arc::clone(entry), from),
        }
    }

    fn len(&self) -> usize {
        match self {
            Segment::Bytes(bytes) => bytes.len(),
            Segment::Stored(entry, from) => entry.body_len() - from,
        }
    }

    fn into_bytes(self) -> Bytes {
        match self {
            Segment::Bytes(bytes) => bytes,
            Segment::Stored(entry, from) => entry.body().slice(from..),
        }
    }
}

impl From<Bytes> for Segment {
    fn from(bytes: Bytes) -> Self {
        Segment::Bytes(bytes)
    }
}

enum Inner {
    /// The remaining segments and their total length.
    Segments(VecDeque<Segment>, usize),
    /// Segments that are compressed as they are sent.
    Gzip(VecDeque<Segment>, Option<GzEncoder<Vec<u8>>>),
    Stream(FrameStream),
}

impl ResponseBody {
    /// Returns an empty body.
    pub fn empty() -> Self {
        ResponseBody::segments([Bytes::new()])
    }

    /// Returns a body that consists of one buffer.
    pub fn full(bytes: impl Into<Bytes>) -> Self {
        ResponseBody::segments([bytes.into()])
    }

    /// Returns a body that sends `segments` in order.
    pub(crate) fn segments(segments: impl IntoIterator<Item = impl Into<Segment>>) -> Self {
        let segments: VecDeque<Segment> =
            segments.into_iter().map(Into::into).filter(|segment| segment.len() > 0).collect();
        let remaining = segments.iter().map(Segment::len).sum();
        ResponseBody(Inner::Segments(segments, remaining))
    }

    /// Returns a body that sends each frame as it arrives.
    pub(crate) fn stream(frames: impl Stream<Item = Bytes> + Send + 'static) -> Self {
        ResponseBody(Inner::Stream(Box::pin(frames)))
    }

    /// Returns the remaining length in bytes, if known.
    pub(crate) fn len(&self) -> Option<usize> {
        match &self.0 {
            Inner::Segments(_, remaining) => Some(*remaining),
            Inner::Gzip(..) | Inner::Stream(_) => None,
        }
    }

    /// Returns a copy of the content, unless it is a stream or longer than `max_bytes`.
    pub(crate) fn copy(&self, max_bytes: usize) -> Option<Vec<u8>> {
        let Inner::Segments(segments, remaining) = &self.0 else { return None };
        (*remaining <= max_bytes)
            .then(|| segments.iter().map(|segment| segment.clone().into_bytes()).collect::<Vec<_>>().concat())
    }

    /// Keeps `guard` until a stream is dropped. Any other body drops it at once.
    #[must_use]
    pub(crate) fn holding(self, guard: impl Send + 'static) -> Self {
        let Inner::Stream(frames) = self.0 else { return self };
        ResponseBody::stream(frames.inspect(move |_| {
            let _held = &guard;
        }))
    }

    /// Compresses the body with gzip (RFC 1952) as it is sent. Streams are not compressed.
    #[must_use]
    pub(crate) fn gzip(self) -> Self {
        match self.0 {
            // kube-apiserver also uses the fastest level for lists.
            Inner::Segments(segments, _) => {
                ResponseBody(Inner::Gzip(segments, Some(GzEncoder::new(Vec::new(), Compression::fast()))))
            }
            other => ResponseBody(other),
        }
    }
}

impl fmt::Debug for ResponseBody {
    /// Omits the content, which may contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ResponseBody").field("len", &self.len()).finish_non_exhaustive()
    }
}

impl Default for ResponseBody {
    fn default() -> Self {
        ResponseBody::empty()
    }
}

/// Removes and returns about one chunk from the front.
fn take_chunk(segments: &mut VecDeque<Segment>) -> Option<Bytes> {
    let first = segments.pop_front()?.into_bytes();
    let next = segments.front().map_or(0, Segment::len);
    if next == 0 || first.len() + next > CHUNK_SIZE {
        return Some(first);
    }
    let mut len = first.len();
    let fits = |segment: &&Segment| {
        len += segment.len();
        len <= CHUNK_SIZE
    };
    let count = segments.iter().take_while(fits).count();
    let chunk: usize = segments.iter().take(count).map(Segment::len).sum();
    let mut chunk = Vec::with_capacity(first.len() + chunk);
    chunk.extend_from_slice(&first);
    segments.drain(..count).for_each(|segment| chunk.extend_from_slice(&segment.into_bytes()));
    Some(Bytes::from(chunk))
}

/// Compresses chunks until the encoder produces output. Returns `None` at the end of the body.
fn take_compressed(segments: &mut VecDeque<Segment>, encoder: &mut Option<GzEncoder<Vec<u8>>>) -> Option<Bytes> {
    loop {
        let Some(chunk) = take_chunk(segments) else {
            // Writing into memory cannot fail.
            return encoder.take().and_then(|encoder| encoder.finish().ok()).map(Bytes::from);
        };
        // A segment can be as large as a stored object. Compress at most one chunk at a time.
        let rest = chunk.len().saturating_sub(CHUNK_SIZE);
        if rest > 0 {
            segments.push_front(chunk.slice(CHUNK_SIZE..).into());
        }
        let writer = encoder.as_mut()?;
        writer.write_all(chunk.get(..chunk.len() - rest)?).ok()?;
        if !writer.get_ref().is_empty() {
            return Some(Bytes::from(std::mem::take(writer.get_mut())));
        }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let frame = match &mut self.get_mut().0 {
            Inner::Segments(segments, remaining) => {
                let chunk = take_chunk(segments);
                *remaining -= chunk.as_ref().map_or(0, Bytes::len);
                chunk
            }
            Inner::Gzip(segments, encoder) => take_compressed(segments, encoder),
            Inner::Stream(frames) => match frames.as_mut().poll_next(cx) {
                Poll::Ready(frame) => frame,
                Poll::Pending => return Poll::Pending,
            },
        };
        Poll::Ready(frame.map(|bytes| Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        match &self.0 {
            Inner::Segments(segments, _) => segments.is_empty(),
            Inner::Gzip(_, encoder) => encoder.is_none(),
            Inner::Stream(_) => false,
        }
    }

    fn size_hint(&self) -> SizeHint {
        self.len().map_or_else(SizeHint::default, |len| SizeHint::with_exact(len as u64))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use allotment_store::Revision;
    use allotment_store::conformance::{self, key};
    use http_body_util::BodyExt;

    use super::*;

    async fn collect(body: ResponseBody) -> Vec<u8> {
        body.collect().await.expect("infallible").to_bytes().to_vec()
    }

    #[tokio::test]
    async fn sends_segments_of_any_size_in_order() {
        let segments: Vec<Bytes> =
            [1, 70_000, 3, 64 * 1024, 0, 5].iter().enumerate().map(|(n, len)| vec![n as u8; *len].into()).collect();
        let expect = segments.concat();
        let body = ResponseBody::segments(segments.clone());
        assert_eq!(body.size_hint().exact(), Some(expect.len() as u64));
        assert_eq!(collect(body).await, expect);

        assert_eq!(gzip_round_trip(ResponseBody::segments(segments)).await, expect);
    }

    async fn gzip_round_trip(body: ResponseBody) -> Vec<u8> {
        let compressed = collect(body.gzip()).await;
        let mut plain = Vec::new();
        flate2::read::GzDecoder::new(compressed.as_slice()).read_to_end(&mut plain).expect("is gzip");
        plain
    }

    #[tokio::test]
    async fn decompresses_stored_objects() {
        let segments = || {
            let lengths = [0, 20_000, 300_000, 100, 70_000];
            let entries = lengths.map(|len| {
                let key = key("t", "n", &len.to_string());
                Arc::new(Entry::of(key, Revision(1234), conformance::body(&"x".repeat(len))))
            });
            assert!(entries.iter().any(|entry| entry.plain_body().is_none()), "at least one entry must be compressed");
            entries
                .into_iter()
                .enumerate()
                .map(|(index, entry)| (Segment::from_entry(&entry, index % 2), entry))
                .collect::<Vec<_>>()
        };
        let expect: Vec<u8> =
            segments().iter().enumerate().flat_map(|(index, (_, entry))| entry.body()[index % 2..].to_vec()).collect();
        let body = || ResponseBody::segments(segments().into_iter().map(|(segment, _)| segment));
        assert_eq!(body().size_hint().exact(), Some(expect.len() as u64));
        assert_eq!(collect(body()).await, expect);
        assert_eq!(gzip_round_trip(body()).await, expect);
    }
}
