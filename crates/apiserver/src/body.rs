//! Request and response bodies. A response is a single buffer, a sequence of segments sent in chunks, or a stream.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::fmt;
use std::io::Write;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use allotment_store::Entry;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::{Stream, StreamExt as _};
use http_body::{Body, Frame, SizeHint};
use http_body_util::combinators::UnsyncBoxBody;

use crate::status::ApiError;

/// Target chunk size in bytes. A list of small objects needs few writes, and a large list is never copied at once.
pub(crate) const CHUNK_SIZE: usize = 64 * 1024;

/// A request body without its type. The pipeline is then compiled once, in this crate, and not by each caller.
pub(crate) type RequestBody = UnsyncBoxBody<Bytes, ()>;

type FrameStream = Pin<Box<dyn Stream<Item = Bytes> + Send>>;
type ChunkStream = Pin<Box<dyn Stream<Item = Result<Bytes, ApiError>> + Send>>;
/// Boxed, because every response is moved many times, and few are compressed.
type Encoder = Box<GzEncoder<Vec<u8>>>;

/// The body of a response.
pub struct ResponseBody {
    inner: Inner,
    /// Kept until the body and all of its frames have been dropped.
    guard: Option<Arc<dyn Send + Sync>>,
}

/// Returns `bytes` that keep `guard` until the connection has sent them.
pub(crate) fn with_guard(bytes: Bytes, guard: impl Send + 'static) -> Bytes {
    struct Guarded<G> {
        bytes: Bytes,
        _guard: G,
    }
    impl<G> AsRef<[u8]> for Guarded<G> {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    Bytes::from_owner(Guarded { bytes, _guard: guard })
}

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
    Gzip(VecDeque<Segment>, Option<Encoder>),
    Stream(FrameStream),
    /// The chunks of one document, and their encoder if they are compressed.
    Chunks(ChunkStream, Option<Encoder>),
    /// The body of another server's response.
    Relayed(ChunkStream),
    /// A document that ended early.
    Failed,
}

