//! Serializable views of the placement rule, for the CLI and other user interfaces.

mod diagram;
mod explanation;
mod impact;
mod map;

pub use diagram::Diagram;
pub use explanation::{Explanation, FailedFilter, Outcome, SeedVerdict};
pub use impact::{Impact, ProjectImpact, ShootImpact};
pub use map::{BindingSource, Exclusion, PlacementMap, Reach, SeedSummary};
