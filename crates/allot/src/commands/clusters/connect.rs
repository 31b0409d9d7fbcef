//! `allot connect cluster`: requests access to an existing cluster, and writes a kubeconfig.
//!
//! It never writes the ClusterRequest, so a mistyped name cannot create a cluster.

use allotment_api::requests::ClusterRequest;
use allotment_client::access::own_access::Entrance;
use allotment_client::calls::scope::Scope;
use allotment_client::clusters::creation::wait_with_hint;
use allotment_client::connection::{self, Target};
use allotment_system::exit::{Failure, Outcome};
use allotment_views::request::lifecycle_state;
use anyhow::anyhow;

use super::summary::{self, Summary};
use super::{access, kubeconfig_output, urls};
use crate::cli::ConnectCluster;
use crate::output::note;

/// Requests, changes or renews the user's access, and writes its kubeconfig.
pub(crate) async fn run(target: &Target, arguments: ConnectCluster) -> Outcome {
    let name = arguments.object.name.as_str();

    // A kubeconfig that cannot be written must fail the command before it has changed any access.
    kubeconfig_output::check_file(&arguments.destination, arguments.output)?;
    let platform = connection::discover(target).await?.connect().await?;
    let scope = Scope::new(platform, arguments.object.namespace.as_deref(), arguments.timeout);
    kubeconfig_output::check_merge(&scope, name, &arguments.destination)?;

    let request = wait_for_existing(&scope, name).await?;
    let access = access::ensure(&scope, &request, &arguments.access).await?;
    let granted = &access.granted;
    let entrance = Entrance::of(&scope, name, granted).await?;
    let kubeconfig = entrance.kubeconfig(arguments.access.static_token);
    let path = kubeconfig_output::write(&scope, name, &arguments.destination, &kubeconfig)?;

    let mut text = format!("Connected to cluster {name} ({}).", granted.describe());
    if let Some((state, message)) = lifecycle_state(&request) {
        text.push_str(&format!(" {state}: {message}."));
    }
    note(&text);
    access.report_history(&scope, &request).await;
    access.report_limits(&scope, name);
    summary::report_expiry(&scope, &request);
    let url = urls::report(&scope, &request).await;
    kubeconfig_output::suggest_next(path.as_deref(), &scope.context_name(name), granted);

    let summary = Summary { name, granted, entrance: &entrance, path, url, release: None, request: Some(&request) };
    summary.print(&scope, arguments.output)
}

/// Waits until the cluster is ready. Fails at once if it does not exist or is terminating.
async fn wait_for_existing(scope: &Scope, name: &str) -> Result<ClusterRequest, Failure> {
    let Some(request) = scope.get::<ClusterRequest>(name).await? else {
        return Err(anyhow!(scope.describe_missing(name).await).into());
    };
    if request.metadata.deletion_timestamp.is_some() {
        return Err(anyhow!("cluster {name} is being deleted; run `allot get clusters` to list the others").into());
    }
    // This command has not submitted the request, so it must not withdraw it after a denial.
    let is_new = false;
    wait_with_hint(scope, name, is_new, "run this command again to keep waiting").await
}
