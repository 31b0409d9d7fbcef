//! The system clock and random source, which the rest of the program receives as injected dependencies.

use std::cell::RefCell;

use allotment_machinery::env::{Clock, Entropy};
use jiff::Timestamp;

/// The system clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct WallClock;

impl Clock for WallClock {
    fn now(&self) -> Timestamp {
        Timestamp::now()
    }
}

/// The system's random source.
#[derive(Clone, Copy, Debug, Default)]
pub struct RandomBytes;

/// The number of random bytes to fetch at once, enough for the UIDs of 32 requests.
const BUFFER_BYTES: usize = 1024;

/// A buffer of random bytes. Each byte is used once.
struct Buffer {
    bytes: [u8; BUFFER_BYTES],
    remaining: usize,
}

thread_local! {
    static BUFFER: RefCell<Buffer> = const { RefCell::new(Buffer { bytes: [0; BUFFER_BYTES], remaining: 0 }) };
}

impl Entropy for RandomBytes {
    /// Fills `out` from the buffer. Every response needs a UID, and fetching a kilobyte costs no more than fetching one
    /// UID.
    fn fill(&self, out: &mut [u8]) {
        if out.len() > BUFFER_BYTES {
            return fill_from_system(out);
        }
        BUFFER.with_borrow_mut(|buffer| {
            if buffer.remaining < out.len() {
                fill_from_system(&mut buffer.bytes);
                buffer.remaining = BUFFER_BYTES;
            }
            let (rest, used) = buffer.bytes[..buffer.remaining].split_at_mut(buffer.remaining - out.len());
            out.copy_from_slice(used);
            used.fill(0);
            buffer.remaining = rest.len();
        });
    }
}

/// Fills `out` from the system. Panics on failure, because names and keys cannot be generated without randomness.
fn fill_from_system(out: &mut [u8]) {
    aws_lc_rs::rand::fill(out).expect("the system's random source is available");
}

/// Returns the current time.
pub fn now() -> Timestamp {
    WallClock.now()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn never_repeats_or_skips_bytes() {
        let lengths = (0..4000).map(|index| [16, 1, 5, BUFFER_BYTES, BUFFER_BYTES + 1][index % 5]);
        let mut seen = BTreeSet::new();
        for length in lengths.filter(|length| *length >= 16) {
            let mut bytes = vec![0; length];
            RandomBytes.fill(&mut bytes);
            for part in bytes.as_chunks::<16>().0 {
                assert!(seen.insert(part.to_vec()), "{part:?} was returned twice");
            }
        }
        assert!(!seen.contains(&vec![0; 16]));
    }
}
