//! `allot request`: creates a ClusterRequest and optionally waits for the cluster.

use allotment_api::reasons::{ConditionType, Verdict};
use allotment_api::requests::ClusterRequest;
use allotment_controllers::framework::is_conflict;
use anyhow::anyhow;
use kube::api::PostParams;
use kube::{Api, ResourceExt};

use super::request_spec;
use super::wait::{self, WaitStatus};
use crate::cli::{Request, Target};
use crate::client::{self, Platform};
use crate::exit::{Code, Failure, Outcome};
use crate::output;

/// Creates the request. Succeeds if a request with the same name and spec already exists.
pub(crate) async fn run(target: &Target, arguments: Request) -> Outcome {
    let platform = Platform::connect(target).await?;
    let namespace = arguments.object.namespace.clone().unwrap_or_else(|| platform.namespace.clone());
    let name = arguments.object.name.as_str();
    let api = Api::<ClusterRequest>::namespaced(platform.client.clone(), &namespace);
    let desired = ClusterRequest::new(name, request_spec::spec(&arguments.spec_args));
    let params = PostParams { field_manager: Some("allot".to_owned()), ..PostParams::default() };
    let created = match api.create(&params, &desired).await {
        Err(error) if is_conflict(&error) => {
            let read = api.get(name).await;
            let existing =
                read.map_err(|error| anyhow!("ClusterRequest {namespace}/{name}: {}", client::explain(&error)))?;
            if existing.spec != desired.spec {
                return Err(anyhow!(
                    "ClusterRequest {namespace}/{name} already exists with a different spec; choose another \
                     name, or delete it with `kubectl delete clusterrequest {name} -n {namespace}`"
                )
                .into());
            }
            existing
        }
        Err(error) => {
            return Err(anyhow!("ClusterRequest {namespace}/{name}: {}", client::explain(&error)).into());
        }
        Ok(created) => created,
    };
    let latest = if arguments.waiting.wait {
        let waited = wait::until(api, name, arguments.waiting.timeout, readiness).await;
        waited.map_err(|failure| Failure {
            error: failure.error.context(format!("ClusterRequest {namespace}/{name}")),
            ..failure
        })?
    } else {
        created
    };
    let id = format!("clusterrequest.cluster.openmcp.cloud/{name}");
    output::object(&latest, arguments.output, &id, || summary(&latest, &namespace))?;
    let status = latest.status.clone().unwrap_or_default();
    if arguments.waiting.wait && status.status == Some(Verdict::Denied) {
        output::note(&format!("hint: for details, run `allot explain request {name} -n {namespace}`"));
        let message = format!("ClusterRequest {namespace}/{name} is Denied: {}: {}", status.reason, status.message);
        return Err(Failure::new(Code::Denied, message));
    }
    Ok(())
}

fn readiness(request: &ClusterRequest) -> WaitStatus {
    let status = request.status.clone().unwrap_or_default();
    if status.observed_generation != request.metadata.generation {
        return WaitStatus::Pending("waiting for a decision".to_owned());
    }
    match status.status {
        Some(Verdict::Denied) => WaitStatus::Done,
        Some(Verdict::Granted) if ConditionType::Ready.is_true(&status.conditions) => WaitStatus::Done,
        Some(verdict) => WaitStatus::Pending(format!("{verdict}: {}: {}", status.reason, status.message)),
        None => WaitStatus::Pending("waiting for a decision".to_owned()),
    }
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
