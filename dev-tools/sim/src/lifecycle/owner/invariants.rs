//! Checks that the member never has access to a cluster that uses a freedom which the owner has not kept.
//!
//! The check reads the objects on the host, and not its condition `Freedoms`. It runs after every write, so it finds
//! both access that comes too early, and a freedom that comes back with a wake, a copy, a move or a restore.

use allotment_api::hosts::Freedom;
use allotment_core::access::OBJECT_PREFIX;
use allotment_core::nodes::MACHINE_ADDRESS;
use allotment_core::write::ObjectKey;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_store::{Event, EventKind};
use allotment_workloads::{Kind, Object, is_finished};

use super::{FREE_DOMAIN, OWNERS_HOST, Owner, SIMULATED_FREEDOMS, uses_registry};
use crate::lifecycle::members::MEMBER;
use crate::model::Model;
use crate::virtual_clusters::VirtualModel;
use crate::virtual_clusters::model::SOURCE;

const ROLE_BINDINGS: &str = "rolebindings.rbac.authorization.k8s.io";
/// The quota of Pods that only lets the host measure them.
const UNLIMITED_PODS: &str = "1M";

/// A virtual cluster on the owner's host.
pub(super) struct HostedCluster<'a> {
    pub(super) key: &'a ObjectKey,
    /// The cluster's storage tenant.
    pub(super) tenant: String,
    /// The namespace of its team, unless the cluster is deleted.
    team: Option<&'a str>,
}

/// Checks the state after any write, once the model has applied it.
pub(crate) fn check_freedoms(model: &mut Model, event: &Event, violations: &mut Vec<String>) {
    let Some(mut history) = model.lifecycle.take() else { return };
    if let Some(owner) = &mut history.owner {
        violations.extend(owner.check_write(model, event));
    }
    model.lifecycle = Some(history);
}

/// Returns whether the member has a role in a team, or an account in a cluster.
pub(super) fn has_member(model: &Model, owner: &Owner) -> bool {
    !owner.member_bindings.is_empty() || tenants_with_account(model).next().is_some()
}

pub(super) fn find_hosted_clusters(model: &Model) -> Vec<HostedCluster<'_>> {
    let mut hosted = Vec::new();
    for (key, cluster) in &model.clusters {
        if cluster.spec.cluster_provider_ref.profile != OWNERS_HOST.config {
            continue;
        }
        let Some(tenant) = cluster.metadata.uid.as_ref().and_then(|uid| model.storage_tenant(uid)) else { continue };

        let request = cluster.spec.tenants.iter().find(|request| !request.released);
        hosted.push(HostedCluster { key, tenant, team: request.map(|request| request.namespace.as_str()) });
    }
    hosted
}

/// Returns the freedoms that have an effect for a cluster on the owner's host. A policy or a quota needs a Pod for that.
pub(super) fn used_freedoms(objects: &VirtualModel, tenant: &str) -> Vec<Freedom> {
    let pods = find_own(objects, tenant, Kind::Pod);
    let pods = Vec::from_iter(pods.into_iter().filter(|pod| pod.annotation(SOURCE).is_some() && !is_finished(pod)));
    let has_pods = !pods.is_empty();

    let mut used = SIMULATED_FREEDOMS.to_vec();
    used.retain(|freedom| match freedom {
        Freedom::HostNames => find_own(objects, tenant, Kind::Ingress).into_iter().any(has_free_name),
        Freedom::Machine => has_pods && find_own(objects, tenant, Kind::NetworkPolicy).into_iter().any(opens_machine),
        Freedom::Registry => pods.iter().any(|pod| uses_registry(pod)),
        Freedom::NoQuota => has_pods && find_own(objects, tenant, Kind::ResourceQuota).into_iter().any(is_unlimited),
        Freedom::NodePorts | Freedom::Mounts | Freedom::PublishedNames => false,
    });
    used
}

impl Owner {
    /// Returns a freedom that a cluster uses, and that other people must not have.
    pub(super) fn find_withdrawn_freedom(&self, model: &Model, tenant: &str) -> Option<Freedom> {
        used_freedoms(&model.virtual_clusters, tenant).into_iter().find(|freedom| !self.kept.contains(freedom))
    }

    /// Returns a violation once, although each later write finds it too.
    fn check_write(&mut self, model: &Model, event: &Event) -> Option<String> {
        if event.tenant.is_platform() && event.entry.resource.as_str() == ROLE_BINDINGS {
            self.record_binding(event);
        }

        let leak = self.find_leak(model);
        if leak == self.leak {
            return None;
        }
        self.leak.clone_from(&leak);
        leak
    }

    fn find_leak(&self, model: &Model) -> Option<String> {
        find_hosted_clusters(model).into_iter().find_map(|cluster| {
            let access = self.describe_access(model, &cluster)?;
            let freedom = self.find_withdrawn_freedom(model, &cluster.tenant)?;
            Some(format!("the member has {access} Cluster {}, which still uses the freedom {freedom}", cluster.key))
        })
    }

    fn record_binding(&mut self, event: &Event) {
        let key = ObjectKey::new(&*event.entry.namespace, &*event.entry.name);
        let binding = json::parse(&event.entry.body()).expect("a stored object is JSON");
        let names_member = binding.list("subjects").iter().any(|subject| subject.text("name") == MEMBER);

        if names_member && event.kind != EventKind::Deleted {
            self.member_bindings.insert(key);
        } else {
            self.member_bindings.remove(&key);
        }
    }

    /// Describes how the member can reach a cluster. A role in its team can let them read its kubeconfig.
    fn describe_access(&self, model: &Model, cluster: &HostedCluster<'_>) -> Option<&'static str> {
        if tenants_with_account(model).any(|tenant| tenant == cluster.tenant) {
            return Some("an account in");
        }

        let has_role = self.member_bindings.iter().any(|binding| Some(binding.namespace.as_str()) == cluster.team);
        has_role.then_some("a role in the team of")
    }
}

/// Returns the storage tenants in which the member has a ServiceAccount. Only the member has personal access.
fn tenants_with_account(model: &Model) -> impl Iterator<Item = &str> {
    let is_personal = |name: &str| name.strip_prefix(OBJECT_PREFIX).is_some_and(|uid| model.personal.contains(uid));
    let accounts = model.remote.keys().filter(|location| location.resource == "serviceaccounts");
    accounts.filter(move |location| is_personal(&location.key.name)).map(|location| location.tenant.as_str())
}

/// Returns the objects of a kind in a cluster's namespace on the owner's host.
fn find_own<'a>(objects: &'a VirtualModel, tenant: &str, kind: Kind) -> Vec<&'a Object> {
    let all = objects.all(OWNERS_HOST.tenant, kind);
    all.filter(|object| objects.tenant_on(OWNERS_HOST.tenant, object) == Some(tenant)).collect()
}

fn has_free_name(ingress: &Object) -> bool {
    ingress.list("spec.rules").iter().any(|rule| rule.text("host").ends_with(FREE_DOMAIN))
}

fn opens_machine(policy: &Object) -> bool {
    let machine = format!("{MACHINE_ADDRESS}/32");
    let mut peers = policy.list("spec.egress").iter().flat_map(|rule| rule.list("to"));
    peers.any(|peer| peer.text("ipBlock.cidr") == machine)
}

fn is_unlimited(quota: &Object) -> bool {
    quota.text("spec.hard.pods") == UNLIMITED_PODS
}
