//! Tests of admission through its public API.

mod access;
mod catalog;
mod configs;
mod definitions;
mod placement;
mod review;
