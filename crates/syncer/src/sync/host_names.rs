//! Decides which cluster of a host holds a host name: the one that has published it, or else the first that asks.
//!
//! The published names are those of the host's Ingresses and routes, so a restart changes no holder. Between
//! a reconcile's decision and the host's report of the write, a reservation in memory holds the name. A lock around the
//! write would let one cluster delay the others.
//!
//! [`crate::translate::traffic`] decides before whether a cluster may use a name at all.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::hosts::is_within;
use allotment_framework::ObjectKey;
use allotment_machinery::sync::IgnorePoison as _;

use super::Scope;
use crate::names::Source;
use crate::replica::request_of;
use crate::settings::Audience;

/// An Ingress or a route of any cluster on the host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Holder {
    /// The host namespace, which identifies the cluster.
    pub(super) namespace: String,
    pub(super) source: Source,
}

/// The result of [`HostNames::reserve`].
pub(super) struct Reservation {
    /// The requested names that other clusters hold.
    pub(super) taken: Vec<String>,
    /// The waiting objects that may get a name now.
    pub(super) unblocked: BTreeSet<Holder>,
}

#[derive(Default)]
pub(super) struct HostNames {
    /// The names of the objects that exist on the host.
    published: BTreeMap<Holder, Vec<String>>,
    /// The names that a reconcile is about to publish.
    reserved: BTreeMap<Holder, Vec<String>>,
    /// The objects that wait for a name.
    waiting: BTreeSet<Holder>,
}

impl HostNames {
    /// Records the names of a host object. Returns the objects that may get a name now.
    pub(super) fn observe(&mut self, holder: Holder, names: Vec<String>) -> BTreeSet<Holder> {
        let has_released = replace(&mut self.published, holder, names);
        if has_released { self.take_waiting() } else { BTreeSet::new() }
    }

    /// Reserves those of `names` that no other cluster holds, in place of the holder's earlier reservation.
    pub(super) fn reserve(&mut self, holder: Holder, names: Vec<String>) -> Reservation {
        let (taken, free): (Vec<String>, Vec<String>) =
            names.into_iter().partition(|name| self.is_taken(name, &holder));
        let has_released = replace(&mut self.reserved, holder.clone(), free);
        let unblocked = if has_released { self.take_waiting() } else { BTreeSet::new() };
        if taken.is_empty() {
            self.waiting.remove(&holder);
        } else {
            self.waiting.insert(holder);
        }
        Reservation { taken, unblocked }
    }

    /// Returns whether another cluster than that of `namespace` has published a name.
    pub(super) fn is_published_by_other(&self, name: &str, namespace: &str) -> bool {
        find_rival(&self.published, name, namespace).is_some()
    }

    /// Drops the reservations of a cluster that is no longer served. Returns the objects that may get a name now.
    pub(super) fn forget(&mut self, namespace: &str) -> BTreeSet<Holder> {
        // Its published names stay held for as long as its objects are on the host.
        self.reserved.retain(|holder, _| holder.namespace != namespace);
        self.take_waiting()
    }

    fn is_taken(&self, name: &str, holder: &Holder) -> bool {
        // An object keeps a name that it has published, whatever other clusters have.
        let is_own = self.published.get(holder).is_some_and(|own| own.iter().any(|published| published == name));
        if is_own {
            return false;
        }
        self.find_holder(name, &holder.namespace).is_some()
    }

    /// Returns an object that holds a name for another cluster than that of `namespace`.
    fn find_holder(&self, name: &str, namespace: &str) -> Option<&Holder> {
        find_rival(&self.published, name, namespace).or_else(|| find_rival(&self.reserved, name, namespace))
    }

    /// Returns all waiting objects, whichever name they need. Those that are still blocked start to wait again.
    fn take_waiting(&mut self) -> BTreeSet<Holder> {
        std::mem::take(&mut self.waiting)
    }
}

impl Scope<'_> {
    /// Returns the ClusterRequest whose cluster holds each name. A tenant learns nothing about other clusters.
    pub(super) fn find_holders(&self, taken: &[String]) -> BTreeMap<String, ObjectKey> {
        if self.settings.audience() != Audience::Owner {
            return BTreeMap::new();
        }
        let find = |name: &String| {
            let holder =
                self.syncer.host_names.lock().ignore_poison().find_holder(name, &self.cluster.namespace)?.clone();
            let state = self.syncer.state(&holder.namespace)?;
            let cluster = self.syncer.leader.controllers()?.cluster(&state.cluster.key)?;
            Some((name.clone(), request_of(&cluster)?))
        };
        taken.iter().filter_map(find).collect()
    }
}

/// Returns an object of another cluster with a name that overlaps `name`. The objects of one cluster can share a name.
fn find_rival<'a>(holders: &'a BTreeMap<Holder, Vec<String>>, name: &str, namespace: &str) -> Option<&'a Holder> {
    let mut others = holders.iter().filter(|(holder, _)| holder.namespace != namespace);
    let (rival, _) = others.find(|(_, names)| names.iter().any(|other| overlap(name, other)))?;
    Some(rival)
}

/// Sets the names of a holder, and returns whether it has lost one.
fn replace(holders: &mut BTreeMap<Holder, Vec<String>>, holder: Holder, names: Vec<String>) -> bool {
    let before = holders.remove(&holder).unwrap_or_default();
    let has_lost = before.iter().any(|name| !names.contains(name));
    if !names.is_empty() {
        holders.insert(holder, names);
    }
    has_lost
}

/// Returns whether a request can match both names.
fn overlap(a: &str, b: &str) -> bool {
    a == b || covers(a, b) || covers(b, a)
}

/// Returns whether a wildcard matches a name. In a route, it stands for one label or more, but not for none.
fn covers(wildcard: &str, name: &str) -> bool {
    let Some(domain) = wildcard.strip_prefix("*.") else { return false };
    name != domain && is_within(name, domain)
}

#[cfg(test)]
mod tests {
    use allotment_workloads::Kind;

    use super::*;

    fn holder(namespace: &str, name: &str) -> Holder {
        Holder { namespace: namespace.to_owned(), source: Source::new(Kind::Ingress, "default", name) }
    }

    fn names(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn name_passes_on_only_after_it_has_left_the_host() {
        let (mut all, first, second) = (HostNames::default(), holder("a", "web"), holder("b", "web"));
        assert_eq!(all.reserve(first.clone(), names("www.test")).taken, names(""));
        assert_eq!(
            all.reserve(holder("a", "api"), names("www.test")).taken,
            names(""),
            "one cluster can use a name twice"
        );
        all.reserve(holder("a", "api"), names(""));
        assert_eq!(all.reserve(second.clone(), names("www.test *.test test api.test")).taken, names("www.test *.test"));
        all.observe(first.clone(), names("www.test"));
        assert_eq!(all.reserve(first.clone(), names("")).unblocked, [second.clone()].into());
        assert_eq!(all.reserve(second.clone(), names("www.test")).taken, names("www.test"));
        assert_eq!(all.observe(first, names("")), [second.clone()].into());
        assert_eq!(all.reserve(second, names("www.test")).taken, names(""));
    }

    #[test]
    fn wildcard_holds_every_name_below_it() {
        let mut all = HostNames::default();
        all.observe(holder("a", "web"), names("*.shop.test"));
        let Reservation { taken, .. } =
            all.reserve(holder("b", "web"), names("shop.test a.b.shop.test *.eu.shop.test xshop.test"));
        assert_eq!(taken, names("a.b.shop.test *.eu.shop.test"));
    }
}
