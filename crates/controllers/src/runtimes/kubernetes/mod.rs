//! The kubernetes runtime, which runs each component as a StatefulSet on the hosting cluster.

mod cache;
mod etcd;
mod objects;
mod runtime;

pub(crate) use runtime::KubernetesRuntime;
