//! An OpenMCP landscape over several lifetimes of its tokens, under the stand-in for openmcp-operator.

use std::sync::Arc;
use std::time::Duration;

use allotment_apiserver::auth::{GROUP_MASTERS, UserInfo};
use allotment_apiserver::server::ApiServer;
use allotment_apiserver::service::ApiService;
use allotment_controllers::Settings;
use allotment_controllers::providers::kind::NoPrograms;
use allotment_fields::Fields as _;
use allotment_framework::{Env, Tasks};
use allotment_landscape::{Config, Landscape, client_of};
use allotment_machinery::yaml;
use allotment_pki::{CertificateAuthority, KeySource as _, RandomKeys};
use allotment_sim::{Rng, SeededEntropy, SimulatedClock};
use allotment_store::{HistoryLimits, Memory, Tenant};
use allotment_testkit::openmcp::{self, Connect, ControlPlane, Controller, Resource, SYSTEM_NAMESPACE};
use futures::FutureExt as _;
use kube::Client;
use serde_json::{Value, json};
use tower::ServiceExt as _;

const URL: &str = "https://127.0.0.1:1";
const DAY: Duration = Duration::from_secs(24 * 3600);
/// The default of `--openmcp-token-lifetime`.
const LIFETIME_DAYS: u32 = 30;
const RESTART: &str = include_str!("../../../../examples/openmcp/restart.yaml");
/// The schedule in that file, and its period.
const RESTART_SCHEDULE: &str = r#"schedule: "0 3 * * 2""#;
const RESTART_DAYS: u32 = 7;

/// A platform with the page's set-up, and one ready ControlPlane.
struct Fixture {
    admin: Client,
    connect: Box<Connect>,
    controller: Controller,
    shop: ControlPlane,
    _tasks: Tasks,
}

impl Fixture {
    async fn start() -> Fixture {
        let tasks = Tasks::default();
        let server = start_platform(&tasks).await;
        let admin = client_of(&server, &Tenant::platform(), UserInfo::in_process("admin", &[GROUP_MASTERS]));
        let connect: Box<Connect> =
            Box::new(move |kubeconfig| std::future::ready(Ok(connect_in_process(&server, &kubeconfig))).boxed());
        openmcp::install(&admin).await.unwrap();
        Controller::init(&admin, &*connect).await.unwrap();
        let controller = Controller::start(&admin, &*connect).await.unwrap();
        let fixture = Fixture { admin, connect, controller, shop: ControlPlane::new("team-a", "shop"), _tasks: tasks };
        fixture.create(&fixture.shop).await;
        fixture
    }

