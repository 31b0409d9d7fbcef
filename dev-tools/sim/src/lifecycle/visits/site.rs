//! The state of a cluster's web site: its sleep, and where the ingress controller of its host sends a request.

use allotment_api::hosts::URLS;
use allotment_api::names::{MOVE, SLEEP};
use allotment_api::requests::{Cluster, ClusterRequest};
use allotment_fields::Fields as _;
use allotment_lifecycle::{Phase, Record};
use allotment_workloads::{Kind, Object};
use kube::ResourceExt as _;

use crate::lifecycle::HOSTS;
use crate::lifecycle::images::build_of;
use crate::lifecycle::script::Name;
use crate::lifecycle::steps::key;
use crate::model::Model;
use crate::virtual_clusters::model::is_running;
use crate::virtual_clusters::{HostName, VirtualModel};

/// The name of the Service and the EndpointSlice that lead to the listener.
const LISTENER: &str = "visits";

/// A cluster whose request is not deleted, at one moment.
pub(super) struct Site {
    pub(super) request_uid: String,
    /// The cluster's storage tenant.
    pub(super) tenant: String,
    pub(super) host: HostName,
    pub(super) record: Record,
    pub(super) is_preview: bool,
    pub(super) is_sleep_requested: bool,
    /// Whether the Cluster reports a URL.
    pub(super) is_published: bool,
    /// Whether the cluster moves, or a transfer holds its Pods.
    pub(super) is_in_transfer: bool,
    /// Whether the cluster sleeps until a visit, and nothing has asked it to wake yet.
    pub(super) awaits_visit: bool,
    pub(super) has_unfinished_job: bool,
    /// Whether the Service behind the route exists.
    pub(super) has_service: bool,
    pub(super) route: Route,
}

/// The backend of the host's copy of the Ingress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// The copy or its backend is missing.
    Nowhere,
    Listener {
        host_name: String,
    },
    Pods {
        is_running: bool,
    },
}

impl Site {
    pub(super) fn observe(model: &Model, name: Name) -> Option<Site> {
        let grant = model.grants.get(&key(name))?;
        let (_, cluster) = model.cluster(&grant.spec.cluster_ref.uid)?;
        let request_uid = request_of(model, cluster)?.uid()?;
        let tenant = model.storage_tenant(&grant.spec.cluster_ref.uid)?;
        let host = HOSTS.into_iter().find(|host| host.config == cluster.spec.cluster_provider_ref.profile)?;
        let record = Record::of(cluster).expect("the record is intact");
        let settings = model.lifecycle.as_ref()?.visits.settings_of(&request_uid)?;

        let is_in_transfer = record.holder().is_some() || cluster.annotations().contains_key(MOVE);
        // The check must not depend on the decision that it checks, so it reads what the sleep has seen by itself.
        let sleep = cluster.annotations().get(SLEEP).map_or("{}", String::as_str);
        let seen = allotment_machinery::json::parse(sleep.as_bytes()).expect("the record is intact");
        let has_activity = seen.time("activeAt") != record.active_at()
            || seen.time("wokenAt") != settings.time("wokenAt")
            || record.is_sleep_requested() != settings.flag("requested");
        let awaits_visit = record.phase() == Phase::Asleep && record.awaits_visit() && !is_in_transfer && !has_activity;
        let objects = &model.virtual_clusters;
        let has_unfinished_job = objects.all(&tenant, Kind::Job).any(|job| !job.is("Complete") && !job.is("Failed"));
        let has_service = objects.all(&tenant, Kind::Service).any(|service| service.name() == "web");
        let route = find_route(objects, host, &tenant).unwrap_or(Route::Nowhere);
        Some(Site {
            request_uid,
            tenant,
            host,
            record,
            is_preview: settings.flag("onVisit"),
            is_sleep_requested: settings.flag("requested"),
            is_published: cluster.annotations().contains_key(URLS),
            is_in_transfer,
            awaits_visit,
            has_unfinished_job,
            has_service,
            route,
        })
    }

    /// Returns whether the Pods have stopped, and a request would reach the listener.
    pub(super) fn sleeps_behind_listener(&self) -> bool {
        let is_at_listener = matches!(self.route, Route::Listener { .. });
        self.record.phase() == Phase::Asleep && (is_at_listener || !self.is_published)
    }

    /// Returns whether the cluster is awake, and its web server would answer a request.
    pub(super) fn is_serving(&self) -> bool {
        self.record.phase() == Phase::Awake && self.route == Route::Pods { is_running: true }
    }
}

/// Returns the request of a Cluster, unless it is deleted.
pub(super) fn request_of<'a>(model: &'a Model, cluster: &Cluster) -> Option<&'a ClusterRequest> {
    let tenant = cluster.spec.tenants.iter().find(|tenant| !tenant.released)?;
    let is_own = |request: &&ClusterRequest| request.metadata.uid.as_ref() == Some(&tenant.request_uid);
    model.requests.values().find(is_own).filter(|request| request.metadata.deletion_timestamp.is_none())
}

fn find_route(objects: &VirtualModel, host: HostName, tenant: &str) -> Option<Route> {
    let is_own = |object: &Object| objects.tenant_on(host.tenant, object) == Some(tenant);
    let ingress = objects.all(host.tenant, Kind::Ingress).find(|ingress| is_own(ingress))?;
    let rule = ingress.list("spec.rules").first()?;
    let service = rule.list("http.paths").first()?.text("backend.service.name");
    objects.get(host.tenant, Kind::Service, ingress.namespace(), service)?;
    if service == LISTENER {
        objects.get(host.tenant, Kind::EndpointSlice, ingress.namespace(), LISTENER)?;
        return Some(Route::Listener { host_name: rule.text("host").to_owned() });
    }
    let answers = |pod: &Object| is_own(pod) && is_running(pod) && build_of(pod).is_some();
    Some(Route::Pods { is_running: objects.all(host.tenant, Kind::Pod).any(answers) })
}
