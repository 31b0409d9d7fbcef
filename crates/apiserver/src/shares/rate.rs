//! The shares of things that are used up over time, such as requests and CPU time.

use std::time::Duration;

use tokio::time::Instant;

/// The time over which a reported rate is averaged.
const REPORT_WINDOW: Duration = Duration::from_secs(10);

/// Something of which a cluster can use only an amount per second. Its owner can use twice that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rate {
    /// The syncer's CPU time, in hundredths of a second.
    SyncerCpu,
    /// The syncer's requests to a host.
    SyncerRequests,
    /// The requests of clients that the server passes on to a host.
    RelayedRequests,
}

/// The use of one [`Rate`] by one account.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Flow {
    pub(super) bucket: TokenBucket,
    average: MovingAverage,
}

/// A rate limit, stored as the time at which the bucket is full again.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TokenBucket(Option<Instant>);

/// An amount per second, which decays like a Unix load average.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MovingAverage(Option<(f64, Instant)>);

impl Rate {
    pub(super) const ALL: [Rate; 3] = [Rate::SyncerCpu, Rate::SyncerRequests, Rate::RelayedRequests];

    /// Returns the name in metrics and reports.
    pub(super) fn name(self) -> &'static str {
        ["syncer_cpu_percent", "syncer_requests_per_second", "relayed_requests_per_second"][self as usize]
    }

    /// Returns the amount per second for one cluster.
    pub(super) fn per_cluster(self) -> u64 {
        match self {
            Rate::SyncerCpu => 50,
            // kube-controller-manager creates or deletes 20 Pods per second. The syncer needs two requests to create
            // one, and four to delete it.
            Rate::SyncerRequests => 100,
            Rate::RelayedRequests => 100,
        }
    }
}

impl Flow {
    /// Records `amount` for an account that can use `limit` per second.
    pub(super) fn add(&mut self, amount: f64, limit: u64) {
        self.bucket.add(Duration::from_secs_f64(amount / limit as f64));
        self.average.add(amount, REPORT_WINDOW);
    }

    pub(super) fn per_second(&self) -> u64 {
        self.average.get(REPORT_WINDOW).round() as u64
    }
}

impl TokenBucket {
    /// Takes a token, and returns the time until it is available.
    pub(crate) fn take(&mut self, burst: u32, interval: Duration) -> Duration {
        self.add(interval).saturating_sub(interval * burst)
    }

    /// Returns the time until the bucket is full again.
    pub(crate) fn debt(&self) -> Duration {
        self.0.map_or(Duration::ZERO, |full_at| full_at.saturating_duration_since(Instant::now()))
    }

    /// Adds to the debt, and returns it.
    fn add(&mut self, cost: Duration) -> Duration {
        let now = Instant::now();
        *self.0.insert(self.0.map_or(now, |full_at| full_at.max(now)) + cost) - now
    }
}

impl MovingAverage {
    pub(crate) fn add(&mut self, amount: f64, window: Duration) {
        self.0 = Some((self.get(window) + amount / window.as_secs_f64(), Instant::now()));
    }

    pub(crate) fn get(&self, window: Duration) -> f64 {
        self.0.map_or(0.0, |(average, at)| average * (-at.elapsed().div_duration_f64(window)).exp())
    }
}
