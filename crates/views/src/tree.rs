//! Arranges Clusters, their tenants and AccessRequests as a tree.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names;
use allotment_api::reasons::{ConditionType, RequestReadyReason, Verdict};
use allotment_api::requests::{AccessPolicy, AccessRequest, Cluster, ClusterRequest, Tenant};
use allotment_machinery::printable;
use kube::ResourceExt;
use serde_json::{Value, json};

use crate::host::{HostSummary, HostUsage};

/// Returns the objects as kubectl arguments. Includes the API group, because the kind names are not unique.
///
/// With a namespace filter, returns only the objects in that namespace. Otherwise appends `-n NAMESPACE` to each name.
pub fn resource_names(tree: &Value, filter: Option<&str>) -> Vec<String> {
    fn visit(nodes: &Value, filter: Option<&str>, names: &mut Vec<String>) {
        for node in nodes.as_array().into_iter().flatten() {
            let parts = node["name"].as_str().and_then(|name| name.split_once('/'));
            let kind = node["kind"].as_str().unwrap_or_default().to_lowercase();
            let exists = node["there"] != false && kind != "releasedtenant";
            if let Some((namespace, name)) = parts.filter(|_| exists) {
                let named = format!("{kind}.{}/{name}", node["group"].as_str().unwrap_or(names::GROUP));
                match filter {
                    None => names.push(format!("{named} -n {namespace}")),
                    Some(filter) if filter == namespace => names.push(named),
                    Some(_) => {}
                }
            }
            visit(&node["children"], filter, names);
        }
    }
    let mut names = Vec::new();
    visit(tree, filter, &mut names);
    let mut unique = BTreeSet::new();
    // An AccessPolicy appears under every object that it applies to.
    names.retain(|name| unique.insert(name.clone()));
    names
}

/// Returns the reason that a granted request is not ready, such as `ClusterLost`.
fn not_ready(request: &ClusterRequest) -> Option<&str> {
    let status = request.status.as_ref().filter(|status| status.status == Some(Verdict::Granted))?;
    let ready = status.conditions.iter().find(|condition| condition.type_ == ConditionType::Ready.as_str())?;
    (ready.status != "True").then_some(ready.reason.as_str())
}

/// Returns whether the request's status reports that its Cluster no longer exists.
pub fn is_lost(request: &ClusterRequest) -> bool {
    not_ready(request) == Some(RequestReadyReason::ClusterLost.as_str())
}

/// The objects to display.
pub struct Objects {
    pub clusters: Clusters,
    /// `None` if the user cannot list ClusterRequests.
    pub requests: Option<Vec<ClusterRequest>>,
    pub access: Vec<AccessRequest>,
    pub policies: Vec<AccessPolicy>,
}

impl Objects {
    /// Returns the tenants whose requests are not in `requests`.
    pub fn missing(&self, filter: Option<&str>) -> BTreeSet<String> {
        let known: BTreeSet<String> = self.requests.iter().flatten().map(key).collect();
        let tenants = self.clusters.visible.iter().flat_map(|cluster| &cluster.spec.tenants);
        let tenants =
            tenants.filter(|tenant| !tenant.released && filter.is_none_or(|filter| filter == tenant.namespace));
        tenants.map(request_key).filter(|name| !known.contains(name)).collect()
    }
}

/// The Clusters that are visible to the user.
pub struct Clusters {
    pub visible: Vec<Cluster>,
    /// Whether the list covers all namespaces.
    pub complete: bool,
}

/// A builder that nests requests under Clusters, and AccessRequests under their targets. Unbound objects come last.
pub struct Builder<'a> {
    objects: &'a Objects,
    pub filter: Option<&'a str>,
    pub requests: BTreeMap<String, &'a ClusterRequest>,
    /// AccessRequest nodes, keyed by whether the target is a Cluster and by the target's name.
    pub access: BTreeMap<(bool, String), Vec<Value>>,
    bound: BTreeSet<String>,
    /// Requests that refer to a Cluster but are not a tenant of any, by Cluster.
    joining: BTreeMap<String, Vec<String>>,
    /// AccessPolicies by namespace.
    pub policies: BTreeMap<&'a str, Vec<&'a AccessPolicy>>,
}

