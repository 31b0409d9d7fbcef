//! A visit through the real Envoy, which ends a request after 15 seconds unless its route has another timeout.
//!
//! The test plays the controller that gives Envoy its routes, and Envoy itself answers in place of a ready Pod.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};

use allotment_testkit::ports;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};

use super::listener::{Listener, Visitor};
use super::preview::{Backend, Preview, add_host};
use crate::harness::{embedded_only, eventually};
use crate::teams::Fixture;

const TARGET: &str = "/shop/orders?page=2";
/// The path of a backend that never responds.
const SILENT: &str = "/silent";
/// The redirects that pass before the application starts. It then has needed almost twice the route's timeout.
const EARLY_REDIRECTS: usize = 2;
/// Clients follow about this many.
const MAX_REDIRECTS: usize = 10;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs Envoy"]
async fn visit_waits_behind_envoy_for_longer_than_its_route_timeout() {
    embedded_only!("both modes have the same listener");
    let fixture = Fixture::new().await;
    let host = add_host(&fixture, "lab").await;
    let listener = Listener::of(&fixture, "lab").await;
    fixture.member("jane", "--team shop");
    let preview = Preview::asleep(&fixture, &host, "pr").await;
    let envoy = Envoy::start(fixture.env.path(), listener.bound).await;
    let entrance = Listener { bound: envoy.address, ..listener };
    let visit = async |target: &str| entrance.visit(&preview.host_name, Visitor::Program, target).await;

    let paused = host.pause().await;
    let wait = async {
        for _ in 0..EARLY_REDIRECTS {
            let response = visit(TARGET).await;
            assert_eq!((response.status, response.header("location")), (307, TARGET), "{response:?}");
        }
    };
    let (unanswered, ()) = tokio::join!(visit(SILENT), wait);
    assert_eq!(unanswered.status, 504, "Envoy must enforce its timeout: {unanswered:?}");
    preview.wait_for_routes(&host, Backend::Listener).await;

    drop(paused);
    let return_route = async {
        preview.wait_for_routes(&host, Backend::Pods).await;
        write_routes(&envoy.routes, Backend::Pods);
    };
    let follow_redirects = async {
        for _ in EARLY_REDIRECTS..MAX_REDIRECTS {
            let response = visit(TARGET).await;
            if response.status != 307 {
                return response;
            }
        }
        visit(TARGET).await
    };
    let (response, ()) = tokio::join!(follow_redirects, return_route);
    assert_eq!(response.status, 200, "{response:?}");
    assert_eq!(host.count_starts("pr:1").await, 1);
}

/// An Envoy with default timeouts.
struct Envoy {
    address: SocketAddrV4,
    /// The file that Envoy watches.
    routes: PathBuf,
    _silent_backend: TcpListener,
    _process: Child,
}

impl Envoy {
    /// Starts with a route to the listener for visits.
    async fn start(dir: &Path, listener: SocketAddrV4) -> Self {
        let [port] = ports::unused().expect("a port");
        let address = SocketAddrV4::new(Ipv4Addr::LOCALHOST, port);
        let silent_backend = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port");
        let silent = silent_backend.local_addr().expect("an address");
        let routes = dir.join("envoy-routes.json");
        write_routes(&routes, Backend::Listener);

        let resources = json!({
            "listeners": [render_listener(address.into(), &routes)],
            "clusters": [render_cluster("visits", listener.into()), render_cluster("silent", silent)],
        });
        let config = json!({"node": {"id": "test", "cluster": "test"}, "static_resources": resources});

        let mut command = Command::new(std::env::var("ALLOTMENT_ENVOY").expect("ALLOTMENT_ENVOY is set"));
        command.args(["--concurrency", "1", "--disable-hot-restart", "--log-level", "error"]);
        command.arg("--config-yaml").arg(config.to_string());
        let process = command.kill_on_drop(true).spawn().expect("Envoy starts");
        eventually(async || TcpStream::connect(address).await).await;

        Envoy { address, routes, _silent_backend: silent_backend, _process: process }
    }
}

fn write_routes(file: &Path, backend: Backend) {
    let silent = json!({"match": {"path": SILENT}, "route": {"cluster": "silent"}});
    let preview = match backend {
        Backend::Listener => json!({"match": {"prefix": "/"}, "route": {"cluster": "visits"}}),
        Backend::Pods => json!({"match": {"prefix": "/"}, "direct_response": {"status": 200}}),
    };
    let routes = json!({
        "@type": "type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
        "name": "routes",
        "virtual_hosts": [{"name": "all", "domains": ["*"], "routes": [silent, preview]}],
    });

    // Envoy reloads the file only after a rename.
    let draft = file.with_extension("new");
    std::fs::write(&draft, json!({"resources": [routes]}).to_string()).expect("a file");
    std::fs::rename(draft, file).expect("a rename");
}

fn render_listener(address: SocketAddr, routes: &Path) -> Value {
    const FILTERS: &str = "type.googleapis.com/envoy.extensions.filters";
    let router = json!({"@type": format!("{FILTERS}.http.router.v3.Router")});
    let manager = json!({
        "@type": format!("{FILTERS}.network.http_connection_manager.v3.HttpConnectionManager"),
        "stat_prefix": "http",
        "rds": {"route_config_name": "routes", "config_source": {"path_config_source": {"path": routes}}},
        "http_filters": [{"name": "router", "typed_config": router}],
    });
    let chain = json!({"filters": [{"name": "http", "typed_config": manager}]});
    json!({"address": render_address(address), "filter_chains": [chain]})
}

fn render_cluster(name: &str, backend: SocketAddr) -> Value {
    let endpoints = json!([{"lb_endpoints": [{"endpoint": {"address": render_address(backend)}}]}]);
    json!({"name": name, "load_assignment": {"cluster_name": name, "endpoints": endpoints}})
}

fn render_address(address: SocketAddr) -> Value {
    json!({"socket_address": {"address": address.ip(), "port_value": address.port()}})
}
