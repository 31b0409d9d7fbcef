//! `allot move cluster`.

use allotment_api::requests::ClusterRequest;
use allotment_api::traits::VIRTUAL;
use allotment_client::calls::errors;
use allotment_client::calls::scope::Scope;
use allotment_client::clusters::changes;
use allotment_client::clusters::moves::{self, Destination};
use allotment_client::connection::{self, Target};
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::signal::stop_signal;
use allotment_views::request::granted;
use anyhow::anyhow;
use kube::ResourceExt as _;

use crate::cli::MoveCluster;
use crate::output::{self, note};

pub(crate) async fn run(target: &Target, arguments: MoveCluster) -> Outcome {
    let MoveCluster { cluster, to, interrupt_jobs, cancel } = arguments;
    let platform = connection::discover_strictly(target).await?.connect().await?;
    let scope = Scope::new(platform, cluster.object.namespace.as_deref(), cluster.timeout);
    let name = &cluster.object.name;
    let request = changes::get(&scope, name).await?;
    if cancel {
        return cancel_move(&scope, &request, cluster.no_wait).await;
    }
    if granted(&request).is_some_and(|granted| granted.traits.iter().all(|name| name != VIRTUAL)) {
        return Err(anyhow!("cluster {name} has no host; only a virtual cluster, as from --pods, can move").into());
    }
    match to {
        Some(host) => {
            let destination = Destination { host: &host, interrupts_jobs: interrupt_jobs };
            move_cluster(&scope, &request, destination, cluster.no_wait).await
        }
        None => list_hosts(&scope, &request).await,
    }
}

async fn list_hosts(scope: &Scope, request: &ClusterRequest) -> Outcome {
    let name = request.name_any();
    let options = moves::options(scope, request).await?;
    if options.hosts.is_empty() {
        note(&format!("Cluster {name} is on host {}. No other host can take it now.", options.current));
        return Ok(());
    }
    note(&format!("Cluster {name} is on host {}. With --to, it can move to:", options.current));
    output::data(&options.hosts.join("\n"))
}

async fn move_cluster(scope: &Scope, request: &ClusterRequest, destination: Destination<'_>, no_wait: bool) -> Outcome {
    let name = request.name_any();
    let host = destination.host;
    let arguments = scope.arguments(&name);
    let is_there = moves::options(scope, request).await?.current == host;
    if !is_there {
        note(&format!(
            "The Pods of cluster {name} stop until its volumes are on host {host}, and its Services get new addresses. \
             The copies replace any volumes that this host has kept from an earlier stay."
        ));
    }
    let stop = stop_signal()?;
    // Naming the present host also ends a move to another one.
    let submitted = moves::submit(scope, request, destination).await?;
    let continues = format!(
        "To follow it, run `allot explain cluster {arguments}`. To cancel it, run `allot move cluster {arguments} \
         --cancel`."
    );
    if no_wait {
        note(&format!("Submitted the move. {continues}"));
        return Ok(());
    }
    let waiting = async {
        let ended = moves::wait(scope, &submitted).await;
        let ended = ended.map_err(|it| anyhow!("{}\nThe move continues. {continues}", errors::describe(&it.error)))?;
        ended.map_err(|message| anyhow!("cluster {name}: {message}"))?;
        if is_there {
            note(&format!("Cluster {name} is on host {host} already."));
            return Ok(());
        }
        wait_for_pods(scope, &name).await;
        note(&format!("Moved cluster {name} to host {host}. The old host keeps its volumes for seven days."));
        Ok(())
    };
    tokio::select! {
        biased;
        () = stop => Err(Failure::new(Code::Interrupted, format!("interrupted, but the move continues. {continues}"))),
        outcome = Box::pin(waiting) => outcome,
    }
}

async fn cancel_move(scope: &Scope, request: &ClusterRequest, no_wait: bool) -> Outcome {
    let name = request.name_any();
    let Some(target) = &request.spec.move_to else {
        note(&format!("Cluster {name} has no move to cancel. Only an administrator can end the drain of its host."));
        return Ok(());
    };
    let submitted = moves::cancel(scope, request).await?;
    if no_wait {
        note(&format!("Submitted the change. To follow it, run `allot explain cluster {}`.", scope.arguments(&name)));
        return Ok(());
    }
    moves::wait(scope, &submitted).await?.map_err(|message| anyhow!("cluster {name}: {message}"))?;
    let host = moves::options(scope, &submitted).await?.current;
    wait_for_pods(scope, &name).await;
    if host == target.host {
        note(&format!("Cluster {name} has moved to host {host} already. To undo that, move it back."));
    } else {
        note(&format!("Cluster {name} does not move to host {}. It is on host {host}.", target.host));
    }
    Ok(())
}

/// Waits for the Pods. The move has ended, so Pods that do not start are no failure of the command.
async fn wait_for_pods(scope: &Scope, name: &str) {
    if let Err(failure) = moves::wait_for_pods(scope, name).await {
        note(&format!("warning: not all Pods run yet: {}", errors::describe(&failure.error)));
    }
}
