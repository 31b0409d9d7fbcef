//! Issues and renews a kubelet's certificates.

use std::net::Ipv4Addr;
use std::path::Path;

use allotment_controllers::nodes::DesiredMachine;
use allotment_pki::{
    Certificate, CertificateAuthority, CertificatePair, KeySource as _, Kubeconfig, KubeconfigUser, Leaf, LeafUsage,
    PrivateKey, RandomKeys, SubjectName,
};
use anyhow::{Context as _, Result};
use kube::ResourceExt as _;
use serde::{Deserialize, Serialize};

use super::config;
use super::layout::{self, CA_BUNDLE, KUBECONFIG, KUBELET_CONFIG, SERVING_PAIR};

/// One year, as for a kubelet that kubeadm has joined.
const LIFETIME_SECS: i64 = 365 * 24 * 3600;
const RENEWAL_AGE_SECS: i64 = LIFETIME_SECS / 3 * 2;
const RECORD: &str = "var/lib/allot/credentials.json";

/// The record of the current certificates.
#[derive(Serialize, Deserialize)]
struct Issued {
    /// A hash of the trusted CAs and of the cluster's addresses.
    inputs: String,
    /// Unix seconds.
    at: i64,
}

/// Writes the kubelet's certificates and configuration if they are missing, old or outdated. This restarts the kubelet.
pub(super) fn ensure(root: &Path, desired: &DesiredMachine<'_>, address: Ipv4Addr, now: i64) -> Result<()> {
    let DesiredMachine { name, network, ca, .. } = *desired;
    let entry = |key: &str| {
        let text = ca.data.as_ref().and_then(|data| str::from_utf8(&data.get(key)?.0).ok()).filter(|it| !it.is_empty());
        text.with_context(|| {
            format!("Secret {} has no {key} to sign the kubelet's certificates; add it", ca.name_any())
        })
    };
    let bundle = entry("tls.crt")?;
    let server = format!("https://{}", network.api_server);
    let config = config::render_kubelet(network);
    let inputs = layout::fingerprint(&format!("{bundle} {server} {address} {config}"));
    let is_current = |issued: Issued| issued.inputs == inputs && (now - issued.at).abs() < RENEWAL_AGE_SECS;
    if layout::load(&root.join(RECORD))?.is_some_and(is_current) && root.join(KUBECONFIG).exists() {
        return Ok(());
    }

    // During a rotation, the bundle has two CAs, and the first one signs.
    let pair = CertificatePair::new(vec![Certificate::from_pem(bundle)?], PrivateKey::from_pem(entry("tls.key")?)?)?;
    let authority = CertificateAuthority::from_pair(pair)?;
    let issue = |usage, names| {
        let common_name = format!("system:node:{name}");
        let organization = Some("system:nodes".to_owned());
        let leaf = Leaf { common_name, organization, usage, names, lifetime_secs: LIFETIME_SECS };
        authority.issue(&leaf, RandomKeys.generate()?, now)
    };
    let serving = issue(LeafUsage::Server, vec![SubjectName::Dns(name.to_owned()), SubjectName::Ip(address.into())])?;
    let kubeconfig = Kubeconfig {
        name: "kubelet".to_owned(),
        server,
        ca_pem: Some(bundle.to_owned()),
        tls_server_name: None,
        namespace: None,
        user: KubeconfigUser::ClientCertificate(issue(LeafUsage::Client, Vec::new())?),
    };
    layout::save(&root.join(KUBELET_CONFIG), &config)?;
    layout::write(&root.join(CA_BUNDLE), bundle)?;
    layout::write(&root.join(SERVING_PAIR), &(serving.certificate_pem() + serving.key_pem().as_str()))?;
    layout::write(&root.join(KUBECONFIG), &kubeconfig.to_yaml())?;
    layout::save(&root.join(RECORD), &Issued { inputs, at: now })
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;
    use k8s_openapi::api::core::v1::Secret;
    use serde_json::json;

    use super::*;

    const NOW: i64 = 1_800_000_000;

    fn serving_certificate(root: &Path, trusted: &[&CertificateAuthority], now: i64) -> Certificate {
        let bundle: String = trusted.iter().map(|ca| ca.certificate().to_pem()).collect();
        let data = [("tls.crt", bundle), ("tls.key", trusted[0].pair().key_pem().to_string())];
        let data = data.map(|(key, text)| (key.to_owned(), ByteString(text.into_bytes())));
        let network = json!({"apiServer": "192.0.2.1:443", "podCidr": "", "serviceCidr": "", "dns": "10.0.0.10", "isLocal": true});
        let desired = DesiredMachine {
            name: "a",
            pool: "",
            version: "",
            network: &serde_json::from_value(network).unwrap(),
            pod_cidr: None,
            has_pod_network: true,
            mounts: None,
            ca: &Secret { data: Some(data.into()), ..Secret::default() },
            registry: "",
            proxy_version: "",
            may_join: true,
        };
        ensure(root, &desired, Ipv4Addr::new(192, 0, 2, 130), now).unwrap();
        Certificate::from_pem(&std::fs::read_to_string(root.join(SERVING_PAIR)).unwrap()).unwrap()
    }

    #[test]
    fn renews_only_with_age_or_a_new_ca() {
        let root = tempfile::tempdir().unwrap();
        let [old, new] = ["old", "new"].map(|name| {
            CertificateAuthority::new(name, RandomKeys.generate().unwrap(), NOW, 9 * LIFETIME_SECS).unwrap()
        });
        let (first, due) = (serving_certificate(root.path(), &[&old], NOW), NOW + RENEWAL_AGE_SECS);
        assert!(first.is_valid_for_host("192.0.2.130") && first.common_name() == "system:node:a");
        assert_eq!(serving_certificate(root.path(), &[&old], due - 1).serial(), first.serial());
        assert!(serving_certificate(root.path(), &[&old], due).not_after() > first.not_after());
        assert!(serving_certificate(root.path(), &[&old, &new], due).names_as_issuer(old.certificate()));
        assert!(serving_certificate(root.path(), &[&new, &old], due).names_as_issuer(new.certificate()));
    }
}
