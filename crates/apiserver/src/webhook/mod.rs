//! The client that calls admission and conversion webhooks.
//!
//! # Guarantees
//! - The server connects only to addresses that [`address`] permits. It checks each address after name resolution.
//!   In a tenant that runs Pods, it reaches the Pods of a Service through their host instead.
//! - A call sends no credentials, follows no redirect and uses no proxy. Its duration and response size are limited.
//! - A request that waits for a webhook holds no flow control seat, so slow webhooks delay only their own tenant.
//!   In a shared cluster, those of a custom API group delay only that group.

mod address;
mod client;
mod limits;
mod target;
mod tls;
mod visits;

pub use address::{AddressRange, AddressRangeError};
pub(crate) use client::{CallError, call};
pub(crate) use limits::{RequestSlot, TenantCalls};
pub(crate) use target::Target;
pub(crate) use tls::{client_config, server_verifier};
pub(crate) use visits::{Wake, may_wake, wake};