    async fn create(&self, key: &ControlPlane) {
        let rules = json!([{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"]}]);
        self.controller.create(key, json!([{"name": "reader", "permissions": [{"rules": rules}]}])).await.unwrap();
        self.controller.settle(std::slice::from_ref(key)).await.unwrap();
    }

    async fn restart(&mut self) {
        self.controller = Controller::start(&self.admin, &*self.connect).await.unwrap();
    }

    /// Returns the kubeconfig that the owner of the ControlPlane would download now.
    async fn download(&self) -> String {
        self.controller.kubeconfig(&self.shop, "reader").await.unwrap()
    }

    async fn is_accepted(&self, kubeconfig: &str) -> bool {
        let cluster = (self.connect)(kubeconfig.to_owned()).await.unwrap();
        let Err(error) = Resource::new(&cluster, "v1", "ConfigMap", "default").list().await else { return true };
        assert!(matches!(error.downcast_ref(), Some(kube::Error::Api(status)) if status.code == 401), "{error:#}");
        false
    }

    /// Returns whether an Event warns that a token of this AccessRequest expires soon.
    async fn has_warning(&self, namespace: &str, access: &str) -> bool {
        let events = Resource::new(&self.admin, "v1", "Event", namespace).list().await.unwrap();
        let mut warnings = events.iter().filter(|event| event.text("reason") == "SupersededTokenExpiring");
        warnings.any(|event| event.text("involvedObject.name") == access)
    }
}

/// Starts the platform and the provider on the simulated clock.
async fn start_platform(tasks: &Tasks) -> ApiServer {
    let env = Env { clock: Arc::new(SimulatedClock::new()), entropy: Arc::new(SeededEntropy::new(Rng::new(0, 0))) };
    let key = || RandomKeys.generate().unwrap();
    let config = Config {
        store: Arc::new(Memory::new(0, HistoryLimits::default())),
        seams: env.clone(),
        keys: Arc::new(RandomKeys),
        authority: CertificateAuthority::new("test", key(), env.now().as_second(), 3650 * 86_400).unwrap(),
        service_account_key: key(),
        created: env.now(),
        url: URL.to_owned(),
        programs: Arc::new(NoPrograms),
    };
    let flags = openmcp::mapping_flags();
    let provider = allotment_openmcp::Settings {
        provider: "allotment".to_owned(),
        namespaces: flags.iter().map(|flag| flag.split_once('=').unwrap().1.parse().unwrap()).collect(),
        token_lifetime: DAY * LIFETIME_DAYS,
        ..allotment_openmcp::Settings::default()
    };
    let landscape = Landscape::serve(config).await.unwrap();
    landscape.clusters().set_token_lifetimes(allotment_openmcp::token_lifetimes(&provider));
    let landscape = landscape.with_leader_tasks(Some(Box::new(move |tasks, client| {
        allotment_openmcp::start(tasks, client, &env, provider.clone());
    })));
    landscape.ensure().await.unwrap();
    let server = landscape.server().clone();
    let settings = Settings { access_token_lifetime: DAY / 2, provisioning_deadline: DAY, without_catalog: true };
    landscape.supervise_controllers(tasks, settings).await;
    server
}

/// Returns a client that authenticates with a kubeconfig's token, as one on the network would.
fn connect_in_process(server: &ApiServer, kubeconfig: &str) -> Client {
    let kubeconfig: Value = serde_json::from_slice(&yaml::parse(kubeconfig).unwrap().to_vec()).unwrap();
    let prefix = kubeconfig["clusters"][0].text("cluster.server").strip_prefix(URL).unwrap().to_owned();
    let authorization = format!("Bearer {}", kubeconfig["users"][0].text("user.token"));
    let service = ApiService::new(server.clone()).map_request(move |mut request: http::Request<kube::client::Body>| {
        *request.uri_mut() = format!("{prefix}{}", request.uri()).parse().unwrap();
        request.headers_mut().insert(http::header::AUTHORIZATION, authorization.parse().unwrap());
        request
    });
    Client::new(service, "default")
}

/// Moves the clock in one step, because running a day of every periodic check would take too long.
async fn skip_a_day() {
    let reaction = Duration::from_secs(10);
    tokio::time::advance(DAY - reaction).await;
    tokio::time::sleep(reaction).await;
}

#[test]
fn landscape_that_follows_the_page_outlives_two_token_lifetimes() {
    assert!(RESTART.contains(RESTART_SCHEDULE), "adjust RESTART_DAYS to the example");
    allotment_sim::run(0, || async {
        let mut fixture = Fixture::start().await;
        let first = fixture.download().await;
        let reconcile_interval = openmcp::reconcile_interval().expect("the page turns the periodic reconcile on");
        let mut since_reconcile = Duration::ZERO;
        for day in 1..=2 * LIFETIME_DAYS + 2 {
            skip_a_day().await;
            since_reconcile += DAY;
            // The copies are oldest just before a restart or a reconcile.
            assert!(fixture.is_accepted(&fixture.download().await).await, "the copy expired on day {day}");
            if day % RESTART_DAYS == 0 {
                fixture.restart().await;
                since_reconcile = Duration::ZERO;
            } else if since_reconcile >= reconcile_interval {
                fixture.controller.reconcile_all().await.unwrap();
                since_reconcile = Duration::ZERO;
            }
        }
        assert!(!fixture.is_accepted(&first).await, "the first token has not expired");
        fixture.create(&ControlPlane::new("team-b", "late")).await;
    });
}

#[test]
fn landscape_that_ignores_the_page_is_warned_before_it_stops() {
    allotment_sim::run(0, || async {
        let mut fixture = Fixture::start().await;
        let copy = fixture.download().await;
        let namespace = fixture.shop.platform_namespace();
        let access = fixture.shop.access_name("reader");
        let mut age_days = 0;
        let mut warned_days = 0;
        while fixture.is_accepted(&copy).await {
            assert!(age_days <= LIFETIME_DAYS, "the token outlives its lifetime");
            let warns_controller = fixture.has_warning(SYSTEM_NAMESPACE, "managedcontrolplane--onboarding").await;
            if warns_controller && fixture.has_warning(&namespace, &access).await {
                warned_days += 1;
            }
            skip_a_day().await;
            age_days += 1;
        }
        assert!(age_days >= LIFETIME_DAYS, "the token ended after {age_days} days");
        assert!((7..=8).contains(&warned_days), "the Events came {warned_days} days before the expiry");
        assert!(fixture.controller.reconcile_all().await.is_err(), "the controller's own token has not expired");

        fixture.restart().await;
        assert!(fixture.is_accepted(&fixture.download().await).await, "a restart repairs the landscape");
    });
}
