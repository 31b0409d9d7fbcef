//! `allot node`: joins, lists and removes the nodes of a cluster.

use allotment_api::nodes::SourceKind;
use allotment_client::clusters::nodes::{self, JoinCommand, Pools};
use allotment_client::connection::Target;
use allotment_system::exit::Outcome;
use allotment_views::node::{self, NodeSummary};
use jiff::Timestamp;

use crate::cli::{NodeCluster, NodeJoin, NodeList, NodeRemove};
use crate::output::{self, note, sanitize};

pub(crate) async fn join_command(target: &Target, arguments: NodeJoin) -> Outcome {
    let client = connect(target, &arguments.selection).await?;
    let JoinCommand { command, pool, version, secret, expires } =
        Pools::read(&client).await?.join_command(arguments.pool.as_deref(), arguments.ttl).await?;
    note(&format!(
        "To join pool {pool}, run this as root on a machine with kubeadm and kubelet {}.",
        sanitize(&version)
    ));
    note(&format!(
        "The token expires at {expires}. To revoke it, run `kubectl delete secret -n kube-system {secret}`."
    ));
    output::credential(&command)
}

pub(crate) async fn list(target: &Target, arguments: NodeList) -> Outcome {
    let client = connect(target, &arguments.selection).await?;
    let nodes = nodes::list(&client).await?;
    let nodes: Vec<NodeSummary> = nodes.iter().map(NodeSummary::of).collect();
    let if_empty = "No nodes found in this cluster. To select another one, pass --cluster NAME.";
    output::list(
        arguments.output,
        &nodes,
        |node| &node.name,
        if_empty,
        |_| {
            output::data(&node::table(&nodes, Timestamp::now()))?;
            nodes.iter().filter_map(NodeSummary::problem).for_each(|problem| note(&sanitize(&problem)));
            Ok(())
        },
    )?;
    nodes::denied_joins(&client).await.iter().for_each(|denial| note(&format!("warning: {}", sanitize(denial))));
    Ok(())
}

pub(crate) async fn remove(target: &Target, arguments: NodeRemove) -> Outcome {
    let client = connect(target, &arguments.selection).await?;
    let name = arguments.name;
    let next = match Pools::read(&client).await?.remove(&name, arguments.timeout).await? {
        SourceKind::Manual => "Run `kubeadm reset` on its machine, which keeps a valid certificate until then.",
        _ => "Its pool replaces it with a new machine.",
    };
    note(&format!("Removed node {name}. {next}"));
    Ok(())
}

async fn connect(target: &Target, selection: &NodeCluster) -> anyhow::Result<kube::Client> {
    Ok(super::selection::connect(target, selection).await?.client)
}
