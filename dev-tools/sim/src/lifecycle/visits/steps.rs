//! The steps that visit a preview, deploy to it and wipe statuses.

use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_machinery::{json, time};
use allotment_workloads::Kind;
use http::header::{ACCEPT, HOST};
use http::{Method, Request, StatusCode};
use jiff::SignedDuration;

use super::IDLE_TIME;
use super::site::{Route, Site};
use crate::lifecycle::HOSTS;
use crate::lifecycle::script::{ClusterMode, Goal, NAMES, Name, Step, Visitor};
use crate::lifecycle::steady_state::is_unfilled;
use crate::lifecycle::steps::{Actors, key};
use crate::virtual_clusters::client::manifests;
use crate::virtual_clusters::configs_path;
use crate::workload::wipe_all;

/// The time in which a preview must answer, unless something forbids it.
const VISIT_TIMEOUT: SignedDuration = SignedDuration::from_secs(90);
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The result of one HTTP request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    FromPods,
    FromListener(StatusCode),
    /// The route has no running backend, or the platform has crashed.
    BadGateway,
}

impl ClusterMode {
    /// Returns `spec.sleep` of a new request.
    pub(in crate::lifecycle) fn render_sleep(self) -> Option<Value> {
        let mut sleep = json!({"onVisit": true, "afterIdle": (format!("{}s", IDLE_TIME.as_secs()))});
        match self {
            ClusterMode::Plain => return None,
            ClusterMode::Preview => {}
            ClusterMode::SleepingPreview => sleep.set("startAsleep", true),
        }
        Some(sleep)
    }

    /// Returns the objects that a new cluster gets beside its workloads.
    pub(in crate::lifecycle) fn routes(self) -> Vec<Value> {
        if self == ClusterMode::Plain { Vec::new() } else { manifests(include_str!("preview.yaml")) }
    }
}

