//! Approves the certificates of kubelets that join with a token, and adds their Nodes to the token's pool.

use allotment_api::nodes::NodePool;
use allotment_api::reasons::NodeReason;
use allotment_core::controlplanes::SecretKind;
use allotment_core::nodes::NodeProblem;
use allotment_core::nodes::certificates::{
    Approver, CLIENT_SIGNER, NODE_USER_PREFIX, RequestState, SERVING_SIGNER, SigningRequest, Verdict,
};
use allotment_fields::Fields as _;
use allotment_pki::Certificate;
use allotment_pki::requested_names::RequestedNames;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use kube::Client;
use kube::api::ListParams;
use serde_json::{Value, json};

use super::controller::{Cluster, Pass, cannot, waiting};
use super::rest::Rest;
use super::rollout::patch_node;
use crate::contract::records;

pub(super) const REQUESTS: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";

/// Lists the requests of kubelets.
pub async fn list_requests(client: &Client) -> kube::Result<Vec<SigningRequest>> {
    let mut requests = Vec::new();
    for signer in [CLIENT_SIGNER, SERVING_SIGNER] {
        let selector = ListParams::default().fields(&format!("spec.signerName={signer}"));
        requests.extend(Rest::new(client, REQUESTS).list(selector).await?.iter().filter_map(parse));
    }
    Ok(requests)
}

impl Cluster {
    pub(super) fn approver<'a>(&'a self, pools: &'a [&'a NodePool], now: Timestamp) -> Approver<'a> {
        let Cluster { nodes, requests, api_server_hosts, .. } = self;
        Approver { pools, nodes, requests, network: &self.settings.network, api_server_hosts, now }
    }
}

impl Pass<'_> {
    pub(super) async fn admit_nodes(&self, cluster: &mut Cluster, pools: &[&NodePool]) -> Result<(), NodeProblem> {
        let now = self.controller.env.now();
        cluster.requests = list_requests(&cluster.client).await.map_err(cannot("list certificate requests"))?;
        cluster.api_server_hosts = self.api_server_hosts().await?;
        for index in 0..cluster.requests.len() {
            let approver = cluster.approver(pools, now);
            let request = &cluster.requests[index];
            let verdict = (request.state == RequestState::Pending).then(|| approver.decide(request));
            let (type_, message, state) = match verdict {
                Some(Verdict::Approve) => {
                    ("Approved", "the node belongs to a NodePool".to_owned(), RequestState::Approved)
                }
                Some(Verdict::Deny(cause)) => {
                    if let Some(pool) = approver.pool_of(&request.node).or(pools.first().copied()) {
                        self.controller.emit(pool, NodeReason::CertificateDenied, &cause).await;
                    }
                    ("Denied", cause.clone(), RequestState::Denied(cause))
                }
                // A refused kubelet keeps asking, and too many requests would stop all joins.
                _ if !request.is_approved() && request.is_superseded(&cluster.requests) => {
                    delete(cluster, request).await?;
                    continue;
                }
                _ => continue,
            };
            let condition = json!({"type": type_, "status": "True", "reason": "NodePool", "message": message});
            let patch = json!({"metadata": {"uid": request.uid}, "status": {"conditions": [condition]}});
            let api = Rest::new(&cluster.client, REQUESTS);
            api.patch_subresource("approval", &request.name, &patch).await.map_err(cannot("approve a certificate"))?;
            cluster.requests[index].state = state;
        }
        for node in cluster.nodes.iter().filter(|node| node.pool().is_none()) {
            if let Some(pool) = cluster.approver(pools, now).pool_of(node.name())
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
    for request in cluster.requests.iter().filter(|request| request.node == node) {
        delete(cluster, request).await?;
    }
    Ok(())
}

async fn delete(cluster: &Cluster, request: &SigningRequest) -> Result<(), NodeProblem> {
    let metadata = json!({"name": request.name, "uid": request.uid});
    Rest::new(&cluster.client, REQUESTS).delete(&metadata).await.map_err(cannot("delete a certificate request"))
}

/// Returns `None` for a request that is not a kubelet's.
fn parse(object: &Value) -> Option<SigningRequest> {
    let spec = object.field("spec");
    let status = object.field("status");
    let names = RequestedNames::from_pem(&STANDARD.decode(spec.text("request")).ok()?)?;
    let conditions = status.list("conditions");
    let state = match conditions.iter().find(|condition| condition.text("type") != "Approved") {
        Some(refusal) => RequestState::Denied(refusal.text("message").to_owned()),
        None if conditions.is_empty() => RequestState::Pending,
        None if status.field("certificate").is_string() => RequestState::Issued,
        None => RequestState::Approved,
    };
    let request = SigningRequest {
        name: object.text("metadata.name").to_owned(),
        uid: object.text("metadata.uid").to_owned(),
        is_serving: spec.text("signerName") == SERVING_SIGNER,
        created: object.text("metadata.creationTimestamp").parse().ok()?,
        state,
        user: spec.text("username").to_owned(),
        groups: spec.texts("groups").into_iter().map(str::to_owned).collect(),
        node: names.common_name.strip_prefix(NODE_USER_PREFIX)?.to_owned(),
        hosts: names.ip_addresses.iter().map(ToString::to_string).chain(names.dns_names).collect(),
    };
    request.has_valid_names().then_some(request)
}
