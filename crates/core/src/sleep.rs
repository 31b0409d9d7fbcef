//! The sleep settings of a virtual cluster, from its request and its Purposes (docs/adr/virtual-clusters.md#sleep).

use std::time::Duration;

use allotment_api::hosts::URLS;
use allotment_api::requests::{Cluster, PurposeSpec, SleepSettings};
use allotment_lifecycle::{MIN_IDLE_TIME, SleepPolicy};

use crate::lifetimes;
use crate::metadata::annotation;

/// The idle time of a cluster that wakes on a visit, unless its request or a Purpose sets one.
const DEFAULT_VISIT_IDLE_TIME: Duration = Duration::from_mins(30);

/// Returns the policy of a request in `namespace` with these settings and Purposes.
pub fn policy_of_request(
    namespace: Option<&str>,
    own: Option<&SleepSettings>,
    purposes: &[&PurposeSpec],
) -> SleepPolicy {
    let is_exempt = namespace.is_some_and(|namespace| lifetimes::EXEMPT_NAMESPACES.contains(&namespace));
    policy_of(own, if is_exempt { &[] } else { purposes })
}

/// Parses an idle time. Returns `None` for `never`, and for an invalid one.
pub fn parse_idle_time(text: &str) -> Option<Duration> {
    lifetimes::parse(text).filter(|time| *time >= MIN_IDLE_TIME)
}

/// Returns the host names in the URLs of a Cluster. They can be wildcards.
pub(crate) fn published_names(cluster: &Cluster) -> impl Iterator<Item = &str> {
    let urls = annotation(&cluster.metadata, URLS).unwrap_or_default().split(' ');
    let authorities = urls.filter_map(|url| url.strip_prefix("http://").or_else(|| url.strip_prefix("https://")));
    authorities.filter_map(|authority| authority.split(':').next())
}

fn policy_of(own: Option<&SleepSettings>, purposes: &[&PurposeSpec]) -> SleepPolicy {
    let own = own.cloned().unwrap_or_default();
    let on_visit = own.on_visit.unwrap_or_else(|| purposes.iter().any(|purpose| purpose.wake_on_visit));
    let of_purposes = purposes.iter().filter_map(|purpose| parse_idle_time(purpose.sleep_after_idle.as_ref()?));
    let idle_time = match &own.after_idle {
        Some(text) => parse_idle_time(text),
        None => of_purposes.min().or(on_visit.then_some(DEFAULT_VISIT_IDLE_TIME)),
    };

    SleepPolicy {
        has_request: true,
        is_requested: own.requested,
        interrupts_jobs: own.interrupt_jobs,
        idle_time,
        is_default: own.after_idle.is_none() && own.on_visit != Some(true),
        woken_at: own.woken_at.map(|time| time.0),
        on_visit,
        starts_asleep: own.start_asleep,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_replaces_the_lowest_time_of_its_purposes() {
        let purposes: Vec<PurposeSpec> =
            serde_json::from_str(r#"[{"sleepAfterIdle": "2h"}, {}, {"sleepAfterIdle": "1h"}]"#).unwrap();
        for (own, expected) in
            [("{}", Some(3600)), (r#"{"afterIdle": "3h"}"#, Some(10_800)), (r#"{"afterIdle": "never"}"#, None)]
        {
            let policy = policy_of(Some(&serde_json::from_str(own).unwrap()), &Vec::from_iter(&purposes));
            assert_eq!((policy.idle_time, policy.is_default), (expected.map(Duration::from_secs), own == "{}"));
        }
    }

    #[test]
    fn request_or_any_purpose_turns_visits_on() {
        let cases = [
            (r#"{"onVisit": true}"#, "[]", true, Some(1800), false),
            (r#"{"onVisit": true}"#, r#"[{"sleepAfterIdle": "2h"}]"#, true, Some(7200), false),
            ("{}", r#"[{}, {"wakeOnVisit": true}]"#, true, Some(1800), true),
            (r#"{"onVisit": false}"#, r#"[{"wakeOnVisit": true}]"#, false, None, true),
        ];
        for (own, purposes, on_visit, seconds, is_default) in cases {
            let purposes: Vec<PurposeSpec> = serde_json::from_str(purposes).unwrap();
            let policy = policy_of(Some(&serde_json::from_str(own).unwrap()), &Vec::from_iter(&purposes));
            assert_eq!(policy.on_visit, on_visit, "{own}");
            assert_eq!(policy.idle_time, seconds.map(Duration::from_secs), "{own}");
            assert_eq!(policy.is_default, is_default, "{own}");
        }
    }
}
