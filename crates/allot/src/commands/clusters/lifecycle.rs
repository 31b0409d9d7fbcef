//! `allot upgrade cluster`, `allot sleep cluster` and `allot wake cluster`.

use allotment_client::connection::{self, Target};
use allotment_client::dry_run::DryRun;
use allotment_client::lifecycle::{self, Change};
use allotment_client::scope::Scope;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_system::exit::Outcome;

use crate::cli::{ChangedCluster, SleepCluster, UpgradeCluster};
use crate::output::{self, note};

pub(crate) async fn upgrade(target: &Target, arguments: UpgradeCluster) -> Outcome {
    let (UpgradeCluster { cluster, version, dry_run }, change) = (&arguments, Change::Upgrade(&arguments.version));
    if !dry_run {
        return run(target, cluster, change).await;
    }
    let DryRun { platform, received } = DryRun::new(&connection::discover_strictly(target).await?.connect().await?)?;
    let (scope, name) =
        (Scope::new(platform, cluster.object.namespace.as_deref(), cluster.timeout), &cluster.object.name);
    let request = lifecycle::get(&scope, name).await?;
    change.submit(&scope, &request, true).await?;
    let warnings = std::mem::take(&mut *received.lock().ignore_poison());
    // The other warnings forecast the request's status, which does not change.
    let is_finding =
        |warning: &&String| ["does not accept", "could not be checked"].iter().any(|it| warning.contains(it));
    warnings.iter().filter(is_finding).try_for_each(|warning| output::data(warning))?;
    if request.spec.extensions.nodes.is_some() {
        note(
            "warning: the upgrade drains each node. That deletes the Pods that no controller owns, also those of the \
             clusters that it hosts.",
        );
    }
    note(&format!("Cluster {name} can run Kubernetes {version}. Nothing was changed."));
    Ok(())
}

pub(crate) async fn sleep(target: &Target, arguments: SleepCluster) -> Outcome {
    run(target, &arguments.cluster, arguments.after_idle.as_deref().map_or(Change::Sleep, Change::SleepAfter)).await
}

pub(crate) async fn wake(target: &Target, arguments: ChangedCluster) -> Outcome {
    run(target, &arguments, Change::Wake).await
}

async fn run(target: &Target, cluster: &ChangedCluster, change: Change<'_>) -> Outcome {
    let platform = connection::discover_strictly(target).await?.connect().await?;
    let (scope, name) =
        (Scope::new(platform, cluster.object.namespace.as_deref(), cluster.timeout), &cluster.object.name);
    let submitted = change.submit(&scope, &lifecycle::get(&scope, name).await?, false).await?;
    match cluster.no_wait {
        true => {
            note(&format!("Submitted the change. To follow it, run `allot explain cluster {}`.", scope.arguments(name)))
        }
        false => note(&change.describe(&change.wait(&scope, &submitted).await?)),
    }
    Ok(())
}
