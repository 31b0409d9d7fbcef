//! The checks of a host that only read from its API server.

use std::net::Ipv4Addr;

use allotment_api::reasons::HostReason;
use allotment_machinery::json;
use allotment_workloads::{Fields as _, Kind, Object};
use futures::future::try_join_all;
use http::Method;

use crate::connections::{Connection, Problem, within_timeout};
use crate::sync::{OWNED_KINDS, SHARED_KINDS};
use crate::translate::mirror::is_permitted;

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
            let message = format!("{} cannot {denied}; run `allot host add` again to install the role", host.user);
            Err(Problem::new(HostReason::MissingPermissions, message))
        }
    }
}

/// Returns the address of a ready node on which Pods can run.
pub(super) async fn node_address(host: &Connection) -> Result<Ipv4Addr, Problem> {
    let mut token = String::new();
    loop {
        let page = get(host, &format!("{}?limit={PAGE_SIZE}&continue={token}", Kind::Node.path("", ""))).await?;
        let nodes = page.list("items").iter().cloned().map(Object::new);
        let is_usable =
            |it: &Object| it.is("Ready") && !it.flag("spec.unschedulable") && is_permitted(it, &host.settings);
        let address_of = |node: Object| {
            let mut internal = node.list("status.addresses").iter().filter(|it| it.text("type") == "InternalIP");
            internal.find_map(|address| address.text("address").parse().ok())
        };
        if let Some(address) = nodes.filter(is_usable).find_map(address_of) {
            return Ok(address);
        }
        token = page.text("metadata.continue").to_owned();
        if token.is_empty() {
            let message = "the host has no ready and schedulable node with an IPv4 address that matches spec.nodeSelector \
                           and whose taints spec.tolerations covers; add a node, or change those fields";
            return Err(Problem::new(HostReason::NoNodes, message));
        }
    }
}

async fn get(host: &Connection, path: &str) -> Result<Object, Problem> {
    within_timeout(host.api.send(Method::GET, path, None)).await.map_err(|error| Problem::of_request(&error))
}
