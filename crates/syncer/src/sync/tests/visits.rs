//! The routes of a preview while the host rejects writes. No controllers run, so the tests set the mode themselves.

use allotment_testutil::polling::eventually_within;

use super::*;
use crate::sync::visits::VisitMode;
use crate::translate::traffic::visits::{leads_to_listener, leads_to_pods};

/// It covers the longest backoff, but ends before a resync would repair the routes.
const TIMEOUT: Duration = REJECTION_RETRY_INTERVAL.saturating_mul(2);

/// The cluster `v-busy` with the Ingress `web`, on a host that has a listener for visits.
struct Preview {
    fixture: Fixture,
    state: Arc<ClusterState>,
    _tasks: tokio::task::JoinSet<()>,
}

impl Preview {
    /// Returns once the host's Ingress leads to the Pods.
    async fn new() -> Self {
        let mut fixture = Fixture::without_clusters(1 << 30, "9").await;
        let leader = fixture.syncer.leader.clone();
        let connection = fixture.syncer.connection.clone();
        let cluster = VirtualCluster {
            tenant: Tenant::logical("v-busy"),
            platform: leader.replica.platform.clone(),
            host: "other".into(),
            namespace: namespace("v-busy"),
            ..cluster()
        };
        // Nothing connects to this address.
        let wiring = Wiring { visits: Some("192.0.2.1:7445".parse().unwrap()), ..wiring() };
        fixture.syncer = Arc::new(Syncer::new(leader, "other", connection, wiring));
        let tasks = fixture.syncer.tasks().into_iter().collect();
        fixture.syncer.add(&cluster);
        fixture.api("v-busy").create(Kind::Ingress, ingress("/")).await.unwrap();

        let state = fixture.syncer.state(&cluster.namespace).unwrap();
        let preview = Preview { fixture, state, _tasks: tasks };
        preview.wait_for_copy(leads_to_pods).await;
        preview
    }

    /// Has the effect of a change of the Cluster's sleep.
    fn set_mode(&self, mode: VisitMode) {
        self.state.memory().visit_mode = mode;
        self.fixture.syncer.enqueue(&self.state, &Work::Visits);
        self.fixture.syncer.enqueue(&self.state, &Work::Routes);
    }

    /// Makes the host reject one request, given as `METHOD PATH`.
    fn reject(&self, request: &str) {
        request.clone_into(&mut self.fixture.traffic.lock().unwrap().rejected);
    }

    async fn wait_for_requests(&self, request: &str, count: usize) {
        eventually_within(TIMEOUT, async || {
            let sent = self.fixture.count_requests(request);
            if sent >= count { Ok(()) } else { Err(format!("the host got {request} only {sent} times")) }
        })
        .await;
    }

    async fn wait_for_copy(&self, condition: fn(Kind, &Object) -> bool) -> Object {
        let host = self.fixture.api("host");
        eventually_within(TIMEOUT, async || {
            match host.get(Kind::Ingress, &namespace("v-busy"), &copy_name()).await.unwrap() {
                Some(copy) if condition(Kind::Ingress, &copy) => Ok(copy),
                other => Err(format!("the host's Ingress is {other:?}")),
            }
        })
        .await
    }
}

fn ingress(path: &str) -> Value {
    let backend = json!({"service": {"name": "web", "port": {"number": 80_i64}}});
    let path = json!({"path": path, "pathType": "Prefix", "backend": backend});
    let spec = json!({"rules": [{"host": "a.busy.test", "http": {"paths": [path]}}]});
    json!({"metadata": {"name": "web", "namespace": "default"}, "spec": spec})
}

fn copy_name() -> String {
    Source::new(Kind::Ingress, "default", "web").copy_name()
}

