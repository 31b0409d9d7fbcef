//! The storage section of `allot top`: the usage of each quota, and warnings about the store.

use allotment_core::quota::{FULL_PERCENT, QuotaUsage, UsageReport};
use allotment_machinery::printable::counted;
use serde_json::json;

use super::options::{Options, SortBy};
use super::table::{Row, Table, sort_and_limit};
use crate::format::size;

/// Builds the section. The report is already sorted by utilization, which serves for every order except by name.
pub(super) fn table(report: &UsageReport, options: &Options) -> Table {
    let is_selected = |quota: &&QuotaUsage| {
        let owner = quota.request.as_ref().unwrap_or(&quota.cluster);
        options.namespace.as_deref().is_none_or(|namespace| owner.split('/').next() == Some(namespace))
    };
    let quotas: Vec<&QuotaUsage> = report.quotas.iter().filter(is_selected).collect();
    let (sorted, omitted) = sort_and_limit(&quotas, options.limit, |quota| {
        (options.sort == SortBy::Name).then(|| (quota.cluster.clone(), quota.request.clone()))
    });
    let or_dash = |text: &Option<String>| text.as_deref().unwrap_or("-").to_owned();
    let rows = sorted.into_iter().map(|quota| Row {
        cells: vec![
            quota.cluster.clone(),
            or_dash(&quota.request),
            format!("{}%", quota.percent()),
            format!("{}/{}", size(quota.bytes), size(quota.limits.max_bytes)),
            format!("{}/{}", quota.objects, quota.limits.max_objects),
            or_dash(&quota.prefix),
        ],
        value: json!(quota),
    });
    let full = quotas.iter().filter(|quota| quota.percent() >= FULL_PERCENT).count();
    let bytes = quotas.iter().map(|quota| quota.bytes).sum();
    let mut title = format!("Storage: {} in {}, {full} full", size(bytes), counted(quotas.len(), "quota"));
    if report.omitted > 0 {
        title = format!("{title}; {} emptier ones are not reported", report.omitted);
    }
    Table {
        field: "storage",
        title,
        visible: true,
        heading: &["CLUSTER", "REQUEST", "USED", "BYTES", "OBJECTS", "PREFIX"],
        wide: 1,
        rows: rows.collect(),
        omitted,
        totals: json!({
            "total": quotas.len(), "full": full, "bytes": bytes, "unreported": report.omitted,
            "storeProblem": report.store_problem,
        }),
    }
}

#[cfg(test)]
mod tests {
    use crate::format;

    #[test]
    fn formats_sizes() {
        let sizes = [0, 1000, 1536, 256 << 20, 5000 << 40].map(format::size);
        assert_eq!(sizes, ["0", "1000", "1.5Ki", "256Mi", "5000Ti"]);
    }
}
