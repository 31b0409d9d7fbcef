//! Decides whether a write fits its allowances in etcd (docs/adr/shares.md#space-in-etcd).
//!
//! Each limit is a fraction of the holder's *room*: what it holds, plus what remains free. A holder therefore never
//! takes the last of the space, however many others there are.

use allotment_store::{DatabaseSpace, Occupancy};

/// The limits on the bytes that were written since etcd's last compaction.
const ORDINARY_WRITES: Rule = Rule { percent: DatabaseSpace::WORKING_PERCENT, part: (1, 8), owner: Some((1, 4)) };
/// Deletions and revocations must work for a holder that has used up its ordinary allowance.
const CLEANUP_WRITES: Rule = Rule { percent: 85, part: (1, 4), owner: Some((1, 2)) };
/// This is more than a namespace's users can write, so their own writes never hold back the controllers.
const CONTROLLER_WRITES: Rule = Rule { percent: 87, part: (1, 3), owner: None };
/// A part that writes little keeps working, even if its owner's other clusters or other programs have taken the rest.
const LIGHT_WRITES: Rule = Rule { percent: 90, part: (1, 512), owner: None };
const LIGHT_CLEANUP_WRITES: Rule = Rule { percent: 95, ..LIGHT_WRITES };

/// The limits on stored bytes, which are the same fractions as for the server's memory.
const ORDINARY_STORAGE: Rule = Rule { percent: 60, part: (1, 2), owner: Some((2, 3)) };
/// A few large owners can leave almost nothing of that, so smaller ones can grow further.
const SMALL_STORAGE: Rule = Rule { percent: MAX_STORED_PERCENT, part: (1, 8), owner: Some((1, 8)) };
/// The percentage of the quota that current objects can take. History needs the rest.
pub(super) const MAX_STORED_PERCENT: u64 = 70;

/// A numerator and a denominator.
type Fraction = (u64, u64);

#[derive(Clone, Copy)]
struct Rule {
    /// The percentage of etcd's quota at which nothing remains free.
    percent: u64,
    /// The fraction of its room that a cluster, a tenant or a part of the platform can hold.
    part: Fraction,
    owner: Option<Fraction>,
}

/// The purpose of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Urgency {
    Ordinary,
    /// It starts a deletion, shrinks an object, or may revoke access.
    Cleanup,
    /// A controller of the platform rewrites a large object.
    Controller,
}

/// What the holders of a write occupy.
#[derive(Clone, Copy, Debug)]
pub(super) struct Holdings {
    pub(super) part: Occupancy,
    pub(super) owner: Option<Occupancy>,
}

/// A limit that a write would exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Excess {
    pub(super) is_of_owner: bool,
    pub(super) held: u64,
    pub(super) limit: u64,
}

/// Checks the allowance of written bytes. `pending` is the size of this write and of all others in flight.
///
/// Only what a holder has already written counts toward its limit, so that any object can be written in a small etcd.
pub(super) fn check_write(
    space: DatabaseSpace,
    holdings: Holdings,
    pending: u64,
    urgency: Urgency,
) -> Result<(), Excess> {
    let part = holdings.part.written;
    let owner = holdings.owner.map(|owner| owner.written);
    let check = |rule: Rule| {
        let free = space.free_below(rule.percent).saturating_sub(pending);
        rule.check(part, owner, free, 1)
    };

    match urgency {
        Urgency::Ordinary => check(LIGHT_WRITES).or_else(|_| check(ORDINARY_WRITES)),
        Urgency::Cleanup => check(LIGHT_CLEANUP_WRITES).or_else(|_| check(CLEANUP_WRITES)),
        Urgency::Controller => check(LIGHT_CLEANUP_WRITES).or_else(|_| check(CONTROLLER_WRITES)),
    }
}

