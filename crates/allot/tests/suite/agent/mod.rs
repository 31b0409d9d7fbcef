//! The seed agent and the provider `gardener`, on logical Seeds.

mod bypass;
mod certificates;
pub(crate) mod fixture;
mod locations;
mod machines;
mod migration;
mod provider;
mod seeds;
mod workers;
