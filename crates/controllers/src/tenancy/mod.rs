//! The controllers of Projects, ProjectGroups and SeedBindings.

mod cache;
mod controller;
mod setup;

pub(crate) use setup::register;
