//! `allot get clusters`: lists ClusterRequests with their Clusters and access.

use allotment_client::calls::nouns::Noun;
use allotment_client::clusters::summaries::{self, Summaries};
use allotment_client::connection::{self, Target};
use allotment_system::exit::Outcome;
use allotment_views::cluster::{deleted_table, table};
use jiff::Timestamp;

use crate::cli::{Format, GetClusters};
use crate::output::{self, note};

/// Prints the clusters.
pub(crate) async fn run(target: &Target, arguments: GetClusters) -> Outcome {
    let platform = connection::discover(target).await?.connect().await?;
    let namespace = (!arguments.all_namespaces).then(|| arguments.namespace.as_deref().unwrap_or(&platform.namespace));
    let Summaries { rows, deleted } = summaries::list(&platform, namespace, arguments.name.as_deref()).await?;
    let location = Noun::CLUSTER.location(namespace);
    let if_empty = format!("No clusters found{location}. To create one, run `allot create cluster NAME`.");
    output::list(
        arguments.output,
        &rows,
        |row| &row.name,
        &if_empty,
        |is_wide| {
            output::data(&table(
                &rows,
                rows.iter().any(|row| Some(&*row.namespace) != namespace),
                is_wide,
                Timestamp::now(),
            ))
        },
    )?;

    // Scripts read standard output, and take each row for a cluster that exists.
    if !deleted.is_empty() && matches!(arguments.output, None | Some(Format::Wide)) {
        let table = deleted_table(&deleted, namespace.is_none(), Timestamp::now());
        note(&format!("\nDeleted clusters, which `allot undelete cluster NAME` gives back:\n{}", table.trim_end()));
    }
    Ok(())
}
