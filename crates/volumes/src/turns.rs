//! Limits the clusters whose Pods are stopped for a transfer (docs/adr/volumes.md#the-hold).
//!
//! A cluster waits for its turn while its Pods run. Its transfer then waits for no other.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison as _;
use tokio::time::Instant;

use crate::shares::{Share, Shares};

/// The time after which a turn ends if no reconcile renews it, for example because its cluster was deleted.
const TURN_TIMEOUT: Duration = Duration::from_secs(60);

/// The turns of one leader term.
#[derive(Debug, Default)]
pub struct Turns {
    shares: Shares,
    /// The turns by the UID of their Cluster.
    taken: Mutex<BTreeMap<String, Turn>>,
}

/// A cluster that asks for a turn.
#[derive(Clone, Copy, Debug)]
pub struct Applicant<'a> {
    pub uid: &'a str,
    pub team: &'a str,
    pub host: &'a str,
}

#[derive(Debug)]
struct Turn {
    /// `None` while the cluster waits.
    share: Option<Share>,
    asked_at: Instant,
}

impl Turns {
    /// Takes or renews the turn of a cluster. Returns `false` if its team or its host has no free slot.
    pub fn take(&self, applicant: Applicant<'_>) -> bool {
        let mut taken = self.taken.lock().ignore_poison();
        taken.retain(|_, turn| turn.asked_at.elapsed() < TURN_TIMEOUT);
        let held = taken.remove(applicant.uid).and_then(|turn| turn.share);
        let share = held.or_else(|| self.shares.try_acquire(applicant.team, applicant.host));
        let has_turn = share.is_some();
        taken.insert(applicant.uid.to_owned(), Turn { share, asked_at: Instant::now() });
        has_turn
    }

    /// Returns whether a cluster has asked for a turn, and has not got one.
    pub fn is_waiting(&self, uid: &str) -> bool {
        self.taken.lock().ignore_poison().get(uid).is_some_and(|turn| turn.share.is_none())
    }

    pub fn release(&self, uid: &str) {
        self.taken.lock().ignore_poison().remove(uid);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn fifth_cluster_of_a_team_waits_until_a_turn_ends() {
        let turns = Turns::default();
        let take = |uid, team| turns.take(Applicant { uid, team, host: "lab" });
        assert!(["a", "b", "c", "d", "a"].into_iter().all(|uid| take(uid, "busy")));
        assert!(!take("e", "busy"));
        assert!(turns.is_waiting("e"));
        assert!(take("neighbor", "other"));

        turns.release("a");
        assert!(take("e", "busy"));
        assert!(!turns.is_waiting("e"));
        assert!(!take("f", "busy"));

        tokio::time::advance(TURN_TIMEOUT).await;
        assert!(take("f", "busy"));
    }
}
