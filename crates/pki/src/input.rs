//! Reads keys, kubeconfigs and other input with a size limit, so that a wrong path cannot exhaust the memory.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Maximum size of a file with configuration or credentials. It equals the limit of the YAML parser.
pub const MAX_FILE_BYTES: usize = 32 << 20;

/// Initial size of the buffer. A key fits in it, so growing the buffer leaves no copy of one behind.
const INITIAL_BYTES: usize = 8 << 10;

/// Reads `source` to its end.
///
/// # Errors
/// Fails with [`io::ErrorKind::FileTooLarge`] if it has more than `max_bytes`.
pub fn read_limited(source: impl Read, max_bytes: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(INITIAL_BYTES);
    // One extra byte reveals input that exceeds the limit.
    source.take(max_bytes as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > max_bytes {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("the input exceeds {max_bytes} bytes")));
    }
    Ok(bytes)
}

/// Reads a file of at most [`MAX_FILE_BYTES`].
///
/// # Errors
/// Fails if the file is unreadable or too large.
pub fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    read_limited(File::open(path)?, MAX_FILE_BYTES)
}

/// Reads a UTF-8 file of at most [`MAX_FILE_BYTES`].
///
/// # Errors
/// Fails if the file is unreadable, too large or not UTF-8.
pub fn read_text(path: &Path) -> io::Result<String> {
    String::from_utf8(read_file(path)?).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error.utf8_error()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_input_over_the_limit() {
        assert_eq!(read_limited("a: b\n".as_bytes(), 5).unwrap(), b"a: b\n");
        assert_eq!(read_limited("a: b\n".as_bytes(), 4).unwrap_err().to_string(), "the input exceeds 4 bytes");
        assert_eq!(read_limited(io::repeat(0), 4).unwrap_err().kind(), io::ErrorKind::FileTooLarge);
    }
}
