//! The storage section of `allot top`: the usage of each quota, and warnings about the store.

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_core::quota::{FULL_PERCENT, QuotaUsage, USAGE_CONFIG_MAP, USAGE_KEY, UsageReport};
use anyhow::{Context as _, anyhow};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client};
use serde_json::json;

use super::rows::sort_and_limit;
use super::table::{Row, Table};
use crate::cli::{SortBy, Top};
use crate::{client, output};

/// Reads the report from `/usage`, or from its ConfigMap in external mode. Returns `None` if the user cannot read it.
pub(crate) async fn read(client: &Client) -> anyhow::Result<Option<UsageReport>> {
    let mut text = optional(client.request_text(http::Request::get("/usage").body(Vec::new())?).await)?;
    if text.is_none() {
        let config_maps = Api::<ConfigMap>::namespaced(client.clone(), SYSTEM_NAMESPACE);
        text = optional(config_maps.get(USAGE_CONFIG_MAP).await)?.and_then(|map| map.data?.remove(USAGE_KEY));
    }
    text.map(|text| serde_json::from_str(&text)).transpose().context("cannot decode the storage usage")
}

fn optional<T>(response: kube::Result<T>) -> anyhow::Result<Option<T>> {
    match response {
        Ok(value) => Ok(Some(value)),
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => Ok(None),
        Err(error) => Err(anyhow!("cannot read the storage usage: {}", client::explain(&error))),
    }
}

/// Builds the section. The report is already sorted by utilization, which serves for every order except by name.
pub(super) fn table(report: &UsageReport, arguments: &Top) -> Table {
    let is_selected = |quota: &&QuotaUsage| {
        let owner = quota.request.as_ref().unwrap_or(&quota.cluster);
        arguments.namespace.as_deref().is_none_or(|namespace| owner.split('/').next() == Some(namespace))
    };
    let quotas: Vec<&QuotaUsage> = report.quotas.iter().filter(is_selected).collect();
    let (sorted, omitted) = sort_and_limit(&quotas, arguments.limit, |quota| {
        (arguments.sort == SortBy::Name).then(|| (quota.cluster.clone(), quota.request.clone()))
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
    let mut title = format!("Storage: {} in {}, {full} full", size(bytes), output::counted(quotas.len(), "quota"));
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

/// Formats bytes with a binary suffix and at most one decimal, such as `1.5Mi`.
pub(crate) fn size(bytes: u64) -> String {
    let power = (bytes.max(1).ilog2() / 10).min(4);
    let number = format!("{:.1}", bytes as f64 / (1u64 << (10 * power)) as f64);
    format!("{}{}", number.trim_end_matches(".0"), ["", "Ki", "Mi", "Gi", "Ti"][power as usize])
}

#[cfg(test)]
mod tests {
    #[test]
    fn formats_sizes() {
        let sizes = [0, 1000, 1536, 256 << 20, 5000 << 40].map(super::size);
        assert_eq!(sizes, ["0", "1000", "1.5Ki", "256Mi", "5000Ti"]);
    }
}
