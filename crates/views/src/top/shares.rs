//! The shares section of `allot top`: the server's totals and their largest holders.

use serde_json::json;

use super::options::{Options, SortBy};
use super::table::{Row, Table, sort_and_limit};
use crate::format::size;
use crate::overview::ShareUsage;

/// Builds the section, with the fullest shares first unless they are sorted by name.
pub(super) fn table(shares: &[ShareUsage], options: &Options) -> Table {
    let percent = |share: &ShareUsage| share.limit.map(|limit| share.used.saturating_mul(100) / limit.max(1));
    let (sorted, omitted) = sort_and_limit(shares, options.limit, |share| {
        let name = (options.sort == SortBy::Name).then(|| (share.resource.clone(), share.name.clone()));
        (name, std::cmp::Reverse(percent(share)))
    });
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let rows = sorted.into_iter().map(|share| {
        let amount = |value: u64| if share.resource.ends_with("_bytes") { size(value) } else { value.to_string() };
        Row {
            cells: vec![
                share.resource.clone(),
                share.level.clone(),
                or_dash(percent(share).map(|percent| format!("{percent}%"))),
                format!("{}/{}", amount(share.used), or_dash(share.limit.map(amount))),
                or_dash(share.name.clone()),
                or_dash(share.cluster.clone()),
            ],
            value: json!(share),
        }
    });
    Table {
        field: "shares",
        title: "Shares: the server's totals and their largest holders".to_owned(),
        visible: true,
        heading: &["RESOURCE", "LEVEL", "USED", "AMOUNT", "HOLDER", "CLUSTER"],
        wide: 0,
        rows: rows.collect(),
        omitted,
        totals: json!({"total": shares.len()}),
    }
}
