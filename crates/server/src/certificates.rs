//! Issues and renews the serving and admin certificates, which are valid for `--leaf-lifetime`.
//!
//! Renewal needs no restart. Existing connections stay open, and new connections get the new certificate.

use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use allotment_apiserver::auth::GROUP_MASTERS;
use allotment_apiserver::tls::ServingCertificates;
use allotment_framework::Env;
use allotment_landscape::webhook::WebhookAddress;
use allotment_pki::{CertificateAuthority, CertificatePair, KeySource as _, Leaf, LeafUsage, RandomKeys, SubjectName};
use jiff::Timestamp;
use tracing::{info, warn};

/// The names that local clients and Pods conventionally use for an API server.
const DEFAULT_NAMES: [&str; 7] = [
    "localhost",
    "127.0.0.1",
    "::1",
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
];
/// Renewal starts when a third of the lifetime remains, which leaves time for retries.
const RENEWAL_DIVISOR: u32 = 3;
/// A failed renewal is retried after the lifetime divided by this value.
const RETRY_DIVISOR: u32 = 30;

/// An issuer of certificates signed by the platform's CA.
#[derive(Clone)]
pub(crate) struct Issuer {
    ca: CertificateAuthority,
    names: Vec<SubjectName>,
    lifetime: Duration,
}

impl Issuer {
    /// Creates an issuer whose serving certificates cover the default names and `extra_names`.
    pub(crate) fn new(ca: &CertificateAuthority, extra_names: &[SubjectName], lifetime: Duration) -> Self {
        let mut names: Vec<SubjectName> = DEFAULT_NAMES.into_iter().map(SubjectName::from).collect();
        for name in extra_names {
            if !names.contains(name) {
                names.push(name.clone());
            }
        }
        Issuer { ca: ca.clone(), names, lifetime }
    }

    /// Issues a serving certificate.
    pub(crate) fn serving(&self, now: Timestamp) -> anyhow::Result<CertificatePair> {
        self.issue("allotment", None, LeafUsage::Server, self.names.clone(), now)
    }

    /// Returns the certificates of a listener, which start with a new serving certificate.
    pub(crate) fn serving_certificates(&self, env: Env, now: Timestamp) -> anyhow::Result<Arc<ServingCertificates>> {
        let certificates = ServingCertificates::new(&self.serving(now)?)?;
        let issuer = self.clone();
        certificates.set_address_issuer(move |addresses: &[IpAddr]| {
            let further = addresses.iter().map(|address| SubjectName::Ip(*address));
            let names = issuer.names.iter().cloned().chain(further).collect();
            let pair = issuer.issue("allotment", None, LeafUsage::Server, names, env.now());
            pair.inspect_err(|error| warn!(%error, "failed to issue the certificate for Pods")).ok()
        });
        Ok(Arc::new(certificates))
    }

    /// Issues a client certificate for the admin.
    pub(crate) fn admin(&self, now: Timestamp) -> anyhow::Result<CertificatePair> {
        self.issue("allotment-admin", Some(GROUP_MASTERS.to_owned()), LeafUsage::Client, Vec::new(), now)
    }

    fn issue(
        &self,
        name: &str,
        organization: Option<String>,
        usage: LeafUsage,
        names: Vec<SubjectName>,
        now: Timestamp,
    ) -> anyhow::Result<CertificatePair> {
        let lifetime_secs = i64::try_from(self.lifetime.as_secs())?;
        let leaf = Leaf { common_name: name.to_owned(), organization, usage, names, lifetime_secs };
        Ok(self.ca.issue(&leaf, RandomKeys.generate()?, now.as_second())?)
    }
}

/// Returns the names under which clients reach a server: the host of its URL, and its own IP address.
pub(crate) fn server_names(url: &str, former_urls: &[String], address: SocketAddr) -> Vec<SubjectName> {
    let mut names = vec![name_of(url), SubjectName::Ip(address.ip())];
    names.extend(former_urls.iter().map(|url| name_of(url)));
    names
}

