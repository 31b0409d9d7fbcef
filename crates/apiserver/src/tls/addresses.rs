//! The serving certificate of a listener that clients reach through many IP addresses.
//!
//! Such a client sends no server name, and a proxy hides the address that it has dialed. One certificate must therefore
//! list all addresses.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use allotment_machinery::sync::IgnorePoison;
use allotment_pki::CertificatePair;
use rustls::ServerConfig;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use super::{ServingCertificates, TlsError, certified, server_config};

/// Maximum addresses in a certificate. Each takes six bytes, and Java rejects a handshake message of over 32 KiB.
const MAX_ADDRESSES: usize = 4000;

/// Issues the platform's certificate with further addresses.
pub(super) type AddressIssuer = Box<dyn Fn(&[IpAddr]) -> Option<CertificatePair> + Send + Sync>;

struct Resolver {
    certificates: Arc<ServingCertificates>,
    addresses: Box<dyn Fn() -> BTreeSet<IpAddr> + Send + Sync>,
    issued: Mutex<Option<Issued>>,
}

struct Issued {
    /// The platform's certificate at that time. Its renewal also renews this one.
    platform: Arc<CertifiedKey>,
    addresses: Vec<IpAddr>,
    key: Arc<CertifiedKey>,
}

impl ServingCertificates {
    /// Sets the function that issues the platform's certificate with further addresses. Call it once.
    pub fn set_address_issuer(&self, issue: impl Fn(&[IpAddr]) -> Option<CertificatePair> + Send + Sync + 'static) {
        self.address_issuer.get_or_init(|| Box::new(issue));
    }
}

/// Like [`server_config`], but a client without a server name gets a certificate that also has the current `addresses`.
pub fn server_config_with_addresses(
    certificates: Arc<ServingCertificates>,
    addresses: impl Fn() -> BTreeSet<IpAddr> + Send + Sync + 'static,
) -> Result<Arc<ServerConfig>, TlsError> {
    let mut config = Arc::unwrap_or_clone(server_config(Arc::clone(&certificates))?);
    config.cert_resolver =
        Arc::new(Resolver { certificates, addresses: Box::new(addresses), issued: Mutex::default() });
    Ok(Arc::new(config))
}

impl Resolver {
    fn with_addresses(&self, platform: &Arc<CertifiedKey>) -> Option<Arc<CertifiedKey>> {
        let all = (self.addresses)();
        let addresses: Vec<IpAddr> = all.iter().copied().take(MAX_ADDRESSES).collect();
        let mut issued = self.issued.lock().ignore_poison();
        if !issued.as_ref().is_some_and(|it| Arc::ptr_eq(&it.platform, platform) && it.addresses == addresses) {
            if all.len() > MAX_ADDRESSES {
                tracing::warn!(
                    limit = MAX_ADDRESSES,
                    "the certificate for Pods omits the Service IPs of some clusters"
                );
            }
            let pair = self.certificates.address_issuer.get()?(&addresses)?;
            let key = certified(&self.certificates.provider, &pair, "the platform").ok()?;
            *issued = Some(Issued { platform: Arc::clone(platform), addresses, key });
        }
        issued.as_ref().map(|issued| Arc::clone(&issued.key))
    }
}

impl ResolvesServerCert for Resolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let named = self.certificates.select(hello.server_name());
        hello.server_name().is_none().then(|| self.with_addresses(&named)).flatten().or(Some(named))
    }
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resolver").finish_non_exhaustive()
    }
}
