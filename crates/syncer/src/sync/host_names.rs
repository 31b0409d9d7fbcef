//! Decides which cluster of a host holds a host name: the one that has published it, or else the first that asks.
//!
//! The published names are those of the host's Ingresses and HTTPRoutes, so a restart changes no holder.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::hosts::is_within;

use crate::names::Source;

/// A host namespace, and an object of its cluster.
pub(super) type Holder = (String, Source);

#[derive(Default)]
pub(super) struct HostNames {
    published: BTreeMap<Holder, Vec<String>>,
    /// The names that a reconcile is about to publish.
    reserved: BTreeMap<Holder, Vec<String>>,
    /// The objects that wait for a name.
    waiting: BTreeSet<Holder>,
}

impl HostNames {
    /// Records the names of a host object. Returns the objects that may get a name now.
    pub(super) fn observe(&mut self, holder: Holder, names: Vec<String>) -> BTreeSet<Holder> {
        if replace(&mut self.published, holder, names) { std::mem::take(&mut self.waiting) } else { BTreeSet::new() }
    }

    /// Reserves those of `names` that no other cluster holds. Returns the others, and the objects that may get a name now.
    pub(super) fn reserve(&mut self, holder: Holder, names: Vec<String>) -> (Vec<String>, BTreeSet<Holder>) {
        let is_taken = |name: &String| {
            let others =
                self.published.iter().chain(&self.reserved).filter(|((namespace, _), _)| *namespace != holder.0);
            self.published.get(&holder).is_none_or(|own| !own.contains(name))
                && others.flat_map(|(_, names)| names).any(|other| overlap(name, other))
        };
        let (taken, free): (Vec<String>, Vec<String>) = names.into_iter().partition(is_taken);
        let has_released = replace(&mut self.reserved, holder.clone(), free);
        let woken = if has_released { std::mem::take(&mut self.waiting) } else { BTreeSet::new() };
        if taken.is_empty() {
            self.waiting.remove(&holder);
        } else {
            self.waiting.insert(holder);
        }
        (taken, woken)
    }

    /// Returns whether another cluster than that of `namespace` has published a name.
    pub(super) fn is_held(&self, name: &str, namespace: &str) -> bool {
        let others = self.published.iter().filter(|((holder, _), _)| holder != namespace);
        others.flat_map(|(_, names)| names).any(|other| overlap(name, other))
    }

    /// Drops the reservations of a cluster that is no longer served. Returns the objects that may get a name now.
    pub(super) fn forget(&mut self, namespace: &str) -> BTreeSet<Holder> {
        self.reserved.retain(|(holder, _), _| holder != namespace);
        std::mem::take(&mut self.waiting)
    }
}

/// Sets the names of a holder, and returns whether it has lost one.
fn replace(map: &mut BTreeMap<Holder, Vec<String>>, holder: Holder, names: Vec<String>) -> bool {
    let has_lost = map.remove(&holder).is_some_and(|before| before.iter().any(|name| !names.contains(name)));
    map.extend((!names.is_empty()).then_some((holder, names)));
    has_lost
}

/// Returns whether a request can match both names. In a route, a wildcard stands for any number of labels.
fn overlap(a: &str, b: &str) -> bool {
    let covers =
        |wildcard: &str, name: &str| wildcard.strip_prefix("*.").is_some_and(|it| name != it && is_within(name, it));
    a == b || covers(a, b) || covers(b, a)
}

#[cfg(test)]
mod tests {
    use allotment_workloads::Kind;

    use super::*;

    fn holder(namespace: &str, name: &str) -> Holder {
        (namespace.to_owned(), Source::new(Kind::Ingress, "default", name))
    }

    fn names(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn name_passes_on_only_after_it_has_left_the_host() {
        let (mut all, first, second) = (HostNames::default(), holder("a", "web"), holder("b", "web"));
        assert_eq!(all.reserve(first.clone(), names("www.test")).0, names(""));
        assert_eq!(all.reserve(holder("a", "api"), names("www.test")).0, names(""), "one cluster can use a name twice");
        all.reserve(holder("a", "api"), names(""));
        assert_eq!(all.reserve(second.clone(), names("www.test *.test test api.test")).0, names("www.test *.test"));
        all.observe(first.clone(), names("www.test"));
        assert_eq!(all.reserve(first.clone(), names("")).1, [second.clone()].into());
        assert_eq!(all.reserve(second.clone(), names("www.test")).0, names("www.test"));
        assert_eq!(all.observe(first, names("")), [second.clone()].into());
        assert_eq!(all.reserve(second, names("www.test")).0, names(""));
    }

    #[test]
    fn wildcard_holds_every_name_below_it() {
        let mut all = HostNames::default();
        all.observe(holder("a", "web"), names("*.shop.test"));
        let (taken, _) = all.reserve(holder("b", "web"), names("shop.test a.b.shop.test *.eu.shop.test xshop.test"));
        assert_eq!(taken, names("a.b.shop.test *.eu.shop.test"));
    }
}
