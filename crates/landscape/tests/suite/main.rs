//! Tests on an in-process API server.

mod catalog;
mod grants;
mod lease;
mod provider_events;
mod restart;
