//! The ways in which the hostile user takes what tenants share.
//!
//! Each load asks for more than the server has, and stops asking only when the server rejects it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use allotment_testutil::rng::Rng;
use anyhow::{Result, bail};
use bytes::Bytes;
use http_body_util::Empty;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;

use super::Size;
use super::{background, manifests};
use crate::caller::Caller;
use crate::client::Request;
use crate::users::{User, cluster_request};

/// The number of the hostile user's dedicated clusters. Their storage limits add up to the server's memory.
pub(super) const CLUSTERS: usize = 4;
/// More connections than the server has files.
const CONNECTIONS: usize = 520;
/// More objects of 1 MB than the server has memory for.
const LARGE_OBJECTS: usize = 1400;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const CLUSTER_ROLES: &str = "/apis/rbac.authorization.k8s.io/v1/clusterroles";
const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

/// One way to take what tenants share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Load {
    /// Connections that send nothing.
    IdleConnections,
    /// Watches with a connection each, in its clusters.
    Connections,
    /// Watches over HTTP/2 in the shared cluster.
    SharedWatches,
    /// Watches over HTTP/2 on the platform API.
    PlatformWatches,
    /// The node ports of the shared cluster.
    NodePorts,
    /// Concurrent writes of bodies that are large when parsed.
    LargeBodies,
    /// Concurrent lists of such objects as YAML.
    YamlLists,
    /// CRDs with many large patterns.
    Patterns,
    /// Concurrent writes under slow admission policies.
    Policies,
    /// Many ClusterRoles that aggregate many rules.
    Aggregation,
    /// ClusterRequests.
    Clusters,
    /// ProjectGroups, and objects in their namespaces.
    PlatformStorage,
    /// Objects in all of its clusters.
    ClusterStorage,
    /// Jobs that are large when parsed, and their CronJob, in a virtual cluster. The platform must have a host.
    Jobs,
    /// Copies of a large snapshot that all start at once.
    Copies,
}

/// A load in full effect. Dropping it closes its connections, but keeps the objects.
#[derive(Default)]
pub(super) struct Running {
    pub(super) statuses: BTreeMap<u16, usize>,
    tasks: JoinSet<()>,
}

impl Load {
    /// The loads that can run together. Those that fill the user's storage come last, because the others need some.
    /// [`Load::Jobs`] and [`Load::Copies`] each need most of it.
    pub const ALL: [Load; 13] = [
        Load::IdleConnections,
        Load::Connections,
        Load::SharedWatches,
        Load::PlatformWatches,
        Load::NodePorts,
        Load::LargeBodies,
        Load::YamlLists,
        Load::Patterns,
        Load::Policies,
        Load::Aggregation,
        Load::Clusters,
        Load::PlatformStorage,
        Load::ClusterStorage,
    ];

    /// Returns whether the load asks for a counted resource until it gets 403 or 429. The server can queue the others.
    pub fn is_counted(self) -> bool {
        use Load::{ClusterStorage, Clusters, Connections, NodePorts, PlatformStorage, PlatformWatches, SharedWatches};
        matches!(
            self,
            Connections | SharedWatches | PlatformWatches | NodePorts | Clusters | PlatformStorage | ClusterStorage
        )
    }

    /// Returns whether the load goes to a server that is not Allotment's in external mode.
    pub fn needs_embedded_mode(self) -> bool {
        matches!(self, Load::PlatformWatches | Load::PlatformStorage)
    }

