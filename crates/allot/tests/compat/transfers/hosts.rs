//! Runs the hosts `old` and `new`. They are logical clusters of a second platform, so they outlast the first one.

use std::net::SocketAddr;

use allotment_fields::Fields as _;
use allotment_testkit::simulated_node::{SimulatedNode, Stall, Volume};
use allotment_testutil::polling::eventually;
use k8s_openapi::api::core::v1::Node;
use kube::api::{DeleteParams, ListParams};
use kube::{Api, Client};

use super::ROWS_BYTES;
use super::relay::{Identity, Relay};
use crate::conditions::wait_for;
use crate::fixture::Fixture;
use crate::kubelet::Kubelet;
use crate::objects::get;

pub(super) const CERTIFICATE_FILE: &str = "relay.crt";
pub(super) const KEY_FILE: &str = "relay.key";
const CLAIM: &str = "/api/v1/namespaces/default/persistentvolumeclaims/data-db-0";

pub(super) struct Hosts {
    pub(super) old: Host,
    pub(super) new: Host,
    /// The platform that serves the hosts' APIs. Its directory has their volumes.
    pub(super) fixture: Fixture,
}

pub(super) struct Host {
    pub(super) name: &'static str,
    pub(super) client: Client,
    node: SimulatedNode,
    pub(super) relay: Relay,
    _kubelet: Kubelet,
}

impl Hosts {
    /// Starts a node for each host of a running platform. The hosts listen on the two ports after the platform's.
    pub(super) async fn start(fixture: Fixture) -> Self {
        let address: SocketAddr = fixture.address().parse().expect("an address");
        let old = Host::start(&fixture, "old", address.port() + 1).await;
        let new = Host::start(&fixture, "new", address.port() + 2).await;
        Hosts { old, new, fixture }
    }

    /// Makes each transfer wait in the middle of its file, until the result is dropped.
    pub(super) fn stall(&self) -> [Stall; 2] {
        // The new host gets only what the old one has sent before it stalls.
        [self.old.node.storage().stall_after(ROWS_BYTES / 2), self.new.node.storage().stall_after(ROWS_BYTES / 4)]
    }

    /// Waits until the claim of a cluster's database is bound, and returns its volume.
    pub(super) async fn volume_of(&self, cluster: &Client) -> Volume {
        let claim = wait_for(cluster, CLAIM, |claim| claim["status"]["phase"] == "Bound").await;
        let name = claim.text("spec.volumeName");

        eventually(async || {
            for host in [&self.old, &self.new] {
                if host.has_volume(name).await {
                    return Ok(host.node.storage().volume(name));
                }
            }
            Err(format!("no host has the volume {name}"))
        })
        .await
    }
}

impl Host {
    async fn start(fixture: &Fixture, name: &'static str, port: u16) -> Self {
        let client = fixture.connect(name).await;
        // A simulated node creates its Node, so the recorded one must go first.
        let nodes = Api::<Node>::all(client.clone());
        nodes.delete_collection(&DeleteParams::default(), &ListParams::default()).await.expect("delete the Node");

        let file = format!("{name}.kubeconfig");
        let node = SimulatedNode::with_volumes(&fixture.path(&file), &fixture.path(name)).await;
        let kubeconfig = serde_json::from_str(&fixture.read(&file)).expect("the gateway's kubeconfig");
        let identity = Identity { certificate: fixture.read(CERTIFICATE_FILE), key: fixture.read(KEY_FILE) };
        let relay = Relay::start(port, &identity, kubeconfig).await;

        Host { name, _kubelet: Kubelet::start(client.clone()), client, node, relay }
    }

    async fn has_volume(&self, name: &str) -> bool {
        let claims = get(&self.client, "/api/v1/persistentvolumeclaims").await;
        claims.list("items").iter().any(|claim| claim.text("spec.volumeName") == name)
    }
}
