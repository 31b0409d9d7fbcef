//! Internal to Allotment: the web console, which calls the API with the caller's kubeconfig.
//!
//! The compatibility promise does not cover this crate.

pub mod actions;
mod cache;
mod certificates;
mod context;
mod guard;
mod layout;
mod links;
mod location;
mod pages;
mod problem;
mod routes;
pub mod serve;
mod server;
mod shell;
mod state;
mod ui;