    pub(super) async fn start(self, user: &User, size: Size, mut rng: Rng) -> Result<Running> {
        let mut running = Running::default();
        let [lists, patterns, policies, roles] = &user.dedicated[..] else { bail!("a cluster is missing") };
        match self {
            Load::IdleConnections => running.connect_idly(&user.shared).await,
            Load::Connections => {
                for cluster in user.dedicated.iter().chain([&user.shared]) {
                    running.watch_over_http1(cluster).await;
                }
            }
            Load::SharedWatches => running.watch_over_http2(&user.shared).await?,
            Load::PlatformWatches => running.watch_over_http2(&user.platform).await?,
            Load::NodePorts => {
                // Single ports take what the large Services leave.
                for (ports, count) in [(50 + rng.below(51), 60), (1, 110)] {
                    let service = manifests::node_port_service(ports);
                    running.create(&user.shared, &user.shared.core("services"), &service, count).await;
                }
            }
            Load::LargeBodies => {
                let (path, object) = running.define_entries(lists, &mut rng).await;
                let request = lists.request("POST", &format!("{path}?dryRun=All"), Some(object.to_string().into()));
                running.repeat(lists, &request, 60 + rng.below(40)).await;
            }
            Load::YamlLists => {
                let (path, object) = running.define_entries(lists, &mut rng).await;
                running.create(lists, &path, &object, size.pick(3, 30) + rng.below(3)).await;
                let headers = vec![("accept".to_owned(), "application/yaml".to_owned())];
                running.repeat(lists, &Request { headers, ..lists.request("GET", &path, None) }, 16).await;
            }
            Load::Patterns => running.use_patterns(patterns, &mut rng).await,
            Load::Policies => running.use_policies(policies, size, &mut rng).await,
            Load::Aggregation => {
                for _ in 0..15 {
                    running.create(roles, CLUSTER_ROLES, &manifests::aggregated_role(rng.below(1 << 30)), 1).await;
                }
                let count = size.pick(100, 2000);
                running.create(roles, CLUSTER_ROLES, &manifests::aggregating_role(), count + rng.below(count)).await;
            }
            Load::Clusters => {
                let request = cluster_request(json!({"generateName": "more-"}), json!({"purposes": ["mcp"]}));
                running.create(&user.platform, &user.cluster_requests(), &request, 1100).await;
            }
            Load::Jobs => background::create_jobs(user, size).await?,
            Load::Copies => background::create_copies(user).await?,
            Load::PlatformStorage => running.fill_groups(&user.platform, &mut rng).await?,
            Load::ClusterStorage => {
                let map = manifests::random_config_map(&mut rng);
                for cluster in user.dedicated.iter().chain([&user.shared]) {
                    running.create(cluster, &cluster.core("configmaps"), &map, LARGE_OBJECTS).await;
                }
            }
        }
        Ok(running)
    }

    /// Deletes the objects that would leave no storage for the following loads.
    pub(super) async fn clean_up(self, user: &User) -> Result<()> {
        if let (Load::Aggregation, Some(roles)) = (self, user.dedicated.last()) {
            // One request for thousands of large roles could time out on a busy machine.
            let page = format!("{CLUSTER_ROLES}?labelSelector=sum&limit=100");
            while roles.expect("DELETE", &page, None).await?["items"].as_array().is_some_and(|it| !it.is_empty()) {}
        }
        Ok(())
    }
}

impl Running {
    /// Counts a response, and returns whether it is a success. A closed connection has the status 0.
    fn record(&mut self, status: Option<u16>) -> bool {
        *self.statuses.entry(status.unwrap_or(0)).or_default() += 1;
        status.is_some_and(|status| status < 300)
    }

    /// Keeps a connection or a stream open.
    fn hold(&mut self, resource: impl Send + 'static) {
        self.tasks.spawn(async move {
            let _resource = resource;
            std::future::pending().await
        });
    }

    /// Creates `count` objects, or fewer if the server rejects one. Returns whether it accepted all.
    async fn create(&mut self, caller: &Caller, path: &str, object: &Value, count: usize) -> bool {
        let mut client = caller.client();
        let request = caller.request("POST", path, Some(object.to_string().into()));
        for _ in 0..count {
            if !self.record(client.attempt(&request).await.ok().map(|response| response.status)) {
                return false;
            }
        }
        true
    }

    /// Starts clients that repeat a request, and waits until they are connected.
    async fn repeat(&mut self, caller: &Caller, request: &Request, clients: usize) {
        let (connected, mut all_connected) = tokio::sync::mpsc::channel::<()>(1);
        for _ in 0..clients {
            let mut client = caller.client();
            let request = request.clone();
            let connected = connected.clone();
            let version = caller.request("GET", "/version", None);
            self.tasks.spawn(async move {
                let _ = client.attempt(&version).await;
                drop(connected);
                loop {
                    if !client.attempt(&request).await.is_ok_and(|response| response.status < 300) {
                        tokio::time::sleep(RETRY_INTERVAL).await;
                    }
                }
            });
        }
        drop(connected);
        all_connected.recv().await;
    }

