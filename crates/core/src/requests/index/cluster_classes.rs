//! Groups Clusters into classes that produce the same findings for any request.
//!
//! The `select` module evaluates a few dozen classes to explain a refusal, regardless of the number of Clusters.

use allotment_api::reasons::FindingReason;
use allotment_api::requests::Cluster;

use super::{RequestIndex, Reservation, is_provisioned, once_dedicated, running_version};
use crate::requests::select::manual_namespace;
use crate::write::ObjectKey;

/// A Cluster's provider, profile and Kubernetes version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Origin {
    pub(crate) provider: String,
    pub(crate) profile: String,
    pub(crate) version: String,
}

/// The properties that findings depend on, apart from [`Origin`] and the provisioning deadline.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClusterClass {
    pub(crate) purposes: Vec<String>,
    pub(crate) unschedulable: Option<FindingReason>,
    /// Whether the Cluster is or ever was dedicated.
    pub(crate) dedicated: bool,
    /// Whether the Cluster never had a tenant.
    pub(crate) never_used: bool,
    pub(crate) has_capacity: bool,
    pub(crate) manual_namespace: Option<String>,
    pub(crate) reservations: Vec<Reservation>,
    /// Whether the Cluster has been healthy, so that the provisioning deadline no longer applies.
    pub(crate) provisioned: bool,
}

impl RequestIndex {
    /// Moves a Cluster to its current class, or removes it if it was deleted. Returns whether the class changed.
    pub(super) fn update_class(&mut self, key: &ObjectKey) -> bool {
        let class = self.clusters.get(key).map(|cluster| self.classify(cluster));
        if self.classes.of_cluster.get(key) == class.as_ref() {
            return false;
        }
        if let Some((origin, old_class)) = self.classes.of_cluster.remove(key)
            && let Some(groups) = self.classes.by_origin.get_mut(&origin)
            && let Some(members) = groups.get_mut(&old_class)
        {
            members.remove(key.to_string().as_str());
            if members.is_empty() {
                groups.remove(&old_class);
            }
            if groups.is_empty() {
                self.classes.by_origin.remove(&origin);
            }
        }
        if let Some((origin, class)) = class {
            let groups = self.classes.by_origin.entry(origin.clone()).or_default();
            groups.entry(class.clone()).or_default().insert(key.to_string().into(), key.clone());
            self.classes.of_cluster.insert(key.clone(), (origin, class));
        }
        true
    }

