//! Limits the transfers that run at once, so that one team cannot take a host's disks and network.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};

use allotment_machinery::sync::IgnorePoison as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const MAX_TRANSFERS_OF_TEAM: usize = 4;
const MAX_TRANSFERS_OF_HOST: usize = 16;

/// The slots for one kind of transfer on one replica. Each transfer has one stream at a time.
#[derive(Debug, Default)]
pub struct Shares {
    teams: Slots,
    hosts: Slots,
}

/// The slots of one transfer. Dropping it frees them.
#[derive(Debug)]
pub struct Share {
    _permits: Vec<OwnedSemaphorePermit>,
}

#[derive(Debug, Default)]
struct Slots(Mutex<BTreeMap<String, Weak<Semaphore>>>);

impl Shares {
    /// Waits for a slot of a team and for one of each host, in the order of arrival.
    pub async fn acquire(&self, team: &str, hosts: &[&str]) -> Share {
        // The team comes first, so that its backlog does not stand in a host's queue.
        let mut permits = Vec::from_iter(self.teams.of(team, MAX_TRANSFERS_OF_TEAM).acquire_owned().await);
        // All transfers take the hosts in the same order, so none waits for another that waits for it.
        let hosts: BTreeSet<&str> = hosts.iter().copied().collect();
        for host in hosts {
            permits.extend(self.hosts.of(host, MAX_TRANSFERS_OF_HOST).acquire_owned().await);
        }
        Share { _permits: permits }
    }

    /// Takes a slot of a team and one of a host, if both are free now.
    pub(crate) fn try_acquire(&self, team: &str, host: &str) -> Option<Share> {
        let of_team = self.teams.of(team, MAX_TRANSFERS_OF_TEAM).try_acquire_owned().ok()?;
        let of_host = self.hosts.of(host, MAX_TRANSFERS_OF_HOST).try_acquire_owned().ok()?;
        Some(Share { _permits: vec![of_team, of_host] })
    }
}

impl Slots {
    fn of(&self, name: &str, count: usize) -> Arc<Semaphore> {
        let mut slots = self.0.lock().ignore_poison();
        slots.retain(|_, semaphore| semaphore.strong_count() > 0);
        let semaphore = slots.get(name).and_then(Weak::upgrade).unwrap_or_else(|| Arc::new(Semaphore::new(count)));
        slots.insert(name.to_owned(), Arc::downgrade(&semaphore));
        semaphore
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn busy_team_does_not_delay_another() {
        let shares = Shares::default();
        let acquire = |team| shares.acquire(team, &["lab", "lab"]).now_or_never();
        let mut held: Vec<Share> = (0..MAX_TRANSFERS_OF_HOST).filter_map(|_| acquire("busy")).collect();
        assert_eq!(held.len(), MAX_TRANSFERS_OF_TEAM);
        assert!(acquire("other").is_some());
        held.pop();
        assert!(acquire("busy").is_some());
    }
}
