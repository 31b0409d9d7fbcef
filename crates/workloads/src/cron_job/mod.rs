//! The controller that starts Jobs on a schedule.

mod reconcile;
mod schedule;
#[cfg(test)]
mod tests;

pub(crate) use reconcile::CRON_JOBS;
pub use schedule::{Schedule, time_zone};
