//! The objects of virtual clusters that wait for a setting of their host.

use kube::ResourceExt as _;
use serde::{Deserialize, Serialize};

use super::{Freedom, HostConfigSpec, INACTIVE, is_within};
use crate::requests::Cluster;

/// An object of a virtual cluster that admits outside clients once the host offers what it needs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InactiveObject {
    /// `KIND NAMESPACE/NAME`.
    pub object: String,
    /// The settings that the host lacks. The object needs all of them.
    pub needs: Vec<Need>,
}

/// A setting of the host that an object waits for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Need {
    /// An IngressClass with this name, or any if the name is empty.
    IngressClass(String),
    /// A Gateway with one of these names.
    Gateway(Vec<String>),
    /// A domain that includes one of these host names.
    HostName(Vec<String>),
    /// More than zero in this entry of the quota.
    Quota(String),
    /// Permission for paths that are patterns.
    PathPatterns,
    /// A freedom of the owner's host.
    Freedom(Freedom),
}

impl InactiveObject {
    /// Creates an entry.
    pub fn new(object: String, needs: Vec<Need>) -> Self {
        InactiveObject { object, needs }
    }

    /// Returns whether a change of a host's spec can publish objects.
    pub fn may_publish(before: &HostConfigSpec, after: &HostConfigSpec) -> bool {
        (after.ingress.is_some() && after.ingress != before.ingress)
            || after.quota != before.quota
            || after.owner != before.owner
    }

    /// Describes the inactive objects of `cluster` that a change of the host `host` would publish. `label` returns the DNS
    /// label of a request's cluster, given the request's namespace and name.
    pub fn published_by(
        host: &str,
        before: &HostConfigSpec,
        after: &HostConfigSpec,
        cluster: &Cluster,
        label: fn(&str, &str) -> String,
    ) -> Vec<String> {
        let profile = &cluster.spec.cluster_provider_ref;
        let listed = cluster
            .annotations()
            .get(INACTIVE)
            .filter(|_| profile.profile == host && profile.name == after.provider_ref);
        let listed: Vec<InactiveObject> = listed.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        let request = cluster.spec.tenants.iter().find(|tenant| !tenant.released);
        let is_published = |object: &InactiveObject, spec: &HostConfigSpec| {
            let mut domains = Vec::new();
            if let Some((ingress, request)) = spec.ingress.as_ref().zip(request) {
                domains.push(format!("{}.{}", label(&request.namespace, &request.name), ingress.domain));
                let granted = ingress.team_domains.iter().filter(|team| team.namespace == request.namespace);
                domains.extend(granted.map(|team| team.domain.clone()));
            }
            object.needs.iter().all(|need| need.is_met(spec, &domains))
        };
        let owner = match request {
            Some(request) => format!("cluster {}/{}", request.namespace, request.name),
            None => format!("Cluster {}/{}", cluster.namespace().unwrap_or_default(), cluster.name_any()),
        };
        let published = listed.iter().filter(|it| is_published(it, after) && !is_published(it, before));
        published.map(|it| format!("{} of {owner}", it.object)).collect()
    }
}

impl Need {
    fn is_met(&self, spec: &HostConfigSpec, domains: &[String]) -> bool {
        let ingress = spec.ingress.iter();
        match self {
            Need::IngressClass(name) => ingress.flat_map(|it| &it.classes).any(|it| name.is_empty() || it == name),
            Need::Gateway(names) => ingress.flat_map(|it| &it.gateways).any(|it| names.contains(&it.name)),
            Need::HostName(_) if spec.allows(Freedom::HostNames) => spec.ingress.is_some(),
            Need::HostName(names) => names.iter().any(|name| domains.iter().any(|domain| is_within(name, domain))),
            Need::Quota(entry) => spec.has_quota(entry),
            Need::PathPatterns => spec.allows_path_patterns(),
            Need::Freedom(freedom) => spec.allows(*freedom),
        }
    }
}
