//! Adds NestedControlPlanes with their components and NodePools to the tree.

use std::collections::BTreeMap;

use allotment_api::controlplanes::{ComponentSummary, NestedControlPlane, names};
use allotment_api::names::{CLUSTER_UID, PLANES_NAMESPACE};
use allotment_api::nodes::NodePool;
use allotment_api::reasons::ConditionType;
use allotment_api::requests::Cluster;
use allotment_controllers::cluster_id;
use allotment_core::conditions;
use allotment_views::control_plane::condition;
use allotment_views::tree::key;
use kube::ResourceExt;
use serde_json::{Value, json};

use crate::calls::listing::{self, ListError, NotServed};
use crate::calls::scope::Object;
use crate::connection::PlatformClient;

/// Lists the control planes or pools in the selected namespace, and those of Clusters.
pub(super) async fn list<K: Object>(platform: &PlatformClient, filter: Option<&str>) -> anyhow::Result<Vec<K>> {
    let of_clusters = filter.is_some_and(|filter| filter != PLANES_NAMESPACE).then_some(Some(PLANES_NAMESPACE));
    let mut objects = Vec::new();
    for namespace in [filter].into_iter().chain(of_clusters) {
        match listing::all::<K>(platform, namespace).await {
            Ok(found) => objects.extend(found),
            Err(ListError::Failed(error)) if !error.is::<NotServed>() => return Err(error),
            // Only administrators can list control planes, and a platform need not serve them.
            Err(_) => {}
        }
    }
    Ok(objects)
}

/// Nests each control plane under its Cluster. Those without a Cluster in the tree come last.
pub(super) fn attach(
    tree: &mut Value,
    planes: &[NestedControlPlane],
    pools: &[NodePool],
    clusters: &[Cluster],
    filter: Option<&str>,
) {
    let Some(roots) = tree.as_array_mut() else { return };
    // The control plane of a moved Cluster is labelled with the Cluster's first UID.
    let names: BTreeMap<_, _> = clusters.iter().map(|cluster| (cluster_id(cluster), key(cluster))).collect();
    let shown = roots.iter().enumerate().filter(|(_, root)| root["kind"] == "Cluster" && root["there"] != false);
    let positions: BTreeMap<_, _> =
        shown.filter_map(|(index, root)| Some((root["name"].as_str()?.to_owned(), index))).collect();
    let mut by_plane: BTreeMap<String, Vec<&NodePool>> = BTreeMap::new();
    for pool in pools {
        let plane = format!("{}/{}", pool.namespace().unwrap_or_default(), pool.spec.control_plane);
        by_plane.entry(plane).or_default().push(pool);
    }
    for ncp in planes {
        let pools = by_plane.remove(&key(ncp)).unwrap_or_default();
        let namespace = ncp.namespace().unwrap_or_default();
        let uid = ncp.labels().get(CLUSTER_UID).filter(|_| namespace == PLANES_NAMESPACE);
        let position = uid.and_then(|uid| positions.get(names.get(uid)?));
        if let Some(children) = position.and_then(|index| roots[*index]["children"].as_array_mut()) {
            children.push(node(ncp, &pools));
        } else if filter.is_none_or(|filter| filter == namespace) {
            roots.push(node(ncp, &pools));
        }
    }
    let is_selected = |pool: &&NodePool| filter.is_none() || filter == pool.metadata.namespace.as_deref();
    roots.extend(by_plane.into_values().flatten().filter(is_selected).map(pool_node));
}

fn pool_node(pool: &NodePool) -> Value {
    let status = pool.status.clone().unwrap_or_default();
    let ready = conditions::find(&status.conditions, ConditionType::Ready);
    let problem = ready.filter(|ready| ready.status != "True");
    let state = ready.map_or("Pending", |_| if problem.is_some() { "NotReady" } else { "Ready" });
    let total =
        if pool.spec.template.source.manual.is_some() { status.replicas } else { pool.spec.template.replicas() };
    json!({
        "kind": "NodePool", "group": names::GROUP, "name": key(pool), "version": status.version, "state": state,
        "reason": problem.map(|problem| &problem.reason), "detail": format!("{}/{total} nodes ready", status.ready_replicas),
    })
}

fn node(ncp: &NestedControlPlane, pools: &[&NodePool]) -> Value {
    let status = ncp.status.clone().unwrap_or_default();
    let component = |component: &ComponentSummary| {
        let name = format!("{}/{}", ncp.namespace().unwrap_or_default(), component.name);
        json!({"kind": component.kind, "group": names::GROUP, "name": name, "version": component.version})
    };
    let problem = condition(ncp, ConditionType::Ready).filter(|_| !ncp.is_ready());
    json!({
        "kind": "NestedControlPlane", "group": names::GROUP, "name": key(ncp),
        "runtime": ncp.annotations().get(names::RUNTIME), "state": status.common.phase,
        "reason": condition(ncp, ConditionType::Paused).or(problem).map(|condition| &condition.reason),
        "children": status.components.iter().map(component).chain(pools.iter().copied().map(pool_node)).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use allotment_views::tree::render;

    use super::*;

    #[test]
    fn nests_control_planes_by_cluster_uid() {
        let cluster = json!({"metadata": {"name": "c", "namespace": "n", "uid": "new"},
            "spec": {"clusterProviderRef": {"name": "p", "profile": "q"}, "purposes": ["mcp"]}});
        let clusters: [Cluster; 1] = [serde_json::from_value(cluster).unwrap()];
        let planes: [NestedControlPlane; 2] = ["old", "new"].map(|uid| {
            let metadata = json!({"name": uid, "namespace": PLANES_NAMESPACE, "labels": {CLUSTER_UID: uid}});
            serde_json::from_value(json!({"metadata": metadata, "spec": {}})).unwrap()
        });
        let pool = json!({"metadata": {"name": "p", "namespace": PLANES_NAMESPACE},
            "spec": {"controlPlane": "new", "source": {"local": {}}, "replicas": 2}, "status": {"readyReplicas": 1}});
        let pools: [NodePool; 1] = [serde_json::from_value(pool).unwrap()];
        let text = |filter| {
            let mut tree = json!([{"kind": "Cluster", "name": "n/c", "children": []}]);
            attach(&mut tree, &planes, &pools, &clusters, filter);
            render(&tree, filter, "")
        };
        let nested = "Cluster n/c\n└─ NestedControlPlane allot-planes/new\n   └─ NodePool allot-planes/p Pending (1/2 nodes ready)";
        assert_eq!(text(Some("n")), nested);
        assert_eq!(text(None), format!("{nested}\nNestedControlPlane allot-planes/old"));
    }
}
