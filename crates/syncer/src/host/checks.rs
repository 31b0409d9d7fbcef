//! The checks of a host that only read from its API server.

use std::net::Ipv4Addr;

use allotment_api::nodes::names::POOL_LABEL;
use allotment_api::reasons::HostReason;
use allotment_core::nodes::ROOTLESS_LABEL;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_workloads::{Kind, Object};
use futures::future::try_join_all;
use http::Method;

use crate::connections::{Connection, Problem, within_timeout};
use crate::sync::{OWNED_KINDS, SHARED_KINDS};
use crate::translate::mirror::{is_permitted, is_selected};

/// The Nodes in one page. The first page usually has a ready one.
const PAGE_SIZE: usize = 20;

pub(super) async fn version(host: &Connection) -> Result<String, Problem> {
    Ok(get(host, "/version").await?.text("gitVersion").trim_start_matches('v').to_owned())
}

/// Checks the permissions that the syncer needs in the whole cluster. The probe exercises those in a namespace.
pub(super) async fn permissions(host: &Connection) -> Result<(), Problem> {
    let watches = OWNED_KINDS.into_iter().chain(SHARED_KINDS).map(|kind| ("watch", kind));
    let needed =
        watches.chain([("create", Kind::Namespace), ("delete", Kind::Namespace), ("create", Kind::RoleBinding)]);
    let review = async |(verb, kind): (&str, Kind)| {
        let review = json!({
            "apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview",
            "spec": {"resourceAttributes": {"verb": verb, "group": (kind.group()), "resource": (kind.plural())}},
        });
        let review =
            host.api.send(Method::POST, "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", Some(review));
        Ok((!review.await?.flag("status.allowed")).then(|| format!("{verb} {}", kind.plural())))
    };
    let reviews: Vec<_> = needed.map(review).collect();
    let denied = within_timeout(try_join_all(reviews)).await.map_err(|error| Problem::of_request(&error))?;
    match denied.into_iter().flatten().collect::<Vec<_>>().join(", ") {
        denied if denied.is_empty() => Ok(()),
        denied => {
            let message = format!("{} cannot {denied}; run `allot create host` again to install the role", host.user);
            Err(Problem::new(HostReason::MissingPermissions, message))
        }
    }
}

/// Returns the UID of `kube-system`, which tells the host from a cluster that has replaced it.
pub(super) async fn identity(host: &Connection) -> Result<String, Problem> {
    Ok(get(host, &Kind::Namespace.path("", "kube-system")).await?.uid().to_owned())
}

/// The state of a node, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum NodeState {
    NotReady,
    /// The node is cordoned, lacks disk space, or has a taint that Pods do not tolerate.
    Unschedulable,
    Schedulable,
}

/// The node of a host that is in the best state.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BestNode {
    pub(super) state: NodeState,
    pub(super) address: Ipv4Addr,
    pub(super) is_rootless: bool,
    /// The name of its NodePool, which can be one of another platform.
    pub(super) pool: Option<String>,
}

/// Returns the state and the address of the best node that matches the node selector.
pub(super) async fn best_node(host: &Connection) -> Result<Option<BestNode>, Problem> {
    let mut token = String::new();
    let mut best = None;
    loop {
        let page = get(host, &format!("{}?limit={PAGE_SIZE}&continue={token}", Kind::Node.path("", ""))).await?;
        for node in page.list("items").iter().cloned().map(Object::new).filter(|it| is_selected(it, &host.settings)) {
            let mut internal = node.list("status.addresses").iter().filter(|it| it.text("type") == "InternalIP");
            let Some(address) = internal.find_map(|it| it.text("address").parse().ok()) else { continue };
            let is_rootless = node.field("metadata.labels").get(ROOTLESS_LABEL).is_some();
            let pool = node.label(POOL_LABEL).map(str::to_owned);
            let found = |state| Some(BestNode { state, address, is_rootless, pool });
            if !node.is("Ready") {
                best = best.max(found(NodeState::NotReady));
            } else if node.flag("spec.unschedulable") || node.is("DiskPressure") || !is_permitted(&node, &host.settings)
            {
                best = best.max(found(NodeState::Unschedulable));
            } else {
                return Ok(found(NodeState::Schedulable));
            }
        }
        token = page.text("metadata.continue").to_owned();
        if token.is_empty() {
            return Ok(best);
        }
    }
}

pub(super) fn no_nodes() -> Problem {
    let message = "the host has no ready and schedulable node with an IPv4 address that matches spec.nodeSelector \
                   and whose taints spec.tolerations covers; add a node, or change those fields";
    Problem::new(HostReason::NoNodes, message)
}

async fn get(host: &Connection, path: &str) -> Result<Object, Problem> {
    within_timeout(host.api.send(Method::GET, path, None)).await.map_err(|error| Problem::of_request(&error))
}
