//! A Kubernetes API over a store: many tenants, one process, no nodes.
//!
//! A request goes through [`service`]: path to [`request::RequestInfo`], tenant, authentication,
//! authorization, then one of the generic handlers in `endpoints` on a row of the [`registry`].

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
mod query;
pub mod registry;
pub mod request;
mod round_robin;
pub mod server;
pub mod service;
pub mod status;
pub mod tls;

pub use body::ResponseBody;
pub use health::ReadinessCheck;
