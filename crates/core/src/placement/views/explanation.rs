//! The verdict of every filter on every Seed, for one Shoot.

use allotment_api::reasons::PlacementReason;
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;

use super::{BindingSource, SeedSummary};
use crate::placement::filters::{Choice, Rule};
use crate::placement::rejection::Rejection;
use crate::placement::{Refusal, Scheduler, ShootEntry, Snapshot, Strategy};

/// The placement of an existing or hypothetical Shoot.
#[derive(Clone, Debug, Serialize)]
pub struct Explanation {
    /// The result.
    #[serde(flatten)]
    pub outcome: Outcome,
    /// The scheduler's strategy.
    pub strategy: Strategy,
    /// The SeedBindings that apply to the Shoot.
    pub sources: Vec<BindingSource>,
    /// All Seeds, starting with those that fail the fewest filters.
    pub seeds: Vec<SeedVerdict>,
}

/// The result of placing a Shoot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "outcome")]
pub enum Outcome {
    /// The Shoot is bound. The other Seeds get the scheduler's verdicts, although a migration ignores the region.
    Bound {
        /// Name of the Seed.
        seed: String,
    },
    /// The Shoot would be bound.
    Schedulable {
        /// Name of the Seed.
        seed: String,
    },
    /// No Seed is feasible.
    Unschedulable(Refusal),
    /// Admission would reject the Shoot.
    Rejected(Refusal),
    /// Another scheduler chooses among the feasible Seeds.
    Delegated {
        /// The Shoot's `spec.schedulerName`.
        scheduler: String,
    },
}

/// A Seed and the filters that it fails.
#[derive(Clone, Debug, Serialize)]
pub struct SeedVerdict {
    /// The Seed.
    #[serde(flatten)]
    pub seed: SeedSummary,
    /// The failed filters, in order. The Seed is feasible if there are none.
    pub failures: Vec<FailedFilter>,
}

/// A filter that a Seed fails.
#[derive(Clone, Debug, Serialize)]
pub struct FailedFilter {
    /// The machine-readable reason.
    pub reason: PlacementReason,
    /// The cause, as the predicate of a sentence about the Seed.
    pub cause: String,
    /// The change that would make the Seed pass.
    pub remedy: String,
}

impl Explanation {
    /// Evaluates a Shoot. If it is not stored, its `spec.seedName` is a request instead of a fact.
    pub fn new(snapshot: &Snapshot, mut shoot: ShootEntry, is_stored: bool, now: Timestamp) -> Self {
        let requested = shoot.seed.take_if(|_| !is_stored);
        let is_explicit = requested.is_some() || shoot.other_scheduler.is_some();
        let rule = Rule::new(snapshot, &shoot, if is_explicit { Choice::Explicit } else { Choice::Scheduler });
        let mut scheduler = Scheduler::new(snapshot, now);
        let verdicts = scheduler.candidates.iter().map(|candidate| SeedVerdict {
            seed: SeedSummary::new(snapshot, candidate.name, candidate.seed),
            failures: if shoot.migration_source() == Some(candidate.name) {
                Vec::new()
            } else {
                rule.rejections(candidate).filter_map(|it| FailedFilter::new(it, candidate.name, &shoot)).collect()
            },
        });
        let mut seeds: Vec<_> = verdicts.collect();
        seeds.sort_by_key(|verdict| (shoot.seed.as_ref() != Some(&verdict.seed.name), verdict.failures.len()));
        let outcome = match (shoot.seed.clone(), requested, shoot.other_scheduler.clone()) {
            (Some(seed), ..) => Outcome::Bound { seed },
            (None, Some(seed), _) => {
                let target = scheduler.candidates.iter().find(|candidate| candidate.name == seed);
                match target.map_or_else(|| Err(Refusal::seed_not_found(&seed)), |target| rule.check(target)) {
                    Ok(()) => Outcome::Schedulable { seed },
                    Err(refusal) => Outcome::Rejected(refusal),
                }
            }
            (None, None, Some(scheduler)) => Outcome::Delegated { scheduler },
            (None, None, None) => match scheduler.place(&shoot) {
                Ok(seed) => Outcome::Schedulable { seed: seed.to_owned() },
                Err(refusal) => Outcome::Unschedulable(refusal),
            },
        };
        Explanation { outcome, strategy: snapshot.config.strategy, sources: BindingSource::all(&rule.sources), seeds }
    }
}

impl FailedFilter {
    /// Describes a rejection of `seed`. The region does not count against the Seed that hosts the Shoot.
    fn new(rejection: Rejection<'_>, seed: &str, shoot: &ShootEntry) -> Option<Self> {
        let remedy = match (rejection, &shoot.seed) {
            (Rejection::Region { .. }, Some(host)) if host == seed => return None,
            (Rejection::Region { .. }, Some(_)) => "use `allot shoot migrate`, which ignores the region".to_owned(),
            // Unlike a refusal, an explanation derives only from objects that its reader can see.
            (Rejection::ExcludedByTenant(source), _) => {
                return Some(FailedFilter {
                    reason: rejection.reason(),
                    cause: format!("{}, whose cluster runs on the Shoot", Rejection::Excluded(source).cause()),
                    remedy: format!("use a selected Seed, or change the bindings in namespace {}", source.namespace),
                });
            }
            _ => rejection.remedy(),
        };
        Some(FailedFilter { reason: rejection.reason(), cause: rejection.cause(), remedy })
    }
}
