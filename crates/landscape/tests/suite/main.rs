//! Tests on an in-process API server.

mod catalog;
mod lease;
mod provider_events;
