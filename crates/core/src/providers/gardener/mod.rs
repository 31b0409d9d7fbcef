//! Decisions of the provider `gardener`, which gives each Cluster a Shoot.
//!
//! The garden can be a Gardener installation, whose objects have other fields than ours, so they are handled as JSON.

mod health;
pub mod machines;
mod profiles;
mod report;
mod retries;
mod seeds;
mod template;

pub use health::{
    failed_operation, is_health_unknown, is_version_confirmed, quote_garden, shoot_health, shoot_removal,
};
pub use profiles::{CloudProfileSource, WORKERLESS_SUFFIX, offered_versions, profiles};
pub use report::{ShootFault, ShootReport};
pub use retries::{RetryPlan, decide_retry};
pub use seeds::{SeedLabels, SeedRequirements, candidate_seeds};
pub use template::{Placeholders, keep_image_versions, render_shoot, shoot_name, without_workers};
