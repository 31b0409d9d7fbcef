//! The state and counters of an `allot controllers` replica, for probes and `/metrics`.
//!
//! These endpoints are unauthenticated, so they expose only numbers and no object names.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::client::Rejections;

/// A shared handle to a replica's metrics.
#[derive(Clone, Debug, Default)]
pub(super) struct Metrics(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    leader: AtomicBool,
    serving: AtomicBool,
    terms: AtomicU64,
    decoded: AtomicU64,
    undecodable: AtomicU64,
    panics: AtomicU64,
    rejections: Rejections,
}

impl Metrics {
    pub(super) fn new(rejections: Rejections) -> Self {
        Metrics(Arc::new(Counts { rejections, ..Counts::default() }))
    }

    /// Returns whether the API server keeps rejecting this replica's credential.
    pub(super) fn is_locked_out(&self) -> bool {
        self.0.rejections.are_lasting()
    }

    /// Records whether this replica is the leader.
    pub(super) fn set_leader(&self, leader: bool) {
        if leader && !self.0.leader.load(Ordering::Relaxed) {
            self.0.terms.fetch_add(1, Ordering::Relaxed);
        }
        self.0.leader.store(leader, Ordering::Relaxed);
    }

    /// Records whether this replica serves logical clusters.
    pub(super) fn set_serving(&self, serving: bool) {
        self.0.serving.store(serving, Ordering::Relaxed);
    }

    /// Returns whether this replica serves logical clusters.
    pub(super) fn serving(&self) -> bool {
        self.0.serving.load(Ordering::Relaxed)
    }

    /// Counts an admission review, by whether it could be decoded.
    pub(super) fn reviewed(&self, decoded: bool) {
        let count = if decoded { &self.0.decoded } else { &self.0.undecodable };
        count.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts an admission review whose handler panicked.
    pub(super) fn panicked(&self) {
        self.0.panics.fetch_add(1, Ordering::Relaxed);
    }

    /// Renders the metrics in the Prometheus text format.
    pub(super) fn render(&self) -> String {
        let Counts { leader, serving, terms, decoded, undecodable, panics, .. } = &*self.0;
        let gauge = |value: &AtomicBool| u8::from(value.load(Ordering::Relaxed));
        let count = |value: &AtomicU64| value.load(Ordering::Relaxed);
        format!(
            "# HELP allot_controllers_leads Whether this replica is the leader.\n\
             # TYPE allot_controllers_leads gauge\nallot_controllers_leads {}\n\
             # HELP allot_controllers_serves_clusters Whether this replica serves logical clusters.\n\
             # TYPE allot_controllers_serves_clusters gauge\nallot_controllers_serves_clusters {}\n\
             # HELP allot_controllers_terms_total Number of times that this replica became the leader.\n\
             # TYPE allot_controllers_terms_total counter\nallot_controllers_terms_total {}\n\
             # HELP allot_reviews_total Admission reviews, by whether they could be decoded.\n\
             # TYPE allot_reviews_total counter\nallot_reviews_total{{read=\"true\"}} {}\n\
             allot_reviews_total{{read=\"false\"}} {}\n\
             # HELP allot_review_panics_total Admission reviews whose handler panicked.\n\
             # TYPE allot_review_panics_total counter\nallot_review_panics_total {}\n",
            gauge(leader),
            gauge(serving),
            count(terms),
            count(decoded),
            count(undecodable),
            count(panics),
        )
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
        let text = metrics.render();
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