    fn classify(&self, cluster: &Cluster) -> (Origin, ClusterClass) {
        let spec = &cluster.spec;
        let origin = Origin {
            provider: spec.cluster_provider_ref.name.clone(),
            profile: spec.cluster_provider_ref.profile.clone(),
            version: running_version(cluster).to_owned(),
        };
        let class = ClusterClass {
            purposes: spec.purposes.clone(),
            unschedulable: self.unschedulable_reason(cluster),
            dedicated: spec.dedicated == Some(true) || once_dedicated(cluster),
            never_used: spec.tenants.is_empty(),
            has_capacity: self.has_capacity(cluster),
            manual_namespace: manual_namespace(cluster),
            reservations: self.cluster_reservations(cluster),
            provisioned: is_provisioned(cluster),
        };
        (origin, class)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use allotment_api::names;
    use allotment_api::requests::{ClusterProvider, ClusterRequest, Finding, Purpose};
    use k8s_openapi::jiff::Timestamp;
    use proptest::prelude::*;
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use super::*;
    use crate::requests::findings::Audience;
    use crate::requests::findings::MAX_FINDINGS;
    use crate::requests::index::{Object, live_tenants};
    use crate::requests::select::Placement;

    fn read<T: DeserializeOwned>(object: Value) -> Arc<T> {
        Arc::new(serde_json::from_value(object).expect("a manifest"))
    }

    fn cluster(number: usize, (variant, tenants, purposes): (usize, usize, usize)) -> Arc<Cluster> {
        let bit = |bit: usize| variant >> bit & 1 == 1;
        let tenants: Vec<Value> = (0..tenants)
            .map(|index| json!({"requestUID": format!("u{index}"), "namespace": "t", "name": "t", "prefix": "abc-", "released": bit(index)}))
            .collect();
        let mut object = json!({
            // Findings sort by the `namespace/name` string, so `a-b/x` precedes `a/x`.
            "metadata": {"name": format!("c{number:03}"), "namespace": if bit(2) { "a" } else { "a-b" },
                "uid": format!("uid-{number}"), "creationTimestamp": if bit(3) { "2027-01-01T00:00:00Z" } else { "2027-01-02T00:00:00Z" }},
            "spec": {"clusterProviderRef": {"name": "p", "profile": if bit(4) { "p" } else { "gone" }},
                "kubernetes": {"version": if bit(5) { "1.30.1" } else { "1.31.1" }},
                "purposes": (["x", "y"][..purposes]), "tenants": tenants},
            "status": {"conditions": []}
        });
        if bit(9) {
            object["spec"]["deletionPolicy"] = json!("WhenIdle");
        }
        if bit(6) {
            object["spec"]["dedicated"] = json!(bit(7));
        }
        if bit(8) {
            object["status"]["conditions"] = json!([{"type": "ClusterHealthy", "status": "True", "reason": "AllGood",
                "message": "", "lastTransitionTime": "2027-01-01T00:00:00Z"}]);
        } else {
            object["status"]["conditions"] = json!([{"type": "Provisioned", "status": "False", "reason": "NotReported",
                "message": "", "lastTransitionTime": object["metadata"]["creationTimestamp"]}]);
        }
        read(object)
    }

    fn provider(ready: bool) -> Object {
        Object::Provider(read::<ClusterProvider>(json!({"metadata": {"name": "p"}, "spec": {"package": "builtin:p"},
            "status": {"ready": ready, "profiles": [{"name": "p", "providerConfigRef": {"name": "p"},
                "supportedVersions": [{"version": "1.30.1"}, {"version": "1.31.1"}], "supportedTraits": []}]}})))
    }

    fn purpose(name: &str, max_tenants: usize) -> Object {
        Object::Purpose(read::<Purpose>(json!({"metadata": {"name": name}, "spec": {"maxTenants": max_tenants}})))
    }

    type Mismatches = Vec<(FindingReason, &'static str)>;

    /// Computes, without the index, the findings for a shared request from namespace `a` for Purpose `x` and version
    /// 1.32.
    fn unmet(index: &RequestIndex, cluster: &Cluster, now: Timestamp) -> Mismatches {
        let spec = &cluster.spec;
        let mut unmet = Vec::new();
        let usable = manual_namespace(cluster)
            .is_none_or(|manual_namespace| manual_namespace == "a" || manual_namespace == names::CLUSTERS_NAMESPACE);
        match index.unschedulable_reason(cluster) {
            Some(reason) => unmet.push((reason, "")),
            None if index.is_overdue(cluster, now) => unmet.push((FindingReason::Unhealthy, "")),
            None if !usable => unmet.push((FindingReason::NotOpened, "")),
            None => {}
        }
        if !spec.purposes.iter().any(|purpose| purpose == "x") {
            unmet.push((FindingReason::PurposesNotCovered, "x"));
        }
        let limits = spec.purposes.iter().filter_map(|name| index.purpose(name)?.max_tenants);
        if spec.dedicated == Some(true) || spec.tenants.iter().any(|tenant| tenant.prefix.is_empty()) {
            unmet.push((FindingReason::Dedicated, "the request needs a shared cluster"));
        } else if limits
            .min()
            .is_some_and(|max_tenants| live_tenants(cluster) >= usize::try_from(max_tenants).unwrap_or(0))
        {
            unmet.push((FindingReason::Full, ""));
        }
        unmet.push((FindingReason::VersionNotOffered, "1.32"));
        unmet
    }

    proptest! {
        #[test]
        fn class_findings_match_per_cluster_findings(
            kinds in prop::collection::vec((0usize..1024, 0usize..3, 1usize..3), 0..120),
            deleted in prop::collection::btree_set(0usize..120, 0..20),
            ready in any::<bool>(),
            max_tenants in 1usize..3,
            previous_kinds in prop::collection::vec(0usize..120, 120),
        ) {
            let mut index = RequestIndex::new();
            index.apply(provider(!ready));
            index.apply(purpose("x", 1));
            index.apply(purpose("y", 1));
            for (number, kind) in kinds.iter().enumerate() {
                let before = kinds[previous_kinds[number] % kinds.len()];
                index.apply(Object::Cluster(cluster(number, before)));
                index.apply(Object::Cluster(cluster(number, *kind)));
            }
            for (number, kind) in kinds.iter().enumerate().filter(|(number, _)| deleted.contains(number)) {
                index.delete(crate::requests::ObjectKind::Cluster, &ObjectKey::of(&cluster(number, *kind).metadata));
            }
            // Classes also depend on the provider and the Purposes.
            index.apply(provider(ready));
            index.apply(purpose("x", max_tenants));
            let request = read::<ClusterRequest>(json!({"metadata": {"name": "r", "namespace": "a", "uid": "r"},
                "spec": {"purposes": ["x"], "dedicated": false, "kubernetes": {"version": "1.32"}}}));
            let now: Timestamp = "2027-01-02T00:10:00Z".parse().expect("a time");
            let requirements = index.resolve(&request).expect("the Purpose exists");
            let [refusal, own] = [Audience::Administrator, Audience::Namespace("a")].map(|audience| {
                let placement = index.place_for(&request, &requirements, now, audience);
                let Placement::None(refusal) = placement else { panic!("nothing offers 1.32") };
                refusal
            });
            let total = |findings: &crate::requests::Findings| findings.listed().len() + findings.omitted();
            prop_assert_eq!(total(&own.findings), total(&refusal.findings));
            let is_readable = |finding: &Finding| finding.cluster.is_empty() || finding.cluster.starts_with("a/");
            prop_assert!(own.findings.listed().iter().all(is_readable));

            let mut expected: Vec<Finding> = Vec::new();
            let mut candidates: Vec<(usize, &str, String, Mismatches)> = Vec::new();
            let profile = match ready {
                true => vec![(FindingReason::VersionNotOffered, "1.32")],
                false => vec![(FindingReason::NoReadyProvider, ""), (FindingReason::VersionNotOffered, "1.32")],
            };
            candidates.push((profile.len(), "p", String::new(), profile));
            for key in index.clusters.keys() {
                let cluster = index.clusters.get(key).expect("exists");
                prop_assert_eq!(index.open.slots.get(key).cloned(), index.slot_of(cluster));
                let mut unmet = unmet(&index, cluster, now);
                unmet.sort_by_key(|(reason, detail)| (reason.as_str(), *detail));
                candidates.push((unmet.len(), &cluster.spec.cluster_provider_ref.profile, key.to_string(), unmet));
            }
            candidates.sort_by(|left, right| (left.0, left.1, &left.2).cmp(&(right.0, right.1, &right.2)));
            for (_, profile, cluster, unmet) in candidates {
                expected.extend(unmet.into_iter().map(|(reason, detail)| Finding {
                    provider: "p".to_owned(), profile: profile.to_owned(), cluster: cluster.clone(),
                    reason: reason.as_str().to_owned(), detail: detail.to_owned(),
                }));
            }
            let omitted = expected.len().saturating_sub(MAX_FINDINGS);
            expected.truncate(MAX_FINDINGS);
            prop_assert_eq!((refusal.findings.listed(), refusal.findings.omitted()), (expected, omitted));
        }
    }
}
