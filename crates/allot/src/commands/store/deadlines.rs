//! Lists the deadlines that a restore brings back.

use allotment_api::names::GROUP;
use allotment_api::requests::ClusterRequest;
use allotment_core::lifetimes::deadline;
use allotment_store::{Entry, Tenant};

use crate::output::table;

const ADVICE: &str = "To keep one, run `allot extend cluster NAME -n NAMESPACE` after the start. If a restored deadline \
    ends a cluster, its data stays for seven days.";

/// The ClusterRequests in a backup that have a lifetime, as rows of a table.
#[derive(Default)]
pub(super) struct ReturningDeadlines(Vec<Vec<String>>);

impl ReturningDeadlines {
    /// Records one object of the backup.
    pub(super) fn observe(&mut self, tenant: &Tenant, entry: &Entry) {
        if tenant.is_platform()
            && entry.resource.as_str().split_once('.') == Some(("clusterrequests", GROUP))
            && let Ok(request) = serde_json::from_slice::<ClusterRequest>(&entry.body())
            && let Some(deadline) = deadline(&request)
        {
            self.0.push(vec![deadline.to_string(), entry.namespace.to_string(), entry.name.to_string()]);
        }
    }

    /// Returns a warning that lists the earliest deadline first, unless no cluster expires.
    pub(super) fn describe(mut self) -> Option<String> {
        self.0.sort();
        let rows = (!self.0.is_empty()).then(|| table(&["EXPIRES", "NAMESPACE", "NAME"], &self.0))?;
        let rows = rows.trim_end();
        Some(format!(
            "warning: these clusters will expire, even if they were extended after the backup:\n{rows}\n{ADVICE}"
        ))
    }
}
