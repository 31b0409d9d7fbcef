//! Encryption at rest: the keys of an encryption key file, and the envelope of an encrypted value.
//!
//! Backends encrypt an object when they persist it, and keep it plain in memory. An envelope consists of [`PREFIX`],
//! the key's ID, a random nonce, and the AES-256-GCM-SIV ciphertext with its tag. Unlike AES-GCM, this mode stays safe
//! with random nonces however often snapshots encrypt the same objects again.

use std::fmt;
use std::sync::Arc;

use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

use crate::Resource;

/// The start of every envelope. No JSON or PEM document starts like this.
const PREFIX: &[u8] = b"allot:enc:v1:";
const KEY_LEN: usize = 32;
const KEY_ID_LEN: usize = 8;

/// The keys of an encryption key file. The first key encrypts, and all keys decrypt. Cheap to clone.
#[derive(Clone)]
pub struct Keyring {
    /// Never empty.
    keys: Arc<[NamedKey]>,
}

struct NamedKey {
    id: KeyId,
    cipher: RandomizedNonceKey,
}

/// A fingerprint that identifies a key without revealing it. It is displayed in hexadecimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyId([u8; KEY_ID_LEN]);

/// An error in the text of a key file. It never quotes the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyFileError {
    /// The file has only comments and blank lines.
    #[error("the file contains no key")]
    Empty,
    /// A line is neither a key nor a comment.
    #[error("line {line} is not a key of 32 bytes in base64")]
    Malformed {
        /// The line number, starting at 1.
        line: usize,
    },
}

/// An error decrypting a value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecryptError {
    /// The data is encrypted, and the caller has no keyring.
    #[error("the data is encrypted with key {id}; pass the file that contains this key as --encryption-key-file")]
    NoKeyring {
        /// The key that is needed.
        id: KeyId,
    },
    /// The keyring lacks the key.
    #[error("the data is encrypted with key {id}, which is not in the encryption key file; add that key to the file")]
    UnknownKey {
        /// The key that is needed.
        id: KeyId,
    },
    /// The value is not an envelope, was modified, or belongs to another context.
    #[error("the encrypted data is damaged")]
    Damaged,
}

impl Keyring {
    /// Parses a key file: one key of 32 bytes in base64 per line. `#` starts a comment.
    ///
    /// # Errors
    /// Fails if a line is malformed or there is no key.
    pub fn parse(text: &str) -> Result<Self, KeyFileError> {
        let mut keys = Vec::new();
        for (index, line) in text.lines().enumerate() {
            let encoded = line.split('#').next().unwrap_or_default().trim();
            if !encoded.is_empty() {
                let key = STANDARD.decode(encoded).ok().and_then(|bytes| NamedKey::new(&Zeroizing::new(bytes)));
                keys.push(key.ok_or(KeyFileError::Malformed { line: index + 1 })?);
            }
        }
        if keys.is_empty() { Err(KeyFileError::Empty) } else { Ok(Keyring { keys: keys.into() }) }
    }

    /// Generates a key and returns its line for a key file, with the key's ID in a comment.
    ///
    /// # Panics
    /// Panics if the operating system provides no randomness.
    pub fn generate_line() -> Zeroizing<String> {
        let mut bytes = Zeroizing::new([0; KEY_LEN]);
        aws_lc_rs::rand::fill(bytes.as_mut_slice()).expect("the random source failed");
        let encoded = Zeroizing::new(STANDARD.encode(bytes.as_slice()));
        Zeroizing::new(format!("{} # key {}\n", encoded.as_str(), KeyId::of(bytes.as_slice())))
    }

    /// Returns whether the objects of `resource` must be encrypted. A backend may encrypt other objects too.
    pub fn covers(&self, resource: &Resource) -> bool {
        resource.as_str() == "secrets"
    }

    /// Returns the ID of the key that encrypts.
    pub fn current(&self) -> KeyId {
        self.keys[0].id
    }

    /// Returns the IDs of all keys, as messages show them.
    pub fn ids(&self) -> Vec<String> {
        self.keys.iter().map(|key| key.id.to_string()).collect()
    }

    /// Encrypts `plaintext` with the current key. `context` says where the value belongs, such as the object's key. It
    /// is not stored, and [`Keyring::open`] fails with any other context.
    ///
    /// # Panics
    /// Panics if the operating system provides no randomness.
    pub fn seal(&self, context: &[u8], plaintext: &[u8]) -> Vec<u8> {
        let key = &self.keys[0];
        let mut ciphertext = Vec::with_capacity(plaintext.len() + AES_256_GCM_SIV.tag_len());
        ciphertext.extend_from_slice(plaintext);
        let sealed = key.cipher.seal_in_place_append_tag(Aad::from(context), &mut ciphertext);
        let nonce = sealed.expect("the random source failed");
        let nonce: &[u8; NONCE_LEN] = nonce.as_ref();
        [PREFIX, key.id.0.as_slice(), nonce.as_slice(), ciphertext.as_slice()].concat()
    }

