//! Rejects an AccessRequest that would make another person root on the platform's machine, unless it says so
//! (docs/adr/nodes.md#permission-for-local-nodes).

use allotment_admission::Denial;
use allotment_api::nodes::names::MAY_USE_LOCAL_NODES;
use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, ObjectRef};
use allotment_api::traits::LOCAL_NODES;
use allotment_apiserver::server::AdmissionRequest;
use allotment_apiserver::status::ApiError;
use allotment_core::access::root_shares::{ROOT_SHARE_DENIAL, needs_root_consent, shares_root};
use allotment_core::requests::has_local_nodes;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use kube::{Api, Client};

use super::context::{Context, denial_error};
use super::local_nodes::annotation;
use super::lookup::{LookupError, failed, with_timeout};

/// Checks the write of an AccessRequest. One that has given root before can still be changed and renewed.
pub(super) async fn validate(context: &Context, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
    let Some(access) = decode_if_marked(request.object).filter(needs_root_consent) else { return Ok(()) };
    if decode_if_marked(request.old).is_some_and(|old| shares_root(&old)) {
        return Ok(());
    }

    let client = context.client().ok_or(LookupError::NoClient)?;
    if !with_timeout(targets_local_nodes(client, &access, request.namespace)).await? {
        return Ok(());
    }
    let error = FieldError::forbidden(&Path::new("spec"), ROOT_SHARE_DENIAL);
    Err(denial_error(Denial::Invalid(vec![error]), request))
}

/// Access without the mark never reaches local nodes, and its author must not learn which clusters have them.
fn decode_if_marked(object: &Value) -> Option<AccessRequest> {
    annotation(object, MAY_USE_LOCAL_NODES)?;
    serde_json::from_slice(&object.to_vec()).ok()
}

async fn targets_local_nodes(client: &Client, access: &AccessRequest, namespace: &str) -> Result<bool, LookupError> {
    let namespace_of = |target: &ObjectRef| target.namespace.clone().unwrap_or_else(|| namespace.to_owned());

    let mut cluster_ref = access.spec.cluster_ref.clone();
    if let Some(target) = &access.spec.request_ref {
        let requests = Api::<ClusterRequest>::namespaced(client.clone(), &namespace_of(target));
        let request = requests.get_opt(&target.name).await.map_err(failed("the ClusterRequest"))?;
        let Some(request) = request else { return Ok(false) };

        // A pending request has no Cluster yet.
        let status = request.status.unwrap_or_default();
        let has_trait = status.granted.is_some_and(|granted| granted.traits.iter().any(|name| name == LOCAL_NODES));
        if has_trait || request.spec.nodes.is_some() {
            return Ok(true);
        }
        cluster_ref = status.cluster_ref;
    }

    let Some(target) = cluster_ref else { return Ok(false) };
    let clusters = Api::<Cluster>::namespaced(client.clone(), &namespace_of(&target));
    let cluster = clusters.get_opt(&target.name).await.map_err(failed("the Cluster"))?;
    Ok(cluster.as_ref().is_some_and(has_local_nodes))
}
