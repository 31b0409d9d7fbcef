//! The interface through which controllers load payloads. The crate `payload` implements it for files and registries.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;

use super::{Payload, PayloadError};

/// A loader of payloads.
#[async_trait]
pub trait PayloadSource: Send + Sync + Debug {
    /// Reads and parses the payload at a path or an image reference. Callers cache the result.
    async fn load(&self, reference: &str) -> Result<Arc<Payload>, SourceError>;
}

/// A failure to load a payload.
#[derive(Clone, Debug, thiserror::Error)]
pub enum SourceError {
    /// The files cannot be read or verified. A retry may succeed.
    #[error("cannot read the payload {reference}: {cause}")]
    Unavailable { reference: String, cause: String },
    /// The files have errors.
    #[error("cannot load the payload {reference}: {error}")]
    Invalid { reference: String, error: PayloadError },
}