/// Returns whether an owner that has `written` this much may write a whole snapshot at once.
pub(super) fn fits_bulk_write(space: DatabaseSpace, written: u64, pending: u64) -> bool {
    let free = space.free_below(ORDINARY_WRITES.percent).saturating_sub(pending);
    written < ORDINARY_WRITES.owner_limit(written, free)
}

/// Checks the allowance of stored bytes.
pub(super) fn check_growth(space: DatabaseSpace, holdings: Holdings, growth: u64) -> Result<(), Excess> {
    let part = holdings.part.stored;
    let owner = holdings.owner.map(|owner| owner.stored);
    let check = |rule: Rule| {
        let free = space.share(rule.percent).saturating_sub(space.own.stored);
        rule.check(part, owner, free, growth)
    };

    match (check(ORDINARY_STORAGE), check(SMALL_STORAGE)) {
        // The higher limit is the one that the holder has to get below.
        (Err(ordinary), Err(small)) => Err(std::cmp::max_by_key(ordinary, small, |excess| excess.limit)),
        _ => Ok(()),
    }
}

/// Returns the most that an owner which holds `held` can hold for ordinary writes.
pub(super) fn owner_limits(space: DatabaseSpace, held: Occupancy) -> Occupancy {
    let stored_limit = |rule: Rule| {
        let free = space.share(rule.percent).saturating_sub(space.own.stored);
        rule.owner_limit(held.stored, free)
    };
    Occupancy {
        stored: stored_limit(ORDINARY_STORAGE).max(stored_limit(SMALL_STORAGE)),
        written: ORDINARY_WRITES.owner_limit(held.written, space.free_below(ORDINARY_WRITES.percent)),
    }
}

impl Rule {
    fn check(self, part: u64, owner: Option<u64>, free: u64, added: u64) -> Result<(), Excess> {
        let limit = fraction_of(part + free, self.part);
        if part + added > limit {
            return Err(Excess { is_of_owner: false, held: part, limit });
        }

        let Some(held) = owner else { return Ok(()) };
        let limit = self.owner_limit(held, free);
        if held + added > limit {
            return Err(Excess { is_of_owner: true, held, limit });
        }
        Ok(())
    }

    fn owner_limit(self, held: u64, free: u64) -> u64 {
        self.owner.map_or(u64::MAX, |fraction| fraction_of(held + free, fraction))
    }
}

