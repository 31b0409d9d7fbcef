//! The benchmarks that measure one library in this process.

pub(crate) mod decisions;
pub(crate) mod empty_tenants;
pub(crate) mod renders;
pub(crate) mod store;
