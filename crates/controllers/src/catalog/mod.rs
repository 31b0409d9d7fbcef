//! The catalog: private profiles are rendered again when their CloudProfile changes, versions that expired are taken out,
//! a deletion waits for those who use the profile. What is to be done `allotment-core` decides.
//!
//! It has a world and queues of its own, so that neither waits for the other's locks nor its lists.

mod cache;
mod cached;
mod expiry_timer;
mod profiles;
mod refresh;
mod undecodable;

pub(crate) use cache::CatalogWorld;
pub(crate) use cached::{follow_private, follow_profiles, follow_shoots};
pub(crate) use expiry_timer::keep_dates;
pub(crate) use profiles::Profiles;
pub(crate) use refresh::hear_of_users;
pub(crate) use undecodable::UnreadShoots;

/// Kinds that are followed for the catalog.
pub(crate) const KINDS: usize = 3;
