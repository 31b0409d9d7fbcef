//! The catalog area. Its controllers render private profiles, remove expired versions, and block the deletion of
//! profiles that are in use. `allotment_core::catalog` makes the decisions.

mod cache;
mod cached;
mod expiry_timer;
mod maintenance;
mod profiles;
mod refresh;
mod repeats;
mod setup;
mod undecodable;

pub(crate) use setup::{PAGE_SIZE, PRIVATE_PAGE_SIZE, register};