impl Actors<'_> {
    /// Repeats a request until the Pods answer it, or until something forbids the preview to run.
    pub(in crate::lifecycle) async fn visit(&mut self, name: Name, visitor: Visitor) {
        let start = self.platform.now();
        loop {
            let answer = self.send_request(name, visitor).await;
            self.restart_deadlines();
            if answer == Answer::FromPods || visitor == Visitor::Passerby || !self.must_serve(name).await {
                return;
            }
            if self.platform.now() > start.max(self.platform.started_at()) + VISIT_TIMEOUT {
                let violation = format!("cluster {} does not serve its visitor, who gets {answer:?}", key(name));
                self.platform.checker.report().violations.push(violation);
                return;
            }
            self.wait(RELOAD_INTERVAL).await;
        }
    }

    /// Gives the web server a new version. It is an argument, because the image is the subject of other invariants.
    pub(in crate::lifecycle) async fn deploy(&self, name: Name) {
        let Some(tenant) = self.tenant(name) else { return };
        let version = format!("v{}", self.serial);
        // The write can take effect although its reply is lost.
        self.with_history(|history| history.visits.cluster(&tenant).required_version = None);
        let container = json!({"name": "main", "image": "web", "args": [(version.as_str())]});
        let patch = json!({"spec": {"template": {"spec": {"containers": [container]}}}});
        let response = self.send(name, Method::PATCH, &web_path(), patch).await;
        if response.is_some() && self.site(name).is_some_and(|site| site.awaits_visit) {
            self.with_history(|history| history.visits.cluster(&tenant).required_version = Some(version));
        }
    }

    /// Makes the write of `allot wake cluster`, which keeps the other settings of a preview.
    pub(in crate::lifecycle) async fn wake_preview(&self, name: Name) {
        let sleep = json!({"requested": null, "interruptJobs": null, "wokenAt": (time::format(self.platform.now()))});
        self.patch_request(name, json!({"spec": {"sleep": sleep}})).await;
    }

    /// Clears the statuses of the requests, the Clusters and the hosts.
    pub(in crate::lifecycle) async fn wipe_statuses(&self) {
        wipe_all(self.platform).await;
        for host in HOSTS {
            let path = format!("{}/{}/status", configs_path(), host.config);
            self.admin().send(Method::PATCH, &path, json!({"status": null})).await;
        }
        // The hosts need another probe.
        self.record_disturbance();
    }

    /// Checks that each preview of a converged platform sleeps and then wakes on a visit. Afterwards none sleeps again.
    pub(in crate::lifecycle) async fn finish_previews(&mut self) {
        for name in NAMES {
            if self.site(name).is_some_and(|site| site.is_preview) && !is_unfilled(self, name) {
                self.take(Step::Await(Goal::Asleep(name))).await;
                self.take(Step::Visit(name, Visitor::Program)).await;
            }
            self.patch_request(name, json!({"spec": {"sleep": {"onVisit": null, "afterIdle": null}}})).await;
            self.take(Step::Wake(name)).await;
        }
    }

    pub(in crate::lifecycle) fn sleeps_behind_listener(&self, name: Name) -> bool {
        self.site(name).is_some_and(|site| site.sleeps_behind_listener())
    }

    pub(in crate::lifecycle) fn is_serving(&self, name: Name) -> bool {
        self.site(name).is_some_and(|site| site.is_serving())
    }

    pub(super) fn site(&self, name: Name) -> Option<Site> {
        Site::observe(&self.platform.checker.report().model, name)
    }

    /// Sends one request to the backend that the host's copy of the Ingress names.
    async fn send_request(&self, name: Name, visitor: Visitor) -> Answer {
        let Some(site) = self.site(name) else { return Answer::BadGateway };
        let start = self.platform.now();
        let answer = match &site.route {
            Route::Nowhere | Route::Pods { is_running: false } => Answer::BadGateway,
            Route::Pods { is_running: true } => Answer::FromPods,
            Route::Listener { host_name } => {
                let accepted = if visitor == Visitor::Program { "*/*" } else { "text/html" };
                let request = Request::get("/").header(HOST, host_name.as_str()).header(ACCEPT, accepted);
                let request = request.header("user-agent", "Mozilla/5.0").body(());
                let (head, ()) = request.expect("the host name is valid").into_parts();
                self.platform.visit(site.host, &head).await.map_or(Answer::BadGateway, Answer::FromListener)
            }
        };
        let is_redirected = answer == Answer::FromListener(StatusCode::TEMPORARY_REDIRECT);
        if is_redirected && self.with_history(|history| history.visits.must_sleep(&site.request_uid, start)) {
            let violation = format!("cluster {} admits a visitor although its request asks for a sleep", key(name));
            self.platform.checker.report().violations.push(violation);
        }
        // Faults can delay the route to the listener, and the platform cannot see the requests of that time.
        let is_hidden = site.record.listening_since().is_some() && !self.is_calm();
        if is_redirected || (answer == Answer::FromPods && !is_hidden) {
            self.with_history(|history| history.visits.cluster(&site.tenant).visited_at = Some(start));
        }
        answer
    }

    /// Returns whether a cluster is a preview with a web server, and nothing forbids it to run.
    async fn must_serve(&self, name: Name) -> bool {
        let Some(site) = self.site(name) else { return false };
        if !site.is_preview || !site.is_published || site.is_sleep_requested || site.is_in_transfer {
            return false;
        }
        if !self.is_calm() || is_unfilled(self, name) {
            return false;
        }
        let now = self.platform.now();
        let is_restricted = self.with_history(|history| {
            let quotas = history.quotas.get(&key(name).namespace);
            let has_quota = quotas.is_some_and(|versions| versions.recent(now).any(|quota| !quota.is_null()));
            has_quota || history.was_lost_since(site.host.config, now)
        });
        if is_restricted {
            return false;
        }
        // A fault can lose the request that creates the Service. The listener then rightly reports a failure.
        if !site.has_service {
            return false;
        }
        // A request fails during a crash, which forbids nothing.
        let deployment = self.send(name, Method::GET, &web_path(), json!({})).await;
        match deployment {
            Some(deployment) => deployment.int("spec.replicas") != Some(0),
            None => self.platform.has_crashed(),
        }
    }
}

fn web_path() -> String {
    Kind::Deployment.path("default", "web")
}