/// Returns the host of a URL.
fn name_of(url: &str) -> SubjectName {
    WebhookAddress::Url(url.to_owned()).server_name().as_str().into()
}

/// Renews the serving certificate forever, calling `on_renewal` each time and retrying failures.
///
/// `issued_at` is the time at which the current certificate was issued.
pub(crate) async fn renew<F>(
    issuer: Issuer,
    certificates: Arc<ServingCertificates>,
    env: Env,
    issued_at: Timestamp,
    on_renewal: impl Fn(Timestamp) -> F,
) where
    F: Future<Output = anyhow::Result<()>>,
{
    let interval = issuer.lifetime - issuer.lifetime / RENEWAL_DIVISOR;
    let mut renew_at = after(issued_at, interval);
    loop {
        // Sleep in steps, because the wall clock can jump.
        while env.now() < renew_at {
            tokio::time::sleep(env.until(renew_at)).await;
        }
        let now = env.now();
        let renewed = async {
            certificates.set_platform(&issuer.serving(now)?)?;
            on_renewal(now).await
        };
        renew_at = match renewed.await {
            Ok(()) => {
                info!("renewed the serving and admin certificates");
                after(now, interval)
            }
            Err(error) => {
                warn!(error = %format!("{error:#}"), "failed to renew certificates, retrying");
                after(now, issuer.lifetime / RETRY_DIVISOR)
            }
        };
    }
}

fn after(time: Timestamp, span: Duration) -> Timestamp {
    jiff::SignedDuration::try_from(span).ok().and_then(|span| time.checked_add(span).ok()).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use allotment_machinery::env::Clock;
    use tokio::time::Instant;

    use super::*;
    use crate::env::system_env;

    /// A clock that follows tokio's paused time.
    #[derive(Debug)]
    struct PausedClock(Instant, Timestamp);

    impl Clock for PausedClock {
        fn now(&self) -> Timestamp {
            after(self.1, self.0.elapsed())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn renews_in_last_third_and_retries_failures() {
        let issued_at = Timestamp::from_second(1_800_000_000).expect("a time");
        let env = Env { clock: Arc::new(PausedClock(Instant::now(), issued_at)), ..system_env() };
        let key = RandomKeys.generate().expect("a key");
        let ca = CertificateAuthority::new("test", key, issued_at.as_second(), 86_400).expect("a CA");
        let issuer = Issuer::new(&ca, &["example.com".into()], Duration::from_secs(60));
        let pair = issuer.serving(issued_at).expect("a certificate");
        assert_eq!(pair.certificate().not_after(), issued_at.as_second() + 60);
        let certificates = Arc::new(ServingCertificates::new(&pair).expect("a valid certificate"));
        let times = Arc::new(Mutex::new(Vec::new()));
        let written = times.clone();
        let on_renewal = move |now: Timestamp| {
            let mut times = written.lock().expect("the mutex is not poisoned");
            times.push(now.as_second() - 1_800_000_000);
            // Fail the second renewal.
            let failed = times.len() == 2;
            async move { if failed { anyhow::bail!("disk full") } else { Ok(()) } }
        };
        let renewing = renew(issuer, certificates, env, issued_at, on_renewal);
        assert!(tokio::time::timeout(Duration::from_secs(170), renewing).await.is_err());
        assert_eq!(*times.lock().expect("the mutex is not poisoned"), [40, 80, 82, 122, 162]);
    }

    #[test]
    fn deduplicates_subject_names() {
        let key = RandomKeys.generate().expect("a key");
        let ca = CertificateAuthority::new("test", key, 1_800_000_000, 86_400).expect("a CA");
        let extra_names = ["localhost".into(), "example.com".into(), SubjectName::Ip([192, 0, 2, 1].into())];
        let issuer = Issuer::new(&ca, &extra_names, Duration::from_secs(60));
        assert_eq!(issuer.names.len(), DEFAULT_NAMES.len() + 2);
    }
}
