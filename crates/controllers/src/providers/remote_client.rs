//! A client for an untrusted kubeconfig, which is rebuilt only when the kubeconfig changes.

use std::sync::Arc;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_framework::with_timeout;
use allotment_machinery::names::dns1123_subdomain;
use allotment_machinery::yaml;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};

use super::circuit_breaker::with_circuit_breaker;
use super::kubeconfig::UntrustedKubeconfig;
use super::{Endpoint, KubeconfigFault};

/// A client with timeouts and a circuit breaker. Reusing it saves a TLS handshake per call.
#[derive(Clone)]
pub(crate) struct RemoteClient {
    pub(crate) kubeconfig_hash: [u8; 32],
    pub(crate) client: Client,
    pub(crate) endpoint: Endpoint,
}

/// A reference to a kubeconfig. The namespace defaults to `allot-system`, and the key to `kubeconfig`.
#[derive(Clone, Copy)]
pub(crate) struct KubeconfigSecret<'a> {
    pub(crate) namespace: Option<&'a str>,
    pub(crate) name: &'a str,
    pub(crate) key: Option<&'a str>,
}

impl RemoteClient {
    /// Returns `cached` if it was built from the same text, and a new client otherwise.
    pub(crate) fn new(text: &str, cached: Option<Self>) -> Result<Self, KubeconfigFault> {
        let kubeconfig_hash = allotment_pki::sha256(text.as_bytes());
        if let Some(cached) = cached.filter(|cached| cached.kubeconfig_hash == kubeconfig_hash) {
            return Ok(cached);
        }
        let kubeconfig = UntrustedKubeconfig::read(text)?;
        let client = with_circuit_breaker(kubeconfig.client()?, Arc::default());
        Ok(RemoteClient { kubeconfig_hash, client, endpoint: kubeconfig.endpoint() })
    }
}

impl KubeconfigSecret<'_> {
    /// Reads the Secret and returns its client. The inner error is a message for users.
    pub(crate) async fn connect(
        self,
        platform: &Client,
        cached: Option<RemoteClient>,
    ) -> kube::Result<Result<RemoteClient, String>> {
        let namespace = self.namespace.unwrap_or(SYSTEM_NAMESPACE);
        let name = self.name;
        // An invalid name could address a different object when it is used in a URL path.
        if let Some(invalid) = [namespace, name].into_iter().find(|part| !dns1123_subdomain(part).is_empty()) {
            return Ok(Err(format!("{invalid:?} is not a valid name; correct the reference")));
        }
        let secret = with_timeout(Api::<Secret>::namespaced(platform.clone(), namespace).get_opt(name)).await?;
        let key = self.key.unwrap_or("kubeconfig");
        Ok(match secret.as_ref().map(|secret| Some(yaml::decode(&secret.data.as_ref()?.get(key)?.0))) {
            None => Err(format!("Secret {namespace}/{name} does not exist; create it with the key {key:?}")),
            Some(None) => Err(format!("Secret {namespace}/{name} has no kubeconfig in the key {key:?}; add it")),
            Some(Some(Err(error))) => Err(format!("Secret {namespace}/{name}, key {key:?}: {error}")),
            Some(Some(Ok(text))) => {
                RemoteClient::new(&text, cached).map_err(|fault| format!("Secret {namespace}/{name}: {fault}"))
            }
        })
    }
}
