//! Decisions of the seed agent, which runs the control planes of Shoots on Seeds.

pub mod machine_settings;
mod migration;
mod plan;
mod protection;
mod record;
mod status;
pub mod workers;

pub use migration::{Hosting, MigrationBlocker, check_migration, check_transfer};
pub use plan::{Observed, Plan, decide, version_fault};
pub use protection::{FINALIZER, bypassed_cleanup, hosting_cluster};
pub use record::{Move, MovePhase, Record, Site, technical_id};
pub use status::{Outcome, PlaneState, SeedFault, seed_status, shoot_status};