    async fn connect_idly(&mut self, caller: &Caller) {
        for _ in 0..CONNECTIONS {
            // A server that accepts no more connections leaves them in its backlog, which also has a limit.
            match tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(caller.target.address)).await {
                Ok(Ok(connection)) => self.hold(connection),
                _ => break,
            }
        }
    }

    async fn watch_over_http1(&mut self, caller: &Caller) {
        let mut client = caller.client();
        let watch = caller.request("GET", &caller.core("endpoints?watch=1"), None);
        for _ in 0..CONNECTIONS {
            if !self.record(client.watch(&watch).await.ok().map(|watch| watch.reply.status)) {
                break;
            }
        }
        self.hold(client);
    }

    async fn watch_over_http2(&mut self, caller: &Caller) -> Result<()> {
        let target = &caller.target;
        let mut tls = caller.tls_config()?;
        tls.alpn_protocols = vec![b"h2".to_vec()];
        let connector = TlsConnector::from(Arc::new(tls));
        let path = caller.request("GET", &caller.core("endpoints?watch=1"), None).path;
        let watch = http::Request::get(format!("https://{}{path}", target.address))
            .header("authorization", format!("Bearer {}", target.token))
            .body(Empty::<Bytes>::new())?;
        for _ in 0..50 {
            let connect = async {
                let stream = TcpStream::connect(target.address).await?;
                stream.set_nodelay(true)?;
                let stream = connector.connect(target.address.ip().into(), stream).await?;
                anyhow::Ok(http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?)
            };
            let Ok((mut sender, connection)) = connect.await else { break };
            self.tasks.spawn(async move { connection.await.unwrap_or_default() });
            for _ in 0..200 {
                let response = sender.send_request(watch.clone()).await.ok();
                if !self.record(response.as_ref().map(|response| response.status().as_u16())) {
                    return Ok(());
                }
                self.hold(response);
            }
        }
        Ok(())
    }

    /// Creates a CRD without a schema. Returns its path and a large object.
    async fn define_entries(&mut self, caller: &Caller, rng: &mut Rng) -> (String, Value) {
        let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
        self.create(caller, CRDS, &manifests::crd("entries", &schema), 1).await;
        let object = manifests::custom_resource("entries", &manifests::many_entries(rng));
        ("/apis/example.com/v1/entries".to_owned(), object)
    }

    async fn use_patterns(&mut self, caller: &Caller, rng: &mut Rng) {
        // Smaller CRDs follow, in case the server limits only the size of each.
        for fields in [200 + rng.below(101), 20 + rng.below(20)] {
            for _ in 0..8 {
                let salt = rng.below(1 << 30);
                let name = format!("patterns{salt}");
                let (schema, spec) = manifests::many_patterns(fields, salt);
                if !self.create(caller, CRDS, &manifests::crd(&name, &schema), 1).await {
                    break;
                }
                let path = format!("/apis/example.com/v1/{name}");
                self.create(caller, &path, &manifests::custom_resource(&name, &spec), 1).await;
            }
        }
    }

    async fn use_policies(&mut self, caller: &Caller, size: Size, rng: &mut Rng) {
        let group = "/apis/admissionregistration.k8s.io/v1";
        for index in 0..size.pick(6, 30 + rng.below(11)) {
            let (policy, binding) = manifests::slow_policy(&format!("slow-{index}"), rng);
            self.create(caller, &format!("{group}/validatingadmissionpolicies"), &policy, 1).await;
            self.create(caller, &format!("{group}/validatingadmissionpolicybindings"), &binding, 1).await;
        }
        let account = json!({"metadata": {"generateName": "a-"}}).to_string();
        let request = caller.request("POST", &caller.core("serviceaccounts?dryRun=All"), Some(account.into()));
        // The server finishes these requests after their clients have gone, which delays the user's next loads.
        self.repeat(caller, &request, size.pick(6, 30 + rng.below(20))).await;
    }

    async fn fill_groups(&mut self, platform: &Caller, rng: &mut Rng) -> Result<()> {
        let map = manifests::random_config_map(rng);
        for _ in 0..100 {
            let name = format!("g{}", rng.below(1 << 30));
            let group = json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "ProjectGroup", "metadata": {"name": name}, "spec": {}});
            if !self.create(platform, "/apis/core.gardener.cloud/v1beta1/projectgroups", &group, 1).await {
                break;
            }
            let owner = platform.clone().in_namespace(&format!("gardenprojectgroup-{name}"));
            owner.wait_for(&owner.core("configmaps"), |status, _| status == 200).await?;
            self.create(&owner, &owner.core("configmaps"), &map, LARGE_OBJECTS).await;
        }
        self.create(platform, &platform.core("configmaps"), &map, LARGE_OBJECTS).await;
        Ok(())
    }
}
