//! The commands that show, simulate and change the placement of Shoots.

pub(super) mod kubeconfig;
pub(super) mod map;
pub(super) mod migrate;
pub(super) mod simulate;
