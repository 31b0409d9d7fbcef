//! Kinds of the core API group, and the related Lease, EndpointSlice and `events.k8s.io` Event kinds.

pub(super) mod account;
pub(super) mod config;
pub(super) mod endpoints;
pub(super) mod event;
pub(super) mod namespace;
pub(super) mod node;
pub(super) mod pod;
pub(super) mod quota;
pub(super) mod resources;
pub(super) mod service;
