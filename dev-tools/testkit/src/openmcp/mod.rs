//! A stand-in for openmcp-operator 1.3, for the tests and the benchmark of the cluster provider for OpenMCP.
//!
//! It writes the same objects in the same order as the real program, and has the same weaknesses:
//!
//! - The ControlPlane controller reads its kubeconfig for the onboarding cluster only at startup.
//! - It watches neither Secrets nor Clusters, so it copies a token only when it reconciles a ControlPlane.
//! - Finalizers are patched without a resourceVersion, and an AccessRequest does not wait for a ready Cluster.
//!
//! The stand-in has no tasks of its own. A test calls it where the real program would get an event or a timer, so it
//! reacts sooner. Its hashed names have the real form, but come from another hash function. ControlPlanes support only
//! tokens, and nothing deletes an AccessRequest at the end of its `ttl`.

mod control_planes;
mod names;
mod resource;
mod routing;
mod scheduler;
mod setup;

pub use control_planes::{Connect, Controller, connect_over_network};
pub use names::{ControlPlane, SYSTEM_NAMESPACE};
pub use resource::{Resource, apply};
pub use routing::route_access;
pub use setup::{install, mapping_flags, reconcile_interval};