impl<'a> Builder<'a> {
    pub fn new(objects: &'a Objects, filter: Option<&'a str>) -> Self {
        let requests: BTreeMap<String, &ClusterRequest> =
            objects.requests.iter().flatten().map(|request| (key(request), request)).collect();
        let tenants = objects.clusters.visible.iter().flat_map(|cluster| &cluster.spec.tenants);
        let tenants: BTreeSet<String> = tenants.filter(|tenant| !tenant.released).map(request_key).collect();
        let mut joining: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (name, request) in requests.iter().filter(|(name, _)| !tenants.contains(*name)) {
            if let Some(cluster) = cluster_key(request) {
                joining.entry(cluster).or_default().push(name.clone());
            }
        }
        let mut policies: BTreeMap<&str, Vec<&AccessPolicy>> = BTreeMap::new();
        for policy in &objects.policies {
            policies.entry(policy.metadata.namespace.as_deref().unwrap_or_default()).or_default().push(policy);
        }
        Builder { objects, filter, requests, access: BTreeMap::new(), bound: BTreeSet::new(), joining, policies }
    }

    fn matches_filter(&self, namespace: &str) -> bool {
        self.filter.is_none_or(|filter| filter == namespace)
    }

    pub fn build(mut self) -> Value {
        for request in &self.objects.access {
            let namespace = request.namespace().unwrap_or_default();
            let reference = request.spec.cluster_ref.as_ref().or(request.spec.request_ref.as_ref());
            let Some(reference) = reference.filter(|_| self.matches_filter(&namespace)) else { continue };
            let target_namespace = reference.namespace.clone().unwrap_or_else(|| namespace.clone());
            let status = request.status.clone().unwrap_or_default();
            let until = status.access.as_ref().and_then(|access| access.not_after.as_ref()).map(|time| time.0);
            let node = json!({
                "kind": "AccessRequest", "name": key(request), "state": status.status, "reason": status.reason,
                "notAfter": until,
            });
            let target = (request.spec.cluster_ref.is_some(), format!("{target_namespace}/{}", reference.name));
            self.access.entry(target).or_default().push(node);
        }
        let mut roots: Vec<Value> = Vec::new();
        for cluster in &self.objects.clusters.visible {
            roots.extend(self.cluster(cluster));
        }
        roots.extend(self.placeholder_clusters());
        let unbound: Vec<String> = self
            .requests
            .keys()
            .filter(|name| {
                !self.bound.contains(*name) && self.matches_filter(name.split('/').next().unwrap_or_default())
            })
            .cloned()
            .collect();
        for name in unbound {
            roots.push(self.request(&name, ""));
        }
        // The remaining AccessRequests refer to missing or hidden targets.
        roots.extend(std::mem::take(&mut self.access).into_values().flatten());
        Value::Array(roots)
    }

    fn request(&mut self, name: &str, prefix: &str) -> Value {
        let request = self.requests.get(name).copied();
        let status = request.and_then(|request| request.status.clone()).unwrap_or_default();
        let mut children = self.access.remove(&(false, name.to_owned())).unwrap_or_default();
        children.extend(self.policies(name));
        self.bound.insert(name.to_owned());
        json!({
            "kind": "ClusterRequest", "name": name, "prefix": prefix, "state": status.status, "reason": status.reason,
            "notReady": request.and_then(not_ready), "there": request.is_some(),
            "unseen": self.objects.requests.is_none(), "children": children,
        })
    }

