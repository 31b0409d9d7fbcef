//! `allot undelete cluster`: gives a deleted cluster back, and writes a new kubeconfig for it.

use allotment_api::names::CREATED_BY;
use allotment_api::requests::{AccessRequest, ClusterRequest};
use allotment_client::access::own_access::{Entrance, OwnAccess};
use allotment_client::access::role_access::RoleAccess;
use allotment_client::access::roles::Role;
use allotment_client::calls::scope::Scope;
use allotment_client::clusters::creation::undelete;
use allotment_client::connection::{self, Target};
use allotment_core::access::people::is_for_earlier_cluster;
use allotment_system::exit::Outcome;
use allotment_views::lifetimes::describe;
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::ListParams;

use super::access::other_creator;
use super::kubeconfig_output;
use crate::cli::UndeleteCluster;
use crate::output::note;

pub(crate) async fn run(target: &Target, arguments: UndeleteCluster) -> Outcome {
    // `KUBECONFIG` may still name the file that the deletion has removed.
    let platform = connection::discover(target).await?.connect().await?;
    let scope = Scope::new(platform, arguments.object.namespace.as_deref(), arguments.timeout);
    let deleted = arguments.object.name.as_str();
    let namesakes = scope.list_deleted(deleted).await?;
    // The name of a Cluster also selects one, which then gets its former name.
    let former_name = namesakes.last().map_or(deleted, |newest| &newest.request.name);
    let name = arguments.new_name.as_deref().unwrap_or(former_name);
    kubeconfig_output::check_file(&arguments.destination, None)?;
    kubeconfig_output::check_merge(&scope, name, &arguments.destination)?;
    let request = undelete(&scope, name, deleted).await?;

    let own = OwnAccess::of(&scope, &request, false);
    let access = RoleAccess {
        name: &own.name,
        request: &request,
        role: None,
        default_role: Role::ClusterAdmin,
        ttl: None,
        subject: own.subject.as_ref(),
        is_shared_file: false,
        allows_root: false,
    };
    let granted = access.ensure_in(&scope, &[]).await?;
    let entrance = Entrance::of(&scope, name, &granted).await?;
    let path = kubeconfig_output::write(&scope, name, &arguments.destination, &entrance.kubeconfig(false))?;

    note(&format!(
        "Undeleted cluster {name} ({}). The tokens that its deletion ended stay invalid.",
        granted.describe()
    ));
    if let Some(creator) = other_creator(&scope, request.annotations().get(CREATED_BY)).await? {
        note(&format!("It was created by {creator}."));
    }
    for older in namesakes.iter().rev().skip(1) {
        let arguments = scope.arguments(&older.cluster.name);
        note(&format!("To get {}, run `allot undelete cluster {arguments} --as NAME`.", older.describe_origin()));
    }
    list_other_access(&scope, &request, &own.name).await;
    if let Some(deadline) = describe(&request, Timestamp::now()) {
        note(&format!("It expires {deadline}."));
    }
    kubeconfig_output::suggest_next(path.as_deref(), &scope.context_name(name), &granted);
    Ok(())
}

/// Names the AccessRequests that have outlived the deletion, and so get new credentials.
async fn list_other_access(scope: &Scope, request: &ClusterRequest, own: &str) {
    let Ok(all) = scope.api::<AccessRequest>().list(&ListParams::default()).await else { return };
    let cluster = request.clone().status.and_then(|status| status.cluster_ref).map(|cluster| cluster.name);
    for access in all.into_iter().filter(|access| access.name_any() != own) {
        let names_request = access.spec.request_ref.as_ref().is_some_and(|it| it.name == request.name_any());
        let names_request = names_request && !is_for_earlier_cluster(&access, request);
        let names_cluster = access.spec.cluster_ref.as_ref().is_some_and(|it| Some(&it.name) == cluster.as_ref());
        if names_request || names_cluster {
            let name = access.name_any();
            note(&format!("AccessRequest {name} still names the cluster, and gets new credentials."));
        }
    }
}
