//! Internal: the controller for NodePools. The compatibility promises do not cover this module.

mod machines;

pub use machines::{DesiredMachine, LocalMachines, LocalNetwork, NodeOptions};
