//! Starts the TLS configurations of the tests' own clients and servers.

use std::sync::Arc;

use rustls::crypto::aws_lc_rs::default_provider;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, ServerConfig, WantsVerifier};

const HAS_VERSIONS: &str = "aws-lc-rs supports the default versions";

/// Starts the configuration of a server.
pub fn server_builder() -> ConfigBuilder<ServerConfig, WantsVerifier> {
    let builder = ServerConfig::builder_with_provider(Arc::new(default_provider()));
    builder.with_safe_default_protocol_versions().expect(HAS_VERSIONS)
}

/// Returns the configuration of a client that trusts `roots` and has no certificate.
pub fn anonymous_client(roots: RootCertStore) -> ClientConfig {
    let builder = ClientConfig::builder_with_provider(Arc::new(default_provider()));
    let builder = builder.with_safe_default_protocol_versions().expect(HAS_VERSIONS);
    builder.with_root_certificates(roots).with_no_client_auth()
}
