//! `allot delete cluster`: deletes a ClusterRequest with its access, its dedicated Cluster and its kubeconfig.

use allotment_api::requests::ClusterRequest;
use allotment_client::access::kubeconfig_file;
use allotment_client::access::merge;
use allotment_client::calls::errors;
use allotment_client::calls::scope::Scope;
use allotment_client::clusters::deletion::{delete, force, skip_idle_grace};
use allotment_client::connection::{self, Target};
use allotment_system::exit::Outcome;
use allotment_views::request::granted;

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
            Some(mut request) => {
                if !arguments.yes
                    && merge::can_prompt()
                    && let Some(creator) = super::access::other_creator(&scope, &request).await
                    && !merge::confirm(&[format!(
                        "{creator} has created cluster {name}. Deleting it destroys its data."
                    )])?
                {
                    return Err(anyhow::anyhow!("cluster {name} was not deleted").into());
                }
                if arguments.now {
                    request = skip_idle_grace(&scope, &request).await?;
                }
                if arguments.force {
                    force(&scope, &request).await?;
                }
                let about_images = images::deletion_note(&scope.platform, &request).await;
                note(&delete(&scope, &request).await?);
                if let Some(text) = about_images {
                    note(&text);
                }
                has_deleted_pods |= granted(&request).is_some_and(|granted| granted.runs_pods == Some(true));
            }
            None => note(&format!("warning: {}", scope.describe_missing(name).await)),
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

fn remove_kubeconfigs(scope: &Scope, name: &str) -> anyhow::Result<()> {
    kubeconfig_file::remove(&kubeconfig_file::default_path(scope, name)?)?;
    merge::remove(&scope.context_name(name), &kubeconfig_file::platform_id(&scope.platform))
}
