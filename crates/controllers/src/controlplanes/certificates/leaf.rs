//! The leaf certificates and kubeconfigs: what each must contain, and when it must be issued again.

use std::collections::BTreeSet;
use std::error::Error;

use allotment_api::controlplanes::RuntimeKind;
use allotment_core::controlplanes::SecretKind;
use allotment_core::nodes::{NodeNetwork, TUNNEL_AUDIENCE};
use allotment_pki::{
    CaBundle, CertificateAuthority, CertificatePair, ChainError, Kubeconfig, KubeconfigUser, Leaf, LeafUsage,
    SubjectName,
};
use k8s_openapi::api::core::v1::Secret;

use super::CertificateInput;
use super::secret::{CERTIFICATE, KEY, KUBECONFIG, render_secret};
use crate::contract::records::entry;
use crate::providers::kubeconfig::UntrustedKubeconfig;

/// Etcd's certificates name all possible members, so that scaling needs no new ones.
const MAX_ETCD_MEMBERS: usize = 5;

/// The desired state of one leaf Secret.
pub(super) struct DesiredLeaf<'a> {
    input: &'a CertificateInput<'a>,
    pub(super) kind: SecretKind,
    pub(super) issuer: SecretKind,
    pub(super) parameters: Leaf,
}

impl<'a> DesiredLeaf<'a> {
    /// Returns `None` if `kind` is not a leaf, or the control plane's runtime does not use it.
    pub(super) fn new(input: &'a CertificateInput<'a>, kind: SecretKind) -> Option<Self> {
        use LeafUsage::{Client, Peer, Server};
        use SecretKind as K;
        let (issuer, common_name, usage) = match kind {
            K::Ca | K::ProxyCa | K::EtcdCa | K::ServiceAccount => return None,
            K::Kubeconfig => (K::Ca, "kubernetes-admin", Client),
            K::ApiServer => (K::Ca, "kube-apiserver", Server),
            K::KubeletClient => (K::Ca, "kube-apiserver-kubelet-client", Client),
            K::ProxyClient => (K::ProxyCa, "front-proxy-client", Client),
            K::ControllerManager => (K::Ca, "system:kube-controller-manager", Client),
            _ if input.plane.runtime == RuntimeKind::Logical => return None,
            K::EtcdClient => (K::EtcdCa, "kube-apiserver-etcd-client", Client),
            // Etcd's JSON gateway connects to etcd with the serving certificate.
            K::EtcdServer => (K::EtcdCa, "etcd-server", Peer),
            K::EtcdPeer => (K::EtcdCa, "etcd-peer", Peer),
            SecretKind::Scheduler => (K::Ca, "system:kube-scheduler", Client),
            SecretKind::Tunnel if input.nodes?.tunnel.is_some() => (K::Ca, TUNNEL_AUDIENCE, Peer),
            _ => return None,
        };
        let parameters = Leaf {
            common_name: common_name.to_owned(),
            organization: matches!(kind, K::Kubeconfig | K::KubeletClient).then(|| "system:masters".to_owned()),
            usage,
            names: if usage == Client { Vec::new() } else { server_names(input, kind).into_iter().collect() },
            lifetime_secs: input.leaf_lifetime.as_secs().try_into().unwrap_or(i64::MAX),
        };
        Some(DesiredLeaf { input, kind, issuer, parameters })
    }

    /// Returns the Secret for `pair`. A kubeconfig in it trusts `bundle`.
    pub(super) fn render(&self, pair: &CertificatePair, bundle: &CaBundle, rotation: Option<&str>) -> Secret {
        let network = self.input.network;
        let server = match self.kind {
            SecretKind::Kubeconfig => Some(network.endpoint.url()),
            _ => self.has_internal_kubeconfig().then(|| network.internal_url.clone()),
        };
        let kubeconfig = server.map(|server| Kubeconfig {
            name: self.input.plane.cluster_name.clone(),
            server,
            ca_pem: Some(bundle.to_pem()),
            tls_server_name: network.tls_server_name.clone(),
            namespace: None,
            user: KubeconfigUser::ClientCertificate(pair.clone()),
        });
        let text = kubeconfig.as_ref().map(Kubeconfig::to_yaml);
        let certificate = pair.certificate_pem();
        let key = pair.key_pem();
        let mut data: Vec<_> = text.iter().map(|text| (KUBECONFIG, text.as_str())).collect();
        if self.kind != SecretKind::Kubeconfig {
            data.extend([(CERTIFICATE, certificate.as_str()), (KEY, key.as_str())]);
        }
        render_secret(self.input, self.kind, &data, rotation)
    }

    /// Returns the Unix time at which to renew a managed Secret, or `None` if its content is wrong.
    pub(super) fn renewal(
        &self,
        secret: &Secret,
        signer: &CertificateAuthority,
        bundle: &CaBundle,
        now: i64,
    ) -> Option<i64> {
        let pair = self.parse(secret).ok()?;
        self.verify(&pair, &signer.bundle(), now).ok()?;
        let certificate = pair.certificate();
        let ips = certificate.ip_addresses().iter().copied().map(SubjectName::Ip);
        let names: BTreeSet<_> = certificate.dns_names().iter().cloned().map(SubjectName::Dns).chain(ips).collect();
        let is_current = names.iter().eq(&self.parameters.names)
            && certificate.common_name() == self.parameters.common_name
            && self.render(&pair, bundle, None).data == secret.data;
        let expiry = certificate.not_after();
        // A new certificate could not outlive its CA either.
        let is_final = expiry >= signer.certificate().not_after();
        is_current.then(|| if is_final { expiry + 1 } else { expiry - self.parameters.lifetime_secs / 3 })
    }

