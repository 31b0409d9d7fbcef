//! `allot request`: creates a ClusterRequest and optionally waits for the cluster.

use allotment_api::requests::ClusterRequest;
use allotment_client::calls::errors;
use allotment_client::clusters::request_status;
use allotment_client::connection::{PlatformClient, Target};
use allotment_framework::is_conflict;
use allotment_system::exit::Outcome;
use anyhow::anyhow;
use kube::api::PostParams;
use kube::{Api, ResourceExt};

use super::request_spec;
use crate::cli::Request;
use crate::output;

/// Creates the request. Succeeds if a request with the same name and spec already exists.
pub(crate) async fn run(target: &Target, arguments: Request) -> Outcome {
    let platform = PlatformClient::connect(target).await?;
    let namespace = arguments.object.namespace.clone().unwrap_or_else(|| platform.namespace.clone());
    let name = arguments.object.name.as_str();
    let api = Api::<ClusterRequest>::namespaced(platform.client.clone(), &namespace);
    let desired = ClusterRequest::new(name, request_spec::spec(&arguments.spec_args));
    let params = PostParams { field_manager: Some("allot".to_owned()), ..PostParams::default() };
    let created = match api.create(&params, &desired).await {
        Err(error) if is_conflict(&error) => {
            let read = api.get(name).await;
            let existing =
                read.map_err(|error| errors::about(&format!("ClusterRequest {namespace}/{name}"), &error))?;
            // The command has no flags for the other fields, and admission can set them.
            if existing.spec.selection() != desired.spec {
                return Err(anyhow!(request_status::conflict(&namespace, name, &existing.spec, &desired.spec)).into());
            }
            existing
        }
        Err(error) => {
            return Err(errors::about(&format!("ClusterRequest {namespace}/{name}"), &error).into());
        }
        Ok(created) => created,
    };
    let latest = if arguments.waiting.wait {
        request_status::wait(&platform, &namespace, name, arguments.waiting.timeout, |_| false).await?
    } else {
        created
    };
    let id = format!("clusterrequest.cluster.openmcp.cloud/{name}");
    output::object(&latest, arguments.output, &id, || summary(&latest, &namespace))?;
    if arguments.waiting.wait {
        request_status::check_with_advice(&platform, &latest).await?;
    } else if latest.status.is_none() && arguments.output.is_none() {
        output::note(&format!("hint: to see its status and prefix, run `allot get clusters -n {namespace}`"));
    }
    request_status::notes(&platform, &latest).await.iter().for_each(|line| output::note(line));
    Ok(())
}

fn summary(request: &ClusterRequest, namespace: &str) -> String {
    let name = request.name_any();
    let status = request.status.clone().unwrap_or_default();
    match (status.status, status.cluster_ref) {
        (Some(verdict), Some(cluster)) => {
            let cluster_namespace = cluster.namespace.unwrap_or_else(|| namespace.to_owned());
            format!("clusterrequest/{name} {verdict}: cluster {cluster_namespace}/{}", cluster.name)
        }
        (Some(verdict), None) => format!("clusterrequest/{name} {verdict}: {}", status.reason),
        (None, _) => format!("clusterrequest/{name} created"),
    }
}
