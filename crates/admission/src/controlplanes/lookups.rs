//! The objects that the control plane rules look up.

use allotment_api::controlplanes::NestedControlPlane;

use crate::lookup::Results;

/// The NestedControlPlanes that were looked up in the namespace of the write, by name.
pub type LookupResults = Results<String, Option<NestedControlPlane>>;