    /// Checks that a Secret that cannot be reissued is usable. Returns its expiry, if it has one.
    pub(super) fn validate(
        &self,
        secret: &Secret,
        bundle: Option<&CaBundle>,
        now: i64,
    ) -> Result<Option<i64>, Box<dyn Error>> {
        if self.kind == SecretKind::Kubeconfig || self.has_internal_kubeconfig() {
            let kubeconfig = entry(secret, KUBECONFIG).ok_or("it has no kubeconfig in the key value")?;
            // The program would run a credential plugin, on the process runtime as the server's user.
            if self.has_internal_kubeconfig() {
                UntrustedKubeconfig::read(kubeconfig)?;
            }
        }
        // A supplied admin kubeconfig may use any kind of credentials, from any issuer.
        let is_kubeconfig = self.kind == SecretKind::Kubeconfig;
        let pair = match self.parse(secret) {
            Err(_) if is_kubeconfig => return Ok(None),
            pair => pair?,
        };
        match bundle.filter(|_| !is_kubeconfig) {
            Some(bundle) => self.verify(&pair, bundle, now)?,
            None if pair.certificate().is_valid_at(now) => {}
            None => return Err(ChainError::OutsideValidity.into()),
        }
        let node_host = self.input.nodes.map(NodeNetwork::host);
        if self.kind == SecretKind::ApiServer
            && !self.input.plane.owns(&secret.metadata)
            && let Some(host) =
                self.kubeconfig_hosts().chain(node_host).find(|host| !pair.certificate().is_valid_for_host(host))
        {
            return Err(format!("tls.crt lacks the subject alternative name {host}, which a kubeconfig uses").into());
        }
        Ok(Some(pair.certificate().not_after()))
    }

    /// Returns whether a program of the control plane reaches the API server with this Secret.
    fn has_internal_kubeconfig(&self) -> bool {
        matches!(self.kind, SecretKind::ControllerManager | SecretKind::Scheduler | SecretKind::Tunnel)
    }

    /// Returns the server names that the managed kubeconfigs verify.
    fn kubeconfig_hosts(&self) -> impl Iterator<Item = String> {
        let CertificateInput { plane, network, secrets, .. } = *self.input;
        let servers = [
            (SecretKind::Kubeconfig, network.endpoint.url()),
            (SecretKind::ControllerManager, network.internal_url.clone()),
        ];
        let is_managed = move |kind: &SecretKind| secrets.get(kind).is_none_or(|secret| plane.owns(&secret.metadata));
        servers.into_iter().filter(move |(kind, _)| is_managed(kind)).filter_map(move |(_, url)| {
            let host = || Some(url.parse::<http::Uri>().ok()?.host()?.trim_matches(['[', ']']).to_owned());
            network.tls_server_name.clone().or_else(host)
        })
    }

    pub(super) fn verify(&self, pair: &CertificatePair, bundle: &CaBundle, now: i64) -> Result<(), ChainError> {
        let chain: Vec<_> = pair.chain().iter().map(|certificate| certificate.der().into()).collect();
        match self.parameters.usage {
            LeafUsage::Client => bundle.verify_client(&chain, now),
            LeafUsage::Server => bundle.verify_server(&chain, now),
            LeafUsage::Peer => bundle.verify_server(&chain, now).and_then(|()| bundle.verify_client(&chain, now)),
        }
    }

    fn parse(&self, secret: &Secret) -> Result<CertificatePair, Box<dyn Error>> {
        let text = |key| entry(secret, key).unwrap_or_default();
        if self.kind != SecretKind::Kubeconfig {
            return Ok(CertificatePair::from_pem(text(CERTIFICATE), text(KEY))?);
        }
        let kubeconfig = allotment_framework::client::Kubeconfig::parse(text(KUBECONFIG).as_bytes())?;
        let user = kubeconfig.context(None)?.user;
        let field = |name: &str| -> Result<String, Box<dyn Error>> {
            Ok(String::from_utf8(user.data(name)?.unwrap_or_default())?)
        };
        Ok(CertificatePair::from_pem(&field("client-certificate-data")?, &field("client-key-data")?)?)
    }
}

fn server_names(
    &CertificateInput { plane, network, nodes, .. }: &CertificateInput<'_>,
    kind: SecretKind,
) -> BTreeSet<SubjectName> {
    if kind == SecretKind::Tunnel {
        return nodes.iter().map(|nodes| nodes.host().as_str().into()).collect();
    }
    let service = |name: &str, namespace: &str| {
        let qualified = ["", ".svc", ".svc.cluster.local"].map(|suffix| format!("{name}.{namespace}{suffix}"));
        qualified.into_iter().chain([name.to_owned()])
    };
    let mut names = Vec::from(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
    names.extend(service(&plane.workload_name(kind.component()), &plane.namespace));
    if kind == SecretKind::ApiServer {
        names.extend(service("kubernetes", "default").chain(network.extra_sans.iter().cloned()));
        names.extend([plane.server_name(), network.endpoint.host.clone()]);
    } else {
        names.extend((0..MAX_ETCD_MEMBERS).map(|ordinal| plane.etcd_member_host(ordinal)));
    }
    names.iter().map(|name| name.to_ascii_lowercase().as_str().into()).collect()
}
