//! The decisions of the HorizontalPodAutoscaler controller (`k8s.io/kubernetes/pkg/controller/podautoscaler`), with
//! the default flags of kube-controller-manager.
//!
//! It is no [`crate::Controller`], because its inputs are not stored objects. The caller reads the target's Scale,
//! answers the [`queries`], calls [`decide`], writes the Scale, and keeps the [`History`] for the next decision.

mod behavior;
mod metrics;
mod query;
mod reconcile;
mod replicas;
#[cfg(test)]
mod tests;

pub use behavior::History;
pub use query::{MAX_METRICS, Metric, Query, Samples, queries};
pub use reconcile::{Decision, Observed, decide, pod_selector};