#[tokio::test(start_paused = true)]
async fn route_whose_update_is_rejected_stays_at_the_listener_only_during_the_sleep() {
    let preview = Preview::new().await;
    preview.set_mode(VisitMode::Listening);
    let listening = preview.wait_for_copy(leads_to_listener).await;

    let update = format!("PUT {}", Kind::Ingress.path(&namespace("v-busy"), &copy_name()));
    let accepted = preview.fixture.count_requests(&update);
    preview.reject(&update);
    let path = Kind::Ingress.path("default", "web");
    preview.fixture.api("v-busy").send(Method::PATCH, &path, Some(ingress("/shop"))).await.unwrap();
    // The second attempt shows that the first reconcile has ended.
    preview.wait_for_requests(&update, accepted + 2).await;
    assert_eq!(preview.wait_for_copy(leads_to_listener).await, listening, "a visit must still wake the cluster");

    // The host accepts no update, so only a new copy can lead to the Pods.
    preview.set_mode(VisitMode::Prepared);
    let returned = preview.wait_for_copy(leads_to_pods).await;
    assert_ne!(returned.uid(), listening.uid());
}

#[tokio::test(start_paused = true)]
async fn route_leads_to_the_listener_once_the_host_accepts_its_service() {
    let preview = Preview::new().await;
    let lacks_service = || preview.fixture.syncer.lacks_visit_service(&preview.state.cluster);
    let creation = format!("POST {}", Kind::Service.path(&namespace("v-busy"), ""));
    preview.reject(&creation);
    preview.set_mode(VisitMode::Listening);
    // The paused clock advances only when all work is done, so afterwards no reconcile of the route is pending.
    sleep(REJECTION_RETRY_INTERVAL / 2).await;
    assert!(lacks_service());
    preview.wait_for_copy(leads_to_pods).await;

    preview.fixture.traffic.lock().unwrap().rejected.clear();
    preview.wait_for_copy(leads_to_listener).await;
    assert!(!lacks_service());
}

#[tokio::test(start_paused = true)]
async fn listener_gets_endpoints_once_the_role_covers_them_and_works_without() {
    let preview = Preview::new().await;
    let host = preview.fixture.api("host");
    let endpoints = async || host.get(Kind::Endpoints, &namespace("v-busy"), "visits").await.unwrap();
    preview.reject(&format!("POST {}", Kind::Endpoints.path(&namespace("v-busy"), "")));
    preview.set_mode(VisitMode::Listening);
    preview.wait_for_copy(leads_to_listener).await;
    // The paused clock advances only when all work is done.
    sleep(REJECTION_RETRY_INTERVAL / 4).await;
    assert!(!preview.fixture.syncer.lacks_visit_service(&preview.state.cluster));
    assert_eq!(endpoints().await, None);

    preview.fixture.traffic.lock().unwrap().rejected.clear();
    preview.fixture.syncer.recheck_visits();
    sleep(REJECTION_RETRY_INTERVAL / 4).await;
    let written = endpoints().await.expect("the listener has Endpoints");
    assert_eq!(written.label("endpointslice.kubernetes.io/skip-mirror"), Some("true"));

    preview.set_mode(VisitMode::Off);
    sleep(REJECTION_RETRY_INTERVAL / 4).await;
    assert_eq!(endpoints().await, None);
}

#[tokio::test(start_paused = true)]
async fn concurrent_reconciles_create_the_listeners_service_once() {
    let preview = Preview::new().await;
    let creation = format!("POST {}", Kind::Service.path(&namespace("v-busy"), ""));
    // After a rejection, only the Service is missing.
    preview.reject(&creation);
    preview.set_mode(VisitMode::Prepared);
    sleep(REJECTION_RETRY_INTERVAL / 2).await;
    preview.fixture.traffic.lock().unwrap().rejected.clear();
    let before = preview.fixture.count_requests(&creation);

    let share = preview.fixture.server.host_share(&Tenant::logical("v-busy")).unwrap();
    let turn = Arc::new(share.start_work(Priority::Ordinary).await);
    // Each request then waits for the cluster's share, so the two reconciles overlap.
    preview.fixture.use_burst().await;
    let reconcile = || preview.fixture.syncer.reconcile(&preview.state, Work::Visits, &turn);
    futures::future::try_join(reconcile(), reconcile()).await.unwrap();
    assert_eq!(preview.fixture.count_requests(&creation), before + 1, "the host's quota counts each create");
}
