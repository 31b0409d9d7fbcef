//! The HTTP/1.1 client for outside servers, such as registries, download
//! servers and OIDC issuers (docs/adr/dependencies.md#shared-clients). Kubernetes API clients share its [`connector()`]
//! and its [`Proxy`] rule.
//!
//! # Guarantees
//! - A redirect to another scheme, host or port carries no credentials.
//! - Errors contain no URL, because it may be signed or hold a password.

mod blocking;
mod client;
mod connector;
mod error;
mod proxy;
#[cfg(test)]
mod tests;
mod url;

pub use blocking::{BlockingClient, Reader};
pub use client::{Body, Client, basic_auth};
pub use connector::{Connector, Stream, connector};
pub use error::{Error, ProxyError};
pub use proxy::Proxy;
pub use url::is_https;
