//! Decisions of the provider `gardener`, which gives each Cluster a Shoot.
//!
//! The garden can be a Gardener installation, whose objects have other fields than ours, so they are handled as JSON.

mod health;
pub mod machines;
mod profiles;
mod template;

pub use health::{is_version_confirmed, quote_garden, shoot_health, shoot_removal};
pub use profiles::{CloudProfileSource, WORKERLESS_SUFFIX, offered_versions, profiles};
pub use template::{Placeholders, keep_image_versions, render_shoot, shoot_name, without_workers};
