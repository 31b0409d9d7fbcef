//! Loads kubeconfigs as kubectl does, and builds the clients for all API servers outside this process.
//!
//! [`Kubeconfig`] parses and merges files, [`ClientConfig`] interprets one [`Context`], and [`ClientConfig::client`]
//! builds the client. Kubeconfigs from Secrets must pass the restrictions in `providers::kubeconfig` first.
//!
//! # Guarantees
//! - Entries that the selected context does not use are never validated.
//! - Every request except a watch or another stream has a timeout.
//! - Only requests that the server throttled are repeated, and writes only with [`Retry::ReadsAndWrites`].
//! - Files and credential plugins are consulted again when the credential expires or the server rejects it.
//! - Errors contain no credentials.
//!
//! # Examples
//! ```
//! use allotment_framework::client::{ClientConfig, Kubeconfig};
//!
//! let kubeconfig = Kubeconfig::parse(
//!     b"current-context: a
//! contexts: [{name: a, context: {cluster: a, namespace: web}}]
//! clusters: [{name: a, cluster: {server: 'https://127.0.0.1:6443/'}}]",
//! )?;
//! let config = ClientConfig::new(&kubeconfig.context(None)?)?;
//! assert_eq!((config.server().as_str(), config.namespace()), ("https://127.0.0.1:6443", "web"));
//! # Ok::<(), allotment_framework::client::ConfigError>(())
//! ```

mod config;
mod connector;
mod error;
mod exec;
mod kubeconfig;
mod session;
mod tls;
mod transport;

pub use config::{ClientConfig, Retry, SERVICE_ACCOUNT_DIR};
pub use error::{ConfigError, RequestError};
pub use kubeconfig::{Context, Entry, Kubeconfig, Section};
pub use transport::is_watch;
pub use transport::{RequestTimeout, StreamResponse};
