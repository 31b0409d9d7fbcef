//! Size limits for the warnings in one admission response.

use allotment_machinery::text::truncate_with;

/// Maximum total size of the warnings. kube-apiserver silently drops warnings beyond 4,096 characters
/// (`truncateAtTotalRunes` in k8s.io/apiserver/pkg/endpoints/filters), and other webhooks share that budget.
const MAX_TOTAL_BYTES: usize = 3 << 10;
const MAX_WARNING_BYTES: usize = 1 << 10;

/// Returns the warnings that fit, followed by a count of the rest.
///
/// `omitted` counts warnings that the caller already dropped. `hint` is appended to the count and can say where to find
/// them.
pub fn bounded(warnings: Vec<String>, omitted: usize, hint: &str) -> Vec<String> {
    let total = warnings.len() + omitted;
    let mut size = 0;
    let mut kept = Vec::new();
    for warning in warnings {
        let warning = truncate_with(warning, MAX_WARNING_BYTES, "…");
        size += warning.len();
        if size > MAX_TOTAL_BYTES {
            break;
        }
        kept.push(warning);
    }
    if kept.len() < total {
        kept.push(format!("and {} more warnings{hint}", total - kept.len()));
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_warning_counts_omitted_warnings() {
        let check = |count: usize, bytes: usize, omitted: usize, expect: (usize, Option<&str>)| {
            let kept = bounded(vec!["é".repeat(bytes / 2); count], omitted, ": see there");
            let last = kept.last().filter(|last| last.starts_with("and "));
            assert_eq!((kept.len(), last.map(String::as_str)), expect, "{count} of {bytes}, {omitted} omitted");
            assert!(kept.iter().map(String::len).sum::<usize>() < 4_000);
        };
        check(0, 0, 0, (0, None));
        check(30, 100, 0, (30, None));
        check(61, 100, 0, (31, Some("and 31 more warnings: see there")));
        check(3, 10, 7, (4, Some("and 7 more warnings: see there")));
        check(1, 5_000, 0, (1, None));
        check(4, 5_000, 1, (3, Some("and 3 more warnings: see there")));
    }
}
