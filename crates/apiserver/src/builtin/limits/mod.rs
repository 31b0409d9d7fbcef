//! The rules of ResourceQuotas and LimitRanges. [`crate::resource_quota`] and the write handlers apply them.

mod compute;
pub(crate) mod limit_range;
mod quota;
mod usage;

pub(crate) use compute::{pod_requests, resource_list};
pub(crate) use quota::{Change, ResourceQuota};
pub(crate) use usage::{Consumption, Totals, is_counted_only};
