//! `allot release status` for one cluster.

use allotment_api::releases::UpdateHistory;
use allotment_client::connection::Target;
use allotment_controllers::releases::observe_record;
use allotment_core::releases::apply::{ObjectState, release_name};
use allotment_core::releases::{ObjectId, ProfileChoice};
use allotment_system::exit::Outcome;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde::Serialize;

use crate::cli::{NodeCluster, ReleaseStatus, SelectorArgs};
use crate::commands::clusters;
use crate::output;

#[derive(Serialize)]
struct Status {
    /// `None` if the cluster has no release.
    version: Option<String>,
    image: Option<String>,
    profile: ProfileChoice,
    /// The recorded flags that are not at their defaults.
    selection: Vec<String>,
    conditions: Vec<Condition>,
    history: Vec<UpdateHistory>,
    included: usize,
    orphaned: Vec<ObjectId>,
    unmanaged: Vec<ObjectId>,
    /// The overrides that apply to no object.
    unmatched: Vec<ObjectId>,
    deleting: Vec<ObjectId>,
}

/// Prints the release of the selected cluster.
pub(super) async fn run(target: &Target, arguments: &ReleaseStatus) -> Outcome {
    let (_, requested) = SelectorArgs { profile: arguments.profile.clone(), ..SelectorArgs::default() }.resolve()?;
    let selection = NodeCluster { cluster: arguments.cluster.clone(), namespace: arguments.namespace.clone() };
    let record = observe_record(&clusters::selection::connect(target, &selection).await?.client).await?;
    let objects = |state| record.inventory.as_ref().map(|inventory| inventory.in_state(state)).unwrap_or_default();
    let (version, image) = record.current().map(|current| (current.version, current.image)).unzip();
    let reported = record.status().cloned().unwrap_or_default();
    let (unmanaged, unmatched) = record.unmanaged().into_iter().partition(|id| record.matches_override(id));
    let status = Status {
        version,
        image,
        profile: record.profile_in_force(requested)?,
        selection: record.selection(),
        conditions: reported.conditions,
        history: reported.history,
        included: objects(ObjectState::Included).len(),
        orphaned: objects(ObjectState::Orphaned),
        unmanaged,
        unmatched,
        deleting: objects(ObjectState::Deleting),
    };
    output::report(arguments.output, &status, || describe(&status))
}

fn describe(status: &Status) -> String {
    let Some(version) = &status.version else {
        return "The cluster has no release. Install one with `allot release apply PAYLOAD`.".to_owned();
    };
    let mut lines = vec![
        format!("Release:   {}", release_name(version)),
        format!("Profile:   {} ({})", status.profile.value, status.profile.origin),
        format!("Objects:   {}", status.included),
    ];
    lines.extend((!status.selection.is_empty()).then(|| format!("Selection: {}", status.selection.join(" "))));
    for (state, objects) in
        [("Unmanaged:", &status.unmanaged), ("Deleting:", &status.deleting), ("Orphaned:", &status.orphaned)]
    {
        lines.extend(objects.iter().map(|id| format!("{state:<11}{id}")));
    }
    for id in &status.unmatched {
        lines.push(format!("Unmatched: {id} (the release has no such object; correct spec.overrides)"));
    }
    let conditions: Vec<_> = status.conditions.iter().flat_map(condition_rows).collect();
    let history: Vec<_> = status.history.iter().map(history_row).collect();
    let conditions = output::table(&["CONDITION", "STATUS", "REASON", "MESSAGE"], &conditions);
    [output::lines(&lines), conditions, output::table(&["VERSION", "STATE", "STARTED", "PAYLOAD"], &history)]
        .join("\n\n")
}

/// Returns one row for each line of the message.
fn condition_rows(condition: &Condition) -> impl Iterator<Item = Vec<String>> {
    let mut cells = [condition.type_.clone(), condition.status.clone(), condition.reason.clone()];
    condition
        .message
        .split('\n')
        .map(move |line| std::mem::take(&mut cells).into_iter().chain([line.to_owned()]).collect())
}

fn history_row(entry: &UpdateHistory) -> Vec<String> {
    vec![entry.version.clone(), format!("{:?}", entry.state), entry.started_time.0.to_string(), entry.image.clone()]
}
