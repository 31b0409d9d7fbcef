//! Tracks whether a syncer has applied the host's freedoms to everything that its clusters had when it started.
//!
//! A change of the host's spec starts a new syncer. Once its first pass has ended, no host object has an earlier freedom.

use std::collections::BTreeSet;
use std::sync::Mutex;

use allotment_api::hosts::Freedom;
use allotment_framework::ObjectKey;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_workloads::{Kind, Object, is_finished};

use super::traffic::ROUTE_KINDS;
use super::{Syncer, Work};
use crate::names::{Source, VirtualCluster};
use crate::policy::registry::withdrawn_image;
use crate::translate::mounts::claims_of;
use crate::views::Pod;

/// The keys of one cluster's work that has not succeeded yet. It is `None` once the pass has ended.
///
/// The pass starts with a resync. A reconcile enqueues its follow-up work before it ends, so the pass covers that too.
pub(super) struct FirstPass(Mutex<Option<BTreeSet<String>>>);

impl Default for FirstPass {
    fn default() -> Self {
        FirstPass(Mutex::new(Some(BTreeSet::new())))
    }
}

impl FirstPass {
    pub(super) fn add(&self, work: &Work, key: &ObjectKey) {
        if !enforces_freedom(work) {
            return;
        }
        if let Some(pending) = &mut *self.0.lock().ignore_poison() {
            pending.insert(key.name.clone());
        }
    }

    pub(super) fn complete(&self, key: &ObjectKey) {
        let mut pass = self.0.lock().ignore_poison();
        let Some(pending) = &mut *pass else { return };
        if pending.remove(&key.name) && pending.is_empty() {
            *pass = None;
        }
    }

    pub(super) fn awaits(&self, key: &ObjectKey) -> bool {
        self.0.lock().ignore_poison().as_ref().is_some_and(|pending| pending.contains(&key.name))
    }

    pub(super) fn has_ended(&self) -> bool {
        self.0.lock().ignore_poison().is_none()
    }
}

/// Returns whether a withdrawal depends on some work. A cluster could make the other work fail for ever.
///
/// The nodes close the node ports, the machine and the mounts, and [`Syncer::find_outdated`] checks the Pods.
fn enforces_freedom(work: &Work) -> bool {
    match work {
        Work::Resync | Work::Namespace | Work::NetworkPolicies => true,
        Work::Object(source) => ROUTE_KINDS.contains(&source.kind),
        _ => false,
    }
}

impl Syncer {
    /// Describes a part of the host that may still have the settings of an earlier syncer.
    pub(crate) fn find_outdated(&self) -> Option<String> {
        if !self.is_listed() {
            return Some("the platform has not listed the host's objects".to_owned());
        }
        let states: Vec<_> = self.clusters.lock().ignore_poison().by_tenant.values().cloned().collect();
        if let Some(state) = states.iter().find(|state| !state.first_pass.has_ended()) {
            return Some(format!("the objects of Cluster {} are being updated", state.cluster.key));
        }
        if let Some(message) = states.iter().find_map(|state| self.find_stopping_pod(&state.cluster)) {
            return Some(message);
        }
        // After a restart, the syncer gets its clusters one by one.
        let namespaces = self.cache.list(Kind::Namespace, "", usize::MAX);
        let is_unknown = |name: &&str| self.state(name).is_none() && self.has_pods_or_routes(name);
        let unknown = namespaces.iter().map(|namespace| namespace.name()).find(is_unknown)?;
        Some(format!("the host's namespace {unknown} is in use by a cluster that the platform does not serve yet"))
    }

    /// A sleeping cluster has no Pods, and its routes still hold their host names.
    fn has_pods_or_routes(&self, namespace: &str) -> bool {
        let mut kinds = ROUTE_KINDS.into_iter().chain([Kind::Pod]);
        kinds.any(|kind| !self.cache.texts(kind, namespace, 1).is_empty())
    }

    /// Describes a Pod that still uses a withdrawn freedom. A kubelet may not shorten a grace period that has begun.
    fn find_stopping_pod(&self, cluster: &VirtualCluster) -> Option<String> {
        let copies = self.cache.list(Kind::Pod, &cluster.namespace, usize::MAX);
        let (copy, freedom) = copies.iter().find_map(|copy| Some((copy, self.withdrawn_freedom(copy)?)))?;

        let name = match Source::of_copy(copy) {
            Some(source) => format!("{}/{}", source.namespace, source.name),
            None => copy.name().to_owned(),
        };
        Some(format!(
            "Pod {name} of Cluster {} uses the freedom `{freedom}`, and has not stopped yet; wait for the end of its \
             grace period, or end its processes with `kubectl exec`",
            cluster.key
        ))
    }

    fn withdrawn_freedom(&self, copy: &Object) -> Option<Freedom> {
        let settings = &self.connection.settings;
        if is_finished(copy) {
            return None;
        }
        if !settings.allows(Freedom::Mounts) && claims_of(copy).next().is_some() {
            return Some(Freedom::Mounts);
        }
        withdrawn_image(settings, Pod(copy)).map(|_| Freedom::Registry)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pass_ends_with_the_work_that_the_resync_has_caused() {
        let pass = FirstPass::default();
        let add = |work: &Work| pass.add(work, &work.key("a"));
        pass.complete(&Work::Usage.key("a"));
        assert!(!pass.has_ended(), "work from a timer does not end it");
        add(&Work::Resync);
        add(&Work::NetworkPolicies);
        add(&Work::Dns);
        pass.complete(&Work::Resync.key("a"));
        assert!(!pass.has_ended());
        pass.complete(&Work::NetworkPolicies.key("a"));
        add(&Work::Resync);
        assert!(pass.has_ended(), "work that enforces no freedom does not hold it");
    }
}
