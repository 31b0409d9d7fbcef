//! Plans the copy of a moving cluster's volumes, and finds what would make it fail or lose data.
//!
//! The checks write nothing. They run before any Pod stops, and again in each reconcile of the transfer.

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_volumes::{Failure, Place, Transfer};
use allotment_workloads::{Kind, Object};
use tracing::warn;

use super::Lifecycle;
use crate::host::Hosts;
use crate::names::{Source, VirtualCluster};
use crate::sync::Syncer;
use crate::translate::claim_deletion::{has_wanted_data, is_released};
use crate::translate::incoming::{self, is_incoming};
use crate::translate::reset::reset_claim;
use crate::translate::volume_history::{Left, has_left_a_volume, has_newer_data, holds_data};
use crate::views::Claim;

const CLAIM: Kind = Kind::PersistentVolumeClaim;

/// A cluster on the host that it moves to.
pub(super) struct Target {
    pub(super) syncer: Arc<Syncer>,
    pub(super) cluster: VirtualCluster,
}

/// A transfer, and the claims on the new host that must go before it can run.
pub(super) struct Planned {
    pub(super) transfer: Transfer,
    pub(super) outdated: Vec<Object>,
}

/// One claim of a cluster that moves with its volumes.
#[derive(Clone, Copy)]
struct Observed<'a> {
    claim: &'a Object,
    /// Its volume on the present host.
    current: Option<&'a Object>,
    /// Its volume from an earlier stay on the new host.
    kept: Option<&'a Object>,
    /// Whether the new host has found newer data in the cluster's namespace.
    has_newer_namespace: bool,
    target: &'a Place,
}

impl Hosts {
    /// Returns the syncer of a host that can take part in a transfer. The failure is transient while it is checked.
    pub(crate) fn listed_syncer(&self, host: &str) -> Result<Arc<Syncer>, Failure> {
        let Some(config) = self.config(host) else {
            return Err(Failure::permanent(format!("host {host} does not exist")));
        };
        if config.spec.drain.is_some_and(|drain| drain.host_is_lost) || self.outage(host).is_some() {
            let fix = self.audience(host).can("check `allot get hosts`");
            return Err(Failure::permanent(format!("host {host} is unavailable; {fix}")));
        }
        let syncer = self.syncer(host).filter(|syncer| syncer.is_listed());
        syncer.ok_or_else(|| Failure::transient(format!("host {host} is being checked")))
    }
}

