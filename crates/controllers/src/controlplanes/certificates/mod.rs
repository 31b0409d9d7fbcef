//! Issues the missing CAs, keys, leaf certificates and kubeconfigs of a control plane. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use allotment_api::controlplanes::{ComponentKind, NestedControlPlane, RuntimeKind, names};
use allotment_core::controlplanes::{ControlPlane, FIRST_SERVICE_IP, Network, Problem, SecretKind, Secrets};
use allotment_pki::{CertificateAuthority, KeySource, Kubeconfig, KubeconfigUser, Leaf, LeafUsage, PkiError};
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::ObjectMeta;

use crate::contract::records;
use crate::framework::Env;

const CA_LIFETIME_SECS: i64 = 10 * 365 * 24 * 3600;

pub(crate) struct CertificateInput<'a> {
    pub(crate) plane: &'a ControlPlane,
    pub(crate) ncp: &'a NestedControlPlane,
    pub(crate) managed: &'a BTreeSet<ComponentKind>,
    pub(crate) secrets: &'a Secrets,
    pub(crate) network: &'a Network,
    pub(crate) loaded: &'a BTreeMap<ComponentKind, Option<String>>,
    pub(crate) leaf_lifetime: Duration,
}

#[derive(Default)]
pub(crate) struct CertificatePlan {
    pub(crate) writes: Vec<Secret>,
    pub(crate) annotations: BTreeMap<String, Option<String>>,
    pub(crate) revisions: BTreeMap<ComponentKind, Result<String, Problem>>,
    pub(crate) problem: Option<Problem>,
    pub(crate) ca_missing: Option<String>,
    pub(crate) requeue_at: Option<Timestamp>,
}

pub(crate) fn plan_certificates(
    input: &CertificateInput<'_>,
    keys: &dyn KeySource,
    env: &Env,
) -> Result<CertificatePlan, PkiError> {
    let (plane, now, mut plan) = (input.plane, env.now().as_second(), CertificatePlan::default());
    for kind in SecretKind::ALL {
        if input.secrets.contains_key(&kind) || !input.managed.contains(&kind.component()) {
            continue;
        }
        let (key, mut data) = (keys.generate()?, BTreeMap::new());
        data.insert("tls.key", key.to_pem().to_string());
        let certificate: String = match leaf(input, kind) {
            None if plane.initialized => continue,
            None if kind == SecretKind::ServiceAccount => key.public_key().to_pem(),
            None => CertificateAuthority::new(kind.suffix(), key, now, CA_LIFETIME_SECS)?.certificate().to_pem(),
            Some((SecretKind::EtcdCa, _)) if plane.runtime == RuntimeKind::Logical => continue,
            Some((issuer, leaf)) => {
                let entry = |name| records::entry(input.secrets.get(&issuer)?, name);
                let Some((ca_pem, ca_key)) = entry("tls.crt").zip(entry("tls.key")) else { continue };
                let pair = CertificateAuthority::from_pem(ca_pem, ca_key)?.issue(&leaf, key, now)?;
                let (certificate, network) = (pair.certificate().to_pem(), input.network);
                if matches!(kind, SecretKind::Kubeconfig | SecretKind::ControllerManager) {
                    let kubeconfig = Kubeconfig {
                        name: plane.cluster_name.clone(),
                        server: if kind == SecretKind::Kubeconfig {
                            network.endpoint.url()
                        } else {
                            network.internal_url.clone()
                        },
                        ca_pem: Some(ca_pem.to_owned()),
                        tls_server_name: network.tls_server_name.clone(),
                        namespace: None,
                        user: KubeconfigUser::ClientCertificate(pair),
                    };
                    data.insert("value", kubeconfig.to_yaml().to_string());
                }
                certificate
            }
        };
        data.insert("tls.crt", certificate);
        data.retain(|name, _| kind != SecretKind::Kubeconfig || *name == "value");
        let metadata = ObjectMeta {
            name: Some(plane.secret_name(kind)),
            namespace: Some(plane.namespace.clone()),
            labels: Some([(names::CLUSTER_NAME_LABEL.to_owned(), plane.cluster_name.clone())].into()),
            owner_references: Some(vec![plane.owner_reference()]),
            ..ObjectMeta::default()
        };
        let data =
            Some(data.into_iter().map(|(name, text)| (name.to_owned(), ByteString(text.into_bytes()))).collect());
        plan.writes.push(Secret { metadata, data, type_: Some(names::SECRET_TYPE.to_owned()), ..Secret::default() });
    }
    plan.revisions = input.managed.iter().map(|kind| (*kind, Ok("initial".to_owned()))).collect();
    Ok(plan)
}

/// Returns the issuer and the parameters of a leaf certificate.
fn leaf(input: &CertificateInput<'_>, kind: SecretKind) -> Option<(SecretKind, Leaf)> {
    use LeafUsage::{Client, Peer, Server};
    use SecretKind as K;
    let (issuer, common_name, usage) = match kind {
        K::Ca | K::ProxyCa | K::EtcdCa | K::ServiceAccount => return None,
        K::Kubeconfig => (K::Ca, "kubernetes-admin", Client),
        K::ApiServer => (K::Ca, "kube-apiserver", Server),
        K::KubeletClient => (K::Ca, "kube-apiserver-kubelet-client", Client),
        K::ProxyClient => (K::ProxyCa, "front-proxy-client", Client),
        K::ControllerManager => (K::Ca, "system:kube-controller-manager", Client),
        K::EtcdClient => (K::EtcdCa, "kube-apiserver-etcd-client", Client),
        K::EtcdServer | K::EtcdPeer => (K::EtcdCa, "etcd", Peer),
    };
    let (plane, network) = (input.plane, input.network);
    let mut names = Vec::from(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
    let service = plane.workload_name(kind.component());
    names.extend([format!("{service}.{}.svc", plane.namespace), service]);
    match usage {
        Client => names.clear(),
        Peer => names.extend((0..5).map(|ordinal| plane.etcd_member_host(ordinal))),
        Server => {
            names.extend([plane.server_name(), network.endpoint.host.clone(), FIRST_SERVICE_IP.to_owned()]);
            names.extend(network.extra_sans.iter().cloned());
        }
    }
    let leaf = Leaf {
        common_name: common_name.to_owned(),
        organization: (kind == K::Kubeconfig).then(|| "system:masters".to_owned()),
        usage,
        names: names.iter().map(|name| name.as_str().into()).collect(),
        lifetime_secs: input.leaf_lifetime.as_secs().try_into().unwrap_or(i64::MAX),
    };
    Some((issuer, leaf))
}
