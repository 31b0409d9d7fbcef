//! References to admin kubeconfigs in Secrets.

use std::borrow::Cow;

use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::requests::KubeconfigRef;
use allotment_machinery::names::dns1123_subdomain;
use allotment_machinery::yaml;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;

const DEFAULT_KEY: &str = "kubeconfig";

/// A key of a Secret in namespace `allot-planes`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SecretKeyRef {
    pub(crate) name: String,
    pub(crate) key: String,
}

impl SecretKeyRef {
    /// Validates the reference in a ProviderConfig. The error is a message for users.
    pub(crate) fn of(reference: &KubeconfigRef) -> Result<SecretKeyRef, String> {
        match reference.namespace.as_deref() {
            None | Some(PLANES_NAMESPACE) => {}
            Some(other) => {
                return Err(format!(
                    "spec.kubeconfigRef.namespace: admin kubeconfigs must be in namespace {PLANES_NAMESPACE}, \
                     not {other:?}"
                ));
            }
        }
        // An invalid name could address a different object when it is used in a URL path.
        if let Some(fault) = dns1123_subdomain(&reference.name).first() {
            return Err(format!("spec.kubeconfigRef.name: {:?} is not a valid Secret name: {fault}", reference.name));
        }
        let key = reference.key.clone().unwrap_or_else(|| DEFAULT_KEY.to_owned());
        Ok(SecretKeyRef { name: reference.name.clone(), key })
    }

    /// Reads the kubeconfig. The inner error is a message for users.
    pub(crate) async fn read(&self, secrets: &Api<Secret>) -> Result<Result<String, String>, kube::Error> {
        let SecretKeyRef { name, key } = self;
        let Some(secret) = secrets.get_opt(name).await? else {
            return Ok(Err(format!(
                "Secret {PLANES_NAMESPACE}/{name} does not exist; create it with an admin kubeconfig"
            )));
        };
        let Some(bytes) = secret.data.as_ref().and_then(|data| data.get(key)) else {
            return Ok(Err(format!(
                "Secret {PLANES_NAMESPACE}/{name} has no key {key:?}; set kubeconfigRef.key to the kubeconfig's key"
            )));
        };
        let text = yaml::decode(&bytes.0).map(Cow::into_owned);
        Ok(text.map_err(|error| format!("Secret {PLANES_NAMESPACE}/{name}, key {key:?}: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_namespace_and_name() {
        let named = |namespace: Option<&str>, key: Option<&str>| KubeconfigRef {
            name: "s".into(),
            namespace: namespace.map(str::to_owned),
            key: key.map(str::to_owned),
            ..KubeconfigRef::default()
        };
        let secret_ref = |key: &str| Ok(SecretKeyRef { name: "s".into(), key: key.into() });
        assert_eq!(SecretKeyRef::of(&named(None, None)), secret_ref("kubeconfig"));
        assert_eq!(SecretKeyRef::of(&named(Some("allot-planes"), Some("value"))), secret_ref("value"));
        for other in ["default", "allot-system", ""] {
            assert!(SecretKeyRef::of(&named(Some(other), None)).expect_err(other).contains("allot-planes"));
        }
        for name in ["", "s?", "s#", "s/status", "../default/secrets/s", "%73"] {
            let reference = KubeconfigRef { name: name.into(), ..named(None, None) };
            assert!(SecretKeyRef::of(&reference).expect_err(name).contains("RFC 1123"));
        }
    }
}