impl Lifecycle<'_> {
    /// Returns the cluster on the host `to`, once both hosts can take part in a transfer.
    pub(super) fn find_target(&self, to: &str) -> Result<Target, Failure> {
        self.hosts.listed_syncer(&self.cluster.host)?;
        // After a restore, this shows that no other host has newer volumes.
        if !self.hosts.has_cluster(self.cluster) {
            return Err(Failure::transient(format!("host {} has not taken the cluster up yet", self.cluster.host)));
        }
        let syncer = self.hosts.listed_syncer(to)?;
        if syncer.is_deleting_namespace(&self.cluster.namespace) {
            return Err(Failure::transient(format!("host {to} still deletes the cluster's earlier namespace")));
        }
        Ok(Target { syncer, cluster: VirtualCluster { host: to.to_owned(), ..self.cluster.clone() } })
    }

    /// Plans the transfer with this ID from the claims as they are now.
    pub(super) async fn plan_transfer(&self, target: &Target, id: &str) -> Result<Planned, Failure> {
        if let Some(images) = self.controllers.with_index(|it| it.find_stranded_images(&self.object)) {
            return Err(Failure::permanent(images));
        }
        let place = Place { host: target.cluster.host.clone(), namespace: target.cluster.namespace.clone() };
        let plan = self.hosts.leader.transfers.volumes.plan(self.cluster).await?;
        let claims = self.claims().await.map_err(|error| self.unreadable("the cluster's claims", &error))?;
        let default_class = self.default_class().await.map_err(|it| self.unreadable("the StorageClasses", &it))?;
        let on_target = self.claims_on(target).await?;
        let has_newer_namespace = target.syncer.keeps_newer_data(&place.namespace);
        let mut outdated = Vec::new();
        for claim in claims.iter().filter(|claim| !is_released(claim)) {
            let name = Source::of(CLAIM, claim).copy_name();
            let current = plan.copies.get(&name);
            let kept = on_target.iter().find(|kept| kept.name() == name && holds_data(kept));
            check_claim(Observed { claim, current, kept, has_newer_namespace, target: &place })?;
            // No copy replaces this volume, and the claim would get its older data.
            if current.is_none() {
                outdated.extend(kept.cloned());
            }
        }
        let offered = target.syncer.storage_classes();
        let mut targets = BTreeMap::new();
        for (name, claim) in &plan.claims {
            let named = Claim(claim).storage_class().filter(|class| Some(*class) != default_class.as_deref());
            let class = select_class(named, &offered, &place.host).map_err(|cause| refuse(claim, &cause))?;
            // The policy is for claims that have no volume yet.
            let mut unbound = claim.to_value();
            reset_claim(&mut unbound);
            if let Some(violation) = target.syncer.find_claim_violation(&target.cluster, &unbound) {
                return Err(refuse(claim, &format!("host {} does not permit it: {violation}", place.host)));
            }
            targets.insert(name.clone(), incoming::claim(&target.cluster, claim, class));
        }
        // A claim has been deleted, replaced or resized since its copy began.
        let is_wanted = |copy: &Object| targets.get(copy.name()).is_some_and(|it| incoming::is_current(copy, it));
        outdated.extend(on_target.into_iter().filter(|copy| is_incoming(copy) && !is_wanted(copy)));
        let transfer = Transfer {
            id: id.to_owned(),
            team: self.team().to_owned(),
            source: Place { host: self.cluster.host.clone(), namespace: self.cluster.namespace.clone() },
            target: place,
            groups: plan.groups,
            targets,
            is_source_shared: false,
            replaces_targets: true,
        };
        Ok(Planned { transfer, outdated })
    }

    /// Returns the refusal of a transfer that is about to start.
    pub(super) async fn check_transfer(&self, target: &Target, transfer: &Transfer) -> Result<(), Failure> {
        let count = u64::try_from(transfer.targets.len()).unwrap_or(u64::MAX);
        if let Some(limit) = target.syncer.quota_for(&target.cluster, "persistentvolumeclaims")
            && count > limit
        {
            let host = &target.cluster.host;
            let fix = self.hosts.audience(host).ask("raise it");
            let message = format!(
                "the cluster has {count} volumes, but its quota on host {host} is {limit}; delete claims, or {fix}"
            );
            return Err(Failure::permanent(message));
        }
        let room = target.syncer.quota_for(&target.cluster, "requests.storage");
        self.hosts.leader.transfers.volumes.check(transfer, room).await
    }

    pub(super) async fn claims_on(&self, target: &Target) -> Result<Vec<Object>, Failure> {
        let listed = target.syncer.list_claims(&target.cluster.namespace).await;
        listed.map_err(|error| self.unreadable(&format!("the claims on host {}", target.cluster.host), &error))
    }

    /// Logs an error that can describe a host, and returns a failure that a tenant may read.
    fn unreadable(&self, subject: &str, error: &dyn std::error::Error) -> Failure {
        warn!(cluster = %self.cluster.key, %error, "failed to read {subject} for a move");
        Failure::transient(format!("{subject} cannot be read; the platform's log has details"))
    }
}

