//! The state and counters of an `allot controllers` replica, for probes and `/metrics`.
//!
//! These endpoints can be unauthenticated, so they expose only numbers and no object names.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use allotment_apiserver::server::{ApiServer, WeakApiServer};
use allotment_machinery::sync::IgnorePoison as _;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

use crate::rejections::CredentialRejections;

/// A shared handle to a replica's metrics.
#[derive(Clone, Debug, Default)]
pub(crate) struct Metrics(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    leader: AtomicBool,
    serving: AtomicBool,
    terms: AtomicU64,
    decoded: AtomicU64,
    undecodable: AtomicU64,
    panics: AtomicU64,
    rejections: CredentialRejections,
    server: Mutex<Option<WeakApiServer>>,
}

impl Metrics {
    pub(crate) fn new(rejections: CredentialRejections) -> Self {
        Metrics(Arc::new(Counts { rejections, ..Counts::default() }))
    }

    /// Returns whether the API server keeps rejecting this replica's credential.
    pub(crate) fn is_locked_out(&self) -> bool {
        self.0.rejections.are_lasting()
    }

    /// Records whether this replica is the leader.
    pub(crate) fn set_leader(&self, leader: bool) {
        if leader && !self.0.leader.load(Ordering::Relaxed) {
            self.0.terms.fetch_add(1, Ordering::Relaxed);
        }
        self.0.leader.store(leader, Ordering::Relaxed);
    }

    /// Records whether this replica serves logical clusters.
    pub(crate) fn set_serving(&self, serving: bool) {
        self.0.serving.store(serving, Ordering::Relaxed);
    }

    /// Returns whether this replica serves logical clusters.
    pub(crate) fn serving(&self) -> bool {
        self.0.serving.load(Ordering::Relaxed)
    }

    /// Counts an admission review, by whether it could be decoded.
    pub(crate) fn reviewed(&self, decoded: bool) {
        let count = if decoded { &self.0.decoded } else { &self.0.undecodable };
        count.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts an admission review whose handler panicked.
    pub(crate) fn panicked(&self) {
        self.0.panics.fetch_add(1, Ordering::Relaxed);
    }

    /// Sets the server of the logical clusters, which also reports the metrics of the controllers.
    pub(crate) fn set_server(&self, server: &ApiServer) {
        *self.0.server.lock().ignore_poison() = Some(server.downgrade());
    }

    /// Renders the metrics in the Prometheus text format.
    pub(crate) async fn render(&self) -> String {
        let server = self.0.server.lock().ignore_poison().as_ref().and_then(WeakApiServer::upgrade);
        match server.filter(|server| !server.stopping().is_cancelled()) {
            Some(server) => server.render_metrics().await + &self.render_own(),
            None => self.render_own(),
        }
    }

    fn render_own(&self) -> String {
        let Counts { leader, serving, terms, decoded, undecodable, panics, .. } = &*self.0;
        let gauge = |value: &AtomicBool| ConstGauge::new(i64::from(value.load(Ordering::Relaxed)));
        let counter = |value: &AtomicU64| ConstCounter::new(value.load(Ordering::Relaxed));
        let reviews = Family::<[(&str, &str); 1], Counter>::default();
        for (read, count) in [("true", decoded), ("false", undecodable)] {
            reviews.get_or_create(&[("read", read)]).inc_by(count.load(Ordering::Relaxed));
        }
        let mut registry = Registry::with_prefix("allot");
        let mut text = String::new();
        registry.register("controllers_leads", "Whether this replica is the leader", gauge(leader));
        registry.register(
            "controllers_serves_clusters",
            "Whether this replica serves logical clusters",
            gauge(serving),
        );
        registry.register("controllers_terms", "Number of times that this replica became the leader", counter(terms));
        registry.register("reviews", "Admission reviews, by whether they could be decoded", reviews);
        registry.register("review_panics", "Admission reviews whose handler panicked", counter(panics));
        // Writing into a string cannot fail.
        let _ = prometheus_text::encode(&mut text, &registry);
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renders_state_and_counters() {
        let metrics = Metrics::default();
        metrics.set_leader(true);
        metrics.set_leader(true);
        metrics.set_leader(false);
        metrics.set_serving(true);
        metrics.reviewed(true);
        let text = metrics.render_own();
        for line in [
            "allot_controllers_leads 0",
            "allot_controllers_serves_clusters 1",
            "allot_controllers_terms_total 1",
            "allot_reviews_total{read=\"true\"} 1",
            "allot_reviews_total{read=\"false\"} 0",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}: {text}");
        }
    }
}
