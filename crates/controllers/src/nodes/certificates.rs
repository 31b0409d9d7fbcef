//! Approves the certificates of kubelets that join with a token, and adds their Nodes to the token's pool.

use allotment_api::nodes::NodePool;
use allotment_api::reasons::NodeReason;
use allotment_core::controlplanes::SecretKind;
use allotment_core::nodes::certificates::{
    Approver, CLIENT_SIGNER, NODE_USER_PREFIX, SERVING_SIGNER, SigningRequest, Verdict,
};
use allotment_core::nodes::{NodeProblem, items, text};
use allotment_pki::Certificate;
use allotment_pki::requested_names::RequestedNames;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::api::ListParams;
use serde_json::{Value, json};

use super::controller::{Cluster, Pass, cannot, waiting};
use super::rest::Rest;
use super::rollout::patch_node;
use crate::contract::records;

pub(super) const REQUESTS: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";

impl Pass<'_> {
    pub(super) async fn admit_nodes(&self, cluster: &mut Cluster, pools: &[&NodePool]) -> Result<(), NodeProblem> {
        let api = Rest::new(&cluster.client, REQUESTS);
        for signer in [CLIENT_SIGNER, SERVING_SIGNER] {
            let listed = api.list(ListParams::default().fields(&format!("spec.signerName={signer}"))).await;
            cluster.requests.extend(listed.map_err(cannot("list certificate requests"))?.iter().filter_map(parse));
        }
        let (nodes, network, api_server_hosts) =
            (&cluster.nodes, &cluster.settings.network, &self.api_server_hosts().await?);
        for index in 0..cluster.requests.len() {
            let (requests, request) = (&cluster.requests, &cluster.requests[index]);
            let approver = Approver { pools, nodes, requests, network, api_server_hosts };
            let (type_, message) = match approver.decide(request) {
                Verdict::Wait => continue,
                Verdict::Approve => ("Approved", "the node belongs to a NodePool".to_owned()),
                Verdict::Deny(cause) => {
                    if let Some(pool) = approver.pool_of(&request.node).or(pools.first().copied()) {
                        self.controller.emit(pool, NodeReason::CertificateDenied, &cause).await;
                    }
                    ("Denied", cause)
                }
            };
            let condition = json!({"type": type_, "status": "True", "reason": "NodePool", "message": message});
            let patch = json!({"metadata": {"uid": request.uid}, "status": {"conditions": [condition]}});
            api.patch(&format!("{}/approval", request.name), &patch).await.map_err(cannot("approve a certificate"))?;
            cluster.requests[index].is_approved = type_ == "Approved";
        }
        let approver = Approver { pools, nodes, requests: &cluster.requests, network, api_server_hosts };
        for node in nodes.iter().filter(|node| node.pool().is_none()) {
            if let Some(pool) = approver.pool_of(node.name())
                && let Some(patch) = node.membership_patch(pool)
            {
                patch_node(&cluster.client, node, patch).await?;
                self.controller.emit(pool, NodeReason::NodeAdded, &format!("node {} has joined", node.name())).await;
            }
        }
        Ok(())
    }

    async fn api_server_hosts(&self) -> Result<Vec<String>, NodeProblem> {
        let secret = self.secret(SecretKind::ApiServer).await?;
        let certificate = Certificate::from_pem(records::entry(&secret, "tls.crt").unwrap_or_default())
            .map_err(|error| waiting(format!("the API server's certificate is invalid: {error}")))?;
        Ok(certificate.ip_addresses().iter().map(ToString::to_string).chain(certificate.dns_names().to_vec()).collect())
    }
}

/// Deletes a node's requests, so that its kubelet does not return to the pool by registering again.
pub(super) async fn forget_node(cluster: &Cluster, node: &str) -> Result<(), NodeProblem> {
    for request in &cluster.requests {
        if request.node == node {
            let metadata = json!({"name": request.name, "uid": request.uid});
            Rest::new(&cluster.client, REQUESTS)
                .delete(&metadata)
                .await
                .map_err(cannot("delete a certificate request"))?;
        }
    }
    Ok(())
}

/// Returns `None` for a request that was denied, has failed, or is not a kubelet's.
fn parse(object: &Value) -> Option<SigningRequest> {
    let (spec, conditions) = (&object["spec"], items(&object["status"]["conditions"]));
    let names = RequestedNames::from_pem(&STANDARD.decode(text(&spec["request"])).ok()?)?;
    conditions
        .iter()
        .all(|condition| condition["type"] == "Approved")
        .then_some(SigningRequest {
            name: text(&object["metadata"]["name"]).to_owned(),
            uid: text(&object["metadata"]["uid"]).to_owned(),
            is_serving: spec["signerName"] == SERVING_SIGNER,
            is_approved: !conditions.is_empty(),
            user: text(&spec["username"]).to_owned(),
            groups: items(&spec["groups"]).iter().map(|group| text(group).to_owned()).collect(),
            node: names.common_name.strip_prefix(NODE_USER_PREFIX)?.to_owned(),
            hosts: names.ip_addresses.iter().map(ToString::to_string).chain(names.dns_names).collect(),
        })
        .filter(SigningRequest::has_valid_names)
}