    fn cluster(&mut self, cluster: &Cluster) -> Option<Value> {
        let name = key(cluster);
        let mut children = Vec::new();
        for tenant in &cluster.spec.tenants {
            if !self.matches_filter(&tenant.namespace) {
                continue;
            }
            let request = request_key(tenant);
            children.push(match tenant.released {
                false => self.request(&request, &tenant.prefix),
                true => json!({"kind": "ReleasedTenant", "name": request, "prefix": tenant.prefix}),
            });
        }
        // These requests joined or left between the two lists. A lost request refers to an older Cluster with this
        // name.
        let mut joining = self.joining.get(&name).cloned().unwrap_or_default();
        joining.retain(|name| !self.requests.get(name).is_some_and(|request| is_lost(request)));
        children.extend(joining.iter().map(|request| self.request(request, "")));
        children.extend(self.access.remove(&(true, name.clone())).unwrap_or_default());
        if children.is_empty() && !self.matches_filter(&cluster.namespace().unwrap_or_default()) {
            return None;
        }
        children.extend(self.policies(&name));
        let status = cluster.status.clone().unwrap_or_default();
        let ready = ConditionType::Ready.is_true(&status.conditions);
        let annotations = cluster.annotations();
        let mut node = json!({
            "kind": "Cluster", "name": name, "purposes": cluster.spec.purposes,
            "provider": format!("{}/{}", cluster.spec.cluster_provider_ref.name, cluster.spec.cluster_provider_ref.profile),
            "version": status.kubernetes.and_then(|kubernetes| kubernetes.version),
            "state": if ready { "Ready" } else { "NotReady" }, "spare": annotations.contains_key(names::SPARE),
            "draining": annotations.contains_key(names::DRAINING),
            "deleting": cluster.metadata.deletion_timestamp.is_some(), "children": children,
        });
        if let Some(usage) = HostUsage::of(cluster) {
            (node["detail"], node["hostUsage"]) = (json!(format!("pods {}", usage.summary())), json!(usage));
        }
        Some(node)
    }

    /// Builds placeholders for Clusters that requests refer to, but that are hidden or deleted.
    fn placeholder_clusters(&mut self) -> Vec<Value> {
        let mut by_cluster = std::mem::take(&mut self.joining);
        by_cluster.values_mut().for_each(|requests| requests.retain(|name| !self.bound.contains(name)));
        by_cluster.retain(|_, requests| !requests.is_empty());
        let node = |(cluster, requests): (String, Vec<String>)| {
            let lost = requests.iter().any(|name| self.requests.get(name).is_some_and(|request| is_lost(request)));
            let mut children: Vec<Value> = requests.iter().map(|name| self.request(name, "")).collect();
            children.extend(self.access.remove(&(true, cluster.clone())).unwrap_or_default());
            let deleted = lost || self.objects.clusters.complete;
            let state = match (lost, deleted) {
                (true, _) => Some("Lost"),
                (false, true) => Some("NotFound"),
                (false, false) => None,
            };
            json!({"kind": "Cluster", "name": cluster, "state": state, "there": false, "unseen": !deleted,
                "children": children})
        };
        by_cluster.into_iter().map(node).collect()
    }

    /// Returns the nodes of the AccessPolicies that apply to the object `NAMESPACE/NAME`.
    fn policies(&self, name: &str) -> Vec<Value> {
        let (namespace, name) = name.split_once('/').unwrap_or_default();
        let applies = |policy: &&AccessPolicy| {
            policy.spec.names.as_ref().is_none_or(|names| names.iter().any(|target| target == name))
        };
        let node = |policy: &AccessPolicy| {
            let from = policy.spec.from.iter().map(|peer| match (&peer.namespace, &peer.namespace_selector) {
                (Some(namespace), _) => namespace.clone(),
                (None, Some(_)) => "selected namespaces".to_owned(),
                (None, None) => "nobody".to_owned(),
            });
            json!({"kind": "AccessPolicy", "name": key(policy), "from": from.collect::<Vec<_>>()})
        };
        self.policies.get(namespace).into_iter().flatten().copied().filter(applies).map(node).collect()
    }
}

/// Returns the node of a host. Its Clusters are roots of their own, which name it as their profile.
pub fn host_node(host: &HostSummary) -> Value {
    let clusters = host.clusters.map(|count| printable::counted(count, "cluster"));
    let unmet = host.checks.iter().filter(|check| check.passed != Some(true));
    let details: Vec<String> =
        clusters.into_iter().chain(unmet.map(|it| format!("{} {}", it.name, it.result()))).collect();
    json!({"kind": "Host", "name": host.name, "state": host.state(), "clusters": host.clusters, "checks": host.checks,
        "detail": details.join("; ")})
}

