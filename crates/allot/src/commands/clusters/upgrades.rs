//! `allot upgrade cluster`.

use allotment_client::calls::dry_run::DryRun;
use allotment_client::calls::scope::Scope;
use allotment_client::clusters::changes::{self, Change};
use allotment_client::connection::{self, Target};
use allotment_system::exit::Outcome;

use super::change::run;
use crate::cli::UpgradeCluster;
use crate::output::{self, note};

pub(crate) async fn upgrade(target: &Target, arguments: UpgradeCluster) -> Outcome {
    let UpgradeCluster { cluster, version, dry_run, delete_pods } = &arguments;
    let change = Change::Upgrade { version, deletes_pods: *delete_pods };
    if !dry_run {
        return run(target, cluster, change).await;
    }
    let dry_run = DryRun::new(&connection::discover_strictly(target).await?.connect().await?)?;
    let scope = Scope::new(dry_run.platform.clone(), cluster.object.namespace.as_deref(), cluster.timeout);
    let name = &cluster.object.name;
    let request = changes::get(&scope, name).await?;
    change.submit(&scope, &request, true).await?;
    for finding in dry_run.take_warnings().iter().filter_map(|warning| changes::upgrade_finding(warning)) {
        output::data(finding)?;
    }
    note(&format!("Cluster {name} can run Kubernetes {version}. Nothing was changed."));
    Ok(())
}
