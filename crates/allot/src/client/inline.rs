//! A platform kubeconfig that travels inside a shared kubeconfig, as an environment variable of its exec plugin.

use std::path::PathBuf;

use allotment_pki::KubeconfigUser;
use anyhow::Context as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::config::{KubeConfigOptions, Kubeconfig};
use zeroize::Zeroizing;

use super::{Platform, read};

/// The variable that holds the base64-encoded kubeconfig.
pub(crate) const INLINE_KUBECONFIG: &str = "ALLOT_PLATFORM_CREDENTIAL";
/// The number of bytes that fill one line of a PEM file.
const PEM_LINE_BYTES: usize = 48;

impl Platform {
    /// Encodes a kubeconfig with this platform's address and CA, and `token` as its only credential.
    pub(crate) async fn inline_kubeconfig(&self, token: &str) -> anyhow::Result<Zeroizing<String>> {
        let (config, _) = read(&self.kubeconfig, Some(&self.context)).await?;
        let kubeconfig = allotment_pki::Kubeconfig {
            name: "platform".to_owned(),
            server: self.server.clone(),
            ca_pem: config.root_cert.map(|bundle| bundle.iter().map(|der| pem(der)).collect()),
            tls_server_name: config.tls_server_name,
            namespace: None,
            user: KubeconfigUser::Token(token.to_owned().into()),
        };
        Ok(STANDARD.encode(kubeconfig.to_yaml().as_bytes()).into())
    }

    /// Builds a client from the result of [`Platform::inline_kubeconfig`].
    pub(crate) async fn from_inline(encoded: &str) -> anyhow::Result<Self> {
        // Drop the causes, because parser errors quote the token.
        let decode = async {
            let kubeconfig = Kubeconfig::from_yaml(&String::from_utf8(STANDARD.decode(encoded).ok()?).ok()?).ok()?;
            kube::Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await.ok()
        };
        let config =
            decode.await.with_context(|| format!("{INLINE_KUBECONFIG} is damaged; ask for a new kubeconfig"))?;
        // kube-apiserver warns about every use of a token from a Secret, which the recipient cannot change.
        Platform::from_config(config, PathBuf::new(), String::new(), |_| {})
    }
}

fn pem(der: &[u8]) -> String {
    let lines: Vec<String> = der.chunks(PEM_LINE_BYTES).map(|chunk| STANDARD.encode(chunk)).collect();
    format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
}