fn fraction_of(amount: u64, (numerator, denominator): Fraction) -> u64 {
    amount * numerator / denominator
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// An etcd with the default quota, which is never compacted.
    struct Model {
        space: DatabaseSpace,
    }

    /// An owner with some clusters.
    #[derive(Clone)]
    struct Team(Vec<Occupancy>);

    impl Team {
        fn with_clusters(count: usize) -> Self {
            Team(vec![Occupancy::default(); count])
        }

        fn total(&self) -> Occupancy {
            self.0.iter().fold(Occupancy::default(), |sum, cluster| sum + *cluster)
        }

        fn holdings(&self, cluster: usize) -> Holdings {
            Holdings { part: self.0[cluster], owner: Some(self.total()) }
        }
    }

    impl Model {
        fn new() -> Self {
            Model { space: DatabaseSpace { quota: 2048 * MIB, used: 0, own: Occupancy::default() } }
        }

        fn add(&mut self, cluster: &mut Occupancy, amount: Occupancy) {
            *cluster += amount;
            self.space.own += amount;
            self.space.used += amount.stored + amount.written;
        }

        /// Updates a large object in each cluster for as long as that is allowed. Returns the written MiB.
        fn flood(&mut self, team: &mut Team, urgency: Urgency) -> u64 {
            let before = team.total().written;
            for cluster in 0..team.0.len() {
                while check_write(self.space, team.holdings(cluster), MIB, urgency).is_ok() {
                    self.add(&mut team.0[cluster], Occupancy { stored: 0, written: MIB });
                }
            }
            (team.total().written - before) / MIB
        }

        /// Creates large objects in each cluster for as long as that is allowed. Returns the stored MiB.
        fn fill(&mut self, team: &mut Team) -> u64 {
            let before = team.total().stored;
            for cluster in 0..team.0.len() {
                while check_growth(self.space, team.holdings(cluster), MIB).is_ok() {
                    self.add(&mut team.0[cluster], Occupancy { stored: MIB, written: 0 });
                }
            }
            (team.total().stored - before) / MIB
        }
    }

    #[test]
    fn a_cluster_writes_a_tenth_of_the_quota_and_its_owner_a_fifth() {
        assert_eq!(Model::new().flood(&mut Team::with_clusters(1), Urgency::Ordinary), 205);
        assert_eq!(Model::new().flood(&mut Team::with_clusters(3), Urgency::Ordinary), 410);
    }

    #[test]
    fn a_cluster_stores_three_tenths_of_the_quota_and_its_owner_two_fifths() {
        assert_eq!(Model::new().fill(&mut Team::with_clusters(1)), 614);
        assert_eq!(Model::new().fill(&mut Team::with_clusters(3)), 819);
    }

    #[test]
    fn a_cluster_at_its_limit_can_clean_up_and_its_team_can_still_work() {
        let mut model = Model::new();
        let mut team = Team::with_clusters(3);
        model.flood(&mut team, Urgency::Ordinary);
        team.0.push(Occupancy::default());

        let excess = check_write(model.space, team.holdings(0), 1000, Urgency::Ordinary).unwrap_err();
        assert!(!excess.is_of_owner && excess.held == 205 * MIB, "{excess:?}");
        assert_eq!(check_write(model.space, team.holdings(0), MIB, Urgency::Cleanup), Ok(()));
        assert_eq!(check_write(model.space, team.holdings(3), MIB, Urgency::Ordinary), Ok(()));
    }

    #[test]
    fn ten_teams_leave_room_for_a_neighbor() {
        // They leave the least if each has finished before the next one starts.
        for clusters in [1, 10] {
            let mut model = Model::new();
            let mut teams = vec![Team::with_clusters(clusters); 10];
            for team in &mut teams {
                model.flood(team, Urgency::Ordinary);
            }
            let written = model.flood(&mut Team::with_clusters(1), Urgency::Ordinary);
            assert!(written >= 8, "{clusters}: {written}");

            let mut model = Model::new();
            for team in &mut teams {
                model.fill(team);
            }
            let stored = model.fill(&mut Team::with_clusters(1));
            assert!(stored >= 10, "{clusters}: {stored}");
        }
    }

    #[test]
    fn no_number_of_teams_takes_the_platforms_reserve() {
        let mut model = Model::new();
        let mut teams = vec![Team::with_clusters(10); 200];
        for team in &mut teams {
            model.fill(team);
        }
        for urgency in [Urgency::Ordinary, Urgency::Cleanup] {
            for team in &mut teams {
                model.flood(team, urgency);
            }
        }
        assert!(model.space.used <= model.space.share(95), "{:?}", model.space);
        assert!(model.space.used > model.space.share(85), "{:?}", model.space);
    }

    #[test]
    fn a_team_cannot_use_up_the_allowance_of_the_controllers() {
        let mut model = Model::new();
        let mut team = Team::with_clusters(1);
        model.flood(&mut team, Urgency::Ordinary);
        model.flood(&mut team, Urgency::Cleanup);

        let written = model.flood(&mut team, Urgency::Controller);
        assert!((100..200).contains(&written), "{written}");
    }

    #[test]
    fn only_cleanups_use_the_last_space_that_another_program_has_left() {
        let mut model = Model::new();
        model.space.used = model.space.share(92);
        let holdings = Team::with_clusters(1).holdings(0);

        assert!(check_write(model.space, holdings, 1000, Urgency::Ordinary).is_err());
        assert_eq!(check_write(model.space, holdings, 1000, Urgency::Cleanup), Ok(()));
    }
}
