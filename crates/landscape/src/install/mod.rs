//! Installation of the platform on an API server, and the checks that precede it.

pub(crate) mod conflicts;
mod crds;
pub(crate) mod definitions;
pub(crate) mod destination;
pub(crate) mod disabled;
pub(crate) mod manifests;
pub(crate) mod permissions;
pub(crate) mod roles;
pub(crate) mod watch;
