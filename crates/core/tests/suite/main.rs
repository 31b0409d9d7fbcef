//! Decisions about catalogs; and about requests, Clusters and access, on a small store with the rules of the Kubernetes API that
//! they rest on: compare-and-swap, UIDs, finalizers, owners.

mod access;
mod catalog;
mod clusters;
mod enqueue;
mod properties;
mod scheduling;
mod spares;
mod status;
mod store;
mod what_if;
