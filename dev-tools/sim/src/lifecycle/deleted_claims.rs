//! Deletes the claim of a database that uses it. The data must stay until its user deletes the Pod too.

use std::collections::{BTreeMap, BTreeSet};

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_workloads::{Kind, Object};
use http::Method;

use super::history::History;
use super::script::{Consent, Name};
use super::steps::Actors;
use crate::virtual_clusters::model::{CLAIM, VirtualModel, claim_names};

const CLAIM_NAME: &str = "data-db-0";
const POD_NAME: &str = "db-0";

/// The claims of one cluster's database, by their UIDs. A restore can bring back any of them.
#[derive(Debug, Default)]
pub(super) struct ClaimHistory {
    /// The UID of the Pod that has last run with each claim.
    users: BTreeMap<String, String>,
    /// The claim with which the database has last run.
    last: Option<String>,
    deleted: BTreeSet<String>,
}

/// The state of a claim's deletion.
pub(super) enum Deletion<'a> {
    NotRequested,
    /// The Pod that has used the claim still exists.
    HeldBy(&'a Object),
    Due,
}

impl History {
    /// Records that a database starts. One that has replaced a deleted claim has given up that claim's data.
    pub(super) fn record_claim_use(&mut self, tenant: &str, claim: &str, pod: &str) {
        let claims = &mut self.cluster(tenant).claims;
        claims.users.insert(claim.to_owned(), pod.to_owned());
        let previous = claims.last.replace(claim.to_owned());

        let is_replacement = previous.as_deref() != Some(claim) && !claims.deleted.is_empty();
        if is_replacement {
            self.add_consent(tenant, Consent::ANY);
            self.cluster(tenant).is_warned = true;
        }
    }

    pub(super) fn deletion_of<'a>(&mut self, tenant: &str, claim: &str, objects: &'a VirtualModel) -> Deletion<'a> {
        let claims = &self.cluster(tenant).claims;
        if !claims.deleted.contains(claim) {
            return Deletion::NotRequested;
        }

        let user = claims.users.get(claim);
        let holder = objects.all(tenant, Kind::Pod).find(|pod| user.is_some_and(|uid| uid == pod.uid()));
        holder.map_or(Deletion::Due, Deletion::HeldBy)
    }
}

impl Actors<'_> {
    /// Deletes the claim, if the database's Pod has run with it.
    pub(super) async fn delete_claim(&self, name: Name) {
        let Some(tenant) = self.tenant(name) else { return };
        let Some(claim) = self.find_uid(&tenant, CLAIM, CLAIM_NAME) else { return };
        let user = self.with_history(|history| history.cluster(&tenant).claims.users.get(&claim).cloned());
        if user.is_none() || user != self.find_uid(&tenant, Kind::Pod, POD_NAME) {
            return;
        }

        self.with_history(|history| history.cluster(&tenant).claims.deleted.insert(claim.clone()));
        let options = json!({"preconditions": {"uid": claim}});
        self.send(name, Method::DELETE, &CLAIM.path("default", CLAIM_NAME), options).await;
    }

    /// Deletes the database's Pod, if its claim is deleted.
    pub(super) async fn release_claim(&self, name: Name) {
        let Some(tenant) = self.tenant(name) else { return };
        let Some(claim) = self.find_uid(&tenant, CLAIM, CLAIM_NAME) else { return };
        if !self.with_history(|history| history.cluster(&tenant).claims.deleted.contains(&claim)) {
            return;
        }

        // A snapshot that is under way can then lack the data.
        self.with_history(|history| history.cluster(&tenant).has_had_consent = true);
        self.send(name, Method::DELETE, &Kind::Pod.path("default", POD_NAME), json!({})).await;
    }

    /// Describes a deleted claim that stays without the Pod that has used it.
    pub(super) fn find_stuck_claim(&self, name: Name) -> Option<String> {
        let tenant = self.tenant(name)?;
        let report = self.platform.checker.report();
        let objects = &report.model.virtual_clusters;
        let claim = objects.all(&tenant, CLAIM).find(|claim| claim.is_terminating())?;
        let uses_claim = |pod: &Object| pod.has("spec.nodeName") && claim_names(pod).any(|it| it == claim.name());
        let is_held = objects.all(&tenant, Kind::Pod).any(uses_claim);
        (!is_held).then(|| format!("does not finish deleting claim {}", claim.name()))
    }

    fn find_uid(&self, tenant: &str, kind: Kind, name: &str) -> Option<String> {
        let report = self.platform.checker.report();
        Some(report.model.virtual_clusters.get(tenant, kind, "default", name)?.uid().to_owned())
    }
}
