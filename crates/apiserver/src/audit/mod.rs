//! The audit log: one `audit.k8s.io/v1` Event per line, for the requests that a policy selects.
//!
//! # Guarantees
//! - No event contains a request's credentials, or the body or error message of a request for Secrets or tokens.
//! - A request never waits for the log. Events that do not fit the queue are dropped and counted.
//! - Without an audit log, a request allocates and records nothing.

mod event;
mod file;
mod log;
mod policy;
mod policy_file;
mod request;

pub use file::{AuditFile, Rotation};
pub use log::AuditLog;
pub use policy::AuditPolicy;
pub use policy_file::AuditPolicyError;
pub(crate) use request::{AUDIT_ID, Audit, audit_id};
