//! Errors for keys and certificates. No variant contains key material.

/// An error from a key or certificate operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PkiError {
    /// The PEM file has no block of the expected type.
    #[error("no PEM block of type {wanted} found")]
    NoPemBlock {
        /// The expected type: `CERTIFICATE`, `PRIVATE KEY` or `PUBLIC KEY`.
        wanted: &'static str,
    },
    /// The input cannot be parsed.
    #[error("malformed {what}: {reason}")]
    Malformed {
        /// The kind of input, such as `certificate` or `private key`.
        what: &'static str,
        /// The cause. It never quotes the input.
        reason: String,
    },
    /// The key's algorithm or size is not supported.
    #[error("unsupported key: want ECDSA P-256 or P-384, or RSA of 2048 to 8192 bits")]
    UnsupportedKey,
    /// The private key does not match the certificate's public key.
    #[error("the private key does not belong to the certificate")]
    KeyMismatch,
    /// The issuer is not a CA that may sign certificates.
    #[error("the certificate of {subject} is not a CA that may sign certificates")]
    NotAnAuthority {
        /// The issuer's common name.
        subject: String,
    },
    /// A subject alternative name is invalid.
    #[error("subject alternative name {name:?} is not a valid DNS name or IP address")]
    BadSubjectName { name: String },
    /// The validity period cannot be encoded.
    #[error("the certificate's validity period must be within the years 1970 to 9999")]
    TimeOutOfRange,
    /// The cryptographic library returned an error.
    #[error("{operation} failed")]
    Crypto { operation: &'static str },
}

impl PkiError {
    pub(crate) fn malformed(what: &'static str, reason: impl ToString) -> Self {
        PkiError::Malformed { what, reason: reason.to_string() }
    }
}
