//! The views. Each is a function from a [`Context`](super::context::Context) to a [`View`](super::ui::View).
//!
//! A view only reads. It runs again when a kind that it read changes, and every few seconds.

pub(super) mod access;
pub(super) mod cluster;
pub(super) mod clusters;
pub(super) mod control_plane;
pub(super) mod control_planes;
mod diagram;
mod hosts;
mod lists;
pub(super) mod new_request;
pub(super) mod overview;
pub(super) mod placement;
pub(super) mod profile;
pub(super) mod profiles;
mod reader;
pub(super) mod releases;
pub(super) mod request;
pub(super) mod requests;
mod scope;
pub(super) mod search;
pub(super) mod seeds;
pub(super) mod shoot;
mod shoots;
mod summaries;
mod timeline;