/// Returns the Cluster in a request's status.
fn cluster_key(request: &ClusterRequest) -> Option<String> {
    let cluster = request.status.as_ref()?.cluster_ref.as_ref()?;
    Some(format!("{}/{}", cluster.namespace.as_ref()?, cluster.name))
}

/// Returns the key of a tenant's ClusterRequest.
fn request_key(tenant: &Tenant) -> String {
    format!("{}/{}", tenant.namespace, tenant.name)
}

pub fn key(object: &impl ResourceExt) -> String {
    format!("{}/{}", object.namespace().unwrap_or_default(), object.name_any())
}

pub fn render(tree: &Value, namespace: Option<&str>, empty_text: &str) -> String {
    let mut lines = Vec::new();
    for node in tree.as_array().into_iter().flatten() {
        lines.push(label(node));
        branches(node, "", &mut lines);
    }
    if lines.is_empty() {
        let scope = namespace.map(|name| format!(" in namespace {name}")).unwrap_or_default();
        lines.push(format!("{empty_text}{scope} yet; request a cluster with `allot create cluster NAME`"));
    }
    lines.join("\n")
}

fn branches(node: &Value, indent: &str, lines: &mut Vec<String>) {
    let children = node["children"].as_array().map(Vec::as_slice).unwrap_or_default();
    for (index, child) in children.iter().enumerate() {
        let last = index + 1 == children.len();
        lines.push(format!("{indent}{} {}", if last { "└─" } else { "├─" }, label(child)));
        branches(child, &format!("{indent}{}", if last { "   " } else { "│  " }), lines);
    }
}

