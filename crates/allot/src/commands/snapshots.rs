//! `allot create snapshot`, `get snapshots`, `explain snapshot` and `delete snapshot`.

use allotment_client::connection::{self, Target};
use allotment_client::scope::Scope;
use allotment_client::snapshots;
use allotment_system::duration;
use allotment_system::exit::Outcome;
use allotment_views::snapshot::{describe, notes, table};
use jiff::Timestamp;
use tokio::time::Instant;

use crate::cli::{CreateSnapshot, DeleteSnapshot, ExplainSnapshot, Format, GetSnapshots};
use crate::output::{self, note};

pub(super) async fn create(target: &Target, arguments: CreateSnapshot) -> Outcome {
    let (started, name) = (Instant::now(), &arguments.object.name);
    let platform = connection::discover(target).await?.connect().await?;
    let scope = Scope::new(platform, arguments.object.namespace.as_deref(), arguments.timeout);
    let content = snapshots::create(&scope, name, &arguments.cluster).await?;
    note(&format!("Created snapshot {name} in {} ({}).", duration::human(started.elapsed()), describe(&content)));
    for line in notes(&content) {
        note(&line);
    }
    note(&format!("\n  allot create cluster NAME --from {}", scope.arguments(name)));
    Ok(())
}

pub(super) async fn get(target: &Target, arguments: GetSnapshots) -> Outcome {
    let platform = connection::discover(target).await?.connect().await?;
    let namespace = arguments.namespace.as_deref().unwrap_or(&platform.namespace);
    let filter = (!arguments.all_namespaces).then_some(namespace);
    let rows = match &arguments.name {
        Some(name) => vec![snapshots::get(&platform, namespace, name).await?],
        None => snapshots::list(&platform, filter).await?,
    };
    match arguments.output {
        Some(Format::Json) => output::data(&output::json(&rows)?),
        Some(Format::Yaml) => output::data(&output::yaml(&rows)?),
        _ if rows.is_empty() => {
            let location = filter.map(|namespace| format!(" in namespace {namespace}")).unwrap_or_default();
            note(&format!(
                "No snapshots found{location}. To take one, run `allot create snapshot NAME --cluster CLUSTER`."
            ));
            Ok(())
        }
        Some(Format::Name) => output::data(&output::lines(rows.iter().map(|row| &row.name))),
        format => output::data(&table(&rows, filter.is_none(), format.is_some(), Timestamp::now())),
    }
}

pub(super) async fn explain(target: &Target, arguments: ExplainSnapshot) -> Outcome {
    let platform = connection::discover(target).await?.connect().await?;
    let namespace = arguments.object.namespace.as_deref().unwrap_or(&platform.namespace);
    let snapshot = snapshots::get(&platform, namespace, &arguments.object.name).await?;
    output::data(&output::render(arguments.output, &snapshot, || snapshot.explain())?)
}

pub(super) async fn delete(target: &Target, arguments: DeleteSnapshot) -> Outcome {
    let platform = connection::discover_strictly(target).await?.connect().await?;
    let scope = Scope::new(platform, arguments.namespace.as_deref(), arguments.timeout);
    for name in &arguments.names {
        note(&snapshots::delete(&scope, name).await?);
    }
    Ok(())
}
