//! Offers a cluster that the user already runs as the host, if this machine cannot run local nodes.

use std::time::Duration;

use allotment_client::access::merge;
use allotment_client::calls::scope::Scope;
use allotment_client::hosts::nearby::{self, NearbyCluster};
use allotment_client::hosts::{Addition, Settings, Source};
use allotment_core::nodes::NodeProblem;
use allotment_system::exit::Failure;
use allotment_system::shell::{quote, quote_path};
use anyhow::anyhow;

use crate::commands::setup::Consent;
use crate::output::{note, sanitize};

/// The name of the host.
pub(super) const NAME: &str = "desktop";

/// Makes such a cluster the host, if the user types yes. `problem` says why local nodes cannot run. Returns `None` for a
/// script that has asked for no set-up.
///
/// The flag `--yes` never accepts, because a script's context can lead to any cluster through a tunnel.
pub(super) async fn offer(
    scope: &Scope,
    problem: NodeProblem,
    yes: bool,
    timeout: Duration,
) -> Result<Option<Scope>, Failure> {
    let cluster = nearby::find().await;
    let hint = cluster.as_ref().map(|cluster| {
        let context = sanitize(&cluster.target.context);
        format!("\nhint: to run the Pods on your cluster {context}, first run `{}`", add_command(cluster))
    });
    let explanation = format!("{problem}{}", hint.unwrap_or_default());
    let cluster = match (cluster, Consent::of(yes)) {
        (Some(cluster), Some(Consent::Ask)) => cluster,
        (_, Some(_)) => return Err(anyhow!(explanation).into()),
        (_, None) => {
            note(&format!("This machine cannot run Pods: {explanation}"));
            return Ok(None);
        }
    };
    if !merge::confirm_by_typing(&describe(&cluster, &problem))? {
        return Err(anyhow!(
            "no host was added, and the cluster {} was not changed",
            sanitize(&cluster.target.context)
        )
        .into());
    }

    // The question does not count against the timeout.
    let scope = Scope::new(scope.platform.clone(), Some(&scope.namespace), timeout);
    note("Checking the host.");
    let source = Source::Kubeconfig(Box::new(cluster.target));
    let added = Addition { name: NAME, source, settings: Settings::default() }.run_with_found_address(&scope).await?;
    if let Some(check) = added.summary.failure() {
        return Err(anyhow!(
            "host {NAME} is not ready: {}\nhint: correct that and run this command again",
            check.message
        )
        .into());
    }
    added.listener.iter().for_each(|line| note(line));
    note(&format!("Host {NAME} is ready. To see what it offers, run `allot create host {NAME}`."));
    Ok(Some(scope))
}

fn describe(NearbyCluster { target, nodes, .. }: &NearbyCluster, problem: &NodeProblem) -> Vec<String> {
    vec![
        format!("This machine cannot run a node of its own: {problem}\n"),
        format!("Your context {} can run the Pods instead.", sanitize(&target.context)),
        format!("Its server is {}, and its nodes include {}.", target.server, sanitize(&nodes.join(", "))),
        format!("To make it the host {NAME}, Allotment will:"),
        "- Run a Pod in its namespace default, to find the address of this machine.".to_owned(),
        "- Install a ServiceAccount, its roles and an admission policy, and store that account's token.".to_owned(),
        "- Create a namespace allot-v-… for each of your clusters.".to_owned(),
    ]
}

fn add_command(NearbyCluster { file, target, .. }: &NearbyCluster) -> String {
    let context = quote(&target.context);
    format!("allot create host {NAME} --host-kubeconfig {} --host-context {context} --find-address", quote_path(file))
}
