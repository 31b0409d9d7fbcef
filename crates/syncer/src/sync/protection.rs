//! Keeps an Ingress or a load balancer off the host if it would lose its protection. One that an earlier release has
//! published stays, and is reported.

use std::time::Duration;

use allotment_api::hosts::UNPROTECTED;
use allotment_api::requests::Cluster;
use allotment_controllers::framework::Next;
use allotment_machinery::field::FieldError;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};
use http::Method;
use kube::{Resource as _, ResourceExt as _};

use super::backends::PROTECTED_BACKEND;
use super::{REJECTION_RETRY_INTERVAL, Result, Scope, Work};
use crate::api::Api;
use crate::names::{PASSED_ANNOTATIONS, SOURCE_UID, Source};
use crate::policy::protection::{self, routes};
use crate::translate::traffic::route::is_route;

/// The time for which changes are collected before they are reported.
const REPORT_DELAY: Duration = Duration::from_secs(1);
/// The objects that the Cluster's annotation names.
const MAX_REPORTED: usize = 20;

impl Scope<'_> {
    /// Returns the time of the next attempt if `desired` would publish a route without its protection.
    pub(super) async fn withhold(&self, source: &Source, object: &Object, desired: &Value) -> Result<Option<Next>> {
        // No release has published an unprotected route, so `route_protection` simply keeps it off the host.
        if is_route(source.kind) {
            return Ok(None);
        }
        let Some(loss) = self.lost_protection(source.kind, object).await? else { return Ok(None) };
        let mut copy = self.host.cached(source.kind, &source.copy_name());
        let is_of_other_object = |copy: &Object| copy.annotation(SOURCE_UID).is_some_and(|uid| uid != object.uid());
        if let Some(stale) = copy.take_if(|copy| is_of_other_object(copy) || self.was_protected(source, object, copy)) {
            self.host.delete(source.kind, &stale).await?;
        }
        let published = copy.map(|copy| routes(&copy)).unwrap_or_default();
        let kind = source.kind.name();
        if published.is_empty() {
            self.tenant.set_status(source.kind, object, json!({"loadBalancer": {}})).await?;
            self.warn(source.kind, object, "FailedSync", &format!("the {kind} is not published: {loss}")).await;
        } else {
            self.syncer.queue.add_after(Work::Unprotected.key(&self.cluster.namespace), REPORT_DELAY);
            let message = format!("the {kind} is published without its protection, and gets no new routes: {loss}");
            self.warn(source.kind, object, "Unprotected", &message).await;
        }
        Ok((!routes(desired).is_subset(&published)).then_some(Next::After(REJECTION_RETRY_INTERVAL)))
    }

    /// Returns whether the copy of an Ingress was published with a protection that the host no longer allows. The copy
    /// of a Service cannot be deleted for that, because it holds the cluster IP.
    fn was_protected(&self, source: &Source, object: &Object, copy: &Object) -> bool {
        if source.kind != Kind::Ingress {
            return false;
        }
        let passed = copy.annotation(PASSED_ANNOTATIONS).unwrap_or_default();
        let lost = protection::keys(source.kind, object, self.settings);
        copy.annotation(PROTECTED_BACKEND).is_some() || passed.split(' ').any(|key| lost.contains(&key))
    }

    /// Schedules an update of the Cluster's list of unprotected objects, if it has one.
    pub(super) fn recheck_unprotected(&self) {
        let cluster = self.syncer.leader.controllers().and_then(|it| it.cluster(&self.cluster.key));
        if cluster.is_some_and(|cluster| cluster.annotations().contains_key(UNPROTECTED)) {
            self.syncer.queue.add_after(Work::Unprotected.key(&self.cluster.namespace), REPORT_DELAY);
        }
    }

    /// Lists the unprotected objects on the Cluster, where `allot doctor` reads them.
    pub(super) async fn report_unprotected(&self) -> Result<()> {
        let mut names = Vec::new();
        for kind in [Kind::Ingress, Kind::Service] {
            let source_if_public = |copy: &Object| if routes(copy).is_empty() { None } else { Source::of_copy(copy) };
            for source in self.map_copies(kind, source_if_public).await {
                if let Some(object) = self.read(&source).await?
                    && self.lost_protection(kind, &object).await?.is_some()
                {
                    names.push(format!("{} {}/{}", kind.name(), source.namespace, source.name));
                }
            }
        }
        if names.len() > MAX_REPORTED {
            let omitted = names.split_off(MAX_REPORTED).len();
            names.push(format!("and {omitted} more"));
        }
        self.annotate_cluster(UNPROTECTED, (!names.is_empty()).then(|| names.join(", "))).await
    }

    /// Sets or removes an annotation of the Cluster.
    pub(super) async fn annotate_cluster(&self, key: &str, value: Option<String>) -> Result<()> {
        let leader = &self.syncer.leader;
        let Some(cluster) = leader.controllers().and_then(|it| it.cluster(&self.cluster.key)) else { return Ok(()) };
        if cluster.annotations().get(key) == value.as_ref() {
            return Ok(());
        }
        let uid = cluster.uid().unwrap_or_default();
        let value = value.map_or(Value::Null, Value::from);
        let patch = json!({"metadata": {"uid": uid, "annotations": {key: value}}});
        let path = format!("{}/{}", Cluster::url_path(&(), Some(&self.cluster.key.namespace)), self.cluster.key.name);
        Ok(Api::new(leader.platform.clone()).send(Method::PATCH, &path, Some(patch)).await.map(drop)?)
    }

    /// Returns the first protection that the object's copy lacks.
    async fn lost_protection(&self, kind: Kind, object: &Object) -> Result<Option<FieldError>> {
        if let Some(key) = protection::keys(kind, object, self.settings).first() {
            return Ok(Some(protection::error(key, None)));
        }
        for name in protection::backends(object) {
            if let Some(service) = self.read(&Source::new(Kind::Service, object.namespace(), name)).await?
                && let Some(key) = protection::backend_keys(&service, self.settings).first()
            {
                return Ok(Some(protection::error(key, Some(name))));
            }
        }
        Ok(None)
    }
}
