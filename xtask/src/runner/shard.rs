//! Splits the jobs of a run among several machines.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use super::Plan;
use crate::rust_tests::EXTERNAL;

/// One of several equal parts, written like `2/4`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shard {
    /// Counts from 1.
    pub(crate) number: usize,
    pub(crate) count: usize,
}

impl FromStr for Shard {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (number, count) = text.split_once('/')?;
            Some(Shard { number: number.parse().ok()?, count: count.parse().ok()? })
        };
        let shard = parse().filter(|shard| (1..=shard.count).contains(&shard.number));
        shard.ok_or("must be NUMBER/COUNT, such as 2/4, with a number from 1 to the count")
    }
}

impl Shard {
    /// Returns this shard's part of `items`. They are dealt out in turn, so similar neighbors are spread evenly.
    pub(crate) fn select<T>(self, items: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        items.into_iter().skip(self.number - 1).step_by(self.count)
    }

    /// Removes the jobs of the other shards. Recorded times play no part, because each machine has its own.
    pub(crate) fn narrow(self, plan: &mut Plan) {
        let mut costs = BTreeMap::new();
        for job in &plan.jobs {
            let cost = costs.entry(group_of(&job.name).to_owned()).or_insert((job.timeout, job.weight));
            *cost = (job.timeout, job.weight).max(*cost);
        }
        let mut groups = Vec::from_iter(costs);
        groups.sort_by_key(|(_, cost)| Reverse(*cost));

        let own: BTreeSet<String> = self.select(groups).map(|(name, _)| name).collect();
        plan.jobs.retain(|job| own.contains(group_of(&job.name)));
        // The totals of all shards must add up to those of a whole run.
        if self.number > 1 {
            plan.skipped.clear();
        }
    }
}

/// Both modes of a test stay together, because the report checks that it runs in one of them.
fn group_of(job: &str) -> &str {
    job.strip_suffix(EXTERNAL).unwrap_or(job)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::runner::{Job, Weight};

    #[test]
    fn each_job_is_in_one_shard_with_its_other_mode() {
        let names = ["a", "a (external)", "b", "c", "c (external)", "d (external)", "e"];
        let narrow = |shard: &str| {
            let jobs = names.map(|name| Job::new(name, Weight::Normal, Command::new("true")));
            let mut plan = Plan { jobs: jobs.into(), ..Plan::default() };
            shard.parse::<Shard>().unwrap().narrow(&mut plan);
            Vec::from_iter(plan.jobs.into_iter().map(|job| job.name))
        };

        assert_eq!(narrow("1/3"), ["a", "a (external)", "d (external)"]);
        assert_eq!(narrow("2/3"), ["b", "e"]);
        assert_eq!(narrow("3/3"), ["c", "c (external)"]);
        assert_eq!(narrow("1/1"), names);
    }

    #[test]
    fn rejects_a_shard_that_does_not_exist() {
        for text in ["0/4", "5/4", "1/0", "2", "a/b"] {
            assert!(text.parse::<Shard>().is_err(), "{text}");
        }
    }
}
