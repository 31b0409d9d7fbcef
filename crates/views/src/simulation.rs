//! The result of `allot simulate`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use allotment_api::names;
use allotment_api::reasons::Verdict;
use allotment_api::requests::ClusterRequestSpec;
use allotment_core::requests::{WhatIf, WhatIfOutcome};
use allotment_core::write::ObjectKey;
use allotment_machinery::printable::counted;
use kube::ResourceExt;
use serde_json::{Value, json};

use crate::format::table;

/// Maximum rows per table in text output. JSON output is not truncated.
const MAX_ROWS: usize = 20;

/// The outcomes of a set of requests.
#[derive(Debug, Default)]
struct Tally {
    count: usize,
    granted: usize,
    rejected: BTreeMap<Rejection, usize>,
    /// The number of granted requests per Cluster.
    by_cluster: BTreeMap<String, usize>,
}

/// The key that groups pending and denied requests. It includes the Purposes and the full message, because the fix
/// depends on both.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rejection {
    verdict: &'static str,
    reason: String,
    purposes: Vec<String>,
    message: String,
}

impl Tally {
    fn new(simulation: &WhatIf, keys: &[ObjectKey]) -> Self {
        let mut tally = Tally { count: keys.len(), ..Tally::default() };
        for key in keys {
            let (verdict, reason, message) = match simulation.outcome(key) {
                WhatIfOutcome::Granted { cluster } => {
                    tally.granted += 1;
                    *tally.by_cluster.entry(cluster.to_string()).or_default() += 1;
                    continue;
                }
                WhatIfOutcome::Refused { verdict, reason, message } => (verdict.as_str(), reason, message),
                WhatIfOutcome::Undecided => {
                    (Verdict::Pending.as_str(), "Scheduling".to_owned(), "not decided".to_owned())
                }
            };
            let purposes = simulation.index().request(key).map(|request| request.spec.purposes.clone());
            let rejected = Rejection { verdict, reason, purposes: purposes.unwrap_or_default(), message };
            *tally.rejected.entry(rejected).or_default() += 1;
        }
        tally
    }

    fn count_with(&self, verdict: Verdict) -> usize {
        self.rejected.iter().filter(|(rejected, _)| rejected.verdict == verdict.as_str()).map(|(_, count)| count).sum()
    }

    /// Returns the groups sorted by verdict, then by descending size.
    fn reasons(&self) -> Vec<(&Rejection, usize)> {
        let mut reasons: Vec<(&Rejection, usize)> =
            self.rejected.iter().map(|(rejected, count)| (rejected, *count)).collect();
        reasons.sort_by_key(|(rejected, count)| (rejected.verdict, Reverse(*count)));
        reasons
    }

    fn as_value(&self) -> Value {
        let reason = |(rejected, count): (&Rejection, usize)| {
            let Rejection { verdict, reason, purposes, message } = rejected;
            json!({"status": verdict, "reason": reason, "purposes": purposes, "count": count, "message": message})
        };
        let reasons: Vec<Value> = self.reasons().into_iter().map(reason).collect();
        json!({"count": self.count, "granted": self.granted, "denied": self.count_with(Verdict::Denied),
            "pending": self.count_with(Verdict::Pending), "reasons": reasons})
    }

    /// Formats one line per group. Includes the Purposes if they differ between groups.
    fn as_lines(&self) -> Vec<String> {
        let reasons = self.reasons();
        let mixed = reasons.iter().any(|(rejected, _)| rejected.purposes != reasons[0].0.purposes);
        let line = |(rejected, count): &(&Rejection, usize)| {
            let Rejection { verdict, reason, purposes, message } = rejected;
            let suffix = if mixed { format!(" for {}", purposes.join(", ")) } else { String::new() };
            format!("  {:<9} {count}{suffix}: {reason}: {message}", verdict.to_lowercase())
        };
        let mut lines: Vec<String> = reasons.iter().take(MAX_ROWS).map(line).collect();
        if reasons.len() > MAX_ROWS {
            let others = &reasons[MAX_ROWS..];
            let requests: usize = others.iter().map(|(_, count)| count).sum();
            let reasons = counted(others.len(), "reason");
            let requests = counted(requests, "request");
            lines.push(format!("  and {reasons} for another {requests}; use -o json to see all"));
        }
        lines
    }
}

