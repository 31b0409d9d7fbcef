//! `allot release lint`

use allotment_core::releases::{ClusterProfile, LintFinding, LintScope, ProfileOrigin, lint_payload};
use allotment_system::exit::{Failure, Outcome};
use serde::Serialize;
use serde_json::json;

use super::load;
use super::selection::{check_outcome, print};
use crate::cli::ReleaseLint;
use crate::output::{self, counted};

#[derive(Serialize)]
struct Item<'a> {
    severity: &'static str,
    #[serde(flatten)]
    finding: &'a LintFinding,
}

pub(super) async fn run(arguments: &ReleaseLint) -> Outcome {
    check_outcome(report(arguments).await)
}

/// Prints the findings and returns the number of errors.
async fn report(arguments: &ReleaseLint) -> Result<usize, Failure> {
    let (selector, choice) = arguments.selector.resolve()?;
    let payload = load(arguments.payload.reference()).await?;
    let (scope, profiles) = match choice.origin {
        ProfileOrigin::Default => (LintScope::AllProfiles, payload.profiles().iter().collect()),
        _ => (LintScope::SelectedProfile, vec![&selector.profile]),
    };
    let findings = lint_payload(&payload, &selector, scope)?;
    let is_error = |finding: &LintFinding| arguments.strict || !finding.rule.is_warning();
    let errors = findings.iter().filter(|finding| is_error(finding)).count();
    let warnings = findings.len() - errors;
    let items: Vec<_> = findings
        .iter()
        .map(|finding| Item { severity: if is_error(finding) { "error" } else { "warning" }, finding })
        .collect();
    let report = json!({"profiles": profiles, "errors": errors, "warnings": warnings, "items": items});
    print(arguments.output, &report, || {
        let mut lines: Vec<_> = items.iter().flat_map(Item::lines).collect();
        let checked = counted(profiles.len(), "profile");
        lines.push(format!("{} and {} in {checked}", counted(errors, "error"), counted(warnings, "warning")));
        output::lines(&lines)
    })?;
    Ok(errors)
}

impl Item<'_> {
    fn lines(&self) -> Vec<String> {
        let LintFinding { file, document, rule, message, profiles } = self.finding;
        let document = document.map(|number| format!(", document {number}")).unwrap_or_default();
        let mut lines = vec![format!("{}: {file}{document}: {rule:?}", self.severity), format!("  {message}")];
        if !profiles.is_empty() {
            lines.push(format!(
                "  profiles: {}",
                profiles.iter().map(ClusterProfile::as_str).collect::<Vec<_>>().join(", ")
            ));
        }
        lines
    }
}
