//! Renders the use of a cluster's quota on its host, as the Cluster reports it.

use allotment_fields::Fields as _;
use allotment_lifecycle::StoppedPods;
use allotment_machinery::json::{Map, Value};

use crate::settings::{Settings, is_measured, quantity};

/// Returns the report for the status of the host's ResourceQuota.
pub(crate) fn render(status: &Value, settings: &Settings, stopped: StoppedPods) -> Value {
    let mut report = status.clone();

    // The other entries exist only so that the host measures their use.
    if let Some(hard) = entries_mut(&mut report, "hard") {
        hard.retain(|entry, _| settings.quota.contains_key(entry));
    }

    // A host miscounts the objects that are created together with a quota, and corrects that minutes later. A sleeping
    // cluster must cost no write, so it reports such a count only if that explains a rejection.
    if stopped == StoppedPods::All
        && let Some(used) = entries_mut(&mut report, "used")
    {
        used.retain(|entry, _| is_measured(entry) || is_full(status, entry));
    }
    report
}

fn entries_mut<'a>(status: &'a mut Value, field: &str) -> Option<&'a mut Map> {
    status.get_mut(field)?.as_object_mut()
}

fn is_full(status: &Value, entry: &str) -> bool {
    let read = |field: &str| Some(quantity(status.entry(field, entry)?)?.nanos());
    let (Some(used), Some(hard)) = (read("used"), read("hard")) else { return false };
    used > 0 && used >= hard
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::{parse, settings};

    fn used(counts: &str, stopped: StoppedPods) -> Value {
        let hard = "pods: '50', requests.storage: 100Gi, configmaps: '200', services: '50', services.nodeports: '0'";
        let used = format!("pods: '0', requests.storage: 1Gi, services.nodeports: '0', {counts}");
        let status = parse(&format!("{{hard: {{{hard}}}, used: {{{used}}}}}"));
        render(&status, &settings(""), stopped).take_field("used")
    }

    #[test]
    fn corrected_count_changes_only_the_report_of_a_cluster_that_runs() {
        for (stopped, changes) in
            [(StoppedPods::None, true), (StoppedPods::WithClaims, true), (StoppedPods::All, false)]
        {
            let early = used("configmaps: '0', services: '2'", stopped);
            let corrected = used("configmaps: '1', services: '3'", stopped);
            assert_eq!(early != corrected, changes, "{stopped:?}");
        }
    }

    #[test]
    fn sleeping_cluster_reports_its_amounts_and_its_full_entries() {
        let expected = parse("{pods: '0', requests.storage: 1Gi, services: '50'}");
        assert_eq!(used("configmaps: '1', services: '50'", StoppedPods::All), expected);
    }
}
