//! Measures virtual clusters beside their host. Run these benchmarks under `cargo xtask node`.

mod bench;
pub(super) mod first_pod;
pub(super) mod idle;
mod kwok;
pub(super) mod pod_memory;
pub(super) mod rollout;