fn label(node: &Value) -> String {
    let text = |field: &str| node[field].as_str().unwrap_or_default().to_owned();
    let list = |field: &str| {
        let names = node[field].as_array().into_iter().flatten().filter_map(Value::as_str);
        names.collect::<Vec<_>>().join(", ")
    };
    if node["kind"] == "ReleasedTenant" {
        let prefix = text("prefix");
        return match prefix.as_str() {
            "" => format!("released by ClusterRequest {}", text("name")),
            prefix => format!("released by ClusterRequest {}: {prefix} is in quarantine", text("name")),
        };
    }
    let mut words = vec![text("kind"), text("name")];
    if node["purposes"].is_array() {
        words.push(format!("[{}]", list("purposes")));
    }
    if node["from"].is_array() {
        words.push(format!("allows access from {}", list("from")));
    }
    for field in ["provider", "runtime", "version", "prefix", "state"] {
        words.push(text(field));
    }
    if text("reason") != "Success" && !text("reason").is_empty() {
        words.push(format!("({})", text("reason")));
    }
    if !text("detail").is_empty() {
        words.push(format!("({})", text("detail")));
    }
    if !text("notReady").is_empty() {
        words.push(format!("NotReady ({})", text("notReady")));
    }
    let marks = [("spare", "(spare)"), ("deleting", "(being deleted)"), ("draining", "(draining)")];
    let unseen = [("unseen", "(not visible)")];
    words.extend(
        marks.iter().chain(&unseen).filter(|(field, _)| node[*field] == true).map(|(_, mark)| (*mark).to_owned()),
    );
    words.retain(|word| !word.is_empty());
    printable::sanitize(&words.join(" ")).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nests_related_objects() {
        let read = |value: Value| serde_json::from_value(value);
        let cluster: Cluster = read(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Cluster",
            "metadata": {"name": "c", "namespace": "n"}, "spec": {"clusterProviderRef": {"name": "p", "profile": "q"},
            "purposes": ["mcp"], "tenants": [{"requestUID": "u", "namespace": "t", "name": "r", "prefix": "x-"}]}}))
        .unwrap();
        let bound: ClusterRequest = serde_json::from_value(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1",
            "kind": "ClusterRequest", "metadata": {"name": "r", "namespace": "t"}, "spec": {"purposes": ["mcp"]}}))
        .unwrap();
        let mut spare = cluster.clone();
        spare.metadata.name = Some("s".to_owned());
        spare.spec.tenants.clear();
        spare.metadata.annotations = Some([(names::SPARE.to_owned(), "true".to_owned())].into());
        let mut alone = bound.clone();
        alone.metadata.name = Some("alone".to_owned());
        let access: AccessRequest = serde_json::from_value(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1",
            "kind": "AccessRequest", "metadata": {"name": "a", "namespace": "t"}, "spec": {"requestRef": {"name": "r"}}}))
        .unwrap();
        let mut lost = access.clone();
        lost.metadata.name = Some("lost".to_owned());
        lost.spec.request_ref = None;
        lost.spec.cluster_ref = Some(allotment_api::requests::ObjectRef { name: "none".to_owned(), namespace: None });
        let policy: AccessPolicy = serde_json::from_value(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1",
            "kind": "AccessPolicy", "metadata": {"name": "p", "namespace": "t"},
            "spec": {"from": [{"namespace": "u"}, {"namespaceSelector": {}}], "names": ["r"], "permissions": []}}))
        .unwrap();
        let mut cluster = cluster;
        cluster.spec.tenants.push(Tenant {
            request_uid: "v".to_owned(),
            namespace: "u".to_owned(),
            name: "gone".to_owned(),
            prefix: "y-".to_owned(),
            released: true,
            unseen: false,
        });
        let objects = Objects {
            clusters: Clusters { visible: vec![cluster, spare], complete: true },
            requests: Some(vec![bound, alone]),
            access: vec![access, lost],
            policies: vec![policy],
        };
        assert_eq!(
            render(&Builder::new(&objects, None).build(), None, "nothing"),
            "Cluster n/c [mcp] p/q NotReady\n├─ ClusterRequest t/r x-\n│  ├─ AccessRequest t/a\n\
             │  └─ AccessPolicy t/p allows access from u, selected namespaces\n\
             └─ released by ClusterRequest u/gone: y- is in quarantine\n\
             Cluster n/s [mcp] p/q NotReady (spare)\nClusterRequest t/alone\nAccessRequest t/lost"
        );
        assert_eq!(
            render(&Builder::new(&objects, Some("u")).build(), Some("u"), "nothing"),
            "Cluster n/c [mcp] p/q NotReady\n└─ released by ClusterRequest u/gone: y- is in quarantine"
        );
        let names = |objects: &Objects, filter| resource_names(&Builder::new(objects, filter).build(), filter);
        let expect = [
            "cluster.cluster.openmcp.cloud/c -n n",
            "clusterrequest.cluster.openmcp.cloud/r -n t",
            "accessrequest.cluster.openmcp.cloud/a -n t",
            "accesspolicy.cluster.openmcp.cloud/p -n t",
            "cluster.cluster.openmcp.cloud/s -n n",
            "clusterrequest.cluster.openmcp.cloud/alone -n t",
            "accessrequest.cluster.openmcp.cloud/lost -n t",
        ];
        assert_eq!(names(&objects, None), expect);
        let within = expect.iter().filter_map(|name| name.strip_suffix(" -n t"));
        assert_eq!(names(&objects, Some("t")), within.collect::<Vec<_>>());
    }

    #[test]
    fn places_requests_granted_between_lists() {
        let cluster = |tenants: Value| -> Cluster {
            serde_json::from_value(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Cluster",
                "metadata": {"name": "c", "namespace": "n"}, "spec": {"clusterProviderRef": {"name": "p", "profile": "q"},
                "purposes": ["mcp"], "tenants": tenants}}))
            .unwrap()
        };
        let request = |name: &str, reason: &str| -> ClusterRequest {
            serde_json::from_value(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest",
                "metadata": {"name": name, "namespace": "t"}, "spec": {"purposes": ["mcp"]}, "status": {
                "status": "Granted", "reason": "Success", "clusterRef": {"name": "c", "namespace": "n"},
                "conditions": [{"type": "Ready", "status": "False", "reason": reason, "message": "",
                    "lastTransitionTime": "2027-01-15T08:00:00Z"}]}}))
            .unwrap()
        };
        let tenant = |name: &str| json!({"requestUID": name, "namespace": "t", "name": name, "prefix": "x-"});
        let objects = |tenants: Value, requests: Vec<ClusterRequest>| Objects {
            clusters: Clusters { visible: vec![cluster(tenants)], complete: true },
            requests: Some(requests),
            access: Vec::new(),
            policies: Vec::new(),
        };
        let check = |objects: &Objects, expect: &str| {
            assert_eq!(render(&Builder::new(objects, None).build(), None, "nothing"), expect);
        };
        let joined = objects(
            json!([tenant("first")]),
            vec![request("first", "ClusterCreating"), request("r", "ClusterCreating")],
        );
        let state = "Granted NotReady (ClusterCreating)";
        check(
            &joined,
            &format!(
                "Cluster n/c [mcp] p/q NotReady\n├─ ClusterRequest t/first x- {state}\n└─ ClusterRequest t/r {state}"
            ),
        );
        // The lost Cluster is not the existing one with the same name.
        check(
            &objects(json!([]), vec![request("r", "ClusterLost")]),
            "Cluster n/c [mcp] p/q NotReady\nCluster n/c Lost\n└─ ClusterRequest t/r Granted NotReady (ClusterLost)",
        );
        let late = objects(json!([tenant("first"), tenant("late")]), vec![request("first", "ClusterCreating")]);
        assert_eq!(late.missing(None), BTreeSet::from(["t/late".to_owned()]));
        assert_eq!((late.missing(Some("t")).len(), late.missing(Some("u")).len()), (1, 0));
    }

    #[test]
    fn distinguishes_hidden_from_deleted_clusters() {
        let read = |status: Value| -> ClusterRequest {
            serde_json::from_value(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest",
                "metadata": {"name": "r", "namespace": "t"}, "spec": {"purposes": ["mcp"]}, "status": status}))
            .unwrap()
        };
        let bound = |reason: &str| {
            read(json!({"status": "Granted", "reason": "Success", "clusterRef": {"name": "c", "namespace": "n"},
                "conditions": [{"type": "Ready", "status": "False", "reason": reason, "message": "",
                    "lastTransitionTime": "2027-01-15T08:00:00Z"}]}))
        };
        let check = |request: ClusterRequest, complete: bool, expect: &str| {
            let clusters = Clusters { visible: Vec::new(), complete };
            let objects = Objects { clusters, requests: Some(vec![request]), access: Vec::new(), policies: Vec::new() };
            let tree = Builder::new(&objects, Some("t")).build();
            assert_eq!(render(&tree, Some("t"), "nothing"), expect);
            assert_eq!(resource_names(&tree, Some("t")), ["clusterrequest.cluster.openmcp.cloud/r"]);
        };
        let creating = "└─ ClusterRequest t/r Granted NotReady (ClusterCreating)";
        check(bound("ClusterCreating"), false, &format!("Cluster n/c (not visible)\n{creating}"));
        check(bound("ClusterCreating"), true, &format!("Cluster n/c NotFound\n{creating}"));
        let lost = "Cluster n/c Lost\n└─ ClusterRequest t/r Granted NotReady (ClusterLost)";
        check(bound("ClusterLost"), false, lost);
        check(bound("ClusterLost"), true, lost);

        let cluster: Cluster = serde_json::from_value(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1",
            "kind": "Cluster", "metadata": {"name": "c", "namespace": "n"}, "spec": {
            "clusterProviderRef": {"name": "p", "profile": "q"}, "purposes": ["mcp"],
            "tenants": [{"requestUID": "u", "namespace": "t", "name": "r", "prefix": "x-"}]}}))
        .unwrap();
        let clusters = Clusters { visible: vec![cluster], complete: true };
        let objects = Objects { clusters, requests: None, access: Vec::new(), policies: Vec::new() };
        let tree = Builder::new(&objects, None).build();
        let expect = "Cluster n/c [mcp] p/q NotReady\n└─ ClusterRequest t/r x- (not visible)";
        assert_eq!(render(&tree, None, "nothing"), expect);
        assert_eq!(resource_names(&tree, None), ["cluster.cluster.openmcp.cloud/c -n n"]);
        let objects = Objects { clusters: Clusters { visible: Vec::new(), complete: false }, ..objects };
        let tree = Builder::new(&objects, Some("t")).build();
        assert!(render(&tree, Some("t"), "nothing visible").starts_with("nothing visible in namespace t"));
    }
}
