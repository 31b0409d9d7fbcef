//! Integration tests for the decision logic. The request, Cluster and access tests use an in-memory store that models
//! preconditions, UIDs, finalizers and owner references.

mod access;
mod agent;
mod catalog;
mod clusters;
mod copies;
mod enqueue;
mod fleet;
mod limits;
mod machine_settings;
mod offers;
mod opt_in;
mod payloads;
mod placement;
mod properties;
mod reserved_seeds;
mod restrictions;
mod retention;
mod scheduling;
mod spares;
mod status;
mod store;
mod tenancy;
mod transfer;
mod updater;
mod upgrades;
mod virtual_clusters;
mod what_if;
