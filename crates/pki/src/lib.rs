//! Keys, certificates, service account tokens and kubeconfigs.
//!
//! Callers pass in the current time and generate keys through a [`KeySource`], so a simulation can control both.
//! Storage, rotation and authorization of credentials are outside this crate.

mod authority;
mod certificate;
mod chain;
mod discovery;
mod error;
pub mod input;
mod issuer;
pub mod jwk;
mod key;
mod kubeconfig;
pub mod login;
pub mod mac;
mod request;
pub mod requested_names;
pub mod tls;
mod token;

pub use authority::{BACKDATE_SECS, CertificateAuthority, Leaf, LeafUsage, SubjectName};
pub use certificate::{Certificate, CertificatePair};
pub use chain::{CaBundle, ChainError};
pub use discovery::{ISSUER_DISCOVERY_PATH, JWKS_PATH, issuer_metadata, jwks};
pub use error::PkiError;
pub use key::{KeySource, PrivateKey, PublicKey, RandomKeys, hex, sha256};
pub use kubeconfig::{Kubeconfig, KubeconfigUser};
pub use request::{CertificateRequest, check_certificate_pem};
pub use token::{
    BoundObject, Claims, KubernetesClaims, SECRET_TOKEN_ISSUER, SecretTokenClaims, ServiceAccountKeys, TokenError,
    token_digest,
};
pub use zeroize::Zeroizing;
