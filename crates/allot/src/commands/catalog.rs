//! `allot catalog`: renders, lints and compares cloud profiles, using the rules in `allotment_core`.

mod diff;
mod expiring;

use std::collections::BTreeMap;

use allotment_client::catalog::profile_files::{self, Kind};
use allotment_client::catalog::profile_validation::{self, Finding, Level, MergedProfile, Operation, Validation};
use allotment_client::catalog::profiles::find_parent;
use allotment_client::connection::{PlatformClient, Target};
use allotment_client::manifests;
use allotment_machinery::json::Value;
use allotment_machinery::yaml;
use allotment_server::env::system_env;
use allotment_system::exit::{Code, Failure, Outcome};

use crate::cli::{CatalogLint, CatalogRender, DocumentFormat};
use crate::output;

pub(crate) use diff::run as diff;
pub(crate) use expiring::run as expiring;

/// Prints rendered profiles.
pub(crate) fn render(arguments: &CatalogRender) -> Outcome {
    let now = arguments.at.unwrap_or_else(|| system_env().now());
    let rendered = Validation::accepted(&arguments.files, arguments.read.recursive, now, Operation::RENDER)?;
    let mut all = rendered.into_iter().map(MergedProfile::object).collect::<anyhow::Result<Vec<Value>>>()?;
    match arguments.output {
        DocumentFormat::Yaml => {
            let documents: Vec<String> = all.iter().map(yaml::to_string).collect();
            output::data(&documents.join("---\n"))
        }
        DocumentFormat::Json => {
            let value = match (all.pop(), all.is_empty()) {
                (Some(only), true) => only,
                (last, _) => {
                    all.extend(last);
                    allotment_machinery::json!({"apiVersion": "v1", "kind": "List", "items": all})
                }
            };
            output::data(&output::pretty(&value))
        }
    }
}

/// Validates the profiles in the files. With `--server`, fetches missing parents from the server.
async fn validate_files(target: &Target, arguments: &CatalogLint) -> Result<Validation, Failure> {
    let now = arguments.at.unwrap_or_else(|| system_env().now());
    let (documents, skipped) =
        profile_files::read_with_skipped(&arguments.files, arguments.read.recursive, &Kind::PROFILES)?;
    if documents.is_empty() {
        skipped.iter().for_each(|text| manifests::warn(text));
        return Err(profile_files::no_profiles(&arguments.files).into());
    }
    let mut parents = None;
    if arguments.server {
        let platform = PlatformClient::connect(target).await?;
        let parents = parents.insert(BTreeMap::new());
        for name in profile_validation::missing_parents(&documents) {
            if let Some(found) = find_parent(&platform, &name).await? {
                parents.insert(name, found.map(|parent| (parent, None)));
            }
        }
    }
    let mut validation = Validation::from_documents(&documents, parents, now);
    validation.findings.extend(skipped.into_iter().map(Finding::skipped));
    Ok(validation)
}

/// Prints the errors and warnings for the profiles in the files.
pub(crate) async fn lint(target: &Target, arguments: &CatalogLint) -> Outcome {
    let validation =
        validate_files(target, arguments).await.map_err(|failure| Failure { code: Code::Denied, ..failure })?;
    let is_error = |finding: &&Finding| arguments.strict || finding.level != Level::Warning;
    let lines: Vec<String> = validation
        .findings
        .iter()
        .map(|finding| format!("{}: {finding}", if is_error(&finding) { "error" } else { "warning" }))
        .collect();
    if !lines.is_empty() {
        output::data(&output::lines(&lines))?;
    }
    match validation.findings.iter().filter(is_error).count() {
        0 => Ok(()),
        count => Err(Failure::new(Code::Failed, format!("{} in the profiles", output::counted(count, "error")))),
    }
}
