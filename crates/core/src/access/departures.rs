//! Decides which names must leave the role bindings of which logical clusters
//! (docs/adr/access.md#names-in-role-bindings).
//!
//! A personal token has the person's name, so the bindings of that name would apply to its next bearer.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names::{DEPARTED_USERS, SYSTEM_NAMESPACE};
use allotment_api::requests::Cluster;
use allotment_api::tenancy::names::{INVITED_PREFIX, team_of_invited};
use allotment_api::tenancy::{InvitationState, Project};
use allotment_fields::Fields as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::released::Revocation;
use crate::metadata::{annotate, annotation};
use crate::requests::{RequestIndex, owns};
use crate::write::{Kind, ObjectKey, Write};

/// A name that must leave the role bindings of one cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Unbinding {
    /// A user's name, or the result of [`all_invited`].
    user: String,
    /// The prefix of the tenant whose bindings lose the name. If it is empty, all bindings do.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    prefix: String,
}

/// A Cluster's list of departed people that does not parse.
#[derive(Debug, thiserror::Error)]
#[error("the annotation {DEPARTED_USERS} is damaged; review the cluster's role bindings, and remove it")]
pub struct DamagedDepartures;

/// The departures that the controllers have neither applied to a cluster, nor recorded in its Cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Departures {
    /// It is false on a standby, where nothing would empty the list.
    is_tracking: bool,
    queued: BTreeMap<ObjectKey, BTreeSet<Unbinding>>,
    /// The [`released_names`] of all teams.
    released: BTreeSet<String>,
}

impl Unbinding {
    /// Returns the effect on a cluster of a user's departure from a namespace. It spares the other tenants' bindings.
    pub fn for_departure(cluster: &Cluster, namespace: &str, user: &str) -> Vec<Self> {
        if namespace == SYSTEM_NAMESPACE || cluster.metadata.namespace.as_deref() == Some(namespace) {
            return vec![Unbinding { user: user.to_owned(), prefix: String::new() }];
        }
        let tenants = cluster.spec.tenants.iter().filter(|tenant| tenant.namespace == namespace && !tenant.unseen);
        tenants.map(|tenant| Unbinding { user: user.to_owned(), prefix: tenant.prefix.clone() }).collect()
    }

    fn covers(&self, user: &str) -> bool {
        self.user == user || team_of_invited(user).is_some_and(|team| self.user == all_invited(team))
    }

    fn applies_to(&self, binding: &Value, subject: &Value) -> bool {
        if subject.text("kind") != "User" || !self.covers(subject.text("name")) {
            return false;
        }
        let scope = binding.field("metadata.namespace").as_str().unwrap_or(binding.text("metadata.name"));
        self.prefix.is_empty() || owns(&self.prefix, scope)
    }
}

impl RequestIndex {
    /// Starts to queue new departures. Those from before are in [`Self::current_departures`].
    pub fn track_departures(&mut self) {
        self.departures.is_tracking = true;
    }

    /// Returns the Clusters that have queued departures.
    pub fn clusters_with_departures(&self) -> impl Iterator<Item = &ObjectKey> {
        self.departures.queued.keys()
    }

    pub fn queued_departures(&self, cluster: &ObjectKey) -> BTreeSet<Unbinding> {
        self.departures.queued.get(cluster).cloned().unwrap_or_default()
    }

    /// Drops the departures that have reached a cluster or its record.
    pub fn settle_departures(&mut self, cluster: &ObjectKey, settled: &BTreeSet<Unbinding>) {
        let Some(queued) = self.departures.queued.get_mut(cluster) else { return };
        queued.retain(|unbinding| !settled.contains(unbinding));
        if queued.is_empty() {
            self.departures.queued.remove(cluster);
        }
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
                users.extend(ended_logins(&team.project));
            }
            for user in users {
                departures.extend(Unbinding::for_departure(cluster, namespace, user));
            }
        }
        for user in &self.departures.released {
            departures.extend(Unbinding::for_departure(cluster, SYSTEM_NAMESPACE, user));
        }
        departures
    }

    /// Returns whether a cluster's bindings may still name the user from before a departure.
    pub fn awaits_unbinding(&self, key: &ObjectKey, user: &str) -> bool {
        let Some(cluster) = self.cluster(key) else { return false };
        let Ok(recorded) = recorded_departures(cluster) else { return true };
        let queued = self.departures.queued.get(key).into_iter().flatten();
        queued.chain(&recorded).any(|unbinding| unbinding.covers(user))
    }

    /// Queues the departures that follow from a change of a Project.
    pub(crate) fn queue_team_departures(&mut self, old: Option<&Project>, new: Option<&Project>) {
        let were_released = old.map(released_names).unwrap_or_default();
        self.departures.released.retain(|user| !were_released.contains(user));
        let Some(new) = new else { return };

        let had_ended = old.map(ended_logins).unwrap_or_default();
        for user in ended_logins(new).difference(&had_ended) {
            self.queue_departure(&new.namespace_name(), user);
        }

        let released = released_names(new);
        for user in released.difference(&were_released) {
            self.queue_departure(SYSTEM_NAMESPACE, user);
        }
        self.departures.released.extend(released);
    }

    /// Queues a departure for each logical cluster of a namespace, so that it survives the user's return.
    pub(crate) fn queue_departure(&mut self, namespace: &str, user: &str) {
        if !self.departures.is_tracking {
            return;
        }

        let mut due = Vec::new();
        for (key, cluster) in self.logical_clusters() {
            let unbindings = Unbinding::for_departure(cluster, namespace, user);
            due.extend(unbindings.into_iter().map(|unbinding| (key.clone(), unbinding)));
        }
        for (key, unbinding) in due {
            self.departures.queued.entry(key).or_default().insert(unbinding);
        }
    }
}

/// Returns the invited users of a team who have neither a login nor an unused invitation.
fn ended_logins(project: &Project) -> BTreeSet<&str> {
    let mut ended = BTreeSet::new();
    let mut valid = BTreeSet::new();
    for invitation in &project.spec.invitations {
        let user = invitation.user.as_str();
        if invitation.state != InvitationState::Ended {
            valid.insert(user);
        } else if team_of_invited(user) == project.metadata.name.as_deref() {
            ended.insert(user);
        }
    }
    &ended - &valid
}

/// Returns the names of a team's former logins that another person is about to get, or can get.
///
/// Any cluster can have bound them. Unlike a logout, neither cause is open to an invited user: only an operator can
/// invite such a name again, and a later team with this name takes the permission to create Projects.
fn released_names(project: &Project) -> BTreeSet<String> {
    let users_in = |state: InvitationState| -> BTreeSet<&String> {
        project.spec.invitations.iter().filter(|it| it.state == state).map(|it| &it.user).collect()
    };
    let logged_in = users_in(InvitationState::Accepted);
    let ended = users_in(InvitationState::Ended);
    let team = project.metadata.name.as_deref().unwrap_or_default();

    if project.metadata.deletion_timestamp.is_some() {
        let has_had_login = !logged_in.is_empty() || !ended.is_empty();
        return BTreeSet::from_iter(has_had_login.then(|| all_invited(team)));
    }

    // An invitation for a user who is still logged in only replaces their login.
    let former = &ended - &logged_in;
    let returning = &former & &users_in(InvitationState::Pending);
    returning.into_iter().filter(|user| team_of_invited(user) == Some(team)).cloned().collect()
}

/// Returns one name for all invited users of a team, who could otherwise add a thousand entries for each cluster.
fn all_invited(team: &str) -> String {
    format!("{INVITED_PREFIX}{team}:*")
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
