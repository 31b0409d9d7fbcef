//! Internal: the decisions about worker nodes. The compatibility promises do not cover this module.

pub mod images;
mod machine;
mod network;
mod problem;

pub use machine::{MAX_LOCAL_NODES, Machine};
pub use network::{NodeNetwork, TUNNEL_AUDIENCE, TUNNEL_SERVICE_ACCOUNT};
pub use problem::NodeProblem;
