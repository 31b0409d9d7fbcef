//! The TLS configuration for calls to a webhook.

use std::sync::{Arc, LazyLock};

use allotment_pki::tls::{ServerVerifier, client_builder};
use rustls::ClientConfig;

/// The host's CAs, which apply to webhooks without a `caBundle`.
static SYSTEM_VERIFIER: LazyLock<Option<Arc<ServerVerifier>>> =
    LazyLock::new(|| ServerVerifier::new(rustls_native_certs::load_native_certs().certs).map(Arc::new));

/// Builds the configuration that trusts the PEM certificates in `ca_bundle`, or the host's CAs if it is blank.
pub(crate) fn client_config(ca_bundle: &[u8]) -> Result<Arc<ClientConfig>, &'static str> {
    Ok(Arc::new(client_builder(server_verifier(ca_bundle)?).with_no_client_auth()))
}

/// Returns the verifier of [`client_config`].
pub(crate) fn server_verifier(ca_bundle: &[u8]) -> Result<Arc<ServerVerifier>, &'static str> {
    if ca_bundle.trim_ascii().is_empty() {
        let verifier = Option::clone(&SYSTEM_VERIFIER);
        verifier.ok_or("clientConfig has no caBundle, and the API server's host has no root certificates")
    } else {
        let verifier = ServerVerifier::from_pem(ca_bundle).map(Arc::new);
        verifier.ok_or("unable to load root certificates: unable to parse bytes as PEM block")
    }
}
