//! A multi-tenant Kubernetes API server that runs in one process and has no nodes.
//!
//! [`service`] parses each request into a [`request::RequestInfo`], resolves the tenant, authenticates and authorizes
//! it. A generic handler in `endpoints` then serves the resource found in the [`registry`].

mod abandoned;
pub mod audit;
pub mod auth;
mod body;
pub mod builtin;
mod controllers;
pub mod crd;
mod discovery;
mod endpoints;
mod health;
pub mod listener;
mod lru;
mod metrics;
mod negotiation;
mod nonresource;
mod openapi;
pub mod protobuf;
mod proxy;
mod query;
pub mod registry;
pub mod request;
mod resource_quota;
mod round_robin;
pub mod server;
pub mod service;
pub mod shares;
pub mod status;
pub mod tls;
mod webhook;
mod websocket;
mod when_woken;

pub use body::ResponseBody;
pub use builtin::is_quota_resource;
pub use builtin::limits::quota_usage;
pub use builtin::pod_security::pod_security_violations;
pub use controllers::is_simulated_resource;
pub use endpoints::ImportValidator;
pub use health::ReadinessCheck;
pub use webhook::{AddressRange, AddressRangeError};
