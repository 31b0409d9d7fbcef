//! `allot delete cluster`: deletes a ClusterRequest with its access, its dedicated Cluster and its kubeconfig.

use allotment_api::requests::ClusterRequest;
use allotment_client::access::kubeconfig_file;
use allotment_client::access::merge;
use allotment_client::calls::errors;
use allotment_client::calls::scope::Scope;
use allotment_client::clusters::deletion::{delete, end_grace, force, skip_idle_grace};
use allotment_client::connection::{self, Target};
use allotment_core::requests::DeletedCluster;
use allotment_system::exit::Outcome;
use allotment_views::request::granted;
use anyhow::anyhow;

use super::ownership::{Destruction, confirm_owner};
use crate::cli::DeleteCluster;
use crate::commands::hosts::local_host;
use crate::commands::images;
use crate::output::note;

/// Deletes the clusters, and returns when their access has ended.
pub(crate) async fn run(target: &Target, arguments: DeleteCluster) -> Outcome {
    let platform = connection::discover_strictly(target).await?.connect().await?;
    let scope = Scope::new(platform, arguments.namespace.as_deref(), arguments.timeout);
    let mut has_deleted_pods = false;
    for name in &arguments.names {
        match scope.get::<ClusterRequest>(name).await? {
            Some(request) => {
                has_deleted_pods |= granted(&request).is_some_and(|granted| granted.runs_pods == Some(true));
                delete_existing(&scope, request, &arguments).await?;
            }
            None => delete_missing(&scope, name, &arguments).await?,
        }
        if let Err(error) = remove_kubeconfigs(&scope, name) {
            note(&format!("warning: cannot remove the kubeconfig of cluster {name}: {}", errors::describe(&error)));
        }
    }
    if has_deleted_pods {
        local_host::report_if_idle(&scope).await;
    }
    Ok(())
}

async fn delete_existing(scope: &Scope, mut request: ClusterRequest, arguments: &DeleteCluster) -> Outcome {
    if !arguments.yes {
        confirm_owner(scope, &request, Destruction::DeleteCluster).await?;
    }
    if arguments.now {
        request = skip_idle_grace(scope, &request).await?;
    }
    if arguments.force {
        force(scope, &request).await?;
    }

    let about_images = images::deletion_note(&scope.platform, &request).await;
    note(&delete(scope, &request).await?.to_string());
    if let Some(text) = about_images {
        note(&text);
    }
    Ok(())
}

/// With `--now`, ends the grace of the cluster that was deleted under this name, or whose Cluster has it.
async fn delete_missing(scope: &Scope, name: &str, arguments: &DeleteCluster) -> Outcome {
    // A script that repeats its deletion must not erase an earlier cluster with the same name.
    let may_erase = arguments.now && (arguments.yes || merge::can_prompt());
    let mut in_grace = if may_erase { scope.list_deleted(name).await? } else { Vec::new() };
    in_grace.retain(DeletedCluster::is_in_grace);

    let deleted = match &in_grace[..] {
        [] => {
            note(&format!("warning: {}", scope.describe_missing(name).await));
            return Ok(());
        }
        [deleted] => deleted,
        several => return Err(refuse_namesakes(scope, name, several).into()),
    };
    if !arguments.yes {
        let question = format!("This erases the data of {}.", deleted.describe_origin());
        if !merge::confirm(&[question])? {
            return Err(anyhow!("cluster {name} was not erased").into());
        }
    }
    note(&end_grace(scope, deleted).await?.to_string());
    Ok(())
}

fn refuse_namesakes(scope: &Scope, name: &str, namesakes: &[DeletedCluster]) -> anyhow::Error {
    let mut message = format!("several deleted clusters had the name {name}, so none was erased; choose one:");
    for deleted in namesakes {
        let arguments = scope.arguments(&deleted.cluster.name);
        message += &format!("\n  `allot delete cluster {arguments} --now` erases {}", deleted.describe_origin());
    }
    anyhow!(message)
}

fn remove_kubeconfigs(scope: &Scope, name: &str) -> anyhow::Result<()> {
    kubeconfig_file::remove(&kubeconfig_file::default_path(scope, name)?)?;
    merge::remove(&scope.context_name(name), &kubeconfig_file::platform_id(&scope.platform))
}
