//! The reason why a transfer cannot start, or has ended without its data.

use crate::groups::Claim;

/// The characters of a file's name, or of a program's output, that a message quotes.
const MAX_QUOTED_CHARS: usize = 200;

/// A cause and its fix, in words that a tenant may read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    pub message: String,
    /// Whether another attempt can succeed without a user's action.
    pub is_transient: bool,
}

impl Failure {
    pub fn transient(message: impl Into<String>) -> Self {
        Failure { message: message.into(), is_transient: true }
    }

    pub fn permanent(message: impl Into<String>) -> Self {
        Failure { message: message.into(), is_transient: false }
    }

    /// Names the claim that has failed.
    pub fn of_claim(self, claim: &Claim) -> Self {
        Failure { message: format!("claim {}: {}", claim.title, self.message), ..self }
    }
}

/// Quotes text from a volume, so that it stays short and has no control characters.
pub(crate) fn quote(text: &[u8]) -> String {
    let start: String = String::from_utf8_lossy(text).trim().chars().take(MAX_QUOTED_CHARS).collect();
    format!("{start:?}")
}