/// Totals for the new Clusters with the same profile and purposes.
#[derive(Debug, Default, Clone, Copy)]
struct NewClusters {
    clusters: usize,
    requests: usize,
    spares: usize,
}

/// The result of a simulation.
#[derive(Debug, Default)]
pub struct Report {
    simulated: Tally,
    waiting: Tally,
    /// The new Clusters, by profile and purposes.
    created: BTreeMap<(String, String), NewClusters>,
    /// The number of requests added to each existing Cluster.
    existing: BTreeMap<String, usize>,
}

impl Report {
    /// Sums up the outcomes of the simulated requests, `keys`, and of those that were `waiting` before.
    pub fn new(simulation: &WhatIf, keys: &[ObjectKey], waiting: &[ObjectKey]) -> Self {
        let simulated = Tally::new(simulation, keys);
        let waiting = Tally::new(simulation, waiting);
        let mut existing: BTreeMap<String, usize> = BTreeMap::new();
        for (cluster, count) in simulated.by_cluster.iter().chain(&waiting.by_cluster) {
            *existing.entry(cluster.clone()).or_default() += count;
        }
        let mut created: BTreeMap<(String, String), NewClusters> = BTreeMap::new();
        for key in simulation.created_clusters() {
            let Some(cluster) = simulation.index().cluster(key) else { continue };
            let provider = &cluster.spec.cluster_provider_ref;
            let kind = (format!("{}/{}", provider.name, provider.profile), cluster.spec.purposes.join(", "));
            let entry = created.entry(kind).or_default();
            entry.clusters += 1;
            entry.requests += existing.remove(&key.to_string()).unwrap_or(0);
            entry.spares += usize::from(cluster.annotations().contains_key(names::SPARE));
        }
        Report { simulated, waiting, created, existing }
    }

    /// Returns the output of `-o json`.
    pub fn as_value(&self, namespace: &str, spec: Option<&ClusterRequestSpec>) -> Value {
        let created: Vec<Value> = self
            .created
            .iter()
            .map(|((profile, purposes), created)| {
                let purposes: Vec<&str> = purposes.split(", ").collect();
                json!({"profile": profile, "purposes": purposes, "clusters": created.clusters,
                    "requests": created.requests, "spares": created.spares})
            })
            .collect();
        let existing: Vec<Value> =
            self.existing.iter().map(|(cluster, count)| json!({"cluster": cluster, "requests": count})).collect();
        json!({"namespace": namespace, "shape": spec, "requests": self.simulated.as_value(), "newClusters": created,
            "existingClusters": existing, "waitingBefore": self.waiting.as_value()})
    }

