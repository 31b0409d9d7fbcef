//! The rules of ResourceQuotas and LimitRanges. [`crate::resource_quota`] and the write handlers apply them.

mod compute;
pub(crate) mod limit_range;
mod quota;
mod usage;

pub(crate) use compute::{pod_requests, resource_list};
pub(crate) use quota::{Change, ResourceQuota};
pub(crate) use usage::{Consumption, Totals, is_counted_only};

/// Returns what an object of `resource` counts against each entry of a ResourceQuota, such as `requests.cpu`.
pub fn quota_usage(
    resource: &str,
    object: &allotment_machinery::json::Map,
) -> std::collections::BTreeMap<String, allotment_machinery::quantity::Quantity> {
    Consumption::of(resource, object).usage(jiff::Timestamp::MIN).clone()
}
