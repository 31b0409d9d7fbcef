//! A platform kubeconfig that travels inside a shared kubeconfig, as an environment variable of its exec plugin.

use allotment_framework::client::Kubeconfig;
use allotment_pki::KubeconfigUser;
use anyhow::Context as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

use super::{PlatformClient, Selection, unusable};

/// The variable that holds the base64-encoded kubeconfig.
pub const INLINE_KUBECONFIG: &str = "ALLOT_PLATFORM_CREDENTIAL";

impl PlatformClient {
    /// Encodes a kubeconfig with this platform's address and CA, and `token` as its only credential.
    pub(crate) fn inline_kubeconfig(&self, token: &str) -> anyhow::Result<Zeroizing<String>> {
        let kubeconfig = allotment_pki::Kubeconfig {
            name: "platform".to_owned(),
            server: self.server.clone(),
            ca_pem: self.config.certificate_authority().map_err(|error| unusable(&self.files, &error))?,
            tls_server_name: self.config.tls_server_name().map(str::to_owned),
            namespace: None,
            user: KubeconfigUser::Token(token.to_owned().into()),
        };
        Ok(STANDARD.encode(kubeconfig.to_yaml().as_bytes()).into())
    }

    /// Builds a client from the result of [`PlatformClient::inline_kubeconfig`].
    pub fn from_inline(encoded: &str) -> anyhow::Result<Self> {
        let kubeconfig = STANDARD.decode(encoded).ok().and_then(|bytes| Kubeconfig::parse(&bytes).ok());
        let kubeconfig =
            kubeconfig.with_context(|| format!("{INLINE_KUBECONFIG} is damaged; ask for a new kubeconfig"))?;
        // kube-apiserver warns about every use of a token from a Secret, which the recipient cannot change.
        PlatformClient::new(Selection::new(&kubeconfig, None).map_err(|error| unusable(&[], &error))?, Box::new(|_| {}))
    }
}
