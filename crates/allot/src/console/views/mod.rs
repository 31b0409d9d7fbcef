//! The views. Each is a function from a [`Context`](super::context::Context) to a [`View`](super::ui::View).
//!
//! A view only reads. It runs again when a kind that it read changes, and every few seconds.

pub(super) mod access;
pub(super) mod cluster;
pub(super) mod clusters;
pub(super) mod new_request;
pub(super) mod overview;
pub(super) mod request;
pub(super) mod requests;
pub(super) mod search;
mod summaries;