    /// Returns a summary with tables.
    pub fn as_text(&self, namespace: &str, spec: Option<&ClusterRequestSpec>) -> String {
        let mut lines = Vec::new();
        if let Some(spec) = spec {
            let purposes = spec.purposes.join(", ");
            lines.push(format!(
                "{} simulated in namespace {namespace} for {purposes}",
                counted(self.simulated.count, "request")
            ));
            lines.extend(self.outcome(&self.simulated));
        }
        if spec.is_none() && self.waiting.count == 0 {
            lines.push("no pending requests".to_owned());
        }
        if self.waiting.count > 0 {
            lines.push(format!("{} currently pending or denied", counted(self.waiting.count, "request")));
            lines.extend(self.outcome(&self.waiting));
        }
        let (clusters, spares) = self
            .created
            .values()
            .fold((0, 0), |(clusters, spares), created| (clusters + created.clusters, spares + created.spares));
        match (clusters, spares) {
            (0, _) => lines.push("no new Clusters".to_owned()),
            (_, 0) => lines.push(counted(clusters, "new Cluster")),
            _ => lines.push(format!("{}, {spares} of them spare", counted(clusters, "new Cluster"))),
        }
        if !self.created.is_empty() {
            let rows: Vec<Vec<String>> = self
                .created
                .iter()
                .map(|((profile, purposes), created)| {
                    let numbers = [created.clusters, created.spares, created.requests].map(|number| number.to_string());
                    [vec![profile.clone(), purposes.clone()], numbers.to_vec()].concat()
                })
                .collect();
            lines.push(String::new());
            lines.push(table(&["NEW FROM PROFILE", "PURPOSES", "CLUSTERS", "SPARES", "REQUESTS"], &rows));
        }
        if !self.existing.is_empty() {
            let mut sorted: Vec<(&String, &usize)> = self.existing.iter().collect();
            sorted.sort_by_key(|(cluster, count)| (Reverse(**count), *cluster));
            let rows: Vec<Vec<String>> = sorted
                .iter()
                .take(MAX_ROWS)
                .map(|(cluster, count)| vec![(*cluster).clone(), count.to_string()])
                .collect();
            lines.push(String::new());
            lines.push(table(&["EXISTING CLUSTER", "REQUESTS"], &rows));
            if sorted.len() > MAX_ROWS {
                lines.push(format!("and {} more Clusters; use -o json to see all", sorted.len() - MAX_ROWS));
            }
        }
        lines.join("\n")
    }

    fn outcome(&self, tally: &Tally) -> Vec<String> {
        let existing: usize = tally
            .by_cluster
            .iter()
            .filter(|(cluster, _)| self.existing.contains_key(*cluster))
            .map(|(_, count)| count)
            .sum();
        let mut lines = vec![format!(
            "  granted   {}: {existing} on existing Clusters, {} on new ones",
            tally.granted,
            tally.granted - existing
        )];
        lines.extend(tally.as_lines());
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejected(verdict: &'static str, reason: &str, purposes: &[&str], message: &str) -> Rejection {
        let purposes = purposes.iter().map(|name| (*name).to_owned()).collect();
        Rejection { verdict, reason: reason.to_owned(), purposes, message: message.to_owned() }
    }

    #[test]
    fn groups_requests_by_purposes_and_message() {
        let full = |count: usize, name: &str| {
            format!(
                "no Cluster takes the request, and {count} with purpose {name:?} are as many as its maxClusters allows"
            )
        };
        let mut tally = Tally { count: 8, ..Tally::default() };
        for (purposes, message, count) in
            [(&["own"][..], full(2, "own"), 1), (&["few"], full(20, "few"), 3), (&["few", "own"], full(20, "few"), 1)]
        {
            tally.rejected.insert(rejected("Pending", "MaxClustersReached", purposes, &message), count);
        }
        // These share a reason and a Purpose, but need different fixes.
        for name in ["x/y", "z/z"] {
            let message = format!("no ready provider offers trait {name:?}");
            tally.rejected.insert(rejected("Denied", "NoProfileWithTrait", &["own"], &message), 1);
        }
        let expect = [
            "  denied    1 for own: NoProfileWithTrait: no ready provider offers trait \"x/y\"".to_owned(),
            "  denied    1 for own: NoProfileWithTrait: no ready provider offers trait \"z/z\"".to_owned(),
            format!("  pending   3 for few: MaxClustersReached: {}", full(20, "few")),
            format!("  pending   1 for few, own: MaxClustersReached: {}", full(20, "few")),
            format!("  pending   1 for own: MaxClustersReached: {}", full(2, "own")),
        ];
        assert_eq!(tally.as_lines(), expect);
        let value = tally.as_value();
        assert_eq!((&value["denied"], &value["pending"]), (&json!(2), &json!(5)));
        assert_eq!(value["reasons"][2]["purposes"], json!(["few"]));
        for number in 0..MAX_ROWS {
            tally.rejected.insert(rejected("Pending", "Scheduling", &["own"], &number.to_string()), 2);
        }
        let lines = tally.as_lines();
        assert_eq!(lines.len(), MAX_ROWS + 1);
        assert_eq!(lines[MAX_ROWS], "  and 5 reasons for another 8 requests; use -o json to see all");
    }
}
