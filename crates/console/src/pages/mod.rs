//! The views. Each is a function from a [`Context`](super::context::Context) to a [`View`](super::ui::View).
//!
//! A view only reads. It runs again when a kind that it read changes, and every few seconds.

pub(super) mod access;
pub(super) mod cluster;
pub(super) mod clusters;
pub(super) mod control_plane;
pub(super) mod control_planes;
pub(super) mod decision;
mod deleted_clusters;
mod diagram;
pub(super) mod guest;
pub(super) mod hosts;
mod lists;
pub(super) mod members;
pub(super) mod nodes;
pub(super) mod object;
pub(super) mod overview;
pub(super) mod placement;
pub(super) mod pod;
mod pods;
pub(super) mod profile;
pub(super) mod profiles;
pub(super) mod providers;
mod reader;
pub(super) mod releases;
pub(super) mod request;
mod request_actions;
pub(super) mod request_form;
pub(super) mod requests;
mod scope;
pub(super) mod search;
pub(super) mod seeds;
pub(super) mod shoot;
mod shoots;
pub(super) mod snapshots;
mod summaries;
pub(super) mod teams;
mod timeline;
mod usage;
mod workloads;
