//! Message authentication codes.

use std::fmt;

use aws_lc_rs::{constant_time, hmac};

/// A key for HMAC-SHA256.
#[derive(Clone)]
pub struct MacKey(hmac::Key);

impl fmt::Debug for MacKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("MacKey").finish_non_exhaustive()
    }
}

impl MacKey {
    /// Creates a key from secret bytes.
    pub fn new(secret: &[u8]) -> Self {
        MacKey(hmac::Key::new(hmac::HMAC_SHA256, secret))
    }

    /// Returns the first 128 bits of the message's code, in lowercase hexadecimal.
    pub fn sign(&self, message: &str) -> String {
        let tag = hmac::sign(&self.0, message.as_bytes());
        crate::hex(&tag.as_ref()[..16])
    }

    /// Checks the result of [`Self::sign`] in constant time.
    pub fn verify(&self, message: &str, code: &str) -> bool {
        constant_time::verify_slices_are_equal(self.sign(message).as_bytes(), code.as_bytes()).is_ok()
    }
}
