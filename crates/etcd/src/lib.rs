//! A gRPC client for one etcd member, which the store and the control plane
//! runtimes share (docs/adr/dependencies.md#shared-clients).

pub mod admin;
mod connection;
mod metrics;
pub mod proto;

pub use connection::{ConnectError, Connection, Leader, Responses, Target, host_and_port};
pub use metrics::read_gauge;
pub use tonic::{Code, Status};