/// Checks that a claim arrives with the data that it has used last, and that no newer data is replaced.
fn check_claim(observed: Observed<'_>) -> Result<(), Failure> {
    let Observed { claim, current, kept, has_newer_namespace, target } = observed;
    let Place { host, namespace } = target;
    let wait = |cause: &str| Err(Failure { is_transient: true, ..refuse(claim, cause) });
    if let Some(kept) = kept {
        if current.map_or(has_newer_namespace, |current| has_newer_data(kept, current)) {
            let cause = format!(
                "host {host} keeps a volume with data that the claim lacks now, and a copy would replace it; an \
                 administrator can return the cluster to that volume with a drain without --with-volumes, or delete \
                 namespace {namespace} on that host"
            );
            return Err(refuse(claim, &cause));
        }
        if Left::of(kept).is_none() {
            return wait(&format!("host {host} has not released its earlier volume yet"));
        }
    }
    match current {
        None if Claim(claim).phase() == "Lost" => Err(refuse(claim, "it has lost its volume; see its Events")),
        None if has_wanted_data(claim) => wait("its volume is not known yet"),
        // A copy would keep the claim from getting the Warning of its last move.
        Some(_) if has_left_a_volume(claim) => wait("it still changes its volume"),
        Some(_) | None => Ok(()),
    }
}

/// Returns a claim's StorageClass on the new host. `named` is its class, unless that is the present host's default.
pub(crate) fn select_class<'a>(named: Option<&'a str>, offered: &'a [String], host: &str) -> Result<&'a str, String> {
    let fix = format!("use another host, or ask an administrator to run `allot create host {host} --storage-class`");
    match (named, offered.first()) {
        (Some(class), _) if offered.iter().any(|it| it == class) => Ok(class),
        (Some(class), _) => Err(format!("host {host} does not offer its StorageClass {class:?}; {fix}")),
        (None, Some(default)) => Ok(default),
        (None, None) => Err(format!("host {host} offers no StorageClass; {fix}")),
    }
}

fn refuse(claim: &Object, cause: &str) -> Failure {
    Failure::permanent(format!("claim {}/{}: {cause}", claim.namespace(), claim.name()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::object;

    fn volume(created: u8, annotations: &str) -> Object {
        let metadata = format!("{{creationTimestamp: '2026-01-0{created}T00:00:00Z', annotations: {{{annotations}}}}}");
        object(CLAIM, &format!("metadata: {metadata}, spec: {{volumeName: v}}"))
    }

    #[test]
    fn copy_replaces_only_a_volume_that_is_older_and_released() {
        let left = "virtual.allotment.dev/left-at: '2026-01-05T00:00:00Z'";
        let bound = &volume(2, "");
        let taken_back = &volume(2, "virtual.allotment.dev/used-since: '2026-01-06T00:00:00Z'");
        let pending = &object(CLAIM, "status: {phase: Pending}");
        let lost = &object(CLAIM, "spec: {volumeName: v}, status: {phase: Lost}");
        let target = &Place { host: "b".to_owned(), namespace: "n".to_owned() };
        for (case, claim, current, kept, has_newer_namespace, expected) in [
            ("a first move", bound, Some(bound), None, false, "copies"),
            ("a move back", bound, Some(bound), Some(volume(1, left)), false, "copies"),
            ("a host that was lost", bound, Some(bound), Some(volume(1, "")), false, "waits"),
            ("a restore", bound, Some(bound), Some(volume(3, "")), false, "refuses"),
            ("accepted older data", bound, Some(taken_back), Some(volume(3, left)), false, "refuses"),
            ("no volume yet", pending, None, Some(volume(1, left)), false, "copies"),
            ("no volume in the backup", pending, None, Some(volume(1, left)), true, "refuses"),
            ("a lost volume", lost, None, None, false, "refuses"),
        ] {
            let verdict =
                match check_claim(Observed { claim, current, kept: kept.as_ref(), has_newer_namespace, target }) {
                    Ok(()) => "copies",
                    Err(failure) if failure.is_transient => "waits",
                    Err(_) => "refuses",
                };
            assert_eq!(verdict, expected, "{case}");
        }
    }

    #[test]
    fn only_the_default_class_changes_its_name() {
        let offered = ["standard".to_owned(), "fast".to_owned()];
        assert_eq!(select_class(None, &offered, "b"), Ok("standard"));
        assert_eq!(select_class(Some("fast"), &offered, "b"), Ok("fast"));
        assert!(select_class(Some("slow"), &offered, "b").is_err() && select_class(None, &[], "b").is_err());
    }
}
