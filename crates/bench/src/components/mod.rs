//! The benchmarks that measure one library in this process. Each reads its own arguments, which follow its name.

pub(crate) mod admissions;
pub(crate) mod decisions;
pub(crate) mod empty_tenants;
pub(crate) mod large;
pub(crate) mod renders;
pub(crate) mod throughput;
