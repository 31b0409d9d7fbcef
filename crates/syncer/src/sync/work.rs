//! The units of the syncer's work.

use allotment_framework::ObjectKey;

use crate::names::Source;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Work {
    /// Enqueue everything that the cluster has, on either side.
    Resync,
    /// The host namespace and its guards.
    Namespace,
    Dns,
    /// The endpoints of the Services without a selector.
    Endpoints,
    /// The quota usage in the Cluster's annotation.
    Usage,
    /// The copies of ConfigMaps and Secrets that nothing uses.
    Unused,
    /// The finished Pods of Jobs, if they fill the quota.
    FinishedPods,
    /// Enqueue the work that depends on the cluster's ClusterRequest, if that has changed.
    Request,
    /// Enqueue all objects that can be public.
    Routes,
    /// Enqueue the certificates of all Ingresses.
    Certificates,
    /// The URLs and the inactive objects in the Cluster's annotations.
    Traffic,
    /// The marks of the Pods on nodes that are being drained.
    Drains,
    /// All NetworkPolicies of the host namespace.
    NetworkPolicies,
    /// The objects that stand for the host's offers, and the list in the Cluster's annotation.
    Offers,
    /// Enqueue the host objects that name the cluster's request.
    Attribution,
    /// The ConfigMap that announces the owner's registry.
    Announcement,
    /// The claims of withdrawn mounts, and the report in the Cluster's annotation.
    Mounts,
    /// The data of a copy's claims, and the report in the Cluster's annotation.
    Filling,
    /// The Service that leads to the listener for visits.
    Visits,
    Nodes,
    /// The StorageClasses and IngressClasses.
    Classes,
    /// One source and its copy. For an Event, the name is the host's.
    Object(Source),
}

const NAMED: &[(&str, Work)] = &[
    ("resync", Work::Resync),
    ("namespace", Work::Namespace),
    ("dns", Work::Dns),
    ("endpoints", Work::Endpoints),
    ("usage", Work::Usage),
    ("unused", Work::Unused),
    ("finished-pods", Work::FinishedPods),
    ("request", Work::Request),
    ("routes", Work::Routes),
    ("certificates", Work::Certificates),
    ("traffic", Work::Traffic),
    ("drains", Work::Drains),
    ("network-policies", Work::NetworkPolicies),
    ("offers", Work::Offers),
    ("attribution", Work::Attribution),
    ("announcement", Work::Announcement),
    ("mounts", Work::Mounts),
    ("filling", Work::Filling),
    ("visits", Work::Visits),
    ("nodes", Work::Nodes),
    ("classes", Work::Classes),
];

impl Work {
    /// Returns the queue's key for this work in the cluster with this host namespace.
    pub(super) fn key(&self, namespace: &str) -> ObjectKey {
        let name = match self {
            Work::Object(source) => source.to_string(),
            work => NAMED.iter().filter(|(_, named)| named == work).map(|(name, _)| *name).collect(),
        };
        ObjectKey::new(namespace, name)
    }

    pub(super) fn of(key: &ObjectKey) -> Option<Work> {
        let named = NAMED.iter().find(|(name, _)| *name == key.name).map(|(_, work)| work.clone());
        named.or_else(|| Source::parse(&key.name).map(Work::Object))
    }
}
