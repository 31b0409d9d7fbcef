//! `allot get clusters`: lists ClusterRequests with their Clusters and access.

use allotment_client::clusters;
use allotment_client::connection::{self, Target};
use allotment_client::nouns::Noun;
use allotment_system::exit::Outcome;
use allotment_views::cluster::table;
use jiff::Timestamp;

use crate::cli::{Format, GetClusters};
use crate::output::{self, note};

/// Prints the clusters.
pub(crate) async fn run(target: &Target, arguments: GetClusters) -> Outcome {
    let platform = connection::discover(target).await?.connect().await?;
    let namespace = (!arguments.all_namespaces).then(|| arguments.namespace.as_deref().unwrap_or(&platform.namespace));
    let rows = clusters::list(&platform, namespace, arguments.name.as_deref()).await?;
    let location = Noun::CLUSTER.location(namespace);
    match arguments.output {
        Some(Format::Json) => output::data(&output::json(&rows)?),
        Some(Format::Yaml) => output::data(&output::yaml(&rows)?),
        _ if rows.is_empty() => {
            note(&format!("No clusters found{location}. To create one, run `allot create cluster NAME`."));
            Ok(())
        }
        Some(Format::Name) => output::data(&output::lines(rows.iter().map(|row| &row.name))),
        Some(Format::Wide) | None => {
            output::data(&table(&rows, arguments.all_namespaces, arguments.output.is_some(), Timestamp::now()))
        }
    }
}
