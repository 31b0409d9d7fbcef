//! Rate limiting for repeated log messages, so that a long outage does not fill the disk.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison;
use tokio::time::Instant;

/// Minimum time between two logs of the same message.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of tracked messages. Further messages are not throttled.
const MAX_MESSAGES: usize = 256;

/// A record of recently logged messages. Clones share the record.
#[derive(Clone, Debug, Default)]
pub struct LogThrottle(Arc<Mutex<BTreeMap<String, Entry>>>);

#[derive(Debug)]
struct Entry {
    logged_at: Instant,
    /// Occurrences since the message was last logged.
    suppressed: u64,
}

impl LogThrottle {
    /// Records an occurrence of `text`. If it should be logged now, returns how many occurrences were suppressed.
    pub fn record(&self, text: &str) -> Option<u64> {
        let mut entries = self.0.lock().ignore_poison();
        let now = Instant::now();
        if let Some(entry) = entries.get_mut(text) {
            if now.duration_since(entry.logged_at) < LOG_INTERVAL {
                entry.suppressed += 1;
                return None;
            }
            entry.logged_at = now;
            return Some(std::mem::take(&mut entry.suppressed));
        }
        entries.retain(|_, entry| now.duration_since(entry.logged_at) < LOG_INTERVAL);
        if entries.len() < MAX_MESSAGES {
            entries.insert(text.to_owned(), Entry { logged_at: now, suppressed: 0 });
        }
        Some(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn suppresses_and_counts_repetitions() {
        let throttle = LogThrottle::default();
        assert_eq!(throttle.record("a"), Some(0));
        for _ in 0..420 {
            assert_eq!(throttle.record("a"), None);
        }
        assert_eq!(throttle.record("b"), Some(0), "a different message is not throttled");
        tokio::time::advance(LOG_INTERVAL).await;
        assert_eq!(throttle.record("a"), Some(420));
        assert_eq!(throttle.record("a"), None);
    }

    #[tokio::test(start_paused = true)]
    async fn limits_tracked_messages() {
        let throttle = LogThrottle::default();
        for number in 0..2 * MAX_MESSAGES {
            assert_eq!(throttle.record(&number.to_string()), Some(0));
        }
        assert_eq!(throttle.0.lock().expect("lock is not poisoned").len(), MAX_MESSAGES);
    }
}
