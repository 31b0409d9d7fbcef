//! Summarizes the public parts of a control plane's Secrets.

use allotment_api::controlplanes::NestedControlPlane;
use allotment_core::controlplanes::SecretKind;
use allotment_core::controlplanes::ownership::owning_control_plane;
use allotment_framework::client::Kubeconfig;
use allotment_pki::{Certificate, PublicKey};
use futures::future::{LocalBoxFuture, try_join_all};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::{Client, ResourceExt};
use serde::Serialize;

use crate::clusters::control_planes::{entry, get_secret};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SecretSummary {
    #[serde(skip)]
    pub kind: SecretKind,
    pub namespace: String,
    pub name: String,
    control_plane: String,
    pub supplied: bool,
    /// The hashes of the public keys. It is empty if the content is unreadable.
    pub key_ids: Vec<String>,
    pub certificates: Vec<CertificateSummary>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CertificateSummary {
    pub subject: String,
    pub not_after: Timestamp,
    pub sans: Vec<String>,
    sha256: String,
}

/// Reads the Secrets by name, because a supplied one needs no label.
pub fn read_certificates<'a>(
    client: &'a Client,
    ncp: &'a NestedControlPlane,
) -> LocalBoxFuture<'a, anyhow::Result<Vec<SecretSummary>>> {
    Box::pin(async move {
        let secrets = try_join_all(SecretKind::all().map(|kind| get_secret(client, ncp, kind))).await?;
        let by_kind = SecretKind::all().zip(secrets);
        Ok(by_kind.filter_map(|(kind, secret)| Some(SecretSummary::new(ncp, kind, &secret?))).collect())
    })
}

impl SecretSummary {
    /// Returns whether a user supplied the Secret or the controller manages it, as one word.
    pub fn source(&self) -> &'static str {
        if self.supplied { "supplied" } else { "managed" }
    }

    fn new(ncp: &NestedControlPlane, kind: SecretKind, secret: &Secret) -> Self {
        let pem = match kind {
            SecretKind::Kubeconfig => client_certificate(secret).unwrap_or_default(),
            _ => entry(secret, "tls.crt").unwrap_or_default().to_owned(),
        };
        let certificates = Certificate::all_from_pem(&pem).unwrap_or_default();
        let keys = match kind {
            SecretKind::ServiceAccount => PublicKey::all_from_pem(&pem).unwrap_or_default(),
            _ => certificates.iter().map(|certificate| certificate.public_key().clone()).collect(),
        };
        SecretSummary {
            kind,
            namespace: secret.namespace().unwrap_or_default(),
            name: secret.name_any(),
            control_plane: ncp.name_any(),
            supplied: owning_control_plane(&secret.metadata).is_none(),
            key_ids: keys.iter().map(PublicKey::key_id).collect(),
            certificates: certificates.iter().map(CertificateSummary::new).collect(),
        }
    }
}

impl CertificateSummary {
    fn new(certificate: &Certificate) -> Self {
        let addresses = certificate.ip_addresses().iter().map(ToString::to_string);
        CertificateSummary {
            subject: certificate.common_name().to_owned(),
            // X.509 can represent a slightly later time than `Timestamp`.
            not_after: Timestamp::from_second(certificate.not_after()).unwrap_or(Timestamp::MAX),
            sans: certificate.dns_names().iter().cloned().chain(addresses).collect(),
            sha256: certificate.fingerprint(),
        }
    }
}

fn client_certificate(secret: &Secret) -> Option<String> {
    let kubeconfig = Kubeconfig::parse(entry(secret, "value")?.as_bytes()).ok()?;
    String::from_utf8(kubeconfig.context(None).ok()?.user.data("client-certificate-data").ok()??).ok()
}
