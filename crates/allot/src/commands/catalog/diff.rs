//! `allot catalog diff`: compares private profiles, from files or a server, with their parents.

use std::path::PathBuf;

use allotment_client::calls::errors;
use allotment_client::catalog::profile_validation::{Operation, Validation};
use allotment_client::catalog::profiles::private_with_parent;
use allotment_client::connection::{PlatformClient, Target};
use allotment_core::catalog;
use allotment_server::env::system_env;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_views::comparison::Comparison;
use anyhow::anyhow;
use serde_json::{Value, json};

use crate::cli::{CatalogDiff, ExplainFormat};
use crate::output;

/// Prints the differences.
pub(crate) async fn run(target: &Target, arguments: &CatalogDiff) -> Outcome {
    let result = compare(target, arguments).await;
    match (result, arguments.exit_code) {
        (Ok(true), true) => Err(Failure::silent(Code::Failed)),
        (Ok(_), _) => Ok(()),
        (Err(failure), true) => Err(Failure { code: Code::Denied, ..failure }),
        (Err(failure), false) => Err(failure),
    }
}

/// Prints the differences and returns whether there are any.
async fn compare(target: &Target, arguments: &CatalogDiff) -> Result<bool, Failure> {
    let (compared, failed) = match &arguments.namespace {
        Some(namespace) => compare_on_server(target, namespace, &arguments.inputs).await?,
        None => (compare_files(arguments)?, Vec::new()),
    };
    if compared.is_empty() && !failed.is_empty() {
        return Err(join_errors(&failed).into());
    }
    match arguments.output {
        ExplainFormat::Json => output::data(&output::json(&as_value(&compared))?)?,
        ExplainFormat::Yaml => output::data(&output::yaml(&as_value(&compared))?)?,
        ExplainFormat::Text => as_text(&compared)?,
    }
    match failed.as_slice() {
        [] => Ok(compared.iter().any(|comparison| !comparison.is_same())),
        failed => Err(join_errors(failed).into()),
    }
}

/// Joins the errors for several profiles into one.
fn join_errors(failed: &[anyhow::Error]) -> anyhow::Error {
    anyhow!("{}", failed.iter().map(errors::describe).collect::<Vec<_>>().join("; "))
}

fn compare_files(arguments: &CatalogDiff) -> Result<Vec<Comparison>, Failure> {
    let now = arguments.at.unwrap_or_else(|| system_env().now());
    let files: Vec<PathBuf> = arguments.inputs.iter().map(Into::into).collect();
    let accepted =
        Validation::accepted(&files, arguments.read.recursive, now, Operation::COMPARE).map_err(|failure| {
            let is_file = |file: &PathBuf| file.as_os_str() == "-" || file.exists();
            match files.iter().all(is_file) {
                true => failure,
                false => Failure {
                    error: anyhow!(
                        "{:#}; to compare PrivateCloudProfiles on the server, pass their namespace with -n",
                        failure.error
                    ),
                    ..failure
                },
            }
        })?;
    let compared = accepted.into_iter().map(|profile| Comparison {
        differences: catalog::diff(&profile.base, &profile.rendered.spec),
        kind: profile.kind,
        key: (profile.namespace, profile.name),
        parent: profile.parent,
        rendered: profile.rendered,
    });
    Ok(compared.collect())
}

/// Compares the named profiles on the server. Also returns the errors for profiles that could not be fetched.
async fn compare_on_server(
    target: &Target,
    namespace: &str,
    names: &[String],
) -> anyhow::Result<(Vec<Comparison>, Vec<anyhow::Error>)> {
    let platform = PlatformClient::connect(target).await?;
    let mut compared = Vec::new();
    let mut failed = Vec::new();
    for name in names {
        let (private, parent) = match private_with_parent(&platform, namespace, name).await {
            Ok(found) => found,
            Err(error) => {
                failed.push(error);
                continue;
            }
        };
        compared.push(Comparison::new(&private, &parent));
    }
    Ok((compared, failed))
}

fn as_text(compared: &[Comparison]) -> Outcome {
    let (same, different): (Vec<&Comparison>, Vec<&Comparison>) =
        compared.iter().partition(|comparison| comparison.is_same());
    for comparison in same {
        output::note(&format!("{} does not differ from CloudProfile {}", comparison.title(), comparison.parent));
    }
    let lines: Vec<String> = different.into_iter().flat_map(Comparison::lines).collect();
    if lines.is_empty() { Ok(()) } else { output::data(&output::lines(&lines)) }
}

fn as_value(compared: &[Comparison]) -> Value {
    let profile = |comparison: &Comparison| {
        let fault = |fault: &allotment_machinery::field::FieldError| json!({"path": fault.path.to_string(), "message": fault.body()});
        json!({
            "kind": comparison.kind.as_str(),
            "namespace": comparison.key.0,
            "name": comparison.key.1,
            "parent": comparison.parent,
            "differences": comparison.differences,
            "conflicts": comparison.rendered.conflicts,
            "faults": comparison.rendered.faults.iter().map(fault).collect::<Vec<Value>>(),
        })
    };
    json!({"profiles": compared.iter().map(profile).collect::<Vec<Value>>()})
}