impl From<Inner> for ResponseBody {
    fn from(inner: Inner) -> Self {
        ResponseBody { inner, guard: None }
    }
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
        Inner::Segments(segments, remaining).into()
    }

    /// Returns a body that sends each frame as it arrives.
    pub(crate) fn stream(frames: impl Stream<Item = Bytes> + Send + 'static) -> Self {
        Inner::Stream(Box::pin(frames)).into()
    }

    /// Returns a body that sends one large document. After an error, the listener aborts the response.
    pub(crate) fn chunks(chunks: impl Stream<Item = Result<Bytes, ApiError>> + Send + 'static) -> Self {
        Inner::Chunks(Box::pin(chunks), None).into()
    }

    /// Like [`ResponseBody::chunks`], but sends each frame as it arrives, without compression.
    pub(crate) fn relayed(frames: impl Stream<Item = Result<Bytes, ApiError>> + Send + 'static) -> Self {
        Inner::Relayed(Box::pin(frames)).into()
    }

    /// Keeps `guard` until the body has been sent or dropped.
    pub(crate) fn set_guard(&mut self, guard: Arc<dyn Send + Sync>) {
        self.guard = Some(guard);
    }

    pub(crate) fn has_guard(&self) -> bool {
        self.guard.is_some()
    }

    /// Returns whether the body has ended before its document was complete.
    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.inner, Inner::Failed)
    }

    /// Returns whether the body is a document of more than `bytes` bytes, or of unknown size.
    pub(crate) fn is_document_over(&self, bytes: usize) -> bool {
        matches!(self.inner, Inner::Chunks(..)) || self.len().is_some_and(|len| len > bytes)
    }

    /// Returns the remaining length in bytes, if known.
    pub(crate) fn len(&self) -> Option<usize> {
        match &self.inner {
            Inner::Segments(_, remaining) => Some(*remaining),
            Inner::Gzip(..) | Inner::Stream(_) | Inner::Chunks(..) | Inner::Relayed(_) | Inner::Failed => None,
        }
    }

    /// Returns a copy of the content, unless it is a stream or longer than `max_bytes`.
    pub(crate) fn copy(&self, max_bytes: usize) -> Option<Vec<u8>> {
        let Inner::Segments(segments, remaining) = &self.inner else { return None };
        (*remaining <= max_bytes)
            .then(|| segments.iter().map(|segment| segment.clone().into_bytes()).collect::<Vec<_>>().concat())
    }

    /// Keeps `guard` until a stream is dropped. Any other body drops it at once.
    #[must_use]
    pub(crate) fn holding(self, guard: impl Send + 'static) -> Self {
        let inner = match self.inner {
            Inner::Stream(frames) => Inner::Stream(Box::pin(frames.inspect(move |_| {
                let _held = &guard;
            }))),
            Inner::Relayed(frames) => Inner::Relayed(Box::pin(frames.inspect(move |_| {
                let _held = &guard;
            }))),
            Inner::Chunks(chunks, encoder) => {
                let chunks = chunks.inspect(move |_| {
                    let _held = &guard;
                });
                Inner::Chunks(Box::pin(chunks), encoder)
            }
            other => other,
        };
        ResponseBody { inner, guard: self.guard }
    }

    /// Compresses a document with gzip (RFC 1952) as it is sent. Streams of frames are not compressed.
    #[must_use]
    pub(crate) fn gzip(self) -> Self {
        // kube-apiserver also uses the fastest level for lists.
        let encoder = || Some(Box::new(GzEncoder::new(Vec::new(), Compression::fast())));
        let inner = match self.inner {
            Inner::Segments(segments, _) => Inner::Gzip(segments, encoder()),
            Inner::Chunks(chunks, _) => Inner::Chunks(chunks, encoder()),
            other => other,
        };
        ResponseBody { inner, guard: self.guard }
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
fn take_compressed(segments: &mut VecDeque<Segment>, encoder: &mut Option<Encoder>) -> Option<Bytes> {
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

/// Returns the next chunk, compressed if there is an encoder. The result keeps the chunk's guard.
fn poll_chunk(
    chunks: &mut ChunkStream,
    encoder: &mut Option<Encoder>,
    cx: &mut Context<'_>,
) -> Poll<Result<Option<Bytes>, ApiError>> {
    loop {
        let Some(chunk) = ready!(chunks.as_mut().poll_next(cx)?) else { return Poll::Ready(Ok(None)) };
        let Some(encoder) = encoder else { return Poll::Ready(Ok(Some(chunk))) };
        encoder.write_all(&chunk).map_err(|error| ApiError::internal(error.to_string()))?;
        if !encoder.get_ref().is_empty() {
            return Poll::Ready(Ok(Some(with_guard(Bytes::from(std::mem::take(encoder.get_mut())), chunk))));
        }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let ResponseBody { inner, guard } = self.get_mut();
        let frame = match inner {
            Inner::Segments(segments, remaining) => {
                let chunk = take_chunk(segments);
                *remaining -= chunk.as_ref().map_or(0, Bytes::len);
                chunk
            }
            Inner::Gzip(segments, encoder) => take_compressed(segments, encoder),
            Inner::Stream(frames) => return frames.as_mut().poll_next(cx).map(|it| it.map(|it| Ok(Frame::data(it)))),
            Inner::Chunks(chunks, encoder) => match ready!(poll_chunk(chunks, encoder, cx)) {
                Ok(Some(chunk)) => Some(chunk),
                Ok(None) => {
                    let end = encoder.take().and_then(|encoder| encoder.finish().ok()).map(Bytes::from);
                    *inner = Inner::Segments(VecDeque::new(), 0);
                    end
                }
                Err(error) => {
                    tracing::debug!(error = error.message, "aborting a list");
                    *inner = Inner::Failed;
                    None
                }
            },
            Inner::Relayed(frames) => match ready!(frames.as_mut().poll_next(cx)) {
                Some(Ok(frame)) => Some(frame),
                end => {
                    *inner = if end.is_some() { Inner::Failed } else { Inner::Segments(VecDeque::new(), 0) };
                    None
                }
            },
            Inner::Failed => None,
        };
        let frame = match guard {
            Some(guard) => frame.map(|frame| with_guard(frame, Arc::clone(guard))),
            None => frame,
        };
        Poll::Ready(frame.map(|bytes| Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        match &self.inner {
            Inner::Segments(segments, _) => segments.is_empty(),
            Inner::Gzip(_, encoder) => encoder.is_none(),
            Inner::Stream(_) | Inner::Chunks(..) | Inner::Relayed(_) | Inner::Failed => false,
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