    /// Decrypts the output of [`Keyring::seal`].
    ///
    /// # Errors
    /// Fails if the key is unknown, or the value or the context differs.
    pub fn open(&self, context: &[u8], sealed: &[u8]) -> Result<Vec<u8>, DecryptError> {
        let (id, nonce, ciphertext) = split(sealed).ok_or(DecryptError::Damaged)?;
        let key = self.keys.iter().find(|key| key.id == id).ok_or(DecryptError::UnknownKey { id })?;
        let mut buffer = ciphertext.to_vec();
        let opened = key.cipher.open_in_place(Nonce::assume_unique_for_key(nonce), Aad::from(context), &mut buffer);
        let len = opened.map_err(|_| DecryptError::Damaged)?.len();
        buffer.truncate(len);
        Ok(buffer)
    }

    /// Decrypts `sealed` for a caller that may have no keyring.
    ///
    /// # Errors
    /// Returns [`DecryptError::NoKeyring`], or an error of [`Keyring::open`].
    pub fn open_with(keyring: Option<&Keyring>, context: &[u8], sealed: &[u8]) -> Result<Vec<u8>, DecryptError> {
        match keyring {
            Some(keyring) => keyring.open(context, sealed),
            None => Err(split(sealed).map_or(DecryptError::Damaged, |(id, ..)| DecryptError::NoKeyring { id })),
        }
    }

    /// Returns whether `value` is an envelope.
    pub fn is_sealed(value: &[u8]) -> bool {
        value.starts_with(PREFIX)
    }

    /// Returns whether `value` is encrypted with the current key. Otherwise a key rotation has to rewrite it.
    pub fn is_current(&self, value: &[u8]) -> bool {
        split(value).is_some_and(|(id, ..)| id == self.current())
    }
}

/// Splits an envelope into the key ID, the nonce and the ciphertext.
fn split(sealed: &[u8]) -> Option<(KeyId, [u8; NONCE_LEN], &[u8])> {
    let (id, rest) = sealed.strip_prefix(PREFIX)?.split_first_chunk::<KEY_ID_LEN>()?;
    let (nonce, ciphertext) = rest.split_first_chunk::<NONCE_LEN>()?;
    Some((KeyId(*id), *nonce, ciphertext))
}

impl NamedKey {
    /// Returns `None` if the key has the wrong length.
    fn new(bytes: &[u8]) -> Option<Self> {
        if bytes.len() != KEY_LEN {
            return None;
        }
        Some(NamedKey { id: KeyId::of(bytes), cipher: RandomizedNonceKey::new(&AES_256_GCM_SIV, bytes).ok()? })
    }
}

impl KeyId {
    fn of(key: &[u8]) -> Self {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), b"allotment key ID");
        let mut id = [0; KEY_ID_LEN];
        id.copy_from_slice(&tag.as_ref()[..KEY_ID_LEN]);
        KeyId(id)
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", u64::from_be_bytes(self.0))
    }
}

impl fmt::Debug for Keyring {
    /// Shows only the key IDs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.ids()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_key_encrypts_and_every_key_decrypts() {
        let (old_line, new_line) = (Keyring::generate_line(), Keyring::generate_line());
        let old = Keyring::parse(&old_line).unwrap();
        let both = Keyring::parse(&format!("# keys\n{}\n{}", *new_line, *old_line)).unwrap();
        let (before, after) = (old.seal(b"a", b"hunter2"), both.seal(b"a", b"hunter2"));
        assert_eq!(both.open(b"a", &before).unwrap(), b"hunter2");
        assert_eq!(both.open(b"a", &after).unwrap(), b"hunter2");
        assert!(Keyring::is_sealed(&before) && !both.is_current(&before) && both.is_current(&after));
        assert_eq!(old.open(b"a", &after), Err(DecryptError::UnknownKey { id: both.current() }));
        assert_eq!(Keyring::open_with(None, b"a", &before), Err(DecryptError::NoKeyring { id: old.current() }));
        assert!(old_line.ends_with(&format!("# key {}\n", old.current())));
        assert_eq!(format!("{old:?}"), format!("[\"{}\"]", old.current()));
    }

    #[test]
    fn rejects_modified_truncated_and_misplaced_values() {
        let keyring = Keyring::parse(&Keyring::generate_line()).unwrap();
        let sealed = keyring.seal(b"a", b"hunter2");
        assert_ne!(sealed, keyring.seal(b"a", b"hunter2"), "the nonce repeats");
        assert_eq!(keyring.open(b"b", &sealed), Err(DecryptError::Damaged));
        for at in 0..sealed.len() {
            let mut modified = sealed.clone();
            modified[at] ^= 1;
            assert!(keyring.open(b"a", &modified).is_err() && keyring.open(b"a", &sealed[..at]).is_err(), "{at}");
        }
    }

    #[test]
    fn rejects_malformed_key_files() {
        assert_eq!(Keyring::parse("# none\n\n").unwrap_err(), KeyFileError::Empty);
        for line in ["c2hvcnQ=", "not base64"] {
            assert_eq!(Keyring::parse(&format!("\n{line}")).unwrap_err(), KeyFileError::Malformed { line: 2 });
        }
    }
}
