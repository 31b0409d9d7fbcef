//! The secrets of invitations and logins. The platform stores only their digests.

use aws_lc_rs::rand;
use zeroize::Zeroizing;

use crate::hex;
use crate::{PkiError, token_digest};

const SECRET_BYTES: usize = 32;

/// Returns a new secret of the form `TEAM.RANDOM`.
///
/// # Errors
/// Fails if the system has no random numbers.
pub fn new_secret(team: &str) -> Result<Zeroizing<String>, PkiError> {
    let mut random = Zeroizing::new([0; SECRET_BYTES]);
    rand::fill(&mut *random).map_err(|_| PkiError::Crypto { operation: "generating a secret" })?;
    Ok(Zeroizing::new(format!("{team}.{}", hex(&*random))))
}

/// Returns the team of a secret that has the right form.
pub fn team_of(secret: &str) -> Option<&str> {
    let (team, random) = secret.split_once('.')?;
    (random.len() == 2 * SECRET_BYTES && random.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(team)
}

/// Returns the SHA-256 digest of a text, in lowercase hexadecimal.
pub fn digest(text: &str) -> String {
    hex(&token_digest(text.as_bytes()))
}

/// Returns the name of the UserBlock for a user. A request can thus find its user's block with one read.
pub fn block_name(user: &str) -> String {
    format!("user-{:.20}", digest(user))
}

/// Returns the certificates of a PEM file, without anything else that it holds.
pub fn certificates_only(pem: &[u8]) -> String {
    let blocks = pem::parse_many(pem).unwrap_or_default();
    blocks.iter().filter(|block| block.tag() == "CERTIFICATE").map(pem::encode).collect()
}
