//! The flags that set the default storage quota of logical clusters, and the shares of users.

use allotment_apiserver::shares::ShareLimits;
use allotment_core::quota::TenantLimits;
use allotment_machinery::quantity::Quantity;
use clap::Args;

/// Limits shared by `allot up` and `allot controllers`.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct LimitFlags {
    /// Maximum number of objects in a logical cluster, or for each tenant of a shared one. A Purpose can override it
    #[arg(long, value_name = "N", default_value = "100000", value_parser = count, allow_hyphen_values = true)]
    tenant_max_objects: u64,
    /// Maximum total size of those objects, such as 1Gi. A Purpose can override it
    #[arg(long, value_name = "SIZE", default_value = "256Mi", value_parser = size, allow_hyphen_values = true)]
    tenant_max_bytes: u64,
    /// Memory from which the server derives its totals and shares, such as 4Gi. Defaults to the lowest limit of the
    /// process, its cgroup and the machine
    #[arg(long, value_name = "SIZE", value_parser = memory, allow_hyphen_values = true)]
    memory_limit: Option<u64>,
    /// Maximum number of watches of one user. A tenant can have 1.5 times as many, and a cluster 4 times
    #[arg(long, value_name = "N", default_value = "1024", value_parser = count, allow_hyphen_values = true)]
    user_max_watches: u64,
}

/// The storage limit of the platform API, which only `allot up` serves.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct PlatformLimitFlags {
    /// Maximum size that users can store in one namespace of the platform, or in all ProjectGroups of one creator
    #[arg(long, value_name = "SIZE", default_value = "32Mi", value_parser = size, allow_hyphen_values = true)]
    platform_max_bytes: u64,
}

impl PlatformLimitFlags {
    /// Returns the shares that these flags and `flags` set.
    pub(crate) fn with(self, flags: LimitFlags) -> ShareLimits {
        let mut limits = ShareLimits::from(flags);
        limits.platform_bytes = self.platform_max_bytes;
        limits
    }
}

impl From<LimitFlags> for ShareLimits {
    fn from(flags: LimitFlags) -> Self {
        let mut limits = ShareLimits::default();
        (limits.memory, limits.user_watches) = (flags.memory_limit, flags.user_max_watches);
        limits
    }
}

impl From<LimitFlags> for TenantLimits {
    fn from(flags: LimitFlags) -> Self {
        TenantLimits { max_objects: flags.tenant_max_objects, max_bytes: flags.tenant_max_bytes }
    }
}

fn count(text: &str) -> Result<u64, &'static str> {
    text.parse().ok().filter(|count| *count > 0).ok_or("must be a whole number of at least 1")
}

pub(super) fn size(text: &str) -> Result<u64, &'static str> {
    let quantity = text.parse::<Quantity>().ok().filter(|quantity| *quantity >= Quantity::from_units(1));
    let bytes = quantity.map(|quantity| quantity.units().unsigned_abs());
    bytes.ok_or("must be a quantity of at least one byte, such as 256Mi")
}

fn memory(text: &str) -> Result<u64, &'static str> {
    size(text).ok().filter(|bytes| *bytes >= 128 << 20).ok_or("must be a quantity of at least 128Mi")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_must_be_positive() {
        assert_eq!(size("256Mi"), Ok(TenantLimits::default().max_bytes));
        for text in ["", "0", "-1", "256m", "1MB"] {
            assert!(size(text).is_err() && count(text).is_err(), "{text:?}");
        }
    }
}
