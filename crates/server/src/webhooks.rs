//! Runs the webhook listener and renews its certificate. [`reviews`] handles the requests.

mod reviews;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use allotment_apiserver::listener;
use allotment_apiserver::tls::{ServingCertificates, server_config};
use allotment_framework::{Tasks, error_chain};
use allotment_landscape::ExternalLandscape;
use allotment_landscape::webhook::needs_renewal;
use allotment_pki::{CertificatePair, RandomKeys, SubjectName};
use allotment_system::exit::{Code, Failure};
use anyhow::Context as _;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tracing::warn;

pub(crate) use self::reviews::Endpoints;
use self::reviews::{Reviews, limits};
use crate::env::system_env;

/// The intervals for polling the webhook CA, before and after it first exists.
const INITIAL_CA_POLL_INTERVAL: Duration = Duration::from_millis(100);
const CA_POLL_INTERVAL: Duration = Duration::from_secs(15);

/// A handle to a replica's webhook server.
#[derive(Debug)]
pub(crate) struct Webhooks {
    served: CancellationToken,
    /// Cancelled on failure, after `cause` is set. Panics are reported only through the task group's failure signal.
    failed: CancellationToken,
    cause: Arc<OnceLock<String>>,
}

impl Webhooks {
    /// Starts serving reviews in `tasks` as soon as the webhook CA exists.
    ///
    /// Reviews in flight complete when the tasks stop.
    pub(crate) fn start(
        tasks: &Tasks,
        external: Arc<ExternalLandscape>,
        listener: TcpListener,
        names: Vec<SubjectName>,
        endpoints: Endpoints,
    ) -> Self {
        let served = CancellationToken::new();
        let failed = CancellationToken::new();
        let cause = Arc::<OnceLock<String>>::default();
        let group = tasks.clone();
        let on_ready = served.clone();
        let cause_slot = cause.clone();
        let on_failure = failed.clone();
        tasks.spawn(async move {
            let Err(error) = run(&group, &external, listener, names, endpoints, &on_ready).await;
            cause_slot.get_or_init(|| format!("cannot serve webhooks: {}", error_chain(error.as_ref())));
            on_failure.cancel();
        });
        Webhooks { served, failed, cause }
    }

    /// Waits until the webhooks are being served.
    pub(crate) async fn served(&self) -> Result<(), Failure> {
        tokio::select! {
            biased;
            () = self.served.cancelled() => Ok(()),
            failure = self.failed() => Err(failure),
        }
    }

    /// Waits until the webhook server fails, and returns the error.
    pub(crate) async fn failed(&self) -> Failure {
        self.failed.cancelled().await;
        Failure::new(Code::Failed, self.cause.get().cloned().unwrap_or("the webhook server stopped".to_owned()))
    }
}

/// Serves reviews and renews the certificate. Returns only on failure.
async fn run(
    tasks: &Tasks,
    external: &Arc<ExternalLandscape>,
    listener: TcpListener,
    names: Vec<SubjectName>,
    endpoints: Endpoints,
    served: &CancellationToken,
) -> anyhow::Result<std::convert::Infallible> {
    external.start_authenticator(tasks).await;
    external.hold_claims_in(tasks);
    let mut certificate = WebhookCertificate { names, issuer: String::new(), pair: None };
    let certificates = loop {
        match certificate.renew_if_needed(external).await {
            Ok(Some(pair)) => match ServingCertificates::new(&pair) {
                Ok(certificates) => break Arc::new(certificates),
                Err(error) => warn!(error = %anyhow::Error::from(error), "failed to load the webhook certificate"),
            },
            Ok(None) => {}
            Err(error) => {
                warn!(error = %error_chain(error.as_ref()), "failed to issue the webhook certificate, retrying")
            }
        }
        tokio::time::sleep(INITIAL_CA_POLL_INTERVAL).await;
    };
    let config = server_config(certificates.clone())?;
    let reviews = Reviews::new(external, endpoints);
    let stop = tasks.stopping();
    let (ended, mut end) = tokio::sync::oneshot::channel();
    tasks.spawn_draining(async move {
        // The receiver is dropped during shutdown.
        let _ = ended.send(listener::serve(listener, Some(config), reviews, limits(), stop).await);
    });
    served.cancel();
    loop {
        tokio::select! {
            biased;
            ended = &mut end => match ended {
                Ok(ended) => {
                    ended.context("the listener failed")?;
                    anyhow::bail!("the listener stopped");
                }
                // The listener panicked, which the failure signal reports, or all tasks are stopping.
                Err(_) => std::future::pending().await,
            },
            () = tokio::time::sleep(CA_POLL_INTERVAL) => {}
        }
        match certificate.renew_if_needed(external).await {
            Ok(Some(pair)) => {
                if let Err(error) = certificates.set_platform(&pair) {
                    warn!(error = %anyhow::Error::from(error), "failed to load the renewed webhook certificate");
                }
            }
            Ok(None) => {}
            Err(error) => warn!(error = %error_chain(error.as_ref()), "failed to renew the webhook certificate"),
        }
    }
}

/// This replica's certificate.
struct WebhookCertificate {
    names: Vec<SubjectName>,
    /// The fingerprint of the issuing CA.
    issuer: String,
    pair: Option<CertificatePair>,
}

impl WebhookCertificate {
    /// Issues a new certificate if there is none, it expires soon, or the CA has changed. Does nothing without a CA.
    async fn renew_if_needed(&mut self, external: &ExternalLandscape) -> anyhow::Result<Option<CertificatePair>> {
        let Some(authority) = external.webhook_ca().await? else { return Ok(None) };
        let now = system_env().now().as_second();
        let expiring = self.pair.as_ref().is_none_or(|pair| needs_renewal(pair.certificate(), now));
        if !expiring && self.issuer == authority.fingerprint() {
            return Ok(None);
        }
        let pair = authority.issue(&self.names, &RandomKeys, now).context("cannot issue a certificate")?;
        self.issuer = authority.fingerprint();
        self.pair = Some(pair.clone());
        Ok(Some(pair))
    }
}
