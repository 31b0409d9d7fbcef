//! Answers the HTTP requests that reach the platform while a cluster's routes lead to it (docs/adr/visits.md).
//!
//! A request wakes its cluster, and then gets a page or a redirect to its own URL. Nothing is forwarded, so a request
//! cannot bypass a route's password or a NetworkPolicy. `request`, `response` and `delay` are pure.

mod delay;
mod observation;
mod recorder;
mod request;
mod response;
mod service;
mod slots;

pub(crate) use response::{PROBE_ANSWER, PROBE_PATH};
pub use service::VisitService;
pub(crate) use slots::limits;
