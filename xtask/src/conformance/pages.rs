//! Renders the counts of a complete run into the parts between the documentation's `conformance` markers.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::results::{Outcome, Outcomes, Summary};
use crate::markers::{self, Parts};

const PAGES: [&str; 2] = ["docs/reference/conformance.md", "README.md"];

/// The outcomes on all targets.
pub(super) struct Run<'a> {
    pub(super) tests: &'a [String],
    /// The tests that the virtual cluster runs.
    pub(super) unprivileged: &'a [String],
    pub(super) on_host: Outcomes,
    pub(super) on_nodes: Outcomes,
    pub(super) in_virtual: Outcomes,
}

impl Run<'_> {
    /// Returns the new text of each page under `root`, or no page unless every test has run on each of its targets.
    pub(super) fn render(&self, root: &Path) -> Result<Vec<(PathBuf, String)>> {
        if !self.is_complete() {
            return Ok(Vec::new());
        }
        markers::render(root, &PAGES, "conformance", &self.render_parts())
    }

    fn is_complete(&self) -> bool {
        let has_all = |outcomes: &Outcomes, tests: &[String]| tests.iter().all(|test| outcomes.contains_key(test));
        has_all(&self.on_host, self.tests)
            && has_all(&self.on_nodes, self.tests)
            && has_all(&self.in_virtual, self.unprivileged)
    }

    fn render_parts(&self) -> Parts<'static> {
        let total = self.tests.len();
        let passes_on_nodes = |test: &&String| self.on_nodes.get(*test) == Some(&Outcome::Passed);
        let on_nodes = self.tests.iter().filter(passes_on_nodes).count();
        let others = total - on_nodes;
        let only_on_host = Summary::new(self.tests, &self.on_host, &self.on_nodes).failed.len();
        let nowhere = others - only_on_host;
        let nodes = format!(
            "A cluster with two [local nodes](../tasks/run-local-nodes.md) passes **{on_nodes} of the {total}** tests, with no exclusions.\n\
             Of the other {others}, {nowhere} also [fail on the host](#failures-on-the-host).\n"
        );

        let summary = Summary::new(self.unprivileged, &self.on_host, &self.in_virtual);
        let excluded = total - self.unprivileged.len();
        let not_counted = summary.not_counted.len();
        let failed = summary.failed.len();
        let passed = summary.passed.len();
        let counted = passed + failed;
        let virtual_cluster = format!(
            "A [virtual cluster](../concepts/virtual-clusters.md) passes **{passed} of the {counted}** tests that are not excluded and pass on its host.\n\n\
             | Tests | Count |\n\
             |---|---|\n\
             | All conformance tests | {total} |\n\
             | [Excluded](../../tests/conformance/exclusions.txt), because they need privileges or change Nodes | {excluded} |\n\
             | Fail on the host | {not_counted} |\n\
             | Pass on the host, and fail in the virtual cluster | {failed} |\n\
             | Pass on both | {passed} |\n"
        );
        let overview = format!(
            "Of Kubernetes' {total} [conformance tests](docs/reference/conformance.md), a cluster with nodes passes {on_nodes}. For a virtual cluster, {excluded} are\n\
             excluded because they need privileges or change Nodes, and {not_counted} fail on the host itself. The virtual cluster passes {passed} of the other {counted}.\n"
        );
        Parts::from([("nodes", nodes), ("virtual", virtual_cluster), ("overview", overview)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::root;

    #[test]
    fn only_a_complete_run_fills_the_real_pages() {
        let tests = ["a", "b", "c", "d", "excluded"].map(str::to_owned);
        let failing = |names: &[&str]| -> Outcomes {
            let outcome = |test: &str| if names.contains(&test) { Outcome::Failed } else { Outcome::Passed };
            tests.iter().map(|test| (test.clone(), outcome(test))).collect()
        };
        let mut run = Run {
            tests: &tests,
            unprivileged: &tests[..4],
            on_host: failing(&["a", "excluded"]),
            on_nodes: failing(&["a", "b"]),
            in_virtual: failing(&["c"]),
        };
        let pages = run.render(&root()).unwrap();
        for text in ["**3 of the 5**", "Of the other 2, 1 also", "**2 of the 3**", "| Fail on the host | 1 |"] {
            assert!(pages[0].1.contains(text), "{text}");
        }
        assert!(pages[1].1.contains("passes 3. For a virtual cluster, 1 are"));

        run.on_host.remove("excluded");
        assert!(run.render(&root()).unwrap().is_empty());
    }
}
