//! Finds the *special* bytes of a string: quotes, backslashes and control characters. All other bytes are *plain*.
//!
//! Parsing, scanning and serializing spend much of their time here, so these functions test many bytes at once.

/// The bytes that one vector instruction tests on every supported CPU.
const BLOCK: usize = 16;
/// The length within which most strings end. Preparing the vector registers does not pay off for them.
const SHORT: usize = 32;

/// Returns the number of bytes before the first special one.
#[inline]
pub(super) fn plain_length(text: &[u8]) -> usize {
    let short = text.first_chunk::<SHORT>().and_then(|start| find_in_words(start.as_chunks().0));
    short.unwrap_or_else(|| long_plain_length(text))
}

/// Returns whether `text` has no special byte.
// Inlining can keep the compiler from vectorizing `has_special`.
#[inline(never)]
pub(super) fn is_plain(text: &[u8]) -> bool {
    match text.len() {
        0..4 => !text.iter().copied().any(is_special),
        4..8 => are_blocks_plain::<4>(text),
        8..BLOCK => are_blocks_plain::<8>(text),
        _ => are_blocks_plain::<BLOCK>(text),
    }
}

/// Tests a text of at least `N` bytes. The last block overlaps the others, so no single bytes remain.
fn are_blocks_plain<const N: usize>(text: &[u8]) -> bool {
    !text.last_chunk::<N>().is_some_and(has_special) && !text.as_chunks::<N>().0.iter().any(has_special)
}

#[inline(never)]
fn long_plain_length(text: &[u8]) -> usize {
    let (blocks, _) = text.as_chunks::<BLOCK>();
    let skipped = BLOCK * blocks.iter().position(has_special).unwrap_or(blocks.len());
    let (words, rest) = text[skipped..].as_chunks();
    if let Some(length) = find_in_words(words) {
        return skipped + length;
    }
    let in_rest = rest.iter().copied().position(is_special).unwrap_or(rest.len());
    text.len() - rest.len() + in_rest
}

/// Returns the offset of the first special byte.
#[inline]
fn find_in_words(words: &[[u8; 8]]) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    let flip = |word: u64, bits: u8| word ^ (ONES * u64::from(bits));
    // Sets the high bit of the first ASCII byte that is below `limit`. The bits of later bytes are unreliable.
    let below = |word: u64, limit: u8| word.wrapping_sub(ONES * u64::from(limit));
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let ascii = !word & (ONES << 7);
        let special = ascii & (below(flip(word, 2), b' ' + 1) | below(flip(word, b'\\'), 1));
        if special != 0 {
            return Some(index * 8 + special.trailing_zeros() as usize / 8);
        }
    }
    None
}

/// Has no early exit, so that the compiler vectorizes it.
#[inline]
fn has_special<const N: usize>(block: &[u8; N]) -> bool {
    block.iter().fold(false, |found, byte| found | is_special(*byte))
}

/// Flipping one bit swaps the quote with the space, so one comparison finds the quote and the control characters.
#[inline]
fn is_special(byte: u8) -> bool {
    ((byte ^ 2) <= b' ') | (byte == b'\\')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &[u8]) {
        let first = text.iter().position(|byte| matches!(byte, b'"' | b'\\' | 0..=0x1f));
        assert_eq!(plain_length(text), first.unwrap_or(text.len()), "{text:?}");
        assert_eq!(is_plain(text), first.is_none(), "{text:?}");
    }

    #[test]
    fn classifies_every_byte() {
        for byte in 0..=u8::MAX {
            for filler in [b' ', b'#', b']', 0x80, 0xff] {
                for at in [0, 7, 8, 31, 32, 47, 50, 58] {
                    let mut text = [filler; 59];
                    text[at] = byte;
                    check(&text);
                }
            }
        }
    }

    #[test]
    fn finds_special_bytes_at_any_offset() {
        for length in 0..5 * BLOCK {
            let plain = vec![b'a'; length];
            check(&plain);
            for at in 0..length {
                for special in [b'"', b'\\', 0, 0x1f] {
                    let mut text = plain.clone();
                    text[at] = special;
                    check(&text);
                }
            }
        }
    }
}
