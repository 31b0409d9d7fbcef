//! The errors of loading a kubeconfig and of sending a request.

use std::path::PathBuf;
use std::time::Duration;

/// The reason why a kubeconfig is unusable.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// A file cannot be read or parsed.
    #[error("cannot read the kubeconfig {}: {cause}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The I/O or syntax error.
        cause: String,
    },
    /// The text is not YAML or JSON.
    #[error("{0}")]
    Syntax(String),
    /// The kubeconfig is empty.
    #[error("it has no contexts; select another file with --kubeconfig")]
    NoContexts,
    /// No context is selected. The value lists the available ones.
    #[error("it has no current context; select one with --context: {0}")]
    NoCurrentContext(String),
    /// The selected context does not exist.
    #[error("it has no context {name:?}; available contexts: {available}")]
    UnknownContext {
        /// The selected context.
        name: String,
        /// The available contexts, separated by commas.
        available: String,
    },
    /// A field is missing or malformed. The value is a predicate, such as `has no server`, and quotes no inline data.
    #[error("it {0}")]
    Invalid(String),
}

/// A failure of a request for which the HTTP library has no error. [`kube::Error::Service`] carries it.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The server accepted no connection, or sent no complete response, in time.
    #[error("no response within {}s", .0.as_secs())]
    Timeout(Duration),
    /// The proxy is unreachable or refused the connection.
    #[error("the proxy {address} failed: {cause}")]
    Proxy {
        /// The proxy's host and port.
        address: String,
        /// The error.
        cause: String,
    },
    /// The credential plugin failed.
    #[error("the kubeconfig's credential plugin {command} {problem}")]
    Plugin {
        /// The plugin's executable.
        command: String,
        /// A predicate that describes the failure.
        problem: String,
    },
    /// A credential or CA bundle is unusable.
    #[error("the kubeconfig cannot be used: {0}")]
    Config(ConfigError),
}

pub(super) fn invalid(predicate: impl Into<String>) -> ConfigError {
    ConfigError::Invalid(predicate.into())
}
