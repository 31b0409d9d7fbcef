//! Renders the use of a cluster's quota on its host, as the Cluster reports it.

use allotment_fields::Fields as _;
use allotment_machinery::json::{Map, Value};

use crate::settings::{Settings, is_measured, quantity};

/// Returns the report for the status of the host's ResourceQuota.
pub(crate) fn render(status: &Value, settings: &Settings) -> Value {
    let mut report = status.clone();

    // The other entries exist only so that the host measures their use.
    if let Some(hard) = entries_mut(&mut report, "hard") {
        hard.retain(|entry, _| settings.quota.contains_key(entry));
    }
    report
}

/// Returns whether two reports differ at most in counts of objects that explain no rejection.
pub(crate) fn is_recount(old: &Value, new: &Value) -> bool {
    without_counts(old) == without_counts(new)
}

fn without_counts(report: &Value) -> Value {
    let mut rest = report.clone();
    if let Some(used) = entries_mut(&mut rest, "used") {
        used.retain(|entry, _| is_amount(entry) || is_full(report, entry));
    }
    rest
}

/// Returns whether an entry measures what Pods and claims take.
fn is_amount(entry: &str) -> bool {
    is_measured(entry) || entry == "count/pods" || entry.starts_with("limits.")
}

fn entries_mut<'a>(report: &'a mut Value, field: &str) -> Option<&'a mut Map> {
    report.get_mut(field)?.as_object_mut()
}

fn is_full(report: &Value, entry: &str) -> bool {
    let read = |field: &str| Some(quantity(report.entry(field, entry)?)?.nanos());
    let (Some(used), Some(hard)) = (read("used"), read("hard")) else { return false };
    used > 0 && used >= hard
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::parse;

    fn report(used: &str) -> Value {
        parse(&format!("{{hard: {{pods: '50', configmaps: '200', services: '50'}}, used: {{{used}}}}}"))
    }

    #[test]
    fn only_a_count_below_its_limit_is_a_recount() {
        for (old, new, expected) in [
            ("configmaps: '0', services: '2'", "configmaps: '1', services: '3'", true),
            ("services: '49'", "services: '50'", false),
            ("services: '50'", "services: '49'", false),
            ("pods: '1'", "pods: '0'", false),
            ("count/pods: '1'", "count/pods: '0'", false),
            ("limits.memory: 1Gi", "limits.memory: '0'", false),
            ("requests.storage: 1Gi", "requests.storage: 2Gi", false),
        ] {
            assert_eq!(is_recount(&report(old), &report(new)), expected, "from {old} to {new}");
        }
    }
}
