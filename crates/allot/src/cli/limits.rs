//! The flags that set the default storage quota of logical clusters.

use allotment_core::quota::TenantLimits;
use allotment_machinery::quantity::Quantity;
use clap::Args;

/// Storage limits shared by `allot up` and `allot controllers`.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct LimitFlags {
    /// Maximum number of objects in a logical cluster, or for each tenant of a shared one. A Purpose can override it
    #[arg(long, value_name = "N", default_value = "100000", value_parser = count, allow_hyphen_values = true)]
    tenant_max_objects: u64,
    /// Maximum total size of those objects, such as 1Gi. A Purpose can override it
    #[arg(long, value_name = "SIZE", default_value = "256Mi", value_parser = size, allow_hyphen_values = true)]
    tenant_max_bytes: u64,
}

impl From<LimitFlags> for TenantLimits {
    fn from(flags: LimitFlags) -> Self {
        TenantLimits { max_objects: flags.tenant_max_objects, max_bytes: flags.tenant_max_bytes }
    }
}

fn count(text: &str) -> Result<u64, &'static str> {
    text.parse().ok().filter(|count| *count > 0).ok_or("must be a whole number of at least 1")
}

fn size(text: &str) -> Result<u64, &'static str> {
    let quantity = text.parse::<Quantity>().ok().filter(|quantity| *quantity >= Quantity::from_units(1));
    let bytes = quantity.map(|quantity| quantity.units().unsigned_abs());
    bytes.ok_or("must be a quantity of at least one byte, such as 256Mi")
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
