//! `allot orphan`: lists, reattaches and deletes the logical clusters whose owner lost its finalizers.

use allotment_client::calls::scope::Scope;
use allotment_client::clusters::orphans;
use allotment_client::connection::{self, Target};
use allotment_controllers::runtimes::logical::orphans::Orphan;
use allotment_framework::ObjectKey;
use allotment_system::exit::Outcome;
use allotment_views::format;
use jiff::Timestamp;

use crate::cli::{OrphanArgs, OrphanList};
use crate::output::{self, note};

/// Prints the orphans.
pub(crate) async fn list(target: &Target, arguments: OrphanList) -> Outcome {
    let all = orphans::list(&connection::discover(target).await?.connect().await?.client).await?;
    let row = |orphan: &Orphan| {
        let cluster = format!("{}/{}", orphan.namespace, orphan.name);
        let age = format::age(orphan.created, Timestamp::now());
        let kind = if orphan.nested {
            "nested"
        } else if orphans::is_virtual(orphan) {
            "virtual"
        } else {
            "local"
        };
        vec![orphan.id.clone(), cluster, kind.to_owned(), age]
    };
    let if_empty = "No orphans found.";
    output::list(
        arguments.output,
        &all,
        |orphan| &orphan.id,
        if_empty,
        |_| output::data(&output::table(&["ID", "CLUSTER", "TYPE", "AGE"], &all.iter().map(row).collect::<Vec<_>>())),
    )
}

/// Serves an orphan again.
pub(crate) async fn reattach(target: &Target, arguments: OrphanArgs) -> Outcome {
    let scope = Scope::new(connection::discover_strictly(target).await?.connect().await?, None, arguments.timeout);
    let cluster = orphans::reattach(&scope, &arguments.id, arguments.profile.as_deref()).await?;
    note(&format!(
        "Reattached Cluster {}. Its earlier tokens have ended. To get access, create an AccessRequest with \
         spec.clusterRef.",
        ObjectKey::of(&cluster.metadata)
    ));
    Ok(())
}

/// Deletes an orphan.
pub(crate) async fn delete(target: &Target, arguments: OrphanArgs) -> Outcome {
    let scope = Scope::new(connection::discover_strictly(target).await?.connect().await?, None, arguments.timeout);
    let orphan = orphans::delete(&scope, &arguments.id, arguments.profile.as_deref()).await?;
    let kind = if orphan.nested { "NestedControlPlane" } else { "Cluster" };
    note(&format!("Deleted the data of {kind} {}/{}.", orphan.namespace, orphan.name));
    Ok(())
}
