//! Tells a container where its input ends, because `tar` waits for that. Only version 5 of the `exec` protocol can
//! close a stream, and not every path to a kubelet has it.
//!
//! A frame is a line with a number of blocks, and then those blocks. The line `0` is the end. A frame is announced before
//! its data has arrived, so nothing is buffered. Zeros fill the last one, and `tar` ignores them.

const BLOCK_BYTES: usize = 64 << 10;
/// Each frame costs a process in the container, and the last one costs its padding.
const MAX_BLOCKS: usize = 64;

#[derive(Default)]
pub(super) struct Frames {
    /// The blocks of the current frame. Each frame is twice as long as the one before.
    blocks: usize,
    /// The bytes that the current frame still takes.
    remaining: usize,
}

impl Frames {
    pub(super) fn encode(&mut self, mut data: &[u8]) -> Vec<u8> {
        let mut framed = Vec::with_capacity(data.len() + 16);
        while !data.is_empty() {
            if self.remaining == 0 {
                self.blocks = (self.blocks * 2).clamp(1, MAX_BLOCKS);
                self.remaining = self.blocks * BLOCK_BYTES;
                framed.extend_from_slice(format!("{}\n", self.blocks).as_bytes());
            }
            let (part, rest) = data.split_at(data.len().min(self.remaining));
            framed.extend_from_slice(part);
            self.remaining -= part.len();
            data = rest;
        }
        framed
    }

    /// Like [`Self::encode`], and ends the input.
    pub(super) fn encode_last(&mut self, data: &[u8]) -> Vec<u8> {
        let mut framed = self.encode(data);
        framed.resize(framed.len() + self.remaining, 0);
        framed.extend_from_slice(b"0\n");
        framed
    }
}
