//! Submits an upgrade, a sleep or a wake, and waits for its effect.

use allotment_client::calls::scope::Scope;
use allotment_client::clusters::changes::{self, Change};
use allotment_client::connection::{self, Target};
use allotment_system::exit::Outcome;

use crate::cli::ChangedCluster;
use crate::output::{note, with_hint};

pub(super) async fn run(target: &Target, cluster: &ChangedCluster, change: Change<'_>) -> Outcome {
    let platform = connection::discover_strictly(target).await?.connect().await?;
    let scope = Scope::new(platform, cluster.object.namespace.as_deref(), cluster.timeout);
    let name = &cluster.object.name;
    let submitted = change.submit(&scope, &changes::get(&scope, name).await?, false).await?;
    let follow = format!("To follow it, run `allot explain cluster {}`.", scope.arguments(name));
    if cluster.no_wait {
        note(&format!("Submitted the change. {follow}"));
        return Ok(());
    }
    let waited = change.wait(&scope, &submitted).await;
    let changed = waited.map_err(|failure| {
        if !scope.remaining().is_zero() {
            return failure;
        }
        with_hint(&failure, &format!("the change stays requested. {follow}"))
    })?;
    note(&change.describe(&changed));
    Ok(())
}
