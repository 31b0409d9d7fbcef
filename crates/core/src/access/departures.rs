//! Decides which names must leave the role bindings of which logical clusters
//! (docs/adr/access.md#names-in-role-bindings).
//!
//! A personal token has the person's name, so the bindings of that name would apply to its next bearer.

mod sources;

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names::{DEPARTED_USERS, SYSTEM_NAMESPACE};
use allotment_api::requests::Cluster;
use allotment_api::tenancy::Project;
use allotment_fields::Fields as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::released::Revocation;
use crate::metadata::{annotate, annotation};
use crate::requests::{RequestIndex, owns};
use crate::write::{Kind, ObjectKey, Write};
pub use sources::{Departure, DepartureSource};
use sources::{covers, ended_logins, released_names};

/// A name that must leave the role bindings of one cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Unbinding {
    /// As in [`Departure`].
    user: String,
    /// The prefix of the tenant whose bindings lose the name. If it is empty, all bindings do.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    prefix: String,
}

/// A Cluster's list of departed people that does not parse.
#[derive(Debug, thiserror::Error)]
#[error("the annotation {DEPARTED_USERS} is damaged; review the cluster's role bindings, and remove it")]
pub struct DamagedDepartures;

impl Unbinding {
    /// Returns the effect on a cluster of a user's departure from a namespace. It spares the other tenants' bindings.
    pub fn for_departure(cluster: &Cluster, namespace: &str, user: &str) -> Vec<Self> {
        if namespace == SYSTEM_NAMESPACE || cluster.metadata.namespace.as_deref() == Some(namespace) {
            return vec![Unbinding { user: user.to_owned(), prefix: String::new() }];
        }
        let tenants = cluster.spec.tenants.iter().filter(|tenant| tenant.namespace == namespace && !tenant.unseen);
        tenants.map(|tenant| Unbinding { user: user.to_owned(), prefix: tenant.prefix.clone() }).collect()
    }

    fn applies_to(&self, binding: &Value, subject: &Value) -> bool {
        if subject.text("kind") != "User" || !covers(&self.user, subject.text("name")) {
            return false;
        }
        let scope = binding.field("metadata.namespace").as_str().unwrap_or(binding.text("metadata.name"));
        self.prefix.is_empty() || owns(&self.prefix, scope)
    }
}

impl RequestIndex {
    /// Returns the logical Clusters that the departures affect, and the names that each must lose.
    pub fn plan_departures(&self, departures: &[Departure]) -> BTreeMap<ObjectKey, BTreeSet<Unbinding>> {
        let mut plan = BTreeMap::new();
        for (key, cluster) in self.logical_clusters() {
            let unbind =
                |departure: &Departure| Unbinding::for_departure(cluster, &departure.namespace, &departure.user);
            let due: BTreeSet<Unbinding> = departures.iter().flat_map(unbind).collect();
            if !due.is_empty() {
                plan.insert(key.clone(), due);
            }
        }
        plan
    }

    /// Returns the people who are now blocked in a cluster's namespaces, or whose login to one of its teams has ended.
    /// It includes the names that any team is about to give to another person.
    pub fn current_departures(&self, cluster: &Cluster) -> BTreeSet<Unbinding> {
        let mut namespaces = BTreeSet::from([SYSTEM_NAMESPACE]);
        namespaces.extend(cluster.metadata.namespace.as_deref());
        namespaces.extend(cluster.spec.tenants.iter().map(|tenant| tenant.namespace.as_str()));

        let mut departures = BTreeSet::new();
        for namespace in namespaces {
            let mut users: BTreeSet<&str> = self.blocks().users_in(namespace).collect();
            if let Some(team) = self.team_in(namespace) {
                users.extend(ended_logins(&team.project).map(|login| login.user.as_str()));
            }
            for user in users {
                departures.extend(Unbinding::for_departure(cluster, namespace, user));
            }
        }
        for user in &self.released_names {
            departures.extend(Unbinding::for_departure(cluster, SYSTEM_NAMESPACE, user));
        }
        departures
    }

    /// Returns whether a cluster's bindings may still name the user from before a departure.
    pub fn awaits_unbinding(&self, key: &ObjectKey, user: &str) -> bool {
        let Some(cluster) = self.cluster(key) else { return false };
        let Ok(recorded) = recorded_departures(cluster) else { return true };
        recorded.iter().any(|unbinding| covers(&unbinding.user, user))
    }

    /// Keeps the names that any team has released up to date with a change of a Project.
    pub(crate) fn update_released_names(&mut self, old: Option<&Project>, new: Option<&Project>) {
        for departure in old.into_iter().flat_map(released_names) {
            self.released_names.remove(&departure.user);
        }
        self.released_names.extend(new.into_iter().flat_map(released_names).map(|departure| departure.user));
    }
}

/// Returns the departures that could not be applied to a cluster.
///
/// # Errors
/// Fails if the record does not parse.
pub fn recorded_departures(cluster: &Cluster) -> Result<BTreeSet<Unbinding>, DamagedDepartures> {
    let Some(text) = annotation(&cluster.metadata, DEPARTED_USERS) else { return Ok(BTreeSet::new()) };
    serde_json::from_str(text).map_err(|_| DamagedDepartures)
}

/// Returns the write that sets a Cluster's record to `remaining`, or `None` if it has that value.
pub fn record_departures(cluster: &Cluster, remaining: &BTreeSet<Unbinding>) -> Option<Write> {
    let text = (!remaining.is_empty()).then(|| json!(remaining).to_string());
    if annotation(&cluster.metadata, DEPARTED_USERS) == text.as_deref() {
        return None;
    }
    Some(annotate(Kind::Cluster, &cluster.metadata, &BTreeMap::from([(DEPARTED_USERS, text)])))
}

/// Plans the removal of users from role bindings, or returns `None` if none names them.
pub fn decide_unbinding<'a>(due: &BTreeSet<Unbinding>, bindings: &'a [Value]) -> Option<Revocation<'a>> {
    let mut plan = Revocation::default();
    for binding in bindings {
        let has_departed = |subject: &&Value| due.iter().any(|unbinding| unbinding.applies_to(binding, subject));
        let (removed, remaining): (Vec<_>, Vec<_>) = binding.list("subjects").iter().partition(has_departed);
        if !removed.is_empty() {
            plan.bindings.push((binding, remaining));
        }
    }
    (!plan.bindings.is_empty()).then_some(plan)
}

#[cfg(test)]
mod tests {
    use allotment_api::requests::Tenant;

    use super::*;

    #[test]
    fn departure_from_one_tenant_spares_the_bindings_of_the_others() {
        let tenant =
            |name: &str| Tenant { namespace: name.to_owned(), prefix: format!("{name}-"), ..Tenant::default() };
        let mut cluster = Cluster::new("shared", Default::default());
        cluster.spec.tenants = vec![tenant("shop"), tenant("blog")];
        let bindings = ["shop-web", "blog-web"].map(|namespace| {
            json!({"metadata": {"namespace": namespace, "name": "shop-x"}, "subjects": [{"kind": "User", "name": "ann"}]})
        });

        for (namespace, expected) in [("shop", 1), ("other", 0), (SYSTEM_NAMESPACE, 2)] {
            let due = BTreeSet::from_iter(Unbinding::for_departure(&cluster, namespace, "ann"));
            let plan = decide_unbinding(&due, &bindings).unwrap_or_default();
            assert_eq!(plan.bindings.len(), expected, "{namespace}");
        }
    }
}
