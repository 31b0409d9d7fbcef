//! OCI digests, and a reader that verifies one.

use std::fmt;
use std::io::{self, Read, Take};

use anyhow::{Result, ensure};
use aws_lc_rs::digest::{Algorithm, Context, SHA256, SHA512};
use serde::Deserialize;

/// A well-formed digest, which is safe to use in a path or URL.
#[derive(PartialEq, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Digest {
    text: String,
    algorithm: &'static Algorithm,
}

/// A reader that hashes a blob. Its data is trustworthy only after [`Verifier::finish`] succeeds.
pub(super) struct Verifier<'a, R> {
    source: Take<R>,
    hash: Context,
    digest: &'a Digest,
    size: u64,
}

impl Digest {
    pub(super) fn sha256(bytes: &[u8]) -> Self {
        Digest { text: format!("sha256:{}", allotment_pki::hex(&allotment_pki::sha256(bytes))), algorithm: &SHA256 }
    }
}

impl TryFrom<String> for Digest {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let is_hex = |digits: &str| digits.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
        let algorithm = match text.split_once(':') {
            Some(("sha256", digits)) if digits.len() == 64 && is_hex(digits) => &SHA256,
            Some(("sha512", digits)) if digits.len() == 128 && is_hex(digits) => &SHA512,
            _ => return Err(format!("{text:?} is not a sha256 or sha512 digest")),
        };
        Ok(Digest { text, algorithm })
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl<'a, R: Read> Verifier<'a, R> {
    pub(super) fn new(source: R, digest: &'a Digest, size: u64) -> Self {
        // One extra byte reveals a blob that is too long.
        Verifier { source: source.take(size.saturating_add(1)), hash: Context::new(digest.algorithm), digest, size }
    }

    /// Reads the rest of the blob, and checks its digest and size.
    pub(super) fn finish(mut self) -> Result<()> {
        io::copy(&mut self, &mut io::sink())?;
        let Verifier { source, hash, digest, size } = self;
        ensure!(
            digest.text.ends_with(&allotment_pki::hex(hash.finish().as_ref())) && source.limit() == 1,
            "a blob does not match its digest {digest} and size {size}; the image is damaged, so copy or push it again"
        );
        Ok(())
    }
}

impl<R: Read> Read for Verifier<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.source.read(buffer)?;
        self.hash.update(&buffer[..length]);
        Ok(length)
    }
}
